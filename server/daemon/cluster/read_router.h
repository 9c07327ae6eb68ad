// Decides which node of a cluster answers a read.
//
// Unless its headers say otherwise (server/daemon/base/read_demand.h), a read shows every write
// that was acknowledged before it arrived. If no reachable node has etcd, that takes an answer from
// every member, and the response is marked.
//
// A read is delegated to another node if this one cannot catch up soon, has a damaged copy, or
// fails with a server error. So is a fetch whose wants this node refuses, since only the node that
// advertised a ref keeps it fetchable after it has changed.
//
// Thread-safe.
#ifndef REPOTXN_DAEMON_READ_ROUTER_H_
#define REPOTXN_DAEMON_READ_ROUTER_H_

#include <atomic>
#include <cstdint>
#include <string>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "cluster/node.h"
#include "server/daemon/base/cluster_role.h"
#include "server/daemon/base/routing.h"
#include "server/daemon/cluster/damage_hints.h"
#include "server/daemon/cluster/forwarder.h"
#include "server/daemon/cluster/read_attempt.h"
#include "server/daemon/http/http_message.h"
#include "server/daemon/http/http_server.h"
#include "txn/store.h"

namespace repotxn::daemon {

class ReadRouter {
 public:
  using Local = ClusterRole::LocalRead;

  // The pointers must outlive it. With `reads_locally`, the default is that of
  // `Repotxn-Strict: false`.
  ReadRouter(cluster::Node* node, Forwarder* forwarder, bool reads_locally)
      : store_(node->store()),
        node_(node),
        forwarder_(forwarder),
        reads_locally_(reads_locally),
        damage_(store_) {}

  // See ClusterRole::Read().
  absl::Status Serve(const Route& route, const HttpRequest& request, const ReadDemand& demand,
                     const BodyReader& body, ResponseWriter& out, Local local);

  // Learns of fetches that broke off. Does not block.
  void NoteFinished(const FinishedRequest& finished);

  // Why a balancer should send reads elsewhere, or OK. Takes at most about a second.
  absl::Status Readiness();

  void AppendMetrics(std::string* out) const;

 private:
  // One request in a cluster.
  struct Read {
    const Route& route;
    const HttpRequest& request;
    ReplayableBody body;
    ResponseWriter& out;
    wal::Lsn at_least;         // From the header.
    cluster::ReadPoint point;  // From the read index.
    absl::Time deadline;       // For the start of a response.
    // A reader may be the only node that has advertised the wanted object.
    bool asks_readers = false;
  };

  absl::Status ServeInCluster(Read& read, Local local);
  // Answers from this node, and from another one if that fails.
  void ServeOrRetry(Read& read, Local local);
  // Returns whether another node has answered. Its refusal of a want is passed on only if
  // `takes_refusal`, and no node serves that want.
  bool Delegate(Read& read, bool takes_refusal);
  // Waits briefly, unless that is known to be in vain.
  bool CatchUp(wal::Lsn confirmed);
  static bool HasBrokenAdvertisement(const Read& read);
  bool HasDamage(const Read& read);
  void NoteBrokenFetch(const Route& route);

  txn::Store* const store_;
  cluster::Node* const node_;
  Forwarder* const forwarder_;
  const bool reads_locally_;
  DamageHints damage_;
  // The last position that this node failed to reach in time.
  std::atomic<uint64_t> missed_lsn_{0};
  std::atomic<int64_t> delegated_{0};
  std::atomic<int64_t> unconfirmed_{0};
};

}  // namespace repotxn::daemon

#endif  // REPOTXN_DAEMON_READ_ROUTER_H_
