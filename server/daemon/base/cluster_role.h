// What a server does only as a node of a cluster. This interface is all that the rest of
// server/daemon/ knows of server/daemon/cluster/ and cluster/, so that repotxnd also builds without
// them and gRPC.
//
// Thread-safe. Methods that do not say otherwise may block.
#ifndef REPOTXN_DAEMON_BASE_CLUSTER_ROLE_H_
#define REPOTXN_DAEMON_BASE_CLUSTER_ROLE_H_

#include <cstdint>
#include <functional>
#include <string>

#include "absl/functional/function_ref.h"
#include "absl/status/status.h"
#include "absl/time/time.h"
#include "server/admin/base/json_fields.h"
#include "server/daemon/base/authorizer.h"
#include "server/daemon/base/read_demand.h"
#include "server/daemon/base/routing.h"
#include "server/daemon/http/http_message.h"
#include "server/daemon/http/http_server.h"
#include "storage/wait_limit.h"
#include "txn/store.h"

namespace repotxn::daemon {

// What a server gives its role. The authorizer outlives the role.
struct ClusterHost {
  const Authorizer* authorizer = nullptr;  // Null for a host of the C interface.
  http::TlsContext::Shared server_tls;     // Null for plain HTTP.
  // These two are those of cluster::Node::Open().
  std::function<void()> restart;
  storage::CancellationToken cancellation;
};

class ClusterRole {
 public:
  // Answers a read from this node's store. Called at most once.
  using LocalRead = absl::FunctionRef<void(const BodyReader&, ResponseWriter&)>;

  virtual ~ClusterRole() = default;

  // These do not block. The store lives as long as the role.
  virtual txn::Store* store() = 0;
  virtual std::string name() const = 0;
  virtual absl::Duration lease() const = 0;
  virtual bool is_owner() const = 0;
  // Whether a planned handover is waiting for running writes.
  virtual bool is_handing_over() const = 0;
  // Sets the origin and the hops of a hosted request, if another node has sent it.
  virtual void AcceptHosted(HttpRequest* request) = 0;
  // Learns of fetches that broke off.
  virtual void NoteFinished(const FinishedRequest& finished) = 0;

  // The cluster's own routes, which live until the process exits. Does not block.
  virtual absl::Span<const ClusterRoute> routes() const = 0;
  // Answers a request for one of them.
  virtual void Handle(const ClusterRoute& route, const HttpRequest& request, const BodyReader& body,
                      ResponseWriter& out) = 0;
  // Runs `serve` if this node owns the log, and otherwise forwards the request to the owner.
  virtual void Write(const HttpRequest& request, const BodyReader& body, ResponseWriter& out,
                     const std::function<void()>& serve) = 0;
  // Has this or another node answer a read. Fails with kUnavailable or kDeadlineExceeded, before
  // anything is written to `out`, if no node can meet the demand in time.
  virtual absl::Status Read(const Route& route, const HttpRequest& request,
                            const ReadDemand& demand, const BodyReader& body, ResponseWriter& out,
                            LocalRead local) = 0;
  // Waits until this node has every acknowledged write. Returns whether that is confirmed.
  virtual bool CatchUp() = 0;
  // Why this node must run no push, because its hooks differ from those of the others, or OK.
  virtual absl::Status CheckHooks() = 0;
  // Learns of a failed push of `bytes`, which may show a fault of this machine.
  virtual void NoteWriteFailure(const absl::Status& failure, int64_t bytes) = 0;

  // Replies with 503 and returns true if a balancer should send writes elsewhere.
  virtual bool ReplyIfUnready(ResponseWriter& out) = 0;
  // Why a balancer should send reads elsewhere, or OK. Takes at most about a second.
  virtual absl::Status ReadReadiness() = 0;
  // Adds the nodes and the cluster's risks to the store's status, without asking anybody.
  virtual void AddToStatus(admin::Json& status) = 0;
  virtual void AppendMetrics(std::string* out) const = 0;

  // Reads the node's certificates again, and tells the other nodes which tokens are in force.
  // After an error the previous certificates stay.
  virtual absl::Status Reload() = 0;

  // Between these two calls, `server` also gets the requests that other nodes forward.
  virtual void OpenTunnel(HttpServer* server) = 0;
  virtual void CloseTunnel() = 0;
  // Lets another node take over before the server stops. Running writes may take `patience`.
  virtual void GiveLogAway(absl::Duration patience) = 0;
  // Closes the store. Call it after the last request has ended.
  virtual absl::Status Stop() = 0;
};

}  // namespace repotxn::daemon

#endif  // REPOTXN_DAEMON_BASE_CLUSTER_ROLE_H_
