#include "objects/read/pack_table.h"

#include <algorithm>
#include <array>
#include <limits>
#include <numeric>
#include <tuple>
#include <utility>

#include "objects/format/git_path.h"
#include "objects/format/size_thresholds.h"
#include "objects/format/whole_zlib.h"
#include "storage/base/big_endian.h"
#include "storage/status_macros.h"

namespace repotxn::objects {
namespace {

constexpr size_t kTableCacheBytes = 64 << 20;
// Approximates the bookkeeping of a cached object.
constexpr size_t kTableCacheOverhead = 128;
constexpr int64_t kTableHeaderBytesMax = 42;
constexpr int64_t kTableWindowBytes = 16 << 10;
constexpr int64_t kTableBlockBytes = 4 << 10;
constexpr size_t kTableBlocksMax = 256;

absl::Status MalformedPack() { return absl::DataLossError("pack does not match its index"); }

size_t TwoBytePrefix(absl::string_view id) { return LoadBigEndian32(id.data()) >> 16; }

absl::Status ReadRange(const storage::ReadableFile& file, int64_t begin, int64_t end,
                       std::string* out) {
  out->resize(static_cast<size_t>(end - begin));
  REPOTXN_ASSIGN_OR_RETURN(const size_t got, file.ReadAt(begin, absl::MakeSpan(*out)));
  return got == out->size() ? absl::OkStatus() : MalformedPack();
}

std::optional<ObjectType> TypeOfEntryKind(PackEntryKind kind) {
  if (kind == PackEntryKind::kCommit) return ObjectType::kCommit;
  if (kind == PackEntryKind::kTree) return ObjectType::kTree;
  if (kind == PackEntryKind::kBlob) return ObjectType::kBlob;
  if (kind == PackEntryKind::kTag) return ObjectType::kTag;
  return std::nullopt;
}

// Returns the offset of the trailer.
absl::StatusOr<int64_t> MatchPackWithIndex(const storage::ReadableFile& file,
                                           const PackIndex& index) {
  REPOTXN_ASSIGN_OR_RETURN(const int64_t size, file.Size());
  REPOTXN_ASSIGN_OR_RETURN(const std::string checksum, index.PackChecksum());
  const int64_t end = size - std::ssize(checksum);
  if (end < kPackHeaderBytes) return MalformedPack();
  std::string bytes;
  REPOTXN_RETURN_IF_ERROR(ReadRange(file, 0, kPackHeaderBytes, &bytes));
  if (PackHeaderCount(bytes).value_or(-1) != index.count()) return MalformedPack();
  REPOTXN_RETURN_IF_ERROR(ReadRange(file, end, size, &bytes));
  if (bytes != checksum) return MalformedPack();
  return end;
}

absl::StatusOr<std::string> DecodeEntry(const PackTable::Entry& entry, absl::string_view packed,
                                        absl::string_view base, int64_t bytes_max) {
  size_t used = 0;
  std::optional<std::string> content = InflateWhole(packed, static_cast<size_t>(entry.size), &used);
  if (!content || used != packed.size()) return MalformedPack();
  if (entry.is_delta) return ApplyDelta(base, *content, bytes_max);
  return *std::move(content);
}

}  // namespace

PackTable::PackTable() : reader_(this, kTableCacheBytes) {}

absl::StatusOr<std::unique_ptr<PackTable>> PackTable::Open(
    storage::FileSystem& fs, const storage::StorePath& directory,
    const std::vector<std::string>& packs, ObjectFormat format,
    const storage::CancellationToken& cancellation) {
  std::unique_ptr<PackTable> table(new PackTable);
  table->format_ = format;
  table->limit_.cancellation = cancellation;
  std::vector<ObjectId> ids;  // By entry.
  for (const std::string& pack : packs) {
    REPOTXN_ASSIGN_OR_RETURN(
        const auto index,
        PackIndex::OpenWhole(fs, directory / PackFileName(pack, PathKind::kPackIndex), format));
    REPOTXN_ASSIGN_OR_RETURN(auto file,
                             fs.OpenForRead(directory / PackFileName(pack, PathKind::kPack)));
    table->reader_.AddFile(std::move(file));
    REPOTXN_RETURN_IF_ERROR(table->AddPack(*index, &ids));
  }
  REPOTXN_RETURN_IF_ERROR(table->ResolveTypes());
  table->NumberObjects(ids);
  return table;
}

absl::StatusOr<std::unique_ptr<PackTable>> PackTable::FromFile(
    const PackIndex& index, std::unique_ptr<storage::ReadableFile> pack) {
  std::unique_ptr<PackTable> table(new PackTable);
  table->format_ = index.format();
  table->reader_.AddFile(std::move(pack));
  std::vector<ObjectId> ids;
  REPOTXN_RETURN_IF_ERROR(table->AddPack(index, &ids));
  REPOTXN_RETURN_IF_ERROR(table->ResolveTypes());
  table->NumberObjects(ids);
  return table;
}

absl::Status PackTable::AddPack(const PackIndex& index, std::vector<ObjectId>* ids) {
  REPOTXN_ASSIGN_OR_RETURN(int64_t end, MatchPackWithIndex(last_file(), index));
  if (std::ssize(entries_) + index.count() > std::numeric_limits<int32_t>::max()) {
    return absl::OutOfRangeError("packs have too many entries");
  }
  const size_t first = entries_.size();
  if (first == 0) entries_.reserve(static_cast<size_t>(index.count()));
  for (int64_t row = 0; row < index.count(); ++row) {
    Entry& entry = entries_.emplace_back();
    entry.pack = reader_.file_count() - 1;
    entry.object = static_cast<uint32_t>(row);
    REPOTXN_ASSIGN_OR_RETURN(entry.offset, index.OffsetAt(row));
    REPOTXN_ASSIGN_OR_RETURN(entry.crc, index.CrcAt(row));
  }
  std::sort(entries_.begin() + static_cast<std::ptrdiff_t>(first), entries_.end(),
            [](const Entry& a, const Entry& b) { return a.offset < b.offset; });
  REPOTXN_ASSIGN_OR_RETURN(const std::vector<ObjectId> rows, index.Ids(0, index.count()));
  ids->resize(entries_.size());
  for (size_t i = entries_.size(); i-- > first;) {
    if (entries_[i].offset >= end) return MalformedPack();
    entries_[i].end = std::exchange(end, entries_[i].offset);
    (*ids)[i] = rows[entries_[i].object];
  }
  if (end != kPackHeaderBytes) return MalformedPack();
  return ReadHeaders(index, first);
}

absl::Status PackTable::ReadHeaders(const PackIndex& index, size_t first) {
  std::string window;
  int64_t window_begin = 0;
  for (size_t i = first; i < entries_.size(); ++i) {
    Entry& entry = entries_[i];
    const int64_t wanted = std::min(entry.end - entry.offset, kTableHeaderBytesMax);
    if (entry.offset + wanted > window_begin + std::ssize(window)) {
      REPOTXN_RETURN_IF_ERROR(limit_.Check());
      window_begin = entry.offset;
      const int64_t end = std::min(window_begin + kTableWindowBytes, entries_.back().end);
      REPOTXN_RETURN_IF_ERROR(ReadRange(last_file(), window_begin, end, &window));
    }
    REPOTXN_ASSIGN_OR_RETURN(
        const PackEntryHeader header,
        ParsePackEntryHeader(
            {window.data() + (entry.offset - window_begin), static_cast<size_t>(wanted)}, format_));
    entry.size = header.size;
    entry.header_bytes = static_cast<uint8_t>(header.header_bytes);
    entry.type = TypeOfEntryKind(header.kind);
    entry.is_delta = header.IsDelta();
    if (!entry.is_delta) continue;
    int64_t base_offset = entry.offset - header.distance;
    if (header.kind == PackEntryKind::kIdDelta) {
      REPOTXN_ASSIGN_OR_RETURN(const std::optional<int64_t> found, index.Find(header.base));
      base_offset = found.value_or(0);
    }
    const auto base =
        std::partition_point(entries_.begin() + static_cast<std::ptrdiff_t>(first), entries_.end(),
                             [&](const Entry& other) { return other.offset < base_offset; });
    if (base == entries_.end() || base->offset != base_offset) return MalformedPack();
    entry.base = static_cast<uint32_t>(base - entries_.begin());
  }
  return absl::OkStatus();
}

// Also proves that no delta chain is a cycle.
absl::Status PackTable::ResolveTypes() {
  for (Entry& entry : entries_) {
    const Entry* typed = &entry;
    for (size_t steps = 0; !typed->type; typed = &entries_[typed->base]) {
      if (++steps > entries_.size()) return MalformedPack();
    }
    for (Entry* link = &entry; !link->type; link = &entries_[link->base]) link->type = typed->type;
  }
  return absl::OkStatus();
}

void PackTable::NumberObjects(const std::vector<ObjectId>& ids) {
  // The first four bytes of an id, then its entry. Most comparisons need no more.
  std::vector<std::pair<uint32_t, uint32_t>> sorted(ids.size());
  for (uint32_t i = 0; i < ids.size(); ++i) sorted[i] = {LoadBigEndian32(ids[i].bytes().data()), i};
  std::sort(sorted.begin(), sorted.end(), [&ids](const auto& a, const auto& b) {
    if (a.first != b.first) return a.first < b.first;
    return std::tie(ids[a.second], a.second) < std::tie(ids[b.second], b.second);
  });
  // At first by_id_ and Entry::object hold the entry of the first copy.
  for (const auto& [prefix, i] : sorted) {
    if (by_id_.empty() || ids[by_id_.back()] != ids[i]) by_id_.push_back(i);
    entries_[i].object = by_id_.back();
  }
  ids_.reserve(by_id_.size());
  for (uint32_t i = 0; i < entries_.size(); ++i) {
    if (entries_[i].object != i) {
      entries_[i].object = entries_[entries_[i].object].object;
      continue;
    }
    entries_[i].object = count();
    ids_.push_back(ids[i]);
    first_copy_.push_back(i);
  }
  fanout_.assign((1 << 16) + 1, 0);
  for (uint32_t& object : by_id_) {
    object = entries_[object].object;
    ++fanout_[TwoBytePrefix(ids_[object].bytes()) + 1];
  }
  std::partial_sum(fanout_.begin(), fanout_.end(), fanout_.begin());
}

std::optional<uint32_t> PackTable::Find(absl::string_view id) const {
  if (id.size() != ObjectIdBytes(format_)) return std::nullopt;
  const auto end = by_id_.begin() + fanout_[TwoBytePrefix(id) + 1];
  const auto found =
      std::partition_point(by_id_.begin() + fanout_[TwoBytePrefix(id)], end,
                           [&](uint32_t object) { return ids_[object].bytes() < id; });
  if (found == end || ids_[*found].bytes() != id) return std::nullopt;
  return *found;
}

absl::StatusOr<std::string> PackTable::Reader::ReadEntry(const Entry& entry, absl::string_view base,
                                                         int64_t bytes_max) const {
  REPOTXN_RETURN_IF_ERROR(table_->limit_.Check());
  if (std::max(entry.size, entry.end - entry.offset) > bytes_max) {
    return absl::OutOfRangeError("object exceeds the size limit");
  }
  std::string packed;
  REPOTXN_RETURN_IF_ERROR(
      ReadRange(file(entry.pack), entry.offset + entry.header_bytes, entry.end, &packed));
  return DecodeEntry(entry, packed, base, bytes_max);
}

absl::StatusOr<std::string> PackTable::Reader::ReadNearOthers(const Entry& entry,
                                                              absl::string_view base,
                                                              int64_t bytes_max) {
  const int64_t begin = entry.offset / kTableBlockBytes * kTableBlockBytes;
  if (entry.end > begin + kTableBlockBytes || entry.size > bytes_max)
    return ReadEntry(entry, base, bytes_max);
  REPOTXN_RETURN_IF_ERROR(table_->limit_.Check());
  if (blocks_.size() > kTableBlocksMax) blocks_.clear();
  std::string& block = blocks_[{entry.pack, begin}];
  if (block.empty()) {
    std::array<char, kTableBlockBytes> buffer;
    REPOTXN_ASSIGN_OR_RETURN(const size_t got,
                             file(entry.pack).ReadAt(begin, absl::MakeSpan(buffer)));
    block.assign(buffer.data(), got);
  }
  if (begin + std::ssize(block) < entry.end) return MalformedPack();
  const int64_t from = entry.offset + entry.header_bytes;
  return DecodeEntry(entry, {block.data() + (from - begin), static_cast<size_t>(entry.end - from)},
                     base, bytes_max);
}

PackTable::Content PackTable::Reader::Remember(uint32_t entry, std::string content) {
  cache_bytes_ += content.size() + kTableCacheOverhead;
  while (cache_bytes_ > cache_bytes_max_ && !cache_order_.empty()) {
    cache_bytes_ -= cache_.extract(cache_order_.front()).mapped()->size() + kTableCacheOverhead;
    cache_order_.pop_front();
  }
  cache_order_.push_back(entry);
  return cache_[entry] = std::make_shared<const std::string>(std::move(content));
}

absl::StatusOr<PackTable::Content> PackTable::Read(uint32_t object) {
  if (Reaches(EntryOf(object).size, Threshold::kHugeObjectBytes))
    return absl::OutOfRangeError("object exceeds the size limit");
  return reader_.Read(object, SizeAt(Threshold::kHugeObjectBytes) - 1);
}

absl::Status PackTable::VisitLinks(bool with_trees, const LinkVisitor& visit) {
  for (uint32_t object = 0; object < count(); ++object) {
    const ObjectType type = TypeOf(object);
    if (type == ObjectType::kBlob || (type == ObjectType::kTree && !with_trees)) continue;
    REPOTXN_ASSIGN_OR_RETURN(const Content content, Read(object));
    REPOTXN_ASSIGN_OR_RETURN(const auto links, ParseObjectLinks(type, *content, format_));
    REPOTXN_RETURN_IF_ERROR(visit(IdOf(object), type, links));
  }
  return absl::OkStatus();
}

absl::StatusOr<std::string> PackTable::ReadWithBase(uint32_t object, absl::string_view base) const {
  return reader_.ReadEntry(EntryOf(object), base, SizeAt(Threshold::kHugeObjectBytes) - 1);
}

absl::StatusOr<PackTable::Content> PackTable::Reader::Read(uint32_t object, int64_t bytes_max) {
  const std::vector<Entry>& entries = table_->entries_;
  std::vector<uint32_t> chain;
  Content content;
  for (uint32_t at = table_->first_copy_[object];; at = entries[at].base) {
    if (const auto cached = cache_.find(at); cached != cache_.end()) {
      content = cached->second;
      break;
    }
    chain.push_back(at);
    if (!entries[at].is_delta) break;
  }
  for (; !chain.empty(); chain.pop_back()) {
    const absl::string_view base = content != nullptr ? *content : absl::string_view();
    REPOTXN_ASSIGN_OR_RETURN(std::string bytes,
                             ReadNearOthers(entries[chain.back()], base, bytes_max));
    content = Remember(chain.back(), std::move(bytes));
  }
  return content;
}

}  // namespace repotxn::objects
