// The JSON of GET /api/cluster and GET /api/cluster/status. Thread-safe.
#ifndef REPOTXN_DAEMON_CLUSTER_STATUS_H_
#define REPOTXN_DAEMON_CLUSTER_STATUS_H_

#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "cluster/node.h"
#include "server/admin/base/call.h"

namespace repotxn::daemon {

// What etcd says about the nodes. kUnavailable if it does not answer.
absl::StatusOr<admin::Json> ClusterMembersJson(cluster::Node* node);

// The same with what the nodes say themselves, and the risks. Whatever does not answer is a risk.
admin::Json ClusterStatusJson(cluster::Node* node);

// One printable line for each damaged file.
std::vector<std::string> DamageLines(const std::vector<cluster::NodeDamage>& nodes);

}  // namespace repotxn::daemon

#endif  // REPOTXN_DAEMON_CLUSTER_STATUS_H_
