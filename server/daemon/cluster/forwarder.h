// Passes a client's request to another node, and the response back as it arrives.
//
// Requests are forwarded and not redirected, because Git follows no redirect after the first
// request of a push. They go through the tunnel (server/daemon/cluster/tunnel.h), or from a host to the
// `url` of another (server/daemon/cluster/host_link.h). A probe comes first, so that the body stays unread
// until the node is known to answer.
//
// Thread-safe.
#ifndef REPOTXN_DAEMON_FORWARDER_H_
#define REPOTXN_DAEMON_FORWARDER_H_

#include <optional>
#include <set>

#include "absl/base/thread_annotations.h"
#include "absl/status/status.h"
#include "absl/time/time.h"
#include "cluster/node.h"
#include "server/daemon/cluster/host_link.h"
#include "server/daemon/http/http_message.h"
#include "storage/base/sync.h"
#include "storage/base/worker.h"
#include "wal/node_name.h"

namespace repotxn::daemon {

// How long a probe waits. A round trip of a third of the lease is not a failure.
absl::Duration ForwardProbeTimeout(absl::Duration lease);

class Forwarder {
 public:
  // `node` must outlive it.
  explicit Forwarder(cluster::Node* node);

  // Returns OK once the client has a response. If the node fails under way, that response is cut
  // off, or is a 503 that reports an unknown outcome. After an error `out` is untouched and the
  // request may be sent elsewhere; only the body of a delegated read may have been consumed.
  //
  // The call is given up if the response has not begun by `start_by`.
  //
  // Errors: kFailedPrecondition a retry cannot help; any other, the node was not reached.
  absl::Status Send(const wal::NodeName& node, const HttpRequest& request, const BodyReader& body,
                    ResponseWriter& out, absl::Time start_by);
  // Like Send(). If only another member reaches the owner, the request goes through that one. The
  // call ends soon after a silent owner has been replaced.
  absl::Status SendToOwner(const wal::NodeName& owner, const HttpRequest& request,
                           const BodyReader& body, ResponseWriter& out);

  // Makes it the forwarder of a host, all of whose requests are hosted. Call it before any request.
  void ServeHost();
  // As HostLink::Accept(). Requires ServeHost().
  void AcceptHosted(HttpRequest* request) const { hosts_->Accept(request); }

 private:
  struct Call;

  absl::Status Run(const wal::NodeName& node, bool is_owner, const HttpRequest& request,
                   const BodyReader& body, ResponseWriter& out, absl::Time start_by)
      ABSL_LOCKS_EXCLUDED(mutex_);
  absl::Status Transmit(Call& call, const HttpRequest& request, const BodyReader& body);
  // Probes through the tunnel, or as a host.
  absl::Status Reach(Call& call, const wal::NodeName& node, const wal::NodeName& onward,
                     absl::Duration timeout);
  // Probes take the place of the tunnel's heartbeats.
  absl::Status SendToHost(Call& call, const wal::NodeName& node, HttpRequest request,
                          const BodyReader& body);
  // The request as the next node is to get it.
  HttpRequest NextHop(const HttpRequest& request);
  // Cancels calls whose client has left, or whose node is silent and no longer the owner.
  void Watch() ABSL_LOCKS_EXCLUDED(mutex_);

  cluster::Node* const node_;
  std::optional<HostLink> hosts_;

  storage::Mutex mutex_{storage::MutexRank::kLeaf};
  std::set<Call*> calls_ ABSL_GUARDED_BY(mutex_);
  storage::Worker watcher_;
};

}  // namespace repotxn::daemon

#endif  // REPOTXN_DAEMON_FORWARDER_H_
