#include "services/replica/copy_history.h"

#include <vector>

#include "absl/strings/str_cat.h"
#include "storage/log.h"
#include "storage/status_macros.h"
#include "txn/format/layout.h"
#include "wal/log/recovery.h"

namespace repotxn::txn {
namespace {

bool IsSpareSegment(const wal::ScannedFile& file) {
  return !file.header && !file.traces.has_entries;
}

absl::Status LinkIntoBackup(storage::FileSystem& fs, const storage::StorePath& directory,
                            const storage::StorePath& backup) {
  const auto entries = fs.List(directory);
  if (absl::IsNotFound(entries.status())) return absl::OkStatus();
  REPOTXN_RETURN_IF_ERROR(entries.status());
  REPOTXN_RETURN_IF_ERROR(storage::MakeDirectories(fs, backup / directory.text()));
  for (const storage::DirectoryEntry& entry : *entries) {
    const storage::StorePath path = directory / entry.name;
    if (entry.kind == storage::FileKind::kDirectory)
      REPOTXN_RETURN_IF_ERROR(LinkIntoBackup(fs, path, backup));
    if (entry.kind == storage::FileKind::kRegular)
      REPOTXN_RETURN_IF_ERROR(fs.Link(path, backup / path.text()));
  }
  return absl::OkStatus();
}

}  // namespace

bool LogEndsAt(storage::FileSystem& fs, const wal::LogPosition& position) {
  auto files = wal::ScanLog(&fs, layout::Log()).value_or(std::vector<wal::ScannedFile>());
  std::erase_if(files, IsSpareSegment);
  if (files.empty() || !files.back().header) return false;
  const wal::SegmentScan& scan = files.back().scan;
  const bool may_be_truncated = files.back().size < scan.end_offset + wal::kGroupRecordBytes;
  return !may_be_truncated && !scan.inside_group && scan.later_bytes == 0 &&
         scan.next_lsn == position.lsn.Next() && scan.chain == position.chain;
}

absl::Status SaveHistory(storage::FileSystem& fs, const storage::StorePath& backup) {
  REPOTXN_RETURN_IF_ERROR(storage::MakeDirectories(fs, backup));
  // The new store will remove the payload that only the old log refers to.
  REPOTXN_RETURN_IF_ERROR(LinkIntoBackup(fs, layout::Payload(), backup));
  // A log that cannot be scanned is kept whole.
  for (const auto& file :
       wal::ScanLog(&fs, layout::Log()).value_or(std::vector<wal::ScannedFile>())) {
    if (IsSpareSegment(file))
      REPOTXN_RETURN_IF_ERROR(fs.Remove(layout::Log() / wal::SegmentFileName(file.number)));
  }
  REPOTXN_RETURN_IF_ERROR(fs.SyncAll());
  for (const storage::StorePath& directory : {layout::Metadata(), layout::Log()}) {
    absl::Status moved = fs.Rename(directory, backup / directory.text());
    if (!moved.ok() && !absl::IsNotFound(moved)) return moved;
  }
  storage::LogWarning(absl::StrCat("the old log/ and meta/ are kept in ", backup.text()));
  return fs.SyncAll();
}

}  // namespace repotxn::txn
