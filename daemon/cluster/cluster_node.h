// Opens a server's store as a node of a cluster. Thread-safe.
#ifndef REPOTXN_DAEMON_CLUSTER_CLUSTER_NODE_H_
#define REPOTXN_DAEMON_CLUSTER_CLUSTER_NODE_H_

#include <functional>
#include <memory>
#include <string>

#include "absl/status/statusor.h"
#include "daemon/base/cluster_role.h"
#include "daemon/options/server_options.h"
#include "http/tls_context.h"

namespace repotxn::daemon {

// `tls` has the authorities to trust when a node has an https URL, or is null for the system's.
// `restart` and the errors are those of cluster::Node::Open(), and of reading the cluster file.
absl::StatusOr<std::unique_ptr<ClusterRole>> OpenClusterRole(const ServerOptions& options,
                                                             const std::string& root,
                                                             const txn::StoreOptions& store_options,
                                                             http::TlsContext::Shared tls,
                                                             std::function<void()> restart);

}  // namespace repotxn::daemon

#endif  // REPOTXN_DAEMON_CLUSTER_CLUSTER_NODE_H_
