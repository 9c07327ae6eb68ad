#include "wal/log/segment_seal.h"

#include <string>

#include "storage/base/check.h"
#include "storage/status_macros.h"
#include "wal/format/segment_window.h"

namespace repotxn::wal {
namespace {

// The last group with only its valid entries. Each is checked again, because it overwrites the only
// copy.
absl::StatusOr<std::string> WholeLastGroup(const storage::ReadableFile& file,
                                           const ScannedFile& segment) {
  absl::Status changed = absl::DataLossError("log entry is damaged");
  const uint64_t salt = segment.header->salt;
  REPOTXN_ASSIGN_OR_RETURN(RecordAt record,
                           ReadRecordAt(file, salt, segment.scan.last_group_offset));
  if (record.kind != RecordAt::Kind::kGroup) return changed;
  record.group.entries =
      static_cast<uint32_t>(segment.scan.next_lsn.value() - record.group.first_lsn.value());
  std::string group, bytes;
  AppendGroupRecord(salt, record.group, &group);
  for (const ScannedEntry& entry :
       absl::MakeSpan(segment.scan.entries).last(record.group.entries)) {
    REPOTXN_ASSIGN_OR_RETURN(const EntryHeader header,
                             ReadEntryRecord(file, salt, entry.offset, entry.lsn, &bytes));
    if (header.chain != entry.chain) return changed;
    AppendEntryRecord(salt, bytes, &group);
  }
  REPOTXN_DCHECK(segment.scan.last_group_offset + std::ssize(group) == segment.scan.end_offset);
  return group;
}

}  // namespace

absl::Status SealSegment(storage::FileSystem& fs, const storage::StorePath& path,
                         ScannedFile* segment) {
  const int64_t size = WholeBlocksOf(segment->scan.end_offset);
  std::string last;
  if (segment->scan.groups > 0) {
    REPOTXN_ASSIGN_OR_RETURN(const auto in, fs.OpenPastCache(path));
    REPOTXN_ASSIGN_OR_RETURN(last, WholeLastGroup(ReadAhead(in.get(), segment->size), *segment));
    last.resize(static_cast<size_t>(size - segment->scan.last_group_offset), '\0');
  }
  REPOTXN_ASSIGN_OR_RETURN(const auto file, fs.OpenForWrite(path, storage::OpenMode::kExisting));
  REPOTXN_RETURN_IF_ERROR(file->Truncate(size));
  REPOTXN_RETURN_IF_ERROR(file->WriteAt(0, EncodeSegmentHeader(*segment->header)));
  if (!last.empty()) REPOTXN_RETURN_IF_ERROR(file->WriteAt(segment->scan.last_group_offset, last));
  REPOTXN_RETURN_IF_ERROR(file->Sync());
  segment->size = size;
  return file->Close();
}

}  // namespace repotxn::wal
