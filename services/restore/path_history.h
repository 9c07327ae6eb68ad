// Reads from a backup directory which repository had which path, and when. Thread-safe.
#ifndef REPOTXN_TXN_BACKUP_PATH_HISTORY_H_
#define REPOTXN_TXN_BACKUP_PATH_HISTORY_H_

#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "services/backup_directory/directory.h"
#include "services/backup_directory/directory_session.h"
#include "services/restore/restore_plan.h"
#include "txn/restore_repository.h"

namespace repotxn::txn::backup {

// The spans from the plan's backup to its LSN, by path and then oldest first. They are those of
// `path`, or of all paths if it is empty. Errors: those of reading the backup and the archive.
absl::StatusOr<std::vector<RepositorySpan>> ReadPathSpans(Directory* directory,
                                                          const RestorePlan& plan,
                                                          const std::string& path,
                                                          ProgressMeter* meter);

// For a finished restore of `options.only_repository`: names the repository that had the path
// before the restored one in the same history, if there was one, or says why that is unknown.
std::vector<std::string> EarlierHolderWarnings(const std::string& directory,
                                               const RestoreOptions& options,
                                               const RestoreReport& restored);

struct LastPresence {
  RestoreOptions options;  // With the backup and the LSN.
  std::vector<std::string> warnings;
};

// Finds the highest LSN at which a repository had the path `options.only_repository`, in the newest
// history that has one. `options` must not name a point.
//
// Errors: kNotFound if there is none; kDataLoss or kOutOfRange if the archive lacks later entries,
// which may have changed the repository; those of RestoreBackup() for any backup on the way back.
absl::StatusOr<LastPresence> FindLastPresence(const std::string& location,
                                              const RestoreOptions& options);

}  // namespace repotxn::txn::backup

#endif  // REPOTXN_TXN_BACKUP_PATH_HISTORY_H_
