// Answers the HTTP requests of a server: authorizes each one and passes it to the Git protocol, the
// JSON API, the cluster or the probes. Thread-safe.
#ifndef REPOTXN_DAEMON_REQUEST_HANDLER_H_
#define REPOTXN_DAEMON_REQUEST_HANDLER_H_

#include <functional>
#include <string>
#include <vector>

#include "server/daemon/base/authorizer.h"
#include "server/daemon/base/cluster_role.h"
#include "server/daemon/base/metrics.h"
#include "server/daemon/base/routing.h"
#include "server/daemon/http/http_server.h"
#include "server/daemon/options/server_options.h"
#include "server/daemon/routes/git_routes.h"
#include "server/daemon/routes/placement.h"
#include "server/daemon/routes/rest.h"
#include "txn/store.h"

namespace repotxn::daemon {

class RequestHandler {
 public:
  // `cluster` is null outside a cluster. The pointers must outlive the handler.
  // `append_metrics` adds those of the HTTP server to /metrics.
  RequestHandler(const ServerOptions& options, const Authorizer* authorizer, txn::Store* store,
                 ClusterRole* cluster, std::function<void(std::string*)> append_metrics);

  // The lanes that Admit() refers to.
  static std::vector<LaneLimits> Lanes(const ServerOptions& options);
  // Does not block.
  Admission Admit(const HttpRequest& request) const;
  // Takes a request that has been admitted, and so has its route.
  void Handle(const HttpRequest& request, const BodyReader& body, ResponseWriter& response);

  void CancelLongCalls() { rest_.CancelLongCalls(); }
  // Releases what is kept for clients and for hooks. Call it before the store closes.
  void Shutdown() { git_.Shutdown(); }

 private:
  Admission Schedule(const Route& route, const HttpRequest& request) const;
  void Dispatch(const Route& route, const Caller& caller, const HttpRequest& request,
                const BodyReader& body, ResponseWriter& out);
  void Probe(ProbeKind probe, ResponseWriter& out);
  void Git(const Route& route, const Caller& caller, const HttpRequest& request,
           const BodyReader& body, ResponseWriter& out);

  const Authorizer* const authorizer_;
  txn::Store* const store_;
  ClusterRole* const cluster_;
  const Placement placement_;
  const int64_t body_bytes_max_;
  const absl::Duration packing_timeout_;
  const std::function<void(std::string*)> append_metrics_;
  GitRoutes git_;
  RestApi rest_;
  RequestMetrics requests_;
};

}  // namespace repotxn::daemon

#endif  // REPOTXN_DAEMON_REQUEST_HANDLER_H_
