// Keeps the log on a node that can commit: decides when an owner with a local problem hands over,
// and when such a node leaves a vacant log to the others.
//
// Successors() belongs to one thread; the rest is thread-safe. The arguments must outlive it.
#ifndef REPOTXN_CLUSTER_FAULT_WATCH_H_
#define REPOTXN_CLUSTER_FAULT_WATCH_H_

#include <optional>
#include <string>
#include <vector>

#include "absl/base/thread_annotations.h"
#include "absl/status/statusor.h"
#include "cluster/base/node_report.h"
#include "cluster/health/local_condition.h"
#include "storage/base/sync.h"
#include "storage/clock.h"
#include "wal/peer_link.h"
#include "wal/replicated/sequenced_replicator.h"
#include "wal/transfer/peer_handlers.h"

namespace repotxn::cluster {

class FaultWatch {
 public:
  // Answers other nodes until it is destroyed.
  FaultWatch(LocalCondition* local, const wal::SequencedReplicator* log, wal::PeerLink* link,
             storage::Clock* clock, absl::Duration lease);

  // Call regularly. If this node owns the log and has a problem that lasts, returns the replicas
  // that would be better owners, the best first. Otherwise returns none.
  std::vector<wal::NodeName> Successors();
  // Call before claiming the log of `record`. kUnavailable: a healthier node should claim it. If
  // none has done so after two leases, returns OK.
  absl::Status CheckMayClaim(const wal::ReplicaRecord& record) ABSL_LOCKS_EXCLUDED(mutex_);
  // kUnavailable: this node has a fault or weakness, and another one would be a better owner.
  absl::Status CheckFit();
  // For a planned hand-over: those of `nodes` that answer, the healthiest first. Nodes with a fault
  // are left out unless this one has a fault too; kUnavailable if that leaves none.
  absl::StatusOr<std::vector<wal::NodeName>> FittestFirst(std::vector<wal::NodeName> nodes);

  // The report of any node. kUnavailable.
  absl::StatusOr<NodeReport> ReportOf(const wal::NodeName& node, absl::Duration timeout);
  // Asks `nodes` concurrently, and leaves out those that do not answer.
  NodeReports ReportsOf(const std::vector<wal::NodeName>& nodes, absl::Duration timeout);
  // One printable line for each replica that reports a fault.
  std::vector<std::string> Risks();

 private:
  // Never the owner that `record` names.
  std::vector<wal::NodeName> BetterOwners(const wal::ReplicaRecord& record, const NodeReport& own,
                                          absl::Duration timeout);
  // How long a problem has to last before the owner hands over.
  absl::Duration Grace(const NodeReport& own) const;

  LocalCondition* const local_;
  const wal::SequencedReplicator* const log_;
  wal::PeerLink* const link_;
  storage::Clock* const clock_;
  const absl::Duration lease_;
  // Of Successors(). Times are monotonic.
  absl::Duration next_check_;
  absl::Duration problem_since_ = absl::InfiniteDuration();
  bool had_fault_ = false;

  storage::Mutex mutex_{storage::MutexRank::kLeaf};
  std::optional<wal::ReplicaRecord> vacant_ ABSL_GUARDED_BY(mutex_);
  absl::Duration vacant_since_ ABSL_GUARDED_BY(mutex_);
  wal::ServedMethods served_{link_};
};

}  // namespace repotxn::cluster

#endif  // REPOTXN_CLUSTER_FAULT_WATCH_H_
