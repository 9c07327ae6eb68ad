// Implements cluster/members.h, and keeps the addresses of the nodes for the link between them.
//
// Thread-safe.
#ifndef REPOTXN_CLUSTER_PEERS_MEMBER_DIRECTORY_H_
#define REPOTXN_CLUSTER_PEERS_MEMBER_DIRECTORY_H_

#include <map>
#include <optional>
#include <string>
#include <vector>

#include "absl/base/thread_annotations.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "cluster/members.h"
#include "cluster/node_options.h"
#include "cluster/peers/grpc_peer_link.h"
#include "cluster/survey.h"
#include "services/replica/replica_engine.h"
#include "storage/base/sync.h"
#include "wal/node_name.h"
#include "wal/replicated/replica_rows.h"
#include "wal/sequencer.h"

namespace repotxn::cluster {

// The names that an operator uses, sorted and without duplicates: "a, b, c".
std::string PlainNames(const std::vector<wal::NodeName>& nodes);

class MemberDirectory final : public Members {
 public:
  using Positions = std::map<std::string, wal::Lsn>;  // By node name.

  // `self`: this node with its disk. All pointers must outlive it.
  MemberDirectory(const NodeOptions& options, wal::NodeName self, wal::Sequencer* sequencer, GrpcPeerLink* link);
  // Before anything below Status() is called.
  void Attach(txn::ReplicaEngine* replica) { replica_ = replica; }

  const wal::NodeName& self() const override { return self_; }
  // Shows the others that this node lives, and where, until Withdraw() or its end. kUnavailable: tried again in the background.
  absl::Status Announce();
  absl::Status Withdraw();
  // Looks who lives, and where. kUnavailable.
  absl::Status Learn() ABSL_LOCKS_EXCLUDED(mutex_);
  absl::Status Learn(absl::Duration timeout) ABSL_LOCKS_EXCLUDED(mutex_);
  // Sets where the members were last, by their names without a disk. Calls to them go there unless the configuration or an
  // announcement has another address.
  void Remember(std::map<wal::NodeName, NodeAddresses> addresses) ABSL_LOCKS_EXCLUDED(mutex_);
  std::optional<NodeAddresses> AddressesOf(const wal::NodeName& node) const ABSL_LOCKS_EXCLUDED(mutex_);

  // Nodes that have announced themselves, members or not, as far as was learned.
  std::vector<wal::NodeName> Announced() const;
  // The readers, as far as was learned. One that has fallen silent is among them for twenty leases.
  std::vector<wal::NodeName> Readers() const ABSL_LOCKS_EXCLUDED(mutex_);
  absl::StatusOr<Positions> ReadPositions(absl::Duration timeout);
  // Members, then those that live and are none, then silent readers, then those that stand in the configuration alone. It uses what
  // was learned last, and asks nobody.
  std::vector<MemberStatus> Describe(const std::optional<wal::ReplicaRecord>& record, const Positions& positions) const
      ABSL_LOCKS_EXCLUDED(mutex_);

  absl::StatusOr<wal::NodeName> Find(const wal::NodeName& node) override;
  absl::Status Add(const wal::NodeName& node, const NodeAddresses& expected) override;
  absl::Status Remove(const wal::NodeName& node) override;
  absl::StatusOr<bool> IsFormer(const wal::NodeName& node) override;
  absl::Status Replace(const wal::NodeName& node, const wal::NodeName& by) override;
  // The change that Replace() would make now, or its refusal. Nothing if it is done already.
  absl::StatusOr<std::optional<wal::MemberChange>> PlanReplace(const wal::NodeName& node, const wal::NodeName& by);
  absl::Status SetDrained(const wal::NodeName& node, bool is_drained) override;
  absl::Status CheckMayStop(const wal::NodeName& node) override;

  // Of the owner, now and then: members whose name lives with another disk are replaced by it, and the log is kept for nobody who is
  // gone. What cannot be done yet is tried again.
  absl::Status TidyUp();

 private:
  // Gives the link the address of each node that is known.
  absl::Status UpdateLink() ABSL_LOCKS_EXCLUDED(mutex_);
  // The node of this name that lives and is neither a member nor a reader.
  std::optional<wal::NodeName> FindJoining(const wal::ReplicaRecord& record, const wal::NodeName& node) const
      ABSL_LOCKS_EXCLUDED(mutex_);
  bool IsAlive(const wal::NodeName& node) const ABSL_LOCKS_EXCLUDED(mutex_);
  absl::StatusOr<wal::ReplicaRecord> Record();
  absl::StatusOr<std::map<std::string, std::string>> RowsBelow(const std::string& prefix, absl::Duration timeout);
  // Deletes the rows of a node that is no member, unless it has come back. A reader's stay unless `is_removed`. Returns whether it did.
  absl::StatusOr<bool> Forget(const wal::ReplicaRecord& record, const wal::NodeName& node, bool is_removed);
  // Forgets the silent disks of a reader, which may run again on a new one.
  absl::Status RemoveReader(const wal::ReplicaRecord& record, const wal::NodeName& node);
  bool NamesReader(const wal::NodeName& node) const;
  // Records the leaving member as a former one, then makes the change.
  absl::Status Dismiss(const wal::MemberChange& change);
  // For a former member, the name of the node that replaced it, or an empty text if it was removed. Otherwise nothing.
  absl::StatusOr<std::optional<std::string>> SuccessorOf(const wal::NodeName& node);
  absl::Status NotRunning(const wal::ReplicaRecord& record, const wal::NodeName& node, absl::string_view why) const;
  std::string FormerKey(const wal::NodeName& node) const;

  const NodeOptions options_;
  const wal::NodeName self_;
  const wal::ReplicaKeys keys_;
  wal::Sequencer* const sequencer_;
  GrpcPeerLink* const link_;
  txn::ReplicaEngine* replica_ = nullptr;

  mutable storage::Mutex mutex_{storage::MutexRank::kLeaf};
  std::map<wal::NodeName, NodeAddresses> announced_ ABSL_GUARDED_BY(mutex_);
  std::map<wal::NodeName, NodeAddresses> remembered_ ABSL_GUARDED_BY(mutex_);
  std::map<wal::NodeName, NodeAddresses> readers_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace repotxn::cluster

#endif  // REPOTXN_CLUSTER_PEERS_MEMBER_DIRECTORY_H_
