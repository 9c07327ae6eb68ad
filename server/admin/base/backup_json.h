// The results of txn/backup.h as the HTTP API shows them. Times and positions are exact, so
// that each can be given back as the point to restore.
//
// Pure and thread-safe.
#ifndef REPOTXN_ADMIN_BACKUP_JSON_H_
#define REPOTXN_ADMIN_BACKUP_JSON_H_

#include <vector>

#include "server/admin/base/call.h"
#include "txn/backup.h"
#include "txn/restore_repository.h"

namespace repotxn::admin {

Json BackupResultJson(const txn::BackupInfo& backup);
Json BackupResultJson(const txn::BackupListing& listing);
Json BackupResultJson(const std::vector<txn::RepositorySpan>& spans);
Json BackupResultJson(const txn::BackupVerifyReport& report);
Json BackupResultJson(const txn::PruneBackupsReport& report);
Json BackupResultJson(const txn::RestoreReport& report);

}  // namespace repotxn::admin

#endif  // REPOTXN_ADMIN_BACKUP_JSON_H_
