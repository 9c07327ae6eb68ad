// Opens a server's store as a node of a cluster. Thread-safe.
#ifndef REPOTXN_DAEMON_CLUSTER_CLUSTER_NODE_H_
#define REPOTXN_DAEMON_CLUSTER_CLUSTER_NODE_H_

#include <memory>
#include <string>

#include "absl/status/statusor.h"
#include "cluster/node.h"
#include "cluster/write_router.h"
#include "server/daemon/base/cluster_role.h"
#include "server/daemon/options/server_options.h"

namespace repotxn::daemon {

// While the store is copied from another node, a StartingServer answers at the server's address.
// The errors are those of cluster::Node::Open(), and of reading the cluster file.
absl::StatusOr<std::unique_ptr<ClusterRole>> OpenClusterRole(const ServerOptions& options,
                                                             const std::string& root,
                                                             const txn::StoreOptions& store_options,
                                                             const ClusterHost& host);

// The node of a host of the C interface. The pointers live as long as the role.
struct HostedNode {
  std::unique_ptr<ClusterRole> role;
  cluster::Node* node;
  cluster::WriteRouter* router;
};
HostedNode HostNode(std::unique_ptr<cluster::Node> node);

// The findings of `repotxn cluster check`: [{"subject", "result", "detail"}].
admin::Json CheckClusterFile(const std::string& path);

}  // namespace repotxn::daemon

#endif  // REPOTXN_DAEMON_CLUSTER_CLUSTER_NODE_H_
