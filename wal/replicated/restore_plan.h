// How the rows of a replicated store go on after the sequencer was restored from a backup [hard case A22]. Pure.
//
// Replicas learn only of what is committed [A19]. So what any of them knows counts, whoever it is, and the sequencer follows:
//
//   record   the newest replicas that anybody knows; an epoch beyond all that were heard of, so that nothing which is still on its
//            way from an older ownership is ever applied. It begins a new era (wal/format/era.h) if entries may be lost
//   trim     what a majority holds durably outside the log. Below it payload may be gone everywhere: rows that a backup brings
//            back would name files that nobody has
//   head     that of the backup, or `trim` when it is newer. From there on the node with the newest entry puts the rows again, out
//            of its own log (SequencedReplicator::Restore)
//
// Thread-compatible.
#ifndef REPOTXN_WAL_RESTORE_PLAN_H_
#define REPOTXN_WAL_RESTORE_PLAN_H_

#include <map>
#include <optional>
#include <vector>

#include "absl/status/statusor.h"
#include "wal/format/entry_codec.h"
#include "wal/log_state.h"
#include "wal/node_name.h"
#include "wal/replicated/replica_proposals.h"
#include "wal/replicated/replica_rows.h"
#include "wal/replicated/replica_view.h"
#include "wal/sequencer.h"

namespace repotxn::wal {

// Whether a node knows of something that the sequencer does not: then it was restored. `rows` were read after the node was asked.
bool IsAheadOf(const DecidingRows& rows, const ReplicaView& view);

// Whether anybody may take the log over, by what he is told and knows himself. `rows` were read after that.
//
// Errors: kFailedPrecondition the sequencer was restored from a backup, and lacks what one of them knows; kUnavailable fewer than a
// majority have the state up to `trim` [A21].
absl::Status CheckMayOwn(const DecidingRows& rows, const ReplicaViews& views);

// The same for a sequencer without any rows: `self` may found the store anew, with what it has, when nobody else has anything.
absl::Status CheckMayFound(const NodeName& self, const ReplicaViews& views);

// The replica that has the newest entry; of several, the one whose log reaches back farthest. `configured`: the replicas when
// nobody remembers any. kFailedPrecondition: a node that is none has newer ones.
absl::StatusOr<NodeName> NewestReplica(const DecidingRows& rows, const ReplicaViews& views, std::vector<NodeName> configured);

struct RestorePlan {
  ReplicaRecord record;
  LogPosition trim;
  LogHead head;
  std::vector<ReplicaPosition> positions;  // of everybody who was asked
};

// `self` is NewestReplica().
// kFailedPrecondition: the sequencer lacks nothing.
absl::StatusOr<RestorePlan> PlanRestore(const DecidingRows& rows, const ReplicaViews& views, const NodeName& self,
                                        std::vector<NodeName> configured);

// How they go on without the replicas `gone`, and without the entries behind what `self` has: they are lost. `rows` have a record.
RestorePlan PlanLoss(const DecidingRows& rows, const ReplicaViews& views, const NodeName& self, const std::vector<NodeName>& gone);

// Replaces `rows` by those of the plan, if they are still the same; no row of an entry stays behind the plan's head.
Proposal ReopenProposal(const ReplicaKeys& keys, const DecidingRows& rows, const RestorePlan& plan);

}  // namespace repotxn::wal

#endif  // REPOTXN_WAL_RESTORE_PLAN_H_
