// Goes on after the sequencer of a replicated store was restored from a backup, without losing an entry that any replica knows
// [hard case A22].
//
// A backup is older than what was acknowledged since. No node overwrites what another has: whoever knows more than the sequencer
// does not own the log, and nobody takes it while he sees such a node (wal::IsAheadOf). So the store stands still until Run().
//
//   1  Every node is held: what it has under way has its outcome, and it commits nothing more. Each says what it knows.
//        A node that does not answer stops it, unless the operator goes on without it: it may know what nobody else does. The store
//        then gets a new incarnation.
//        Die here: nothing has changed; nodes try to own the log again, and find that they must not.
//   2  The logs are compared, all with all, the sequencer's among them. A difference stops it: no rule says who is right.
//      So do two logs of nodes that cannot be compared.
//   3  The replica with the newest entry replaces the rows, and puts those that are missing out of its own log
//      (wal/replicated/restore_plan.h, wal/replicated/sequenced_restore.cc). It does so itself; whoever was asked passes the call on.
//        Die here: the rows are a beginning of the log; Run() again goes on.
//   4  It takes the log over, unless another node is faster, and writes go on. Replicas that lack what is trimmed now begin with a copy; when they are
//      most of them, writes wait for that.
//
// Thread-safe. Lifetime: `replica` and the link must outlive it.
#ifndef REPOTXN_TXN_LOG_RESTORE_H_
#define REPOTXN_TXN_LOG_RESTORE_H_

#include <set>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "services/replica/replica_engine.h"
#include "services/shared/peer_methods.h"
#include "storage/id128.h"
#include "txn/replica.h"
#include "wal/node_name.h"
#include "wal/operation.h"
#include "wal/peer_link.h"
#include "wal/replicated/log_comparison.h"
#include "wal/replicated/restore_plan.h"
#include "wal/transfer/peer_handlers.h"

namespace repotxn::txn {

// Like kLogViewMethod, but after Replica::Hold().
inline constexpr absl::string_view kLogHoldMethod = "log.hold";

class LogRestore {
 public:
  // Answers other nodes from now on.
  LogRestore(ReplicaEngine* replica, wal::PeerLink* link);
  // Those that it answers.
  static std::set<std::string> Methods();

  // `nodes`: all that the store has, this one among them; `without`: those of them to go on without if they do not answer.
  //
  // Errors
  //   kFailedPrecondition  the sequencer lacks nothing; nothing was done.
  //   kUnavailable         a node, or the sequencer, does not answer. Call again.
  //   kDataLoss            two logs differ; the message says which, and from where on. Nothing was changed.
  //   kAborted             somebody else changed the rows. Call again.
  // An error that may have come after rows were written has the payload "repotxn/outcome", and is neither kFailedPrecondition nor kDataLoss.
  absl::StatusOr<RestoredLog> Run(const std::vector<wal::NodeName>& nodes, const std::vector<wal::NodeName>& without);

  // Goes on without the nodes `gone`, and without what only they had. Tells what that is; does it when `confirmed` is the digest of
  // just that. For the node that has the newest entry of those that are left.
  //
  // Errors
  //   kFailedPrecondition  nothing would be lost; a node answers that is said to be gone; another node has to be asked, the message
  //                        says which; the sequencer has to be restored first; or something else would be lost than was confirmed.
  //   kUnavailable         a node that is left, or the sequencer, does not answer. Call again.
  //   kAborted             somebody else changed the rows. Call again.
  // As in Run(), a payload marks an unknown outcome. Success does not mean that a node owns the log already.
  absl::StatusOr<AcceptedLoss> AcceptLoss(const std::vector<wal::NodeName>& nodes, const std::vector<wal::NodeName>& gone,
                                          absl::string_view confirmed);

  // Whether the sequencer or one of `nodes` has every entry of this node, so that a copy can replace its store without a loss.
  // Nodes whose log ends before `end_min` do not count. The result is kDiverged also if all logs are shorter than this node's.
  //
  // Errors: kUnavailable if it is not contained in the sequencer's log, and no node that counts answers.
  absl::StatusOr<wal::LogRelation> RelateOwnLog(const std::vector<wal::NodeName>& nodes, wal::Lsn end_min);

 private:
  absl::StatusOr<wal::ComparedLog> LogOf(const wal::NodeName& node, const wal::ReplicaView& view);
  // What each node says in answer to `method`.
  absl::StatusOr<wal::ReplicaViews> Ask(absl::string_view method, const std::vector<wal::NodeName>& nodes);
  // What would be lost, at an end of the log that `rows` show.
  absl::StatusOr<AcceptedLoss> FindLoss(const wal::DecidingRows& rows, const std::vector<wal::NodeName>& gone);
  absl::StatusOr<RestoredLog> RunHere(const std::vector<wal::NodeName>& nodes);
  absl::Status Compare(const wal::DecidingRows& rows, const wal::ReplicaViews& views);
  absl::StatusOr<wal::ChainChecksum> ChainAt(const wal::NodeName& node, wal::Lsn lsn);

  ReplicaEngine* const replica_;
  wal::PeerLink* const link_;
  wal::ServedMethods served_{link_};
};

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_LOG_RESTORE_H_
