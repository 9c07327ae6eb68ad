// The administration over HTTP: /api/... is what stands behind it in server/admin/routes/admin_api.h.
//
// The body is JSON of at most admin::kBodyBytesMax. `Idempotency-Key` is the request id of a write:
// the same call with the same key may be sent again and is done once. The key is kept as long as
// outcomes are.
//
// Routes below /api/ win over repositories of such a path, so none can be made there.
//
// Thread-safe.
#ifndef REPOTXN_DAEMON_REST_H_
#define REPOTXN_DAEMON_REST_H_

#include <string>
#include <utility>

#include "server/admin/routes/admin_api.h"
#include "server/admin/routes/backup_calls.h"
#include "server/daemon/base/access.h"
#include "server/daemon/base/cluster_role.h"
#include "server/daemon/base/routing.h"
#include "server/daemon/http/http_message.h"
#include "storage/wait_limit.h"
#include "txn/store.h"

namespace repotxn::daemon {

// Only logs a failure, because a backup disk that fails must not keep a server from starting.
void MakeBackupDirectory(const std::string& directory, const std::string& store);
// Without a `directory`, or with one inside the store, the backup routes refuse every call.
admin::BackupHost BackupHostOf(const std::string& directory, const std::string& store, ClusterRole* cluster);

class RestApi {
 public:
  // `cluster` is null outside a cluster. The pointers must outlive it.
  RestApi(txn::Store* store, protocol::Server* git, admin::BackupHost backup_host, ClusterRole* cluster)
      : api_(store, git), backup_host_(std::move(backup_host)), cluster_(cluster) {}

  // Answers a request below /api/, limited to the caller's path prefix. Its right has been checked.
  void Handle(const admin::RouteMatch& match, const Caller& caller, const HttpRequest& request, const BodyReader& body,
              ResponseWriter& out);
  // Cancels the long calls that run, and all later ones.
  void CancelLongCalls() { stop_.request_stop(); }

 private:
  const admin::AdminApi api_;
  const admin::BackupHost backup_host_;
  ClusterRole* const cluster_;
  storage::CancellationSource stop_;
};

}  // namespace repotxn::daemon

#endif  // REPOTXN_DAEMON_REST_H_
