// Carries HTTP requests between nodes over the peer link, which is encrypted and authenticates
// the sender. Both directions stream, with the link's flow control. See
// server/daemon/cluster/tunnel_frames.h.
//
// The receiver sends heartbeats while it has nothing else to send, so that the sender can tell a
// long hook from a paused node, and the receiver learns when the sender has left.
#ifndef REPOTXN_DAEMON_TUNNEL_H_
#define REPOTXN_DAEMON_TUNNEL_H_

#include <atomic>
#include <cstdint>
#include <string>

#include "absl/base/thread_annotations.h"
#include "absl/status/status.h"
#include "absl/time/time.h"
#include "cluster/peers/grpc_peer_link.h"
#include "server/daemon/http/http_message.h"
#include "server/daemon/http/http_server.h"
#include "storage/base/sync.h"
#include "storage/wait_limit.h"
#include "wal/node_name.h"

namespace repotxn::daemon {

// The receiving end. It refuses requests before Open() and after Close(). Thread-safe.
class TunnelServer {
 public:
  // `link` must outlive it. It uses at most `calls_max` threads of the link. `probe_timeout` is for
  // probes on behalf of another node.
  TunnelServer(wal::PeerLink* link, int calls_max, absl::Duration probe_timeout);
  ~TunnelServer();

  // `server` must stay valid until Close().
  void Open(HttpServer* server) ABSL_LOCKS_EXCLUDED(mutex_);
  // Gives requests a moment to send what remains of their responses, then cuts them off.
  void Close() ABSL_LOCKS_EXCLUDED(mutex_);

 private:
  absl::StatusOr<std::string> Answer(const wal::PeerRequest& call, const wal::ByteSource& body,
                                     const wal::ByteSink& reply) ABSL_LOCKS_EXCLUDED(mutex_);
  absl::Status ProbeOnward(const std::string& node);
  void Register(absl::string_view method);

  wal::PeerLink* const link_;
  const int calls_max_;
  const absl::Duration probe_timeout_;
  storage::Mutex mutex_{storage::MutexRank::kLeaf};
  storage::CondVar ended_;
  HttpServer* server_ ABSL_GUARDED_BY(mutex_) = nullptr;
  int calls_ ABSL_GUARDED_BY(mutex_) = 0;
};

// The sending end of one request. Cancel(), cancellation() and silence() are thread-safe.
class TunnelCall {
 public:
  explicit TunnelCall(cluster::GrpcPeerLink* link) : link_(link) {}

  // Whether `node` accepts requests now and, unless `onward` is none, can pass them on to that
  // node. The errors are those of PeerLink::Call().
  absl::Status Probe(const wal::NodeName& node, const wal::NodeName& onward,
                     absl::Duration timeout);

  // Sends the request and writes the response to `out` as it arrives. `timeout` bounds a silence of
  // the node. After an error the node may have run the request, and `out` may have been started.
  // kDeadlineExceeded: at a heartbeat after `start_by`, the response had not begun.
  absl::Status Send(const wal::NodeName& node, const HttpRequest& request, const BodyReader& body,
                    ResponseWriter& out, absl::Duration timeout,
                    absl::Time start_by = absl::InfiniteFuture());

  // Makes the current call and all later ones fail.
  void Cancel() { cancellation_.request_stop(); }
  storage::CancellationToken cancellation() const { return cancellation_.get_token(); }
  // For how long Send() has been waiting for the node; zero while it waits for the client.
  absl::Duration silence() const;
  // Begins a new silence, for a request that takes another way than Send(). Thread-safe.
  void NoteAnswer() { SetWaitsForNode(true); }

 private:
  void SetWaitsForNode(bool waits);

  cluster::GrpcPeerLink* const link_;
  storage::CancellationSource cancellation_;
  std::atomic<int64_t> silent_since_ns_{-1};  // Monotonic; negative while not waiting.
};

}  // namespace repotxn::daemon

#endif  // REPOTXN_DAEMON_TUNNEL_H_
