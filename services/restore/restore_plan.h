// Chooses the backup and the archived entries that a restore needs. Thread-safe.
#ifndef REPOTXN_TXN_BACKUP_RESTORE_PLAN_H_
#define REPOTXN_TXN_BACKUP_RESTORE_PLAN_H_

#include <string>
#include <vector>

#include "absl/functional/function_ref.h"
#include "absl/status/statusor.h"
#include "services/backup_directory/directory.h"
#include "services/backup_directory/directory_index.h"
#include "services/backup_directory/frame_io.h"
#include "txn/backup.h"

namespace repotxn::txn::backup {

// Points into the index that it was made from.
struct RestorePlan {
  Route route;  // May go on after `lsn`.
  wal::Lsn lsn;
  absl::Time time;
  std::vector<std::string> warnings;
};

// For a restore that was to give the newest state, but has no archive to find it in.
std::string BackupOnlyWarning(const BackupInfo& backup);

// Errors as for RestoreBackup().
absl::StatusOr<RestorePlan> PlanRestore(Directory* directory, const DirectoryIndex& index,
                                        const RestoreOptions& options);

// Visits the entries after the backup's checkpoint, up to the plan's LSN. `visit` must consume the
// entry's PayloadFilesBeside() from `payload`.
absl::Status VisitPlannedEntries(
    Directory* directory, const RestorePlan& plan,
    absl::FunctionRef<absl::Status(wal::DecodedEntry entry, PieceReader* payload)> visit);
absl::Status SkipPayload(const wal::Manifest& manifest, PieceReader* payload);

}  // namespace repotxn::txn::backup

#endif  // REPOTXN_TXN_BACKUP_RESTORE_PLAN_H_
