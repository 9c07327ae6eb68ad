// Answers at a server's address while its node copies the store, which can take hours. Without it
// a supervisor's probe would take the node for dead, and restart it.
//
// /healthz is 200, and /api/cluster/status shows the progress. Everything else is 503.
//
// Thread-compatible.
#ifndef REPOTXN_DAEMON_CLUSTER_STARTING_SERVER_H_
#define REPOTXN_DAEMON_CLUSTER_STARTING_SERVER_H_

#include <memory>
#include <string>

#include "absl/base/thread_annotations.h"
#include "server/daemon/base/cluster_role.h"
#include "server/daemon/http/http_server.h"
#include "storage/base/sync.h"

namespace repotxn::daemon {

class StartingServer {
 public:
  // Does not listen yet. The destructor frees the address.
  StartingServer(HttpServerOptions http, const ClusterHost& host, std::string node);

  // The first call begins to listen, and logs a failure to do so.
  void Show(const std::string& progress) ABSL_LOCKS_EXCLUDED(mutex_);

 private:
  void Answer(const HttpRequest& request, ResponseWriter& out) ABSL_LOCKS_EXCLUDED(mutex_);

  HttpServerOptions http_;
  const Authorizer* const authorizer_;
  const std::string node_;
  bool has_begun_ = false;

  storage::Mutex mutex_{storage::MutexRank::kLeaf};
  std::string progress_ ABSL_GUARDED_BY(mutex_);
  std::unique_ptr<HttpServer> server_;  // Last, because its handlers use the rest.
};

}  // namespace repotxn::daemon

#endif  // REPOTXN_DAEMON_CLUSTER_STARTING_SERVER_H_
