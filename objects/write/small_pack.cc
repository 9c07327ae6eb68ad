#include "objects/write/small_pack.h"

#include <algorithm>
#include <cstdint>
#include <deque>
#include <iterator>
#include <string>
#include <utility>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "objects/format/checksum.h"
#include "objects/format/object_hash.h"
#include "objects/format/pack_file.h"
#include "objects/format/whole_zlib.h"
#include "objects/format/zlib_stream.h"
#include "objects/write/entry_compression.h"
#include "objects/write/pack_connectivity.h"

namespace repotxn::objects {
namespace {

// Bytes that may be processed for each byte that may be in memory.
constexpr int64_t kWorkPerContentByte = 16;
// Git refuses a shorter delta.
constexpr int64_t kDeltaBytesMin = 4;
// Room for what zlib adds to content that it cannot compress.
constexpr size_t kStreamOverheadBytes = 512;
// zlib leaves its fast loop when the output has less room than this.
constexpr size_t kInflateSlackBytes = 258;

struct Entry {
  int64_t offset = 0;
  uint32_t crc = 0;  // of the packed bytes
  PackEntryHeader header;
  // Inflated. Of a delta: the delta, then its result while other deltas need it.
  SharedBytes content;
  absl::string_view stream;    // of an object that was sent whole
  std::vector<size_t> deltas;  // entries that wait for this one
  int depth = 0;               // deltas to the whole object behind it
  ObjectType type = ObjectType::kBlob;
  ObjectId oid;  // empty until it is resolved
};

// One pack on its way. Each step answers whether the pack is still one that is taken here.
class SmallPack {
 public:
  SmallPack(absl::string_view pack, ObjectFormat format, ObjectLookup* known, const SmallPackLimits& limits)
      : pack_(pack),
        format_(format),
        known_(known),
        limits_(limits),
        content_left_(limits.content_bytes_max),
        work_left_(std::min(limits.content_bytes_max, INT64_MAX / kWorkPerContentByte) * kWorkPerContentByte),
        connectivity_(format, known, limits.links_max, limits.checks_content) {}

  bool Judge() { return HasSoundFrame() && ReadEntries() && ResolveWhole() && ResolveThin() && IsConnected(); }
  std::optional<IndexedPack> Build();

 private:
  size_t EntriesEnd() const { return pack_.size() - ObjectIdBytes(format_); }
  bool Spend(int64_t bytes) { return (work_left_ -= bytes) >= 0; }
  bool Take(int64_t bytes) { return (content_left_ -= bytes) >= 0 && Spend(bytes); }
  void Release(SharedBytes* content) {
    content_left_ += std::ssize(**content);
    content->reset();
  }

  bool HasSoundFrame();
  bool ReadEntries();
  // Makes the last entry, a delta, wait for its base.
  bool AwaitBase();
  // Resolves the whole objects of the pack and the deltas that build on them.
  bool ResolveWhole();
  // Resolves the other deltas with bases from the repository.
  bool ResolveThin();
  bool AppendBase(const ObjectId& oid, CachedObject object);
  // Resolves every delta that builds on the resolved entry `root`, directly or not.
  bool ResolveDeltasOf(size_t root);
  bool ResolveDelta(const Entry& base, size_t index);
  // Hashes the content of an entry that was sent.
  bool Identify(size_t index);
  // Records the id of an entry, which inherits the deltas that wait for that id.
  bool Register(size_t index, const ObjectId& oid);
  bool IsConnected();

  const absl::string_view pack_;
  const ObjectFormat format_;
  ObjectLookup* const known_;
  const SmallPackLimits& limits_;
  int64_t content_left_;
  int64_t work_left_;
  PackConnectivity connectivity_;
  std::deque<Entry> entries_;  // in the order of offsets; `sent_` of them, then bases
  size_t sent_ = 0;
  bool has_uncompressed_ = false;
  bool was_cached_ = false;  // the entry that was identified last
  absl::flat_hash_map<ObjectId, size_t> by_id_;
  absl::flat_hash_map<ObjectId, std::vector<size_t>> waiting_for_id_;
  std::string completed_;  // the pack with the bases so far, without its checksum; empty before the first
};

bool SmallPack::HasSoundFrame() {
  const size_t bytes_min = static_cast<size_t>(kPackHeaderBytes) + ObjectIdBytes(format_);
  if (pack_.size() < bytes_min || static_cast<int64_t>(pack_.size()) > limits_.pack_bytes_max) return false;
  const auto count = PackHeaderCount(pack_);
  if (!count.ok() || *count == 0 || *count > limits_.objects_max) return false;
  sent_ = static_cast<size_t>(*count);
  const auto digest = ChecksumOfBytes(format_, pack_.substr(0, EntriesEnd()));
  return digest.ok() && *digest == pack_.substr(EntriesEnd());
}

bool SmallPack::ReadEntries() {
  size_t at = static_cast<size_t>(kPackHeaderBytes);
  while (entries_.size() < sent_) {
    const absl::string_view rest = pack_.substr(at, EntriesEnd() - at);
    Entry entry;
    entry.offset = static_cast<int64_t>(at);
    auto header = ParsePackEntryHeader(rest, format_);
    if (!header.ok() || !Take(header->size)) return false;
    entry.header = *std::move(header);
    const size_t header_bytes = static_cast<size_t>(entry.header.header_bytes);
    const size_t size = static_cast<size_t>(entry.header.size);
    ZlibStream stream;
    size_t used = 0;
    std::string content;
    if (!stream.Feed(rest.substr(header_bytes), size + kInflateSlackBytes, &content, &used).ok()) return false;
    if (!stream.is_finished() || content.size() != size) return false;
    entry.content = ShareBytes(std::move(content));
    const bool is_uncompressed = IsUncompressed(rest.substr(header_bytes, used), size);
    has_uncompressed_ |= is_uncompressed;
    // A padded stream must not be copied into later packs.
    if (!entry.header.IsDelta() && !is_uncompressed && used <= size + kStreamOverheadBytes) entry.stream = rest.substr(header_bytes, used);
    entry.crc = PackedCrc(rest.substr(0, header_bytes + used));
    at += header_bytes + used;
    entries_.push_back(std::move(entry));
    if (entries_.back().header.IsDelta() && !AwaitBase()) return false;
  }
  return at == EntriesEnd();
}

bool SmallPack::AwaitBase() {
  const Entry& delta = entries_.back();
  if (delta.header.size < kDeltaBytesMin) return false;
  if (delta.header.kind == PackEntryKind::kIdDelta) {
    waiting_for_id_[delta.header.base].push_back(entries_.size() - 1);
    return true;
  }
  const int64_t offset = delta.offset - delta.header.distance;
  const auto base = std::lower_bound(entries_.begin(), entries_.end(), offset,
                                     [](const Entry& entry, int64_t wanted) { return entry.offset < wanted; });
  if (base == entries_.end() || base->offset != offset) return false;
  base->deltas.push_back(entries_.size() - 1);
  return true;
}

bool SmallPack::ResolveWhole() {
  for (size_t i = 0; i < sent_; ++i) {
    Entry& entry = entries_[i];
    if (entry.header.IsDelta()) continue;
    entry.type = static_cast<ObjectType>(entry.header.kind);
    if (!Identify(i) || !connectivity_.AddWhole(entry.oid, entry.type, *entry.content) || !ResolveDeltasOf(i)) return false;
  }
  return true;
}

bool SmallPack::ResolveThin() {
  for (size_t i = 0; i < sent_ && known_ != nullptr; ++i) {
    const Entry& delta = entries_[i];
    if (!delta.oid.empty() || delta.header.kind != PackEntryKind::kIdDelta) continue;
    if (waiting_for_id_.at(delta.header.base).front() != i) continue;  // looked for already
    auto object = known_->ReadCached(delta.header.base, content_left_);
    // A later delta may yet produce it.
    if (absl::IsNotFound(object.status())) continue;
    if (!object.ok() || !AppendBase(delta.header.base, *std::move(object))) return false;
    if (!ResolveDeltasOf(entries_.size() - 1)) return false;
    Release(&entries_.back().content);
  }
  return by_id_.size() == entries_.size();
}

bool SmallPack::AppendBase(const ObjectId& oid, CachedObject object) {
  if (!Take(std::ssize(*object.content))) return false;
  connectivity_.AddStoredBase(oid, object.type, *object.content);
  if (completed_.empty()) completed_.assign(pack_.data(), EntriesEnd());
  Entry& base = entries_.emplace_back();
  base.offset = std::ssize(completed_);
  base.type = object.type;
  base.content = object.content;
  AppendPackEntryHeader(static_cast<PackEntryKind>(base.type), base.content->size(), &completed_);
  if (object.stream != nullptr) {
    completed_.append(*object.stream);
  } else {
    const size_t start = completed_.size();
    if (!AppendDeflated(*base.content, &completed_)) return false;
    object.stream = ShareBytes(completed_.substr(start));
    known_->KeepCached(oid, std::move(object));
  }
  base.crc = PackedCrc(absl::string_view(completed_).substr(static_cast<size_t>(base.offset)));
  return Take(std::ssize(completed_) - base.offset) && Register(entries_.size() - 1, oid);
}

bool SmallPack::ResolveDeltasOf(size_t root) {
  // Depth first, so that few results are in memory at once.
  std::vector<size_t> open;
  if (!entries_[root].deltas.empty()) open.push_back(root);
  while (!open.empty()) {
    Entry& base = entries_[open.back()];
    const size_t index = base.deltas.back();
    base.deltas.pop_back();
    if (!ResolveDelta(base, index)) return false;
    if (base.deltas.empty()) {
      if (open.back() != root) Release(&base.content);
      open.pop_back();
    }
    if (entries_[index].deltas.empty()) {
      Release(&entries_[index].content);
    } else {
      open.push_back(index);
    }
  }
  return true;
}

bool SmallPack::ResolveDelta(const Entry& base, size_t index) {
  Entry& entry = entries_[index];
  entry.type = base.type;
  entry.depth = base.depth + 1;
  if (entry.depth >= kDeltaDepthMax) return false;
  // A tree is compared with all of its base, however small it is itself.
  if (base.type == ObjectType::kTree && !Spend(std::ssize(*base.content))) return false;
  auto result = ApplyDelta(*base.content, *entry.content, content_left_);
  if (!result.ok() || !Take(std::ssize(*result))) return false;
  Release(&entry.content);
  entry.content = ShareBytes(*std::move(result));
  return Identify(index) && connectivity_.AddDelta(entry.oid, entry.type, *entry.content, *base.content);
}

bool SmallPack::Identify(size_t index) {
  const Entry& entry = entries_[index];
  const auto is_same = [&](const CachedObject& other) { return other.type == entry.type && *other.content == *entry.content; };
  const auto is_cached = [&](const ObjectId& oid) {
    const std::optional<CachedObject> cached = known_->FindCached(oid);
    return cached && is_same(*cached);
  };
  // The very same bytes need no second check for collisions. Objects that are sent again come in runs, and outside of one the
  // additional hash would be wasted.
  if (was_cached_) {
    const auto oid = HashKnownObject(format_, entry.type, *entry.content);
    if (oid.ok() && is_cached(*oid)) return Register(index, *oid);
  }
  const auto oid = HashObject(format_, entry.type, *entry.content);
  if (!oid.ok() || !Register(index, *oid)) return false;
  if (known_ == nullptr) return true;
  was_cached_ = is_cached(*oid);
  if (was_cached_) return true;
  const auto there = known_->ReadCached(*oid, kContentBytesMax);
  if (!absl::IsNotFound(there.status())) return there.ok() && is_same(*there);
  known_->KeepCached(*oid, {entry.type, entry.content, entry.stream.empty() ? nullptr : ShareBytes(std::string(entry.stream))});
  return true;
}

bool SmallPack::Register(size_t index, const ObjectId& oid) {
  Entry& entry = entries_[index];
  entry.oid = oid;
  if (const auto waiting = waiting_for_id_.extract(oid)) {
    entry.deltas.insert(entry.deltas.end(), waiting.mapped().begin(), waiting.mapped().end());
  }
  return by_id_.try_emplace(oid, index).second;
}

bool SmallPack::IsConnected() {
  return connectivity_.Finish([this](const ObjectId& oid) -> std::optional<ObjectType> {
    const auto found = by_id_.find(oid);
    // An appended commit is a stored parent, with which the new trees can be compared.
    if (found == by_id_.end() || (found->second >= sent_ && entries_[found->second].type == ObjectType::kCommit)) {
      return std::nullopt;
    }
    return entries_[found->second].type;
  });
}

std::optional<IndexedPack> SmallPack::Build() {
  std::string pack = std::move(completed_);
  if (pack.empty()) {
    pack.assign(pack_.data(), pack_.size());
  } else if (!FinishPack(entries_.size(), format_, &pack)) {
    return std::nullopt;
  }
  std::vector<PackedEntry> packed;
  packed.reserve(entries_.size());
  for (const Entry& entry : entries_) packed.push_back({entry.oid, entry.offset, entry.crc});
  if (has_uncompressed_) CompressEntries(format_, &pack, &packed);
  return IndexPackedEntries(std::move(pack), packed, format_);
}

}  // namespace

std::optional<IndexedPack> IndexSmallPack(absl::string_view pack, ObjectFormat format, ObjectLookup* known,
                                          const SmallPackLimits& limits) {
  SmallPack judged(pack, format, known, limits);
  if (!judged.Judge()) return std::nullopt;
  return judged.Build();
}

}  // namespace repotxn::objects
