// The backup routes (docs/server/backup.md). They are declared here because the command-line tool
// also calls them without a store.
//
// Thread-safe.
#ifndef REPOTXN_ADMIN_BACKUP_CALLS_H_
#define REPOTXN_ADMIN_BACKUP_CALLS_H_

#include <functional>
#include <string>

#include "absl/status/statusor.h"
#include "server/admin/base/backup_paths.h"
#include "server/admin/base/call.h"
#include "txn/store.h"

namespace repotxn::admin {

// What the process that serves a backup route provides.
struct BackupHost {
  BackupPaths paths = {};
  // An existing directory for the scratch data of a restored repository.
  std::string scratch_directory = {};
  // Sends a call to whoever commits. Empty if the store of the route does that itself.
  std::function<absl::StatusOr<Reply>(const Call&)> send_to_owner = {};
  // On a cluster node, waits briefly until the store has every acknowledged commit, and returns
  // whether it does.
  std::function<bool()> catch_up = {};
  // Where the packs of a restored store go. It is no field of the call, because a server's caller
  // must not name URLs.
  txn::BucketCacheOptions restore_bucket = {};
};

// `store` may be null, except to create a backup or, without `send_to_owner`, restore a repository.
using BackupRoute = absl::StatusOr<Reply> (*)(txn::Store* store, const BackupHost& host,
                                              const Call& call);

absl::StatusOr<Reply> ServeBackupCreate(txn::Store* store, const BackupHost& host,
                                        const Call& call);
absl::StatusOr<Reply> ServeBackupList(txn::Store* store, const BackupHost& host, const Call& call);
absl::StatusOr<Reply> ServeBackupVerify(txn::Store* store, const BackupHost& host,
                                        const Call& call);
absl::StatusOr<Reply> ServeBackupPrune(txn::Store* store, const BackupHost& host, const Call& call);
absl::StatusOr<Reply> ServeBackupRestore(txn::Store* store, const BackupHost& host,
                                         const Call& call);
// The owner's half of restoring a repository: imports the upload.
absl::StatusOr<Reply> ServeBackupReceive(txn::Store* store, const BackupHost& host,
                                         const Call& call);

}  // namespace repotxn::admin

#endif  // REPOTXN_ADMIN_BACKUP_CALLS_H_
