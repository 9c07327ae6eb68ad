// Finds out that the process of the node that owns the log is gone, long before its lease is over.
//
// An owner that has answered under its present epoch, does not any more, and whose machine refuses two connections is gone:
// killed, or restarted. One that is silent may be paused or cut off: its lease decides. A mistake (something on the way refuses
// connections in the owner's name) costs a change of owner and no data: the epoch says who may write. An owner that never answered
// this node is left to its lease, so that two nodes which are refused by one another do not take turns for ever.
//
// The followers have an order, so that they do not all claim the log at once: who comes next behind the owner by name does not
// wait, each further one a moment longer than the one before.
//
// Single-threaded. Lifetime: link and clock must outlive it.
#ifndef REPOTXN_CLUSTER_OWNER_WATCH_H_
#define REPOTXN_CLUSTER_OWNER_WATCH_H_

#include <cstdint>

#include "absl/time/time.h"
#include "cluster/base/timeouts.h"
#include "storage/clock.h"
#include "wal/node_name.h"
#include "wal/peer_link.h"
#include "wal/replicated/replica_rows.h"

namespace repotxn::cluster {

// Answered by every node whose store is open: with nothing if it takes writes as the owner, or else with kPingWithoutEtcd
// (cluster/etcd/etcd_contact.h) or kPingNotWritable.
inline constexpr absl::string_view kPingMethod = "node.ping";
inline constexpr absl::string_view kPingWithoutEtcd = "no etcd";
inline constexpr absl::string_view kPingNotWritable = "not writable";
// With this header, a node that cannot call its caller answers kUnavailable.
inline constexpr absl::string_view kPingBothWays = "both ways";
inline constexpr absl::Duration kPingTimeout = kRoundTripTimeout;

class OwnerWatch {
 public:
  enum class Finding {
    kAnswers,
    kSilent,   // or nobody's turn yet
    kReplace,  // it is gone, and this node is the one to take over now
    kWithoutEtcd,  // it answers that etcd has not answered it for a lease, and it is this node's turn
  };
  // How much longer each further node waits: enough for one to claim the log on a busy day.
  static constexpr absl::Duration kTurn = absl::Milliseconds(200);
  // After so many connections in a row that were not refused, the owner gets only one per kProbePeriod. One for each look
  // would crowd out the link's own attempt to connect.
  static constexpr int kQuickProbesMax = 5;
  static constexpr absl::Duration kProbePeriod = absl::Milliseconds(500);

  OwnerWatch(wal::NodeName self, wal::PeerLink* link, storage::Clock* clock)
      : self_(std::move(self)), link_(link), clock_(clock) {}

  // One look at the owner that `record` names, another node than this one. Several times a second; each takes up to twice
  // kPingTimeout when the owner is silent.
  Finding Look(const wal::ReplicaRecord& record);
  // Whether the owner said at the last look that it takes writes.
  bool is_owner_writable() const { return is_owner_writable_; }

 private:
  // Whether the process that owned the log is no more.
  bool IsGone(const wal::NodeName& owner, const absl::Status& answer);
  // How long this node leaves the log to those before it.
  absl::Duration TurnBehind(const wal::ReplicaRecord& record) const;

  const wal::NodeName self_;
  wal::PeerLink* const link_;
  storage::Clock* const clock_;
  // Of the owner that was looked at last.
  uint64_t epoch_ = 0;
  bool has_answered_ = false;
  bool is_owner_writable_ = false;
  int refusals_ = 0;          // one after the other
  absl::Duration gone_since_;  // when there were enough
  int unrefused_ = 0;          // Connections in a row that were not refused.
  absl::Duration probed_at_;
};

}  // namespace repotxn::cluster

#endif  // REPOTXN_CLUSTER_OWNER_WATCH_H_
