// What hosts of the C interface use the peer link for, in place of the tunnel.
//
// A host's rules may be anywhere in its HTTP server, so a forwarded request has to enter through
// the node's `url`, where any client can set any header. A probe therefore returns a key, with
// which the sender signs what the tunnel would vouch for: the origin, the hops and a delegation.
//
// Thread-safe.
#ifndef REPOTXN_DAEMON_CLUSTER_HOST_LINK_H_
#define REPOTXN_DAEMON_CLUSTER_HOST_LINK_H_

#include <string>

#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "cluster/peers/grpc_peer_link.h"
#include "server/daemon/http/http_message.h"
#include "storage/wait_limit.h"
#include "wal/node_name.h"

namespace repotxn::daemon {

class HostLink {
 public:
  // `link` must outlive it. `probe_timeout` is for probes on behalf of another node.
  HostLink(cluster::GrpcPeerLink* link, absl::Duration probe_timeout);
  ~HostLink();

  // As TunnelCall::Probe(), and returns the key of `node`.
  absl::StatusOr<std::string> Probe(const wal::NodeName& node, const wal::NodeName& onward,
                                    absl::Duration timeout,
                                    const storage::CancellationToken& cancellation) const;

  // Adds the headers for the node that has `key`.
  static void Sign(const std::string& key, HttpRequest* request);
  // Takes over what the headers say if they are signed for this node, and otherwise ignores them.
  void Accept(HttpRequest* request) const;

 private:
  cluster::GrpcPeerLink* const link_;
  std::string key_;
};

}  // namespace repotxn::daemon

#endif  // REPOTXN_DAEMON_CLUSTER_HOST_LINK_H_
