// Has the right node answer a request, for repotxnd and for hosts of the C interface. Thread-safe.
#ifndef REPOTXN_DAEMON_ROUTES_PLACEMENT_H_
#define REPOTXN_DAEMON_ROUTES_PLACEMENT_H_

#include <string>

#include "server/daemon/base/cluster_role.h"
#include "server/daemon/http/http_message.h"
#include "txn/store.h"

namespace repotxn::daemon {

struct Placement {
  // Answers a request that is authorized and has its route. Calls `local` if that is the job of
  // this node's store.
  void Serve(const HttpRequest& request, const BodyReader& body, ResponseWriter& out,
             ClusterRole::LocalRead local) const;

  txn::Store* store;
  ClusterRole* cluster;  // Null outside a cluster.
  std::string store_directory;
};

// The path of the repository that a route names, or empty.
std::string RepositoryPathOf(const Route& route);

}  // namespace repotxn::daemon

#endif  // REPOTXN_DAEMON_ROUTES_PLACEMENT_H_
