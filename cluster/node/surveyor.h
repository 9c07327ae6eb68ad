// Collects the facts for `cluster status` from etcd and from the nodes. Calls run concurrently and
// with a time limit, so a survey ends within about a lease whatever is slow or down.
//
// Thread-safe. The arguments of the constructor must outlive it.
#ifndef REPOTXN_CLUSTER_SURVEYOR_H_
#define REPOTXN_CLUSTER_SURVEYOR_H_

#include <functional>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "cluster/base/node_report.h"
#include "cluster/health/fault_watch.h"
#include "cluster/health/node_recovery.h"
#include "cluster/health/risks.h"
#include "cluster/node.h"
#include "cluster/peers/member_directory.h"
#include "services/replica/replica_engine.h"
#include "wal/peer_link.h"
#include "wal/sequencer.h"

namespace repotxn::cluster {

// The answer is a NodeReport, with the results of probes.
inline constexpr absl::string_view kProbeMethod = "node.probe";

class Surveyor {
 public:
  // Answers other nodes until StopServing(). After that `recovery` is not used, unless Run() is
  // called.
  Surveyor(txn::ReplicaEngine* replica, MemberDirectory* members, const NodeRecovery* recovery,
           FaultWatch* faults, wal::Sequencer* sequencer, wal::PeerLink* link, absl::Duration lease,
           std::function<void(NodeReport*)> describe);
  ~Surveyor() { StopServing(); }
  void StopServing();

  // What etcd holds, without asking the nodes. kUnavailable, kDataLoss.
  absl::StatusOr<ClusterStatus> ReadStatus();
  // If etcd does not answer, the rows are the newest that the nodes remember.
  Survey Run();

 private:
  Survey RunWith(const std::vector<wal::NodeName>& nodes);
  // This node's report, with the results of probing etcd and the other nodes.
  NodeReport Probe();
  absl::StatusOr<NodeReport> AskForProbe(const wal::NodeName& node);
  absl::StatusOr<std::vector<PayloadRow>> ReadNewestPayload();

  txn::ReplicaEngine* const replica_;
  MemberDirectory* const members_;
  const NodeRecovery* const recovery_;
  FaultWatch* const faults_;
  wal::Sequencer* const sequencer_;
  wal::PeerLink* const link_;
  const absl::Duration lease_;
  const std::function<void(NodeReport*)> describe_;  // Adds to this node's report.
};

}  // namespace repotxn::cluster

#endif  // REPOTXN_CLUSTER_SURVEYOR_H_
