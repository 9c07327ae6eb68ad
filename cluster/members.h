// The nodes of a store as its operator sees them: by the names that he gave them, how they are reached, how they come and go.
//
// Addresses. Those in this node's configuration hold for the names that stand there. Any other node is where it says it is, in the row
// that it announces as long as it lives: so nobody has to be started again for a new one. Without that row it is where it was last.
//
// A node that has been started with an empty disk copies the store and follows; it counts for nothing until it is added. One that comes
// back under its old name with another disk is put in the place of the old one by the owner, when it has everything.
// A reader follows in the same way, and is never added.
//
// Changes are made by the node that owns the log (services/membership.h). All of them may be asked for again: what is done already is OK.
//
// Thread-safe.
#ifndef REPOTXN_CLUSTER_MEMBERS_H_
#define REPOTXN_CLUSTER_MEMBERS_H_

#include <map>
#include <optional>
#include <string>
#include <vector>

#include "absl/base/thread_annotations.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "cluster/node_options.h"
#include "cluster/peers/grpc_peer_link.h"
#include "services/replica.h"
#include "storage/base/sync.h"
#include "wal/node_name.h"
#include "wal/replicated/replica_rows.h"
#include "wal/sequencer.h"

namespace repotxn::cluster {

// What one sees of a node from any other.
struct MemberStatus {
  wal::NodeName name;       // with its disk
  NodeAddresses addresses;  // empty: not known here
  bool is_alive = false;    // its announcement is there
  bool is_replica = false;  // counts towards the majority
  bool is_owner = false;
  bool is_drained = false;
  std::optional<wal::Lsn> applied_lsn;  // durable there without the log, as it told last
  bool is_reader = false;               // See NodeOptions::is_reader.
  // The newest entry that it shows, or last showed if it does not answer. Set by Node::Status() and Node::TakeSurvey().
  std::optional<wal::Lsn> committed_lsn = std::nullopt;
};

// The names that an operator uses, sorted and without duplicates: "a, b, c".
std::string PlainNames(const std::vector<wal::NodeName>& nodes);

class Members {
 public:
  using Positions = std::map<std::string, wal::Lsn>;  // By node name.

  // `self`: this node with its disk. All pointers must outlive it.
  Members(const NodeOptions& options, wal::NodeName self, wal::Sequencer* sequencer, GrpcPeerLink* link);
  // Before anything below Status() is called.
  void Attach(txn::Replica* replica) { replica_ = replica; }

  const wal::NodeName& self() const { return self_; }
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
  // Members, then those that live and are none, then silent readers, then those that stand in the configuration alone.
  absl::StatusOr<std::vector<MemberStatus>> List(const std::optional<wal::ReplicaRecord>& record) ABSL_LOCKS_EXCLUDED(mutex_);
  // The same in steps. Describe() uses what was learned last, and asks nobody.
  absl::StatusOr<Positions> ReadPositions(absl::Duration timeout);
  std::vector<MemberStatus> Describe(const std::optional<wal::ReplicaRecord>& record, const Positions& positions) const
      ABSL_LOCKS_EXCLUDED(mutex_);

  // Operands are names as the operator gave them.
  //
  // The member of this name. kNotFound, with the names of the members.
  absl::StatusOr<wal::NodeName> Find(const wal::NodeName& node);
  // Makes a node that was started a member. `expected`: where it ought to be, as far as it is given. kFailedPrecondition: it was not
  // started, is somewhere else, or has the name of a member. Else as txn::Membership::Change(), also below.
  absl::Status Add(const wal::NodeName& node, const NodeAddresses& expected);
  // OK for a former member. The sequencer keeps a row for each, which tells it from a mistyped name (kNotFound).
  // It also ends the wait for a silent reader; kFailedPrecondition for one that runs.
  absl::Status Remove(const wal::NodeName& node);
  // Whether a member of this name was removed or replaced, and no member has the name now.
  absl::StatusOr<bool> IsFormer(const wal::NodeName& node);
  // `by` may be the same name, when that has another disk now.
  absl::Status Replace(const wal::NodeName& node, const wal::NodeName& by);
  // The change that Replace() would make now, or its refusal. Nothing if it is done already.
  absl::StatusOr<std::optional<wal::MemberChange>> PlanReplace(const wal::NodeName& node, const wal::NodeName& by);
  absl::Status SetDrained(const wal::NodeName& node, bool is_drained);
  // OK: it may be stopped, and the store goes on with everything.
  absl::Status CheckMayStop(const wal::NodeName& node);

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
  txn::Replica* replica_ = nullptr;

  mutable storage::Mutex mutex_{storage::MutexRank::kLeaf};
  std::map<wal::NodeName, NodeAddresses> announced_ ABSL_GUARDED_BY(mutex_);
  std::map<wal::NodeName, NodeAddresses> remembered_ ABSL_GUARDED_BY(mutex_);
  std::map<wal::NodeName, NodeAddresses> readers_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace repotxn::cluster

#endif  // REPOTXN_CLUSTER_MEMBERS_H_
