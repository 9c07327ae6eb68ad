#include "services/replica/copy_history.h"

#include <vector>

#include "absl/strings/str_cat.h"
#include "storage/fs/tree_walk.h"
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
  REPOTXN_ASSIGN_OR_RETURN(const bool exists, storage::Exists(fs, directory));
  storage::TreeWalk walk(fs, directory,
                         {.vanished = storage::Vanished::kMissing, .visits_root = true});
  while (exists && walk.Next()) {
    const storage::StorePath target = backup / walk.path().text();
    if (walk.kind() == storage::FileKind::kDirectory)
      REPOTXN_RETURN_IF_ERROR(storage::MakeDirectories(fs, target));
    if (walk.kind() == storage::FileKind::kRegular)
      REPOTXN_RETURN_IF_ERROR(fs.Link(walk.path(), target));
  }
  return walk.status();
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
