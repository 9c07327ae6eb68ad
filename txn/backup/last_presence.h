// Finds the last restorable state of a repository that was deleted or moved. Thread-safe.
#ifndef REPOTXN_TXN_BACKUP_LAST_PRESENCE_H_
#define REPOTXN_TXN_BACKUP_LAST_PRESENCE_H_

#include <string>

#include "absl/status/statusor.h"
#include "txn/backup.h"

namespace repotxn::txn::backup {

// Returns `options` with the backup and the highest LSN of the newest history at which a repository
// had the path `options.only_repository`. `options` must not name a point.
//
// Errors: kNotFound if there is none; those of RestoreBackup() for any backup on the way back.
absl::StatusOr<RestoreOptions> FindLastPresence(const std::string& directory,
                                                RestoreOptions options);

}  // namespace repotxn::txn::backup

#endif  // REPOTXN_TXN_BACKUP_LAST_PRESENCE_H_
