// What a node does when the sequencer or other nodes have lost something: sees it, keeps everybody from making it worse, and carries
// out what an operator decides.
//
// Thread-safe. Lifetime: replica, link and file system must outlive it.
#ifndef REPOTXN_CLUSTER_HEALTH_NODE_RECOVERY_H_
#define REPOTXN_CLUSTER_HEALTH_NODE_RECOVERY_H_

#include <functional>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "cluster/health/risks.h"
#include "cluster/peers/member_directory.h"
#include "cluster/recovery.h"
#include "services/replica/log_restore.h"
#include "services/replica/replica_comparison.h"
#include "services/replica/replica_engine.h"
#include "storage/file_system.h"
#include "wal/node_name.h"
#include "wal/peer_link.h"
#include "wal/replicated/replica_rows.h"
#include "wal/replicated/restore_plan.h"
#include "wal/transfer/peer_handlers.h"

namespace repotxn::cluster {

// What `node` says of its log, when it answers. Not of this node.
std::optional<wal::ReplicaView> AskForView(wal::PeerLink* link, const wal::NodeName& node);
std::optional<wal::ReplicaView> AskForView(wal::PeerLink* link, const wal::NodeName& node, absl::Duration timeout);

// The name of `node` with the disk that it has now, or `node` itself if it does not tell.
wal::NodeName AskForDisk(wal::PeerLink* link, const wal::NodeName& node);

// `others` in the order in which their stores are to be copied: the one that the operator wants (txn::WantedSource()), then who has the
// newest entries.
absl::StatusOr<std::vector<wal::NodeName>> CopySources(storage::FileSystem* file_system, wal::PeerLink* link,
                                                       const std::vector<wal::NodeName>& others);

class EtcdBinding;

// The methods that are needed while the nodes belong to different etcd clusters.
std::set<std::string> RecoveryMethods();

class NodeRecovery final : public Recovery {
 public:
  // Answers other nodes from now on. `configured`: the nodes of the store when nobody remembers any others. `begin_again`: the node is
  // to be stopped and opened again, with a copy of another one's store.
  // Unless `binding` is null, Restore() also moves the nodes to another etcd.
  NodeRecovery(txn::ReplicaEngine* replica, const MemberDirectory* members, wal::PeerLink* link, storage::FileSystem* file_system, std::vector<wal::NodeName> configured,
           std::function<void()> begin_again, EtcdBinding* binding);

  // Before this node takes the log over: whether a majority of the replicas, as it finds them now, agrees that the sequencer knows
  // everything. kFailedPrecondition, kUnavailable: wal::CheckMayOwn().
  // The replicas in `responsive` are asked first.
  absl::Status CheckMayOwn(const wal::ReplicaRecord& record, const std::vector<wal::NodeName>& responsive);
  // The same for founding a store that the sequencer does not know: wal::CheckMayFound().
  absl::Status CheckMayFound();
  // Of the owner, now and then: it need not wait for its next group to hear that the sequencer was restored. kFailedPrecondition: it
  // was, and this node owns the log no more.
  absl::Status CheckStillOwns();

  absl::StatusOr<txn::RestoredLog> Restore(const std::vector<wal::NodeName>& without) override;
  absl::StatusOr<txn::AcceptedLoss> AcceptLoss(const std::vector<wal::NodeName>& gone, absl::string_view confirmed) override {
    return restore_.AcceptLoss(Nodes(), gone, confirmed);
  }
  absl::StatusOr<txn::ComparedReplicas> Compare() override { return replica_->Compare(Nodes()); }
  absl::Status Repair(const wal::NodeName& node, const wal::NodeName& from) override;
  absl::Status RepairAcceptingLoss(const wal::NodeName& node, const wal::NodeName& from) override;
  // Call it when the entries that this node needs are trimmed. OK: it will copy the store at its next start.
  // Errors: kDataLoss its log has diverged, which is for an operator to decide; kUnavailable no source answers; those of the disk.
  absl::Status AskToCatchUp();

  // The newest replicas that this node remembers, and the nodes that run and are no members.
  std::vector<wal::NodeName> NodesAndOthers() const;
  absl::StatusOr<wal::NodeName> Find(absl::string_view name) const override;

 private:
  absl::Status RepairHere(const wal::NodeName& from, bool accepts_loss);
  // Whether an operator has accepted the loss of this node, with whatever only it has.
  bool WasGivenUp();
  // The newest replicas that any node remembers, and the views of those that answer.
  std::pair<std::vector<wal::NodeName>, wal::ReplicaViews> FindMembers();
  // Of the newest replicas that this node remembers.
  std::vector<wal::NodeName> Nodes() const;
  // Those that answer, this node among them, until there are `wanted`; `last` is asked last.
  wal::ReplicaViews Views(std::vector<wal::NodeName> nodes, size_t wanted, const wal::NodeName& last);

  txn::ReplicaEngine* const replica_;
  const MemberDirectory* const members_;
  wal::PeerLink* const link_;
  storage::FileSystem* const file_system_;
  const std::vector<wal::NodeName> configured_;
  const std::function<void()> begin_again_;
  EtcdBinding* const binding_;
  txn::LogRestore restore_;
  wal::ServedMethods served_{link_};
};

}  // namespace repotxn::cluster

#endif  // REPOTXN_CLUSTER_HEALTH_NODE_RECOVERY_H_
