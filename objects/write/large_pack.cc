#include "objects/write/large_pack.h"

#include <git2.h>

#include <algorithm>
#include <atomic>
#include <future>
#include <string>
#include <thread>
#include <utility>
#include <vector>

#include "objects/format/collision_check.h"
#include "objects/format/object_hash.h"
#include "objects/format/pack_stream.h"
#include "objects/format/whole_zlib.h"
#include "objects/format/zlib_stream.h"
#include "storage/base/check.h"
#include "storage/clock.h"

namespace repotxn::objects {
namespace {

// One pack on its way. Each step returns false if the pack is left to Git.
class LargePack {
 public:
  LargePack(const InputSource& source, const storage::ReadableFile& copy, ObjectFormat format,
            ObjectLookup* stored, const LargePackLimits& limits)
      : source_(source), copy_(copy), format_(format), stored_(stored), limits_(limits) {}

  std::optional<IndexedPack> Index() {
    if (!Scan() || !HashAll()) return std::nullopt;
    return IndexPackedEntries(std::string(unread_), rows_, format_);
  }

 private:
  // More than the header of an entry, or the trailer.
  static constexpr size_t kLookaheadBytes = 64;
  // Git refuses a shorter delta.
  static constexpr int64_t kShortestDeltaBytes = 4;
  // Git compares many stored objects faster, because it caches their delta bases.
  static constexpr int kComparedObjectsMax = 1000;
  static constexpr size_t kObjectsPerThreadMin = 1000;

  struct Stream {
    int64_t offset = 0;
    size_t packed_bytes = 0;
    size_t size = 0;
    PackEntryKind kind = PackEntryKind::kBlob;
    // A linked list of the deltas of each base. It ends with 0, since the first entry is no delta.
    uint32_t first_delta = 0;
    uint32_t next_delta = 0;
  };

  bool MayGoOn() const {
    return !has_failed_ && !limits_.cancellation.stop_requested() &&
           storage::MonotonicNow() < limits_.deadline;
  }
  int64_t Position() const { return received_.bytes() - std::ssize(unread_); }
  // Reads until `unread_` has kLookaheadBytes or the source ends.
  bool Fill();
  bool Scan();
  bool ScanEntry();
  bool HashAll();
  bool HashWithDeltas(uint32_t whole);
  // Sets the id of an entry and returns its content.
  std::optional<std::string> Resolve(uint32_t entry, ObjectType type, absl::string_view base);

  const InputSource& source_;
  const storage::ReadableFile& copy_;
  const ObjectFormat format_;
  ObjectLookup* const stored_;
  const LargePackLimits& limits_;
  PackStream received_{format_};
  std::string buffer_ = std::string(128 << 10, '\0');
  absl::string_view unread_;  // In `buffer_`.
  std::string inflated_;
  // Both are in the order of the pack.
  std::vector<PackedEntry> rows_;
  std::vector<Stream> streams_;
  std::atomic<int64_t> held_bytes_ = 0;
  std::atomic<int> compared_ = 0;
  std::atomic<bool> has_failed_ = false;
};

bool LargePack::Fill() {
  while (unread_.size() < kLookaheadBytes) {
    const size_t kept = std::string(unread_).copy(buffer_.data(), unread_.size());
    const absl::StatusOr<size_t> got = source_(absl::MakeSpan(buffer_).subspan(kept));
    if (!got.ok()) return false;
    unread_ = {buffer_.data(), kept + *got};
    if (*got == 0) break;
    received_.Add(unread_.substr(kept));
  }
  return received_.bytes() <= std::min(limits_.pack_bytes_max, kIndexedPackBytesMax) && MayGoOn();
}

bool LargePack::Scan() {
  const int64_t count = Fill() ? PackHeaderCount(unread_).value_or(0) : 0;
  if (count == 0 || count > limits_.objects_max) return false;
  unread_.remove_prefix(kPackHeaderBytes);
  while (std::ssize(rows_) < count) {
    if (!Fill() || !ScanEntry()) return false;
  }
  return Fill() && unread_.size() == ObjectIdBytes(format_) && received_.EndsInItsTrailer();
}

bool LargePack::ScanEntry() {
  const auto header = ParsePackEntryHeader(unread_, format_);
  if (!header.ok() || header->kind == PackEntryKind::kIdDelta) return false;
  if (header->size > limits_.object_bytes_max) return false;
  Stream stream{.offset = Position() + header->header_bytes,
                .size = static_cast<size_t>(header->size),
                .kind = header->kind};
  if (header->IsDelta()) {
    const int64_t offset = Position() - header->distance;
    const auto base = std::ranges::lower_bound(rows_, offset, {}, &PackedEntry::offset);
    if (base == rows_.end() || base->offset != offset || header->size < kShortestDeltaBytes)
      return false;
    uint32_t& first = streams_[static_cast<size_t>(base - rows_.begin())].first_delta;
    stream.next_delta = std::exchange(first, static_cast<uint32_t>(rows_.size()));
  }
  PackedEntry& row = rows_.emplace_back(PackedEntry{{}, Position()});
  // Only zlib can tell whether Git will be able to read a stream.
  ZlibStream zlib;
  inflated_.clear();
  for (auto used = static_cast<size_t>(header->header_bytes);; stream.packed_bytes += used) {
    row.crc = ExtendPackedCrc(row.crc, unread_.substr(0, used));
    unread_.remove_prefix(used);
    if (zlib.is_finished()) break;
    if (!Fill() || !zlib.Feed(unread_, stream.size, &inflated_, &used).ok() || used == 0)
      return false;
  }
  streams_.push_back(stream);
  return inflated_.size() == stream.size &&
         std::cmp_less_equal(stream.packed_bytes, limits_.object_bytes_max);
}

bool LargePack::HashAll() {
  // ReadListed() does not list the packs, but a miss of Exists() does.
  if (stored_ != nullptr && !stored_->Exists(*ObjectId::FromBytes(unread_)).ok()) return false;
  std::atomic<uint32_t> next = 0;
  const auto work = [&] {
    for (uint32_t entry = next++; entry < rows_.size() && !has_failed_; entry = next++) {
      if (streams_[entry].kind != PackEntryKind::kOffsetDelta && !HashWithDeltas(entry))
        has_failed_ = true;
    }
  };
  // Git takes about as many threads.
  const size_t threads = std::clamp(std::thread::hardware_concurrency() / 2, 3U, 20U);
  std::vector<std::future<void>> others;
  while (others.size() + 1 < std::min(threads, rows_.size() / kObjectsPerThreadMin))
    others.push_back(std::async(work));
  work();
  for (std::future<void>& other : others) other.get();
  REPOTXN_DCHECK(has_failed_ || held_bytes_ == 0);
  return !has_failed_;
}

bool LargePack::HashWithDeltas(uint32_t whole) {
  const auto type = static_cast<ObjectType>(streams_[whole].kind);
  // Depth first, so that few bases are held. Each comes with the next of its deltas.
  std::vector<std::pair<std::string, uint32_t>> bases;
  std::optional<std::string> content = Resolve(whole, type, {});
  for (uint32_t entry = whole; content;) {
    if (streams_[entry].first_delta != 0) {
      if ((held_bytes_ += std::ssize(*content)) > limits_.held_bytes_max) return false;
      bases.emplace_back(*std::move(content), streams_[entry].first_delta);
    }
    if (bases.empty()) return true;
    auto& [base, waiting] = bases.back();
    entry = std::exchange(waiting, streams_[waiting].next_delta);
    content = Resolve(entry, type, base);
    if (waiting != 0) continue;
    held_bytes_ -= std::ssize(base);
    bases.pop_back();
  }
  return false;
}

std::optional<std::string> LargePack::Resolve(uint32_t entry, ObjectType type,
                                              absl::string_view base) {
  const Stream& stream = streams_[entry];
  std::string bytes(stream.packed_bytes, '\0');
  if (!MayGoOn() || copy_.ReadAt(stream.offset, absl::MakeSpan(bytes)).value_or(0) != bytes.size())
    return std::nullopt;
  size_t used = 0;
  std::optional<std::string> content = InflateWhole(std::exchange(bytes, {}), stream.size, &used);
  if (!content || used != stream.packed_bytes) return std::nullopt;
  if (stream.kind == PackEntryKind::kOffsetDelta) {
    absl::StatusOr<std::string> result = ApplyDelta(base, *content, limits_.object_bytes_max);
    if (!result.ok()) return std::nullopt;
    *content = *std::move(result);
  }
  const absl::StatusOr<ObjectId> oid = HashObject(format_, type, *content);
  if (!oid.ok()) return std::nullopt;
  rows_[entry].oid = *oid;
  if (stored_ == nullptr) return content;
  // As in Git, a stored object of the same id must have the same content.
  const absl::StatusOr<ObjectContent> twin = stored_->ReadListed(*oid);
  if (absl::IsNotFound(twin.status())) return content;
  const bool is_same = twin.ok() && twin->type == type && twin->content == *content;
  return is_same && ++compared_ <= kComparedObjectsMax ? std::move(content) : std::nullopt;
}

}  // namespace

std::optional<IndexedPack> IndexLargePack(const InputSource& source,
                                          const storage::ReadableFile& copy, ObjectFormat format,
                                          ObjectLookup* stored, const LargePackLimits& limits) {
  static const bool detects_collisions =
      LibraryDetectsCollisions(git_object_type2string(GIT_OBJECT_BLOB));
  if (format == ObjectFormat::kSha1 && !detects_collisions) return std::nullopt;
  return LargePack(source, copy, format, stored, limits).Index();
}

}  // namespace repotxn::objects
