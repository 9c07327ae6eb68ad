// How the replicas of a store on several nodes change, one at a time, while it serves [hard case A21].
//
// Who takes a new member's word for what it acknowledged must know that it has everything before as well. So a node *counts* when it
//   1  knows the log up to the head,
//   2  has a checkpoint at or above the trim: what is gone from the sequencer is on its disk,
//   3  has the payload of every row above the trim, also of entries that came with a copy of the store.
// The new member, and a majority of those there will be, must count. They find out on their own (CatchUp), as often as it takes.
// Then the owner holds its groups back, asks once more for a head that stands still, and has the sequencer compare record, head and
// trim: what was found out holds at the moment at which the change is made.
//
// If the owner, or anybody, dies on the way: the change is made or not, by one proposal. A group that was on its way under the old
// record is proposed again with the same entries; its payload must lie on a majority of the new replicas.
//
// Who is to leave hands the log over first. Who has left, or not joined, follows like any other and counts for nothing.
//
// Thread-safe. Lifetime: the arguments must outlive it.
#ifndef REPOTXN_TXN_MEMBERSHIP_H_
#define REPOTXN_TXN_MEMBERSHIP_H_

#include <optional>
#include <string>
#include <vector>

#include "absl/base/thread_annotations.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "storage/base/sync.h"
#include "wal/format/entry_codec.h"
#include "wal/node_name.h"
#include "wal/peer_link.h"
#include "wal/replicated/replica_proposals.h"
#include "wal/transfer/peer_handlers.h"

namespace repotxn::txn {

class Checkpointer;
class CommittedState;
class LevelAgreement;
class PayloadManager;
class ReplicaEngine;

// Has another node apply the log up to `position` and take a checkpoint, unless it has one that new. Every release answers this.
// kUnavailable: it is unreachable or still behind. Else the errors of its checkpoint.
absl::Status AskForCheckpoint(wal::PeerLink* link, const wal::NodeName& node, const wal::LogPosition& position);

class Membership {
 public:
  // Answers other nodes that ask whether this one counts.
  Membership(CommittedState* state, PayloadManager* payloads, Checkpointer* checkpointer,
             ReplicaEngine* replica, LevelAgreement* levels, wal::PeerLink* link);

  // Of the owner. OK: the replicas are those.
  //
  // Errors, nothing was changed: kAlreadyExists, kNotFound, kFailedPrecondition as wal::ChangedRecord(); kUnavailable the new member
  // or too many of the others do not count yet, or this node does not own the log. kUnavailable also: the sequencer did not answer, the
  // change may have been made. Call again in each case. kFailedPrecondition also: the new member does not read the store's format level.
  absl::Status Change(const wal::MemberChange& change);
  // The same for wal::DrainedRecord().
  absl::Status SetDrained(const wal::NodeName& node, bool is_drained);
  // OK: so many of the other replicas count that the store goes on with everything while `node` is away, or for ever; none: a
  // majority does. Of the owner, or of a node of which the others are to make a copy. kUnavailable: not now.
  absl::Status CheckCanDoWithout(const wal::NodeName& node);
  // Point 3, for a node that is joining: ahead of the question. kUnavailable: some is still missing; a
  // further call continues from there.
  absl::Status BringPayloadAbove(const wal::LogPosition& trim) ABSL_LOCKS_EXCLUDED(payload_mutex_);

 private:
  // What one has to have in order to count.
  struct Needs {
    wal::LogPosition head;
    wal::LogPosition trim;
  };
  absl::Status TryChange(const wal::MemberChange& change);
  // Does what is missing, and tells what still is: kUnavailable.
  absl::Status CatchUp(const Needs& needs) ABSL_LOCKS_EXCLUDED(payload_mutex_);
  // Points 2 and 3 without doing anything for it.
  // Trims the rows that no member of `next` needs after a checkpoint, so that a new one need not fetch their payload.
  // Does nothing for up to `rows_ignored`.
  absl::Status ShortenLog(const wal::ReplicaRecord& record, const wal::ReplicaRecord& next, uint64_t rows_ignored);
  absl::Status CheckHasState(const Needs& needs) const ABSL_LOCKS_EXCLUDED(payload_mutex_);
  absl::StatusOr<std::string> Answer(absl::string_view bytes);
  // Whether `joins` and at least `wanted` of `replicas` count. `is_final`: the log stands still for it, so who did
  // not count before is not asked again. `absent`: those.
  absl::Status CheckCount(std::vector<wal::NodeName> replicas, size_t wanted, const wal::NodeName& joins, const Needs& needs,
                          bool is_final, std::vector<wal::NodeName>* absent);

  CommittedState* const state_;
  PayloadManager* const payloads_;
  Checkpointer* const checkpointer_;
  ReplicaEngine* const replica_;
  LevelAgreement* const levels_;
  wal::PeerLink* const link_;
  mutable storage::Mutex payload_mutex_{storage::MutexRank::kLeaf};
  // The payload of every row above it is here.
  wal::Lsn has_payload_above_ ABSL_GUARDED_BY(payload_mutex_);
  // The older rows whose payload has been fetched so far.
  struct Rows {
    wal::Lsn above;
    wal::LogPosition through;
  };
  std::optional<Rows> brought_ ABSL_GUARDED_BY(payload_mutex_);
  wal::ServedMethods served_{link_};
};

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_MEMBERSHIP_H_
