// Serves the status page, and the status of a cluster node. See docs/server/running.md.
// Thread-safe.
#ifndef REPOTXN_DAEMON_STATUS_PAGE_H_
#define REPOTXN_DAEMON_STATUS_PAGE_H_

#include "absl/strings/string_view.h"
#include "daemon/base/cluster_role.h"
#include "daemon/base/routing.h"
#include "daemon/http/http_message.h"

namespace repotxn::daemon {

// Answers a GET of "/" or of a path below kPageFilesPrefix.
void ServeStatusPage(const HttpRequest& request, ResponseWriter& out);

// Answers GET /api/status with the store's status, the nodes and the cluster's risks. It needs
// neither etcd nor another node.
void ServeNodeStatus(ClusterRole& cluster, const HttpRequest& request, ResponseWriter& out);

}  // namespace repotxn::daemon

#endif  // REPOTXN_DAEMON_STATUS_PAGE_H_
