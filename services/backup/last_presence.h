// Finds the last restorable state of a repository that was deleted or moved. Thread-safe.
#ifndef REPOTXN_TXN_BACKUP_LAST_PRESENCE_H_
#define REPOTXN_TXN_BACKUP_LAST_PRESENCE_H_

#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "services/backup.h"

namespace repotxn::txn::backup {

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

#endif  // REPOTXN_TXN_BACKUP_LAST_PRESENCE_H_
