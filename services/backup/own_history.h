// Compares a backup directory with the history of the open store, and notes there what only the
// store can know: that some of the files are from another copy of it.
//
// A store cannot tell whether it is the original or the image, so it never settles the matter by
// itself. Both go on writing, and lose nothing, until an administrator chooses.
//
// Thread-safe. `source` must outlive it. Errors: those of the directory.
#ifndef REPOTXN_SERVICES_BACKUP_OWN_HISTORY_H_
#define REPOTXN_SERVICES_BACKUP_OWN_HISTORY_H_

#include <optional>

#include "absl/status/statusor.h"
#include "services/backup/backup_source.h"
#include "services/backup_directory/history_tree.h"
#include "storage/base/sync.h"

namespace repotxn::txn::backup {

class OwnHistory {
 public:
  struct Verdict {
    std::optional<HistorySplit> split;
    // A backup is ahead of this cluster node, and can be judged once the node has this LSN.
    wal::Lsn compare_again_at = wal::Lsn::Max();
  };

  explicit OwnHistory(BackupSource* source) : source_(source) {}

  // Records that the store has been at `position`. Call it before a backup that ends there appears.
  // On a full disk the record is only in memory, because the backup matters more.
  void Remember(const StoreId& incarnation, const wal::LogPosition& position)
      ABSL_LOCKS_EXCLUDED(mutex_);

  // A split that it returns is durably visible to every reader of the directory.
  absl::StatusOr<Verdict> Compare(Directory* directory);
  // Abandons the other histories of the store's incarnation, durably. Removes none of their files.
  // kAborted if another copy is still writing. kFailedPrecondition on a follower that cannot tell
  // whose the newest files are.
  absl::Status Supersede(Directory* directory);

 private:
  struct Survey;

  absl::StatusOr<Survey> TakeSurvey(Directory* directory, DirectoryIndex::Scope scope);
  // Adds the positions that the store's log still has at the backups and tips of `tree`.
  void AddLoggedLines(const HistoryTree& tree, wal::Lsn head, PositionSet* own) const;
  absl::StatusOr<BackupLedger*> LedgerOf(const StoreId& incarnation)
      ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);

  BackupSource* const source_;
  storage::Mutex mutex_{storage::MutexRank::kRegistry};
  std::optional<BackupLedger> ledger_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace repotxn::txn::backup

#endif  // REPOTXN_SERVICES_BACKUP_OWN_HISTORY_H_
