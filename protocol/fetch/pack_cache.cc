#include "protocol/fetch/pack_cache.h"

#include <algorithm>
#include <iterator>
#include <map>
#include <optional>
#include <utility>

#include "absl/time/clock.h"
#include "protocol/fetch/fetch_relay.h"
#include "storage/base/check.h"
#include "storage/os/temporary_file.h"
#include "storage/status_macros.h"

namespace repotxn::protocol {
namespace {

// How far the fastest reader of a response that is not being stored may be ahead of the slowest.
constexpr int64_t kUnstoredWindowBytes = 4 << 20;
constexpr absl::Duration kCacheSweepPeriod = absl::Seconds(1);

}  // namespace

struct PackCache::Response {
  Response(Key its_key, storage::TemporaryFile its_file, std::atomic<int64_t>* total)
      : key(std::move(its_key)), file(std::move(its_file)), cache_bytes(total) {}
  ~Response() { *cache_bytes -= reserved; }

  const Key key;
  storage::TemporaryFile file;
  std::atomic<int64_t>* const cache_bytes;

  // These belong to the reader that has set is_producing.
  std::unique_ptr<FetchOutput> source;
  int64_t reserved = 0;

  bool is_producing = false;
  int64_t size = 0;
  // The first `stored` bytes are in the file. Of the rest, `window` has the pieces, by offset, that
  // a reader still needs.
  int64_t stored = 0;
  std::map<int64_t, std::string> window;
  std::optional<absl::Status> end;
  std::vector<const Reader*> readers;
  storage::CondVar changed;
};

class PackCache::Reader final : public FetchOutput {
 public:
  // The caller holds the cache's mutex.
  Reader(PackCache* cache, std::shared_ptr<Response> response, bool is_hit)
      : cache_(cache), response_(std::move(response)), is_hit_(is_hit) {
    response_->readers.push_back(this);
  }

  ~Reader() override {
    if (is_hit_) cache_->hit_bytes_ += position_;
    std::unique_ptr<FetchOutput> abandoned;
    const storage::MutexLock lock(&cache_->mutex_);
    std::erase(response_->readers, this);
    if (response_->readers.empty() && !response_->end) {
      cache_->Withdraw(*response_, /*is_too_large=*/false);
      abandoned = std::move(response_->source);
    }
    TrimWindow();
  }

  absl::StatusOr<size_t> Read(absl::Span<char> buffer, absl::Time deadline) override {
    Response& response = *response_;
    size_t stored = 0;
    {
      const storage::MutexLock lock(&cache_->mutex_);
      while (true) {
        const absl::Duration left = deadline - absl::Now();
        if (left <= absl::ZeroDuration()) return FetchTookTooLong();
        if (position_ < response.size || response.end || MayProduce()) break;
        response.changed.WaitFor(&cache_->mutex_, left);
      }
      if (position_ < response.stored) {
        stored = static_cast<size_t>(response.stored - position_);
      } else if (position_ < response.size) {
        return ReadWindow(buffer);
      } else if (response.end) {
        REPOTXN_RETURN_IF_ERROR(*response.end);
        return 0;
      } else {
        response.is_producing = true;
      }
    }
    return stored > 0 ? ReadFile(buffer.subspan(0, stored)) : Produce(buffer, deadline);
  }

  std::optional<size_t> Length() override {
    const storage::MutexLock lock(&cache_->mutex_);
    if (!response_->end || !response_->end->ok()) return std::nullopt;
    return static_cast<size_t>(response_->size);
  }

 private:
  bool MayProduce() const {
    const auto& window = response_->window;
    return !response_->is_producing &&
           (window.empty() || response_->size - window.begin()->first < kUnstoredWindowBytes);
  }

  void TrimWindow() {
    auto& window = response_->window;
    if (window.empty()) return;
    int64_t slowest = response_->size;
    for (const Reader* reader : response_->readers) slowest = std::min(slowest, reader->position_);
    while (!window.empty() &&
           window.begin()->first + std::ssize(window.begin()->second) <= slowest) {
      window.erase(window.begin());
    }
    response_->changed.SignalAll();
  }

  size_t ReadWindow(absl::Span<char> buffer) {
    const auto after = response_->window.upper_bound(position_);
    REPOTXN_DCHECK(after != response_->window.begin());
    const auto& [offset, piece] = *std::prev(after);
    const size_t size =
        piece.copy(buffer.data(), buffer.size(), static_cast<size_t>(position_ - offset));
    position_ += static_cast<int64_t>(size);
    TrimWindow();
    return size;
  }

  absl::StatusOr<size_t> ReadFile(absl::Span<char> buffer) {
    const absl::Status read = response_->file.ReadAt(position_, buffer);
    const storage::MutexLock lock(&cache_->mutex_);
    if (!read.ok()) {
      cache_->Withdraw(*response_, /*is_too_large=*/false);
      return absl::DataLossError("the cached response cannot be read");
    }
    position_ += std::ssize(buffer);
    return buffer.size();
  }

  absl::StatusOr<size_t> Produce(absl::Span<char> buffer, absl::Time deadline) {
    Response& response = *response_;
    absl::StatusOr<size_t> size = response.source->Read(buffer, deadline);
    const absl::string_view piece(buffer.data(), size.value_or(0));
    const int64_t new_size = position_ + std::ssize(piece);
    const bool is_too_large = new_size > cache_->limits_.bytes_max / 2;
    const bool is_stored = !piece.empty() && response.stored == position_ && !is_too_large &&
                           cache_->Reserve(response, std::ssize(piece)) &&
                           response.file.WriteAt(position_, piece).ok();

    std::unique_ptr<FetchOutput> finished;
    const storage::MutexLock lock(&cache_->mutex_);
    response.is_producing = false;
    response.changed.SignalAll();
    if (piece.empty()) {
      // The deadline is only this reader's.
      if (absl::IsDeadlineExceeded(size.status())) return size;
      response.end = size.status();
      finished = std::move(response.source);
      if (!size.ok()) cache_->Withdraw(response, /*is_too_large=*/false);
      return size;
    }
    if (is_stored) {
      response.stored = new_size;
    } else {
      cache_->Withdraw(response, is_too_large);
      if (response.readers.size() > 1) response.window.emplace(position_, piece);
    }
    response.size = position_ = new_size;
    return size;
  }

  PackCache* const cache_;
  const std::shared_ptr<Response> response_;
  const bool is_hit_;
  int64_t position_ = 0;  // written under the cache's mutex
};

std::unique_ptr<FetchOutput> PackCache::Join(Slot& slot, bool is_hit) {
  slot.last_use = ++uses_;
  ++(is_hit ? hits_ : misses_);
  return std::make_unique<Reader>(this, slot.response, is_hit);
}

template <typename Predicate>
void PackCache::DropIf(Predicate predicate, Dropped* dropped) {
  for (auto next = slots_.begin(); next != slots_.end();) {
    const auto it = next++;
    if (!predicate(it->first, it->second)) continue;
    dropped->push_back(std::move(it->second.response));
    slots_.erase(it);
  }
}

bool PackCache::Evict(Dropped* dropped) {
  auto oldest = slots_.end();
  for (auto it = slots_.begin(); it != slots_.end(); ++it) {
    const Slot& slot = it->second;
    if (slot.response != nullptr && !slot.response->readers.empty()) continue;
    if (oldest == slots_.end() || slot.last_use < oldest->second.last_use) oldest = it;
  }
  if (oldest == slots_.end()) return false;
  dropped->push_back(std::move(oldest->second.response));
  slots_.erase(oldest);
  return true;
}

void PackCache::Withdraw(const Response& response, bool is_too_large) {
  const auto it = slots_.find(response.key);
  if (it == slots_.end() || it->second.response.get() != &response) return;
  if (is_too_large) {
    it->second.response = nullptr;
  } else {
    slots_.erase(it);
  }
}

bool PackCache::Reserve(Response& response, int64_t bytes) {
  while (true) {
    const int64_t free_bytes = response.file.FreeBytes().value_or(0);
    Dropped dropped;
    const storage::MutexLock lock(&mutex_);
    if (bytes_ + bytes <= limits_.bytes_max && free_bytes >= FreeBytesNeeded()) {
      bytes_ += bytes;
      response.reserved += bytes;
      return true;
    }
    if (!Evict(&dropped)) return false;
  }
}

std::unique_ptr<FetchOutput> PackCache::Find(const Key& key) {
  const absl::Duration now = clock_->Monotonic();
  const storage::MutexLock lock(&mutex_);
  const auto it = slots_.find(key);
  if (it == slots_.end() || it->second.response == nullptr || it->second.expires_at <= now) {
    return nullptr;
  }
  return Join(it->second, /*is_hit=*/true);
}

std::unique_ptr<FetchOutput> PackCache::Add(const Key& key, const std::string& directory,
                                            std::unique_ptr<FetchOutput> source) {
  absl::StatusOr<storage::TemporaryFile> file =
      storage::TemporaryFile::Create(directory, limits_.free_bytes_min);
  const absl::Duration now = clock_->Monotonic();
  Dropped dropped;
  const storage::MutexLock lock(&mutex_);
  DropIf(
      [&](const Key& other, const Slot& slot) {
        return slot.expires_at <= now ||
               (other.repository == key.repository && other.version != key.version);
      },
      &dropped);
  for (std::shared_ptr<Response>& response : dropped) {
    if (response == nullptr || !response->readers.empty()) continue;
    bytes_ -= std::exchange(response->reserved, 0);
    retired_.push_back(std::move(response));
    sweeper_.Wake();
  }
  const auto it = slots_.find(key);
  if (it != slots_.end() && it->second.response != nullptr) return Join(it->second, true);
  if (it != slots_.end() || !file.ok() || is_closed_ ||
      (slots_.size() >= limits_.entries_max && !Evict(&dropped))) {
    ++misses_;
    return source;
  }
  sweeper_.Start([this] { Sweep(); });
  Slot& slot = slots_[key];
  slot.response = std::make_shared<Response>(key, *std::move(file), &bytes_);
  slot.response->source = std::move(source);
  slot.expires_at = now + limits_.age_max;
  return Join(slot, /*is_hit=*/false);
}

void PackCache::Sweep() {
  bool has_evicted = false;
  while (true) {
    if (!has_evicted) sweeper_.Wait(kCacheSweepPeriod);
    std::shared_ptr<Response> any;
    Dropped dropped;
    {
      const storage::MutexLock lock(&mutex_);
      dropped.swap(retired_);
      if (is_closed_) return;
      const absl::Duration now = clock_->Monotonic();
      DropIf([now](const Key&, const Slot& slot) { return slot.expires_at <= now; }, &dropped);
      for (auto it = slots_.begin(); it != slots_.end() && any == nullptr; ++it) {
        any = it->second.response;
      }
    }
    dropped.clear();  // Their space counts as free.
    const bool is_short = any != nullptr && any->file.FreeBytes().value_or(0) < FreeBytesNeeded();
    const storage::MutexLock lock(&mutex_);
    has_evicted = is_short && Evict(&dropped);
  }
}

void PackCache::Close() {
  Dropped dropped;
  {
    const storage::MutexLock lock(&mutex_);
    is_closed_ = true;
    DropIf([](const Key&, const Slot&) { return true; }, &dropped);
  }
  sweeper_.Stop();
}

void PackCache::AddTo(FetchMetrics* metrics) const {
  metrics->cache_hits += hits_;
  metrics->cache_misses += misses_;
  metrics->cache_hit_bytes += hit_bytes_;
  metrics->cache_bytes += bytes_;
}

}  // namespace repotxn::protocol
