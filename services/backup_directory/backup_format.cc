#include "services/backup_directory/backup_format.h"

#include <algorithm>
#include <cstring>
#include <utility>

#include "absl/strings/escaping.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "absl/strings/strip.h"
#include "storage/base/check.h"
#include "storage/base/checksum.h"
#include "storage/status_macros.h"
#include "wal/format/byte_order.h"
#include "wal/format/format_level.h"

namespace repotxn::txn::backup {
namespace {

// Keeps sums of sizes and LSNs from overflowing.
constexpr uint64_t kNumberMax = uint64_t{1} << 60;
constexpr absl::string_view kIdPattern = "ddddddddTddddddZ-xxxxxxxx";
constexpr absl::string_view kDamagedListMark = "; damaged repositories:";

// Each type has one Fields() function, which is run with either of these two classes.
class FieldWriter {
 public:
  void Number(uint64_t value, size_t bytes = 8) { wal::AppendLittle(value, bytes, &out_); }
  void Size(int64_t value) { Number(static_cast<uint64_t>(value)); }
  void Signed(int64_t value) { Size(value); }
  void Level(uint32_t value) { Number(value, 4); }
  void Flag(bool value) { Number(value ? 1 : 0, 1); }
  void Reason(GapReason value) { Number(static_cast<uint8_t>(value), 1); }
  void Lsn(wal::Lsn lsn) { Number(lsn.value()); }
  void Time(absl::Time time) { Signed(absl::ToUnixNanos(time)); }
  void Id(const StoreId& id) { wal::AppendBytes(id.bytes(), &out_); }
  void Text(absl::string_view text) { AppendRecord(text, &out_); }
  template <size_t N>
  void Array(const std::array<uint8_t, N>& bytes) {
    out_.append(reinterpret_cast<const char*>(bytes.data()), N);
  }
  template <typename T, typename Each>
  void List(const std::vector<T>& list, Each each) {
    Number(list.size(), 4);
    for (const T& element : list) each(element);
  }
  template <typename T, typename Each>
  void Optional(const std::optional<T>& value, Each each) {
    Flag(value.has_value());
    if (value) each(*value);
  }
  std::string Take() { return std::move(out_); }

 private:
  std::string out_;
};

class FieldReader {
 public:
  explicit FieldReader(absl::string_view bytes) : left_(bytes) {}

  void Number(uint64_t& value) { value = Load(8); }
  void Size(int64_t& value) { value = static_cast<int64_t>(Load(8, kNumberMax)); }
  void Signed(int64_t& value) { value = static_cast<int64_t>(Load(8)); }
  void Level(uint32_t& value) { value = static_cast<uint32_t>(Load(4)); }
  void Flag(bool& value) { value = Load(1, 1) == 1; }
  void Reason(GapReason& value) {
    value = static_cast<GapReason>(Load(1, static_cast<uint8_t>(GapReason::kLag)));
  }
  void Lsn(wal::Lsn& lsn) { lsn = wal::Lsn(Load(8, kNumberMax)); }
  void Time(absl::Time& time) {
    const auto nanoseconds = static_cast<int64_t>(Load(8));
    time = nanoseconds == INT64_MIN ? absl::InfinitePast() : absl::FromUnixNanos(nanoseconds);
  }
  void Id(StoreId& id) { id = StoreId::FromBytes(Bytes(StoreId::kBytes)).value_or(StoreId()); }
  void Text(std::string& text) { text = std::string(Bytes(Load(4))); }
  template <size_t N>
  void Array(std::array<uint8_t, N>& bytes) {
    const absl::string_view found = Bytes(N);
    std::copy(found.begin(), found.end(), bytes.begin());
  }
  template <typename T, typename Each>
  void List(std::vector<T>& list, Each each) {
    for (uint64_t count = Load(4); is_ok_ && count > 0; --count) each(list.emplace_back());
  }
  template <typename T, typename Each>
  void Optional(std::optional<T>& value, Each each) {
    if (Load(1, 1) == 1) each(value.emplace());
  }

  absl::Status ReadFormat(uint32_t newest = kBackupFormat) {
    const uint64_t format = Load(4);
    Require(format >= kBackupFormat);
    if (format <= newest) return absl::OkStatus();
    return absl::UnimplementedError(
        absl::StrCat("backup format ", format, " was written by a newer version"));
  }
  void Require(bool condition) { is_ok_ = is_ok_ && condition; }
  bool has_more() const { return is_ok_ && !left_.empty(); }
  template <typename T>
  absl::StatusOr<T> Finish(T value, absl::string_view what) const {
    if (is_ok_ && left_.empty()) return value;
    return absl::DataLossError(absl::StrCat("malformed ", what));
  }

 private:
  absl::string_view Bytes(size_t count) {
    Require(count <= left_.size());
    if (!is_ok_) return {};
    const absl::string_view bytes = left_.substr(0, count);
    left_.remove_prefix(count);
    return bytes;
  }
  uint64_t Load(size_t count, uint64_t max = UINT64_MAX) {
    const absl::string_view bytes = Bytes(count);
    const uint64_t value = wal::LoadLittle(bytes, 0, bytes.size());
    Require(value <= max);
    return is_ok_ ? value : 0;
  }

  absl::string_view left_;
  bool is_ok_ = true;
};

void PositionFields(auto& io, auto& position) {
  io.Lsn(position.lsn);
  io.Array(position.chain.bytes);
}

void ExtentFields(auto& io, auto& extent) {
  io.Number(extent.file);
  io.Size(extent.offset);
  io.Size(extent.bytes);
}

void ChunkFields(auto& io, auto& chunk) {
  ExtentFields(io, chunk.extent);
  io.Array(chunk.digest);
}

void InfoFields(auto& io, auto& info) {
  io.Text(info.id);
  io.Id(info.incarnation);
  io.Lsn(info.lsn);
  io.Time(info.time);
  io.Size(info.files);
  io.Size(info.bytes);
  io.Size(info.bytes_written);
  io.Text(info.damaged_source);
}

using DataFileList = std::vector<std::pair<FileId, DataFileUse>>;

void DescriptorFields(auto& io, auto& descriptor, auto& info, auto& data) {
  io.Id(descriptor.family);
  io.Number(descriptor.sequence);
  io.Level(descriptor.format_level);
  InfoFields(io, info);
  PositionFields(io, descriptor.base);
  PositionFields(io, descriptor.end);
  for (auto* stream : {&descriptor.rows, &descriptor.files, &descriptor.bulk}) {
    io.List(*stream, [&io](auto& chunk) { ChunkFields(io, chunk); });
  }
  ExtentFields(io, descriptor.log);
  io.List(data, [&io](auto& file) {
    io.Number(file.first);
    io.Size(file.second.size);
    io.Size(file.second.used);
  });
}

void ItemFields(auto& io, auto& item, auto& file) {
  io.Text(file);
  io.Signed(item.modified_ns);
  ExtentFields(io, item.extent);
  io.Flag(item.is_damaged);
}

void SegmentFields(auto& io, auto& segment) {
  io.Id(segment.family);
  io.Id(segment.incarnation);
  PositionFields(io, segment.before);
  PositionFields(io, segment.last);
  io.Size(segment.entry_bytes);
  io.Time(segment.last_time);
  io.Time(segment.written_at);
  io.Reason(segment.gap);
  io.Flag(segment.has_predecessor);
}

void SpliceFields(auto& io, auto& splices) {
  io.List(splices, [&io](auto& splice) {
    io.Size(splice.at);
    io.Lsn(splice.source.first);
    io.Lsn(splice.source.last);
    io.Number(splice.source.id);
    io.Size(splice.offset);
    io.Size(splice.bytes);
  });
}

void MarkFields(auto& io, auto& mark) {
  io.Array(mark.chain.bytes);
  io.Time(mark.time);
}

void StatusFields(auto& io, auto& status) {
  io.Optional(status.last_backup, [&io](auto& info) { InfoFields(io, info); });
  io.Text(status.last_error);
  io.Time(status.last_error_time);
  io.Lsn(status.archived_lsn);
  io.Time(status.archived_time);
  io.Optional(status.archive_gap, [&io](auto& gap) {
    io.Id(gap.incarnation);
    io.Lsn(gap.first);
    io.Lsn(gap.last);
    io.Text(gap.reason);
  });
  io.Text(status.verify_error);
  io.Time(status.verify_time);
}

void LedgerFields(auto& io, auto& ledger) {
  io.Id(ledger.incarnation);
  io.Lsn(ledger.complete_after);
  io.List(ledger.positions, [&io](auto& position) { PositionFields(io, position); });
}

uint64_t FrameChecksum(FileId file, int64_t offset, absl::string_view content) {
  return storage::Xxh3Seeded(content, file + static_cast<uint64_t>(offset));
}

bool IsBackupId(absl::string_view id) {
  const auto matches = [](char c, char pattern) {
    const bool is_digit = c >= '0' && c <= '9';
    if (pattern == 'x') return is_digit || (c >= 'a' && c <= 'f');
    return pattern == 'd' ? is_digit : c == pattern;
  };
  return std::equal(id.begin(), id.end(), kIdPattern.begin(), kIdPattern.end(), matches);
}

std::string DamagedListText(const std::vector<RepositoryId>& ids) {
  std::string text(ids.empty() ? "" : kDamagedListMark);
  for (const RepositoryId& id : ids) absl::StrAppend(&text, " ", id.ToHex());
  return text;
}

// Leaves a text alone unless it ends exactly as DamagedListText() would write it.
void SplitDamagedList(BackupInfo* info) {
  const absl::string_view text = info->damaged_source;
  const size_t start = text.rfind(kDamagedListMark);
  if (start == absl::string_view::npos || start == 0) return;
  std::vector<RepositoryId> ids;
  for (const absl::string_view hex :
       absl::StrSplit(text.substr(start + kDamagedListMark.size()), ' ', absl::SkipEmpty())) {
    const auto id = RepositoryId::FromHex(hex);
    if (!id.ok() || (!ids.empty() && !(ids.back() < *id))) return;
    ids.push_back(*id);
  }
  if (text.substr(start) != DamagedListText(ids)) return;
  info->damaged_source.resize(start);
  info->damaged_repositories = std::move(ids);
}

std::string SegmentNameText(const SegmentName& name) {
  return absl::StrCat(name.first.value(), "-", name.last.value(), "-", FileIdText(name.id), ".log");
}

}  // namespace

void AppendFrameHeader(FileId file, int64_t offset, absl::string_view content, std::string* out) {
  wal::Append32(static_cast<uint32_t>(content.size()), out);
  wal::Append64(FrameChecksum(file, offset, content), out);
}

absl::StatusOr<absl::string_view> DecodeFrame(FileId file, int64_t offset,
                                              absl::string_view frame) {
  if (frame.size() >= kFrameHeaderBytes) {
    const absl::string_view content = frame.substr(kFrameHeaderBytes);
    if (wal::Load32(frame, 0) == content.size() &&
        wal::Load64(frame, 4) == FrameChecksum(file, offset, content)) {
      return content;
    }
  }
  return absl::DataLossError(absl::StrCat("checksum mismatch at offset ", offset));
}

void AppendRecord(absl::string_view bytes, std::string* out) {
  wal::Append32(static_cast<uint32_t>(bytes.size()), out);
  wal::AppendBytes(bytes, out);
}

std::string EncodeChunkRef(const ChunkRef& chunk) {
  FieldWriter out;
  ChunkFields(out, chunk);
  return out.Take();
}

absl::StatusOr<ChunkRef> DecodeChunkRef(absl::string_view bytes) {
  FieldReader in(bytes);
  ChunkRef chunk;
  ChunkFields(in, chunk);
  return in.Finish(chunk, "chunk reference");
}

std::string EncodeDescriptor(const Descriptor& descriptor) {
  FieldWriter out;
  out.Level(kBackupFormat);
  const DataFileList data(descriptor.data.begin(), descriptor.data.end());
  BackupInfo info = descriptor.info;
  info.damaged_source += DamagedListText(info.damaged_repositories);
  DescriptorFields(out, descriptor, info, data);
  return out.Take();
}

absl::StatusOr<Descriptor> DecodeDescriptor(absl::string_view bytes) {
  FieldReader in(bytes);
  REPOTXN_RETURN_IF_ERROR(in.ReadFormat());
  Descriptor descriptor;
  DataFileList data;
  DescriptorFields(in, descriptor, descriptor.info, data);
  SplitDamagedList(&descriptor.info);
  for (const auto& file : data) {
    in.Require(descriptor.data.empty() || descriptor.data.rbegin()->first < file.first);
    descriptor.data.insert(file);
  }
  in.Require(IsBackupId(descriptor.info.id) && descriptor.base.lsn <= descriptor.end.lsn &&
             descriptor.info.lsn == descriptor.end.lsn &&
             descriptor.format_level >= wal::kBaseFormatLevel);
  return in.Finish(std::move(descriptor), "description of a backup");
}

std::string EncodeItem(const Item& item) {
  std::string file;
  AppendCopiedItem(item.file, &file);
  FieldWriter out;
  ItemFields(out, item, file);
  return out.Take();
}

absl::StatusOr<Item> DecodeItem(absl::string_view bytes) {
  FieldReader in(bytes);
  Item item;
  std::string file;
  ItemFields(in, item, file);
  int count = 0;
  CopyStreamReader reader = CopyStreamReader::OfItems([&](CopiedItem found) {
    item.file = std::move(found);
    ++count;
    return absl::OkStatus();
  });
  in.Require(reader.Feed(file).ok() && reader.Finish().ok() && count == 1);
  return in.Finish(std::move(item), "description of a file");
}

std::string EncodeSegment(const Segment& segment) {
  FieldWriter out;
  out.Level(segment.has_splices ? kSplicedSegmentFormat : kBackupFormat);
  SegmentFields(out, segment);
  std::string bytes = out.Take();
  REPOTXN_DCHECK(bytes.size() == kSegmentBytes);
  return bytes;
}

absl::StatusOr<Segment> DecodeSegment(absl::string_view bytes) {
  FieldReader in(bytes);
  REPOTXN_RETURN_IF_ERROR(in.ReadFormat(kSplicedSegmentFormat));
  Segment segment;
  segment.has_splices = in.has_more() && wal::Load32(bytes, 0) == kSplicedSegmentFormat;
  SegmentFields(in, segment);
  in.Require(segment.before.lsn < segment.last.lsn);
  in.Require(segment.gap != GapReason::kNone ||
             segment.last.lsn.value() - segment.before.lsn.value() <= kBucketEntries);
  return in.Finish(segment, "description of a segment");
}

std::string EncodeSplices(const std::vector<Splice>& splices) {
  FieldWriter out;
  SpliceFields(out, splices);
  return out.Take();
}

absl::StatusOr<std::vector<Splice>> DecodeSplices(absl::string_view bytes) {
  FieldReader in(bytes);
  std::vector<Splice> splices;
  SpliceFields(in, splices);
  in.Require(!splices.empty() && std::ranges::is_sorted(splices, {}, &Splice::at));
  return in.Finish(std::move(splices), "list of shared packs");
}

void AppendSegmentMark(const SegmentMark& mark, std::string* out) {
  FieldWriter fields;
  MarkFields(fields, mark);
  out->append(fields.Take());
}

absl::StatusOr<std::vector<SegmentMark>> DecodeSegmentMarks(absl::string_view bytes) {
  FieldReader in(bytes);
  std::vector<SegmentMark> marks;
  while (in.has_more()) MarkFields(in, marks.emplace_back());
  return in.Finish(std::move(marks), "index of a segment");
}

std::string EncodeBackupStatus(const BackupStatus& status) {
  FieldWriter out;
  out.Level(kBackupFormat);
  StatusFields(out, status);
  return out.Take();
}

absl::StatusOr<BackupStatus> DecodeBackupStatus(absl::string_view bytes) {
  FieldReader in(bytes);
  REPOTXN_RETURN_IF_ERROR(in.ReadFormat());
  BackupStatus status;
  StatusFields(in, status);
  return in.Finish(std::move(status), "backup status");
}

std::string EncodeBackupLedger(const BackupLedger& ledger) {
  FieldWriter out;
  out.Level(kBackupFormat);
  LedgerFields(out, ledger);
  return out.Take();
}

absl::StatusOr<BackupLedger> DecodeBackupLedger(absl::string_view bytes) {
  FieldReader in(bytes);
  REPOTXN_RETURN_IF_ERROR(in.ReadFormat());
  BackupLedger ledger;
  LedgerFields(in, ledger);
  return in.Finish(std::move(ledger), "list of the store's backups");
}

std::string GapReasonText(GapReason reason) {
  switch (reason) {
    case GapReason::kAdoption:
      return "a repository was adopted or its damage accepted, and its files are not in the log";
    case GapReason::kUnreadable:
      return "the store's log, payload or catalogue was missing or damaged";
    case GapReason::kLag:
      return "the archive fell too far behind";
    case GapReason::kNone:
      break;
  }
  return "they were not archived";
}

std::string FileIdText(FileId id) { return absl::StrCat(absl::Hex(id, absl::kZeroPad16)); }

std::string MakeBackupId(absl::Time time, uint32_t random) {
  return absl::StrCat(absl::FormatTime("%E4Y%m%dT%H%M%SZ-", time, absl::UTCTimeZone()),
                      absl::Hex(random, absl::kZeroPad8));
}

storage::StorePath DescriptorPath(absl::string_view id) {
  return BackupsDirectory() / absl::StrCat(id, ".backup");
}

storage::StorePath DataPath(FileId id) { return DataDirectory() / (FileIdText(id) + ".data"); }

storage::StorePath BucketPath(const StoreId& incarnation, wal::Lsn lsn) {
  return ArchiveDirectory() / incarnation.ToHex() / absl::StrCat(lsn.value() / kBucketEntries);
}

storage::StorePath SegmentPath(const StoreId& incarnation, const SegmentName& name) {
  return BucketPath(incarnation, name.first) / SegmentNameText(name);
}

storage::StorePath HistoryNotePath(const HistoryNote& note) {
  return BackupsDirectory() /
         absl::StrCat(note.incarnation.ToHex(), "-", note.shared.value(), "-",
                      note.position.lsn.value(), "-", note.position.chain.ToHex(),
                      note.kind == HistoryNote::Kind::kSplit ? ".split" : ".abandoned");
}

std::optional<FileId> ParseFileId(absl::string_view text) {
  FileId id = 0;
  if (!absl::SimpleHexAtoi(text, &id) || FileIdText(id) != text) return std::nullopt;
  return id;
}

std::optional<FileId> ParseDataName(absl::string_view name) {
  return absl::ConsumeSuffix(&name, ".data") ? ParseFileId(name) : std::nullopt;
}

std::optional<std::string> ParseDescriptorName(absl::string_view name) {
  if (!absl::ConsumeSuffix(&name, ".backup") || !IsBackupId(name)) return std::nullopt;
  return std::string(name);
}

std::optional<SegmentName> ParseSegmentName(absl::string_view name) {
  const std::vector<absl::string_view> parts = absl::StrSplit(name, absl::ByAnyChar("-."));
  uint64_t first = 0, last = 0;
  if (parts.size() != 4 || !absl::SimpleAtoi(parts[0], &first) ||
      !absl::SimpleAtoi(parts[1], &last) || first == 0 || first > last || last > kNumberMax) {
    return std::nullopt;
  }
  const SegmentName parsed{wal::Lsn(first), wal::Lsn(last), ParseFileId(parts[2]).value_or(0)};
  return SegmentNameText(parsed) == name ? std::optional(parsed) : std::nullopt;
}

std::optional<HistoryNote> ParseHistoryNoteName(absl::string_view name) {
  const std::vector<absl::string_view> parts = absl::StrSplit(name, absl::ByAnyChar("-."));
  uint64_t shared = 0, lsn = 0;
  if (parts.size() != 5 || !absl::SimpleAtoi(parts[1], &shared) ||
      !absl::SimpleAtoi(parts[2], &lsn) || std::max(shared, lsn) > kNumberMax) {
    return std::nullopt;
  }
  const auto incarnation = StoreId::FromHex(parts[0]);
  const auto chain = wal::ChainChecksum::FromBytes(absl::HexStringToBytes(parts[3]));
  if (!incarnation.ok() || !chain.ok()) return std::nullopt;
  const auto kind = parts[4] == "split" ? HistoryNote::Kind::kSplit : HistoryNote::Kind::kAbandoned;
  const HistoryNote note{kind, *incarnation, wal::Lsn(shared), {wal::Lsn(lsn), *chain}};
  return HistoryNotePath(note).Name() == name ? std::optional(note) : std::nullopt;
}

bool HasEarlierId(absl::string_view a, absl::string_view b) {
  const size_t time_bytes = kIdPattern.find('-');
  return a.substr(0, time_bytes) < b.substr(0, time_bytes);
}

}  // namespace repotxn::txn::backup
