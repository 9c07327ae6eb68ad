// Calls between nodes over gRPC (cluster/peer.proto), with certificates on both sides.
//
// Who is who. Both ends show a certificate of the cluster's own CA, whose subject alternative name (DNS) is the name of
// the node: a caller is refused unless the name that it gives stands there, and it talks only to a server that has the
// name it means. The CA must sign nothing but nodes: whoever has a certificate of it may read and stage payload.
//
// Both ends of each call also say which store, etcd cluster and epoch they belong to. A node of another store or etcd is refused.
// So is one whose release is too old (cluster/peers/release_check.h).
//
// Without certificates anybody on the machine may say that he is a node. The link then listens on and talks to loopback
// only, 127.0.0.1 and [::1]. For trials.
//
// Bounded: a call keeps the thread of its caller, or one of at most `calls_max` here; a stream has at most a few MiB
// under way, then it waits. What is above is refused, and the caller gets kUnavailable.
//
// Timeouts are stretched for the lease (cluster/base/timeouts.h). A connection that stays silent for a round trip is not used for new
// calls, because after a partition TCP can take many seconds to recover. The first call from a node that has restarted renews the
// connections to it, so that no later call fails because of its downtime.
//
// Thread-safe. Lifetime: must outlive the calls to others that are made with it.
#ifndef REPOTXN_CLUSTER_GRPC_PEER_LINK_H_
#define REPOTXN_CLUSTER_GRPC_PEER_LINK_H_

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <set>
#include <string>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "absl/time/time.h"
#include "cluster/base/timeouts.h"
#include "storage/wait_limit.h"
#include "wal/node_name.h"
#include "wal/peer_link.h"

namespace repotxn::cluster {

// Succeeds for as long as a link listens. The answer is the node's name with its disk, whatever disk the caller meant.
inline constexpr absl::string_view kLinkHelloMethod = "link.hello";

class GrpcPeerLink final : public wal::PeerLink {
 public:
  // "host:port" of each node.
  using Addresses = std::map<wal::NodeName, std::string>;

  // Each a PEM text or the path of a file with one. Read once; see ReplaceCertificates().
  struct Certificates {
    std::string authority;    // that signed the certificates of all nodes
    std::string certificate;  // this node's, with intermediate ones behind it
    std::string key;

    bool is_empty() const { return authority.empty() && certificate.empty() && key.empty(); }
  };

  // What a node belongs to. 0 is unknown.
  struct Identity {
    uint64_t etcd = 0;   // cluster id
    uint64_t epoch = 0;  // the newest that it knows of
  };

  struct Options {
    wal::NodeName name;  // of this node
    // Port 0: any that is free.
    std::string listen_address = "127.0.0.1:0";
    Addresses peers = {};
    Certificates certificates = {};
    // Calls of other nodes that are answered at once. Range [1, 4096].
    int calls_max = 64;
    // A caller whose machine says nothing at all for this long is gone. At least 8 s: one that is busy with what it got
    // answers within 5 s that it is alive.
    absl::Duration silence_max = absl::Seconds(10);
    absl::Duration lease = kDefaultLease;
    // Empty for the default. A caller with another one does not share this node's log, and gets kUnavailable.
    std::string etcd_prefix = {};
    // The id of the store, or empty.
    std::string store = {};
    // Both are called in every exchange, on any thread, and must not block.
    std::function<Identity()> identity = nullptr;
    std::function<void(const wal::NodeName&, const Identity&)> on_identity = nullptr;
    // These are answered for a node of another etcd too, since they serve to find that out and to end it.
    std::set<std::string> methods_across_etcds = {};
  };

  // Listens. kInvalidArgument: an option is out of range, or needs certificates; kNotFound: a certificate's file cannot
  // be read; kUnavailable: the address is taken, or certificate and key do not fit.
  static absl::StatusOr<std::unique_ptr<GrpcPeerLink>> Create(Options options);
  // As Stop().
  ~GrpcPeerLink() override;

  int port() const;
  // Replaces the addresses. Calls under way go on; those to nodes that are left out are the last. kInvalidArgument: not
  // loopback, and there are no certificates; nothing was changed.
  absl::Status SetPeers(const Addresses& peers);

  // Uses these certificates for new connections in both directions. Errors: kNotFound as above, kInvalidArgument if the link has
  // none or they are empty. Nothing is changed then.
  absl::Status ReplaceCertificates(const Certificates& certificates);

  // Whether calls to `node` get through. It calls the node only if the last call was not answered.
  bool CanReach(const wal::NodeName& node, absl::Duration timeout);

  // Until this is called, a caller of any method without a handler is told that the node is starting. From then on it gets
  // kUnimplemented, unless Serve() has named the method, with or without a handler.
  void EndStart();

  // Ends all calls in both directions and waits for the handlers, whose streams fail at once. Every later call gives
  // kUnavailable.
  void Stop();

  absl::StatusOr<std::string> Call(const wal::NodeName& node, absl::string_view method, absl::string_view header,
                                   const wal::ByteSource& body, const wal::ByteSink& reply,
                                   absl::Duration timeout) override;
  // Like Call(). A stop request ends it with kUnavailable, as soon as neither `body` nor `reply` is running.
  absl::StatusOr<std::string> CallUnlessCancelled(const wal::NodeName& node, absl::string_view method,
                                                  absl::string_view header, const wal::ByteSource& body,
                                                  const wal::ByteSink& reply, absl::Duration timeout,
                                                  const storage::CancellationToken& cancellation);
  bool IsGone(const wal::NodeName& node, absl::Duration timeout) override;
  void Serve(absl::string_view method, Handler handler) override;

 private:
  class Impl;
  explicit GrpcPeerLink(std::unique_ptr<Impl> impl);

  const std::unique_ptr<Impl> impl_;
};

}  // namespace repotxn::cluster

#endif  // REPOTXN_CLUSTER_GRPC_PEER_LINK_H_
