#include "protocol/fetch/pack_cache.h"

#include <algorithm>
#include <optional>
#include <utility>

#include "absl/time/clock.h"
#include "protocol/fetch/fetch_relay.h"
#include "storage/base/check.h"
#include "storage/os/temporary_file.h"
#include "storage/status_macros.h"

namespace repotxn::protocol {
namespace {

constexpr absl::Duration kCacheSweepPeriod = absl::Seconds(1);

}  // namespace

namespace {

// Each response holds a descriptor, and a process may have many caches.
std::atomic<size_t> responses_of_process{0};
// A cache may have this many although the others have used up the budget.
constexpr size_t kOwnResponsesMin = 4;

}  // namespace

struct PackCache::Response {
  Response(Key its_key, storage::TemporaryFile its_file, std::atomic<int64_t>* total)
      : key(std::move(its_key)), file(std::move(its_file)), cache_bytes(total) {
    ++responses_of_process;
  }
  ~Response() {
    *cache_bytes -= reserved;
    --responses_of_process;
  }

  bool is_whole() const { return end && end->ok() && stored == size; }

  const Key key;
  storage::TemporaryFile file;
  std::atomic<int64_t>* const cache_bytes;

  // These belong to the reader that has set is_producing.
  std::unique_ptr<FetchOutput> source;
  int64_t reserved = 0;

  bool is_producing = false;
  int64_t size = 0;
  // The first `stored` bytes are in the file. `unstored` is the first piece that did not fit, and
  // later ones go straight to the leader.
  int64_t stored = 0;
  std::string unstored;
  const Reader* leader = nullptr;
  std::optional<absl::Status> end;
  std::vector<const Reader*> readers;
  storage::CondVar changed;
};

class PackCache::Reader final : public FetchOutput {
 public:
  // The caller holds the cache's mutex. `fallback` may be null.
  Reader(PackCache* cache, std::shared_ptr<Response> response, bool is_hit,
         std::unique_ptr<FetchOutput> fallback)
      : cache_(cache),
        response_(std::move(response)),
        is_hit_(is_hit),
        fallback_(std::move(fallback)) {
    response_->readers.push_back(this);
  }

  ~Reader() override {
    if (is_hit_) cache_->hit_bytes_ += position_;
    Leave();
  }

  absl::StatusOr<size_t> Read(absl::Span<char> buffer, absl::Time deadline) override {
    if (response_ != nullptr && !is_committed_) {
      REPOTXN_ASSIGN_OR_RETURN(is_committed_, AwaitWholeOrLead(buffer, deadline));
      if (is_committed_) {
        fallback_.reset();
      } else {
        Leave();
        if (is_hit_) --cache_->hits_;
        if (is_hit_) ++cache_->misses_;
      }
    }
    if (is_committed_) return ReadShared(buffer, deadline);
    if (fallback_ != nullptr) return fallback_->Read(buffer, deadline);
    return absl::AbortedError("the response cannot be shared");
  }

  std::optional<size_t> Length() override {
    if (response_ == nullptr) return std::nullopt;
    const storage::MutexLock lock(&cache_->mutex_);
    if (!response_->is_whole()) return std::nullopt;
    return static_cast<size_t>(response_->size);
  }

 private:
  void Leave() {
    const std::shared_ptr<Response> response = std::move(response_);
    if (response == nullptr) return;
    std::unique_ptr<FetchOutput> abandoned;
    const storage::MutexLock lock(&cache_->mutex_);
    std::erase(response->readers, this);
    if (response->leader == this) response->leader = nullptr;
    if (response->readers.empty() && !response->end) {
      cache_->Withdraw(*response, /*is_too_large=*/false);
      abandoned = std::move(response->source);
    }
  }

  // Helps to produce the response. Returns whether this reader is sure to get all of it.
  absl::StatusOr<bool> AwaitWholeOrLead(absl::Span<char> scratch, absl::Time deadline) {
    Response& response = *response_;
    // A read that is repeated after its deadline goes on with the same wait.
    patience_ = std::min(patience_, absl::Now() + cache_->limits_.silence_max);
    while (true) {
      {
        const storage::MutexLock lock(&cache_->mutex_);
        if (response.is_whole() || response.leader == this) return true;
        if (response.end) return false;
        // A leader that has left may have taken unstored pieces with it.
        if (response.leader == nullptr &&
            response.size == response.stored + std::ssize(response.unstored)) {
          response.leader = this;
          return true;
        }
        const absl::Time now = absl::Now();
        if (now >= deadline) return FetchTookTooLong();
        if (!response.unstored.empty() || now >= patience_) return false;
        if (response.is_producing) {
          response.changed.WaitFor(&cache_->mutex_, std::min(deadline, patience_) - now);
          continue;
        }
        response.is_producing = true;
      }
      Produce(scratch, std::min(deadline, patience_));
    }
  }

  absl::StatusOr<size_t> ReadShared(absl::Span<char> buffer, absl::Time deadline) {
    Response& response = *response_;
    while (true) {
      size_t stored = 0;
      {
        const storage::MutexLock lock(&cache_->mutex_);
        while (true) {
          const absl::Duration left = deadline - absl::Now();
          if (left <= absl::ZeroDuration()) return FetchTookTooLong();
          if (position_ < response.size || !response.is_producing) break;
          response.changed.WaitFor(&cache_->mutex_, left);
        }
        if (position_ < response.stored) {
          stored = static_cast<size_t>(response.stored - position_);
        } else if (position_ < response.size) {
          const auto offset = static_cast<size_t>(position_ - response.stored);
          REPOTXN_DCHECK(offset < response.unstored.size());
          return Advance(response.unstored.copy(buffer.data(), buffer.size(), offset));
        } else if (response.end) {
          REPOTXN_RETURN_IF_ERROR(*response.end);
          return 0;
        } else {
          REPOTXN_DCHECK(response.leader == this);
          response.is_producing = true;
        }
      }
      if (stored > 0) return ReadFile(buffer.subspan(0, stored));
      if (const size_t size = Produce(buffer, deadline); size > 0) return Advance(size);
    }
  }

  size_t Advance(size_t size) {
    position_ += static_cast<int64_t>(size);
    return size;
  }

  absl::StatusOr<size_t> ReadFile(absl::Span<char> buffer) {
    const absl::Status read = response_->file.ReadAt(position_, buffer);
    const storage::MutexLock lock(&cache_->mutex_);
    if (!read.ok()) {
      cache_->Withdraw(*response_, /*is_too_large=*/false);
      return absl::DataLossError("the cached response cannot be read");
    }
    return Advance(buffer.size());
  }

  // Reads the next piece into `buffer`. Returns 0 at the end, after an error and at the deadline.
  size_t Produce(absl::Span<char> buffer, absl::Time deadline) {
    Response& response = *response_;
    const absl::StatusOr<size_t> size = response.source->Read(buffer, deadline);
    const absl::string_view piece(buffer.data(), size.value_or(0));
    const int64_t new_size = response.size + std::ssize(piece);
    const bool is_too_large = new_size > cache_->limits_.bytes_max / 2;
    const bool is_stored = !piece.empty() && response.unstored.empty() && !is_too_large &&
                           cache_->Reserve(response, std::ssize(piece)) &&
                           response.file.WriteAt(response.size, piece).ok();

    std::unique_ptr<FetchOutput> finished;
    const storage::MutexLock lock(&cache_->mutex_);
    response.is_producing = false;
    response.changed.SignalAll();
    if (piece.empty()) {
      // The deadline is only this reader's.
      if (absl::IsDeadlineExceeded(size.status())) return 0;
      response.end = size.status();
      finished = std::move(response.source);
      if (!size.ok()) cache_->Withdraw(response, /*is_too_large=*/false);
      return 0;
    }
    if (is_stored) {
      response.stored = new_size;
    } else {
      cache_->Withdraw(response, is_too_large);
      if (response.unstored.empty()) response.unstored = std::string(piece);
    }
    response.size = new_size;
    return piece.size();
  }

  PackCache* const cache_;
  std::shared_ptr<Response> response_;  // null once the reader has left it
  const bool is_hit_;
  std::unique_ptr<FetchOutput> fallback_;
  absl::Time patience_ = absl::InfiniteFuture();
  bool is_committed_ = false;  // It is the leader, or the response is whole.
  int64_t position_ = 0;
};

std::unique_ptr<FetchOutput> PackCache::Join(Slot& slot, bool is_hit,
                                             std::unique_ptr<FetchOutput> fallback) {
  slot.last_use = ++uses_;
  ++(is_hit ? hits_ : misses_);
  return std::make_unique<Reader>(this, slot.response, is_hit, std::move(fallback));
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

bool PackCache::Evict(Dropped* dropped, bool frees_file) {
  auto oldest = slots_.end();
  for (auto it = slots_.begin(); it != slots_.end(); ++it) {
    const Slot& slot = it->second;
    if (slot.response != nullptr ? !slot.response->readers.empty() : frees_file) continue;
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
  if (it != slots_.end() && it->second.response != nullptr)
    return Join(it->second, true, std::move(source));
  // The note on a response that was too large has no file.
  const auto has_file = [](const auto& each) { return each.second.response != nullptr; };
  const bool lacks_file =
      responses_of_process >= limits_.files_of_process_max &&
      std::cmp_greater_equal(std::ranges::count_if(slots_, has_file), kOwnResponsesMin);
  const bool is_full = lacks_file || slots_.size() >= limits_.entries_max;
  if (it != slots_.end() || !file.ok() || is_closed_ || (is_full && !Evict(&dropped, lacks_file))) {
    ++misses_;
    return source;
  }
  if (!sweeper_.Start([this] { Sweep(); }).ok()) return source;
  Slot& slot = slots_[key];
  slot.response = std::make_shared<Response>(key, *std::move(file), &bytes_);
  slot.response->source = std::move(source);
  slot.expires_at = now + limits_.age_max;
  std::unique_ptr<FetchOutput> reader = Join(slot, /*is_hit=*/false);
  // It has no source to fall back on.
  slot.response->leader = slot.response->readers.front();
  return reader;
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

void PackCache::Clear() {
  Dropped dropped;
  const storage::MutexLock lock(&mutex_);
  dropped.swap(retired_);
  DropIf([](const Key&, const Slot&) { return true; }, &dropped);
}

void PackCache::Close() {
  {
    const storage::MutexLock lock(&mutex_);
    is_closed_ = true;
  }
  Clear();
  sweeper_.Stop();
}

void PackCache::AddTo(FetchMetrics* metrics) const {
  metrics->cache_hits += hits_;
  metrics->cache_misses += misses_;
  metrics->cache_hit_bytes += hit_bytes_;
  metrics->cache_bytes += bytes_;
}

}  // namespace repotxn::protocol
