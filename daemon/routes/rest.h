// The administration over HTTP: /api/... is what stands behind it in admin/routes/admin_api.h.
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

#include <utility>

#include "absl/strings/string_view.h"
#include "admin/routes/admin_api.h"
#include "admin/routes/backup_calls.h"
#include "daemon/base/access.h"
#include "daemon/base/cluster_role.h"
#include "daemon/base/routing.h"
#include "daemon/http/http_message.h"
#include "storage/wait_limit.h"
#include "txn/store.h"

namespace repotxn::daemon {

class RestApi {
 public:
  // `store` must outlive it.
  explicit RestApi(txn::Store* store) : api_(store) {}
  // With the backup routes. `cluster` is null outside a cluster, and must outlive it.
  RestApi(txn::Store* store, admin::BackupHost backup_host, ClusterRole* cluster)
      : api_(store), backup_host_(std::move(backup_host)), cluster_(cluster) {}

  // Answers any request below /api/. The caller has checked the right to do it; `actor` is who, for
  // the log, and may be empty.
  void Handle(absl::string_view actor, const HttpRequest& request, const BodyReader& body,
              ResponseWriter& out);
  // The same, limited to the caller's path prefix.
  void Handle(const Caller& caller, const HttpRequest& request, const BodyReader& body,
              ResponseWriter& out);
  // Whether more than the right to read is needed.
  static bool NeedsWrite(const HttpRequest& request);
  // Cancels the long calls that run, and all later ones.
  void CancelLongCalls() { stop_.request_stop(); }

 private:
  const admin::AdminApi api_;
  const admin::BackupHost backup_host_ = {};
  ClusterRole* const cluster_ = nullptr;
  storage::CancellationSource stop_;
};

}  // namespace repotxn::daemon

#endif  // REPOTXN_DAEMON_REST_H_
