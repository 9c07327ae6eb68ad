// Writes one backup of an open store. Thread-safe.
#ifndef REPOTXN_TXN_BACKUP_BACKUP_WRITER_H_
#define REPOTXN_TXN_BACKUP_BACKUP_WRITER_H_

#include "absl/status/statusor.h"
#include "services/backup/backup_source.h"
#include "services/backup/own_history.h"
#include "services/backup_directory/directory.h"
#include "txn/backup.h"

namespace repotxn::txn::backup {

// As Backups::Create(), except that damage in the store is only reported in the result.
absl::StatusOr<BackupInfo> WriteBackup(BackupSource* source, OwnHistory* history,
                                       Directory* directory, const CreateBackupOptions& options);

}  // namespace repotxn::txn::backup

#endif  // REPOTXN_TXN_BACKUP_BACKUP_WRITER_H_
