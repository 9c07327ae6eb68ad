// Sends an upload that a node makes itself to the owner, on behalf of a client's request.
//
// Thread-safe.
#ifndef REPOTXN_DAEMON_OWNER_CALL_H_
#define REPOTXN_DAEMON_OWNER_CALL_H_

#include "admin/base/call.h"
#include "admin/routes/admin_api.h"
#include "daemon/base/cluster_role.h"
#include "daemon/http/http_message.h"

namespace repotxn::daemon {

// Returns the owner's reply to `upload`; `api` gives it if this node is the owner. Another node
// checks the token of `cause`. If it does not answer, the reply is 503 and may have an unknown
// outcome.
admin::Reply UploadToOwner(ClusterRole& cluster, const admin::AdminApi& api,
                           const HttpRequest& cause, const admin::Call& upload);

}  // namespace repotxn::daemon

#endif  // REPOTXN_DAEMON_OWNER_CALL_H_
