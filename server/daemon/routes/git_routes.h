// The HTTP routes of `git push`, `git fetch` and `git clone`. Thread-safe.
#ifndef REPOTXN_DAEMON_GIT_ROUTES_H_
#define REPOTXN_DAEMON_GIT_ROUTES_H_

#include <cstdint>

#include "protocol/server.h"
#include "server/daemon/base/access.h"
#include "server/daemon/base/cluster_role.h"
#include "server/daemon/http/http_message.h"

namespace repotxn::daemon {

// Has `serve` take the push in `body`. Unless `cluster` is null, it is told of a failure, and one
// that damage may have caused also starts a scrub.
protocol::Result WatchPush(txn::Store* store, ClusterRole* cluster, const txn::RepositoryPath& path,
                           const BodyReader& body,
                           absl::FunctionRef<protocol::Result(const BodyReader&)> serve);

class GitRoutes {
 public:
  // The pointers must outlive it. `cluster` is null outside a cluster.
  GitRoutes(txn::Store* store, const protocol::ServerOptions& options, ClusterRole* cluster)
      : store_(store), cluster_(cluster), server_(store, options) {}

  // Answers GET info/refs. 404 when the repository is absent and would not be created by a push.
  void Advertise(bool is_upload, const txn::RepositoryPath& path, const Caller& caller,
                 const HttpRequest& request, ResponseWriter& out);
  // Answers POST git-upload-pack.
  void Fetch(const txn::RepositoryPath& path, const Caller& caller, const HttpRequest& request,
             const BodyReader& body, ResponseWriter& out);
  // Answers POST git-receive-pack.
  void Push(const txn::RepositoryPath& path, const Caller& caller, const HttpRequest& request,
            const BodyReader& body, ResponseWriter& out);
  protocol::Server* server() { return &server_; }
  protocol::FetchMetrics Metrics() const { return server_.Metrics(); }
  // Commits what the background jobs of hooks have written, and lets go of all pinned snapshots;
  // before the store closes.
  void Shutdown() { server_.Shutdown(); }

 private:
  txn::Store* const store_;
  ClusterRole* const cluster_;
  protocol::Server server_;
};

}  // namespace repotxn::daemon

#endif  // REPOTXN_DAEMON_GIT_ROUTES_H_
