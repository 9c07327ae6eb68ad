// Looks at the store's usual backup directory, and remembers whether the store can be restored from
// it. Reading the result does no I/O, so a directory that hangs does not block `status`.
// Thread-safe. The arguments of the constructor must outlive it.
#ifndef REPOTXN_TXN_BACKUP_BACKUP_WATCH_H_
#define REPOTXN_TXN_BACKUP_BACKUP_WATCH_H_

#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "services/backup/backup_source.h"
#include "services/backup/own_history.h"
#include "services/backup_directory/directory.h"
#include "storage/base/sync.h"
#include "txn/backup.h"

namespace repotxn::txn::backup {

class BackupWatch {
 public:
  BackupWatch(BackupSource* source, OwnHistory* history) : source_(source), history_(history) {}

  // As Backups::Watch().
  void Configure(const std::string& directory, absl::Duration age_max) ABSL_LOCKS_EXCLUDED(mutex_);
  // Empty if there is nothing to look at.
  std::string directory() const ABSL_LOCKS_EXCLUDED(mutex_);

  // `opened` is directory(). The descriptions of its backups are read again only if `is_thorough`,
  // if their names have changed, or after some minutes. Also renews the store's claim to it.
  void Look(const absl::StatusOr<std::unique_ptr<Directory>>& opened, bool is_thorough)
      ABSL_LOCKS_EXCLUDED(look_mutex_, mutex_);

  // Makes the next look compare the histories, even if no backup has appeared.
  void Suspect() ABSL_LOCKS_EXCLUDED(look_mutex_);
  // As OwnHistory::Supersede(). No look runs meanwhile, since it might note the split again.
  absl::Status Supersede(Directory* directory) ABSL_LOCKS_EXCLUDED(look_mutex_);

  // Fills in the fields about the directory. `status` must have its last backup.
  void Describe(BackupStatus* status) const ABSL_LOCKS_EXCLUDED(mutex_);

 private:
  struct Content {
    bool has_family =
        false;               // A backup of this store, or of one that it is related to by restores.
    bool has_start = false;  // One that restores the store's own history.
    absl::Time newest = absl::InfinitePast();
  };
  struct Findings {
    std::string missing, unreachable, diverged;
    bool awaits_first = false;
    std::optional<StoreId> displaced_by;
    absl::Time newest = absl::InfinitePast();
  };

  absl::StatusOr<Content> ReadContent(Directory* directory, bool is_thorough)
      ABSL_EXCLUSIVE_LOCKS_REQUIRED(look_mutex_);
  absl::Status CompareIfDue(Directory* directory) ABSL_EXCLUSIVE_LOCKS_REQUIRED(look_mutex_);
  Findings Judge(const absl::StatusOr<Content>& content);

  BackupSource* const source_;
  OwnHistory* const history_;

  storage::Mutex look_mutex_{storage::MutexRank::kLifecycle};
  std::vector<std::string> names_ ABSL_GUARDED_BY(look_mutex_);
  OwnHistory::Verdict verdict_ ABSL_GUARDED_BY(look_mutex_);
  Content content_ ABSL_GUARDED_BY(look_mutex_);
  absl::Duration read_again_at_ ABSL_GUARDED_BY(look_mutex_) = -absl::InfiniteDuration();

  mutable storage::Mutex mutex_{storage::MutexRank::kLeaf};
  std::string directory_ ABSL_GUARDED_BY(mutex_);
  absl::Duration age_max_ ABSL_GUARDED_BY(mutex_);
  Findings findings_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace repotxn::txn::backup

#endif  // REPOTXN_TXN_BACKUP_BACKUP_WATCH_H_
