// This node's part in a store that several nodes have: it follows what the others commit, and may own the log.
//
//   Follow()       again and again: applies the next committed entries, as recovery and the commit path do
//   TakeOver()     when the owner is gone: the log is completed here, then this node commits
//   HandOver(to)   planned: nothing is under way, and the next owner goes on at once
//
// Who decides when is the embedder (cluster/node.h). Reads are served in every state, at the newest entry that is here; commits
// only by the owner, others get kUnavailable.
//
// A commit whose group had no answer is unknown. The next owner's claim ends that: the entry is in the log, or never will be;
// OutcomeOf() tells it from then on, here once the node has followed that far.
//
// Invariants
//   R1  Entries are applied in the order of their LSNs, each once, and nothing beyond what is committed.
//   R2  Commits go on only behind the newest entry of the log, with a conflict history that begins there: who read before it
//       begins again (kAborted).
//
// Thread-safe. Calls that change the role wait for one another.
#ifndef REPOTXN_SERVICES_REPLICA_REPLICA_ENGINE_H_
#define REPOTXN_SERVICES_REPLICA_REPLICA_ENGINE_H_

#include <atomic>
#include <cstdint>
#include <functional>
#include <memory>
#include <deque>
#include <optional>
#include <utility>
#include <vector>

#include "absl/base/thread_annotations.h"
#include "absl/container/flat_hash_map.h"
#include "absl/functional/function_ref.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "services/replica/replica_comparison.h"
#include "storage/base/sync.h"
#include "storage/id128.h"
#include "storage/wait_limit.h"
#include "txn/replica.h"
#include "txn/store.h"
#include "wal/replicated/sequenced_replicator.h"

namespace repotxn::txn {

class Checkpointer;
class CommitPipeline;
class CommittedState;
class CopySource;
class EntryApplier;
class Freshness;
class KeptPayload;
class Membership;
class OutcomeTable;
class PayloadManager;
class ReplicaRole;
class StoreRoot;

class ReplicaEngine final : public Replica {
 public:
  // Null for a single store.
  static ReplicaEngine* Of(Store* store) { return static_cast<ReplicaEngine*>(store->replica()); }

  // Constructed by the store. Answers other nodes through `link` until it is destroyed.
  ReplicaEngine(StoreRoot* root, CommittedState* state, PayloadManager* payloads, EntryApplier* applier,
          CommitPipeline* pipeline, OutcomeTable* outcomes, Checkpointer* checkpointer, ReplicaRole* role,
          wal::PeerLink* link);
  ~ReplicaEngine() override;

  // Gives a new store its replicas, this node among them, which begin where this node stands. kAlreadyExists: it has them.
  // A store above the base format level needs all of them to be open (kUnavailable) and to read that level (kFailedPrecondition).
  absl::Status Found(std::vector<wal::NodeName> replicas);

  // Applies committed entries that others have added, and returns how many; 0 when there is none now, or this node is the owner.
  //
  // Errors
  //   kUnavailable  the sequencer, or a payload, cannot be reached, or the local disk fails. Call again.
  //   kOutOfRange   this node lags behind what the log still holds: it needs a copy of the store.
  //   kDataLoss     its log is another one than that of the others; it serves no reads beyond the difference, and needs a copy.
  absl::StatusOr<int> Follow() ABSL_LOCKS_EXCLUDED(role_mutex_);
  // Whether Follow() has nothing to do, the record is unchanged, and another node owns the log and is announced. Costs one
  // request to the sequencer. A hint. kUnavailable.
  absl::StatusOr<bool> IsIdleFollower() ABSL_LOCKS_EXCLUDED(role_mutex_);
  // Like Follow(), from rows of the log that the caller has received from the sequencer, in order. Returns whether this node
  // now has all of them. If not (a gap, a pause, or it owns the log), call Follow().
  absl::StatusOr<bool> FollowRows(absl::Span<const wal::SequencerRow> rows) ABSL_LOCKS_EXCLUDED(role_mutex_);
  // Whether a local error keeps this node from applying the next entry. Follow() retries it.
  bool is_stalled() const { return is_stalled_.load(); }
  // Returns when Follow() may find something, after `timeout`, or for nothing.
  void AwaitNews(absl::Duration timeout) { log_->AwaitNews(timeout); }

  // Makes this node the owner. With `judged`, only while the record is that one: the caller has looked whether its owner is gone.
  // Without, whoever owns it: this node was asked to. It follows to the head before it claims the log. Returns when commits go on here.
  //
  // Errors: those of Follow(); kAborted another node was faster; kFailedPrecondition this node is no replica. This node then
  // commits nothing, whatever it did before.
  absl::Status TakeOver(const std::optional<wal::ReplicaRecord>& judged = std::nullopt) ABSL_LOCKS_EXCLUDED(role_mutex_);
  // Refuses new commits, ends those under way, and names `to` as the next owner, or nobody. It still has to take over.
  // kFailedPrecondition: this node is not the owner. kInvalidArgument: no such replica. In both cases nothing has changed.
  absl::Status HandOver(const wal::NodeName& to) ABSL_LOCKS_EXCLUDED(role_mutex_);

  // Applies nothing more of others until StandAt(), for at most `duration`. Returns the newest entry that is here.
  wal::Lsn PauseFollowing(absl::Duration duration) ABSL_LOCKS_EXCLUDED(role_mutex_);
  // Follows up to `lsn` and calls `then` while this node shows exactly that; then it follows as before. Of a node that does not own
  // the log. kAborted: it has gone on already. Else the errors of Follow() and `then`.
  absl::Status StandAt(wal::Lsn lsn, absl::FunctionRef<void()> then) ABSL_LOCKS_EXCLUDED(role_mutex_);

  // Compares what `nodes` show, this one among them: ReplicaComparison::Run().
  absl::StatusOr<ComparedReplicas> Compare(const std::vector<wal::NodeName>& nodes);
  // Changes who has the store, as its owner: services/replica/membership.h, errors there.
  absl::Status ChangeMembers(const wal::MemberChange& change) ABSL_LOCKS_EXCLUDED(role_mutex_);
  // A replica that is drained takes no ownership, until that is taken back.
  absl::Status SetDrained(const wal::NodeName& node, bool is_drained) ABSL_LOCKS_EXCLUDED(role_mutex_);
  absl::Status CheckCanDoWithout(const wal::NodeName& node) ABSL_LOCKS_EXCLUDED(role_mutex_);

  // Tells the others how far this node can do without the log, when that has moved. The owner trims what all can do without; of
  // more than `entries_max` also what replicas that lag still need: they begin anew with a copy [hard case A20].
  absl::Status ReportAndTrim(uint64_t entries_max) ABSL_LOCKS_EXCLUDED(role_mutex_);
  // Newest entry whose row is known to be gone from the sequencer: no node will ask for its payload.
  wal::Lsn trimmed_lsn() const;
  // Removes payload files of entries that will never be in the log [hard case A8], and on the owner
  // repeats the discards that other nodes have missed. Now and then.
  absl::Status RemoveDeadPayload() ABSL_LOCKS_EXCLUDED(role_mutex_);

  // What this node knows of the log, for the others.
  wal::ReplicaView View() const;
  // The same once nothing is under way here, and this node commits nothing until it takes the log over again.
  wal::ReplicaView Hold() ABSL_LOCKS_EXCLUDED(role_mutex_);
  // SequencedReplicator::Restore(), on a node that is held. The format level is restored too. An error
  // has an unknown outcome (storage/base/unknown_outcome.h).
  absl::Status Restore(const wal::DecidingRows& seen, const wal::RestorePlan& plan) ABSL_LOCKS_EXCLUDED(role_mutex_);

  // Before the log is cut after `last`, whose successors' LSNs will be used again. Errors of the sequencer, with an unknown outcome.
  absl::Status PrepareCut(const wal::LogPosition& last);
  // The store calls it once, when it opens.
  void set_before_cut(std::function<absl::Status(const wal::LogPosition&)> callback) { before_cut_ = std::move(callback); }
  // TakeOver() calls `callback` with the rows that its claim has left in the sequencer, and fails with its error before this node
  // commits anything. It must not call this object. cluster::Node collects the members' promises there.
  using ClaimCheck = std::function<absl::Status(const wal::ReplicaRecord&, const wal::LogHead&)>;
  void SetClaimCheck(ClaimCheck callback) ABSL_LOCKS_EXCLUDED(role_mutex_);

  // Ends copies and comparisons whose peer has gone silent. The store calls it periodically.
  void EndSilentSessions();

  ReplicaStatus Status() const override;
  ReplicaMetrics Metrics() const override;
  wal::SequencedReplicator* log() { return log_; }
  Freshness* freshness();
  KeptPayload* kept_payload() { return kept_payload_.get(); }

 private:
  // The Freshness::Source of a host without cluster::Node, which calls Follow() by itself.
  absl::StatusOr<wal::Lsn> AwaitHead(const storage::WaitLimit& limit);
  // A change of the members is refused by this node's record, which a later owner may have replaced.
  absl::Status ConfirmMemberChange(const absl::Status& changed);
  // After ownership was lost: what was under way has its outcome, and the place behind the committed LSN is free.
  void StepAside() ABSL_EXCLUSIVE_LOCKS_REQUIRED(role_mutex_);
  // Nobody can write from the claim until this node has every entry. Until the claim, a node that is not behind can take over.
  absl::Status FollowBeforeClaim(const std::optional<wal::ReplicaRecord>& judged) ABSL_EXCLUSIVE_LOCKS_REQUIRED(role_mutex_);
  // The head as it stands still under a new epoch of this node.
  absl::StatusOr<wal::LogHead> Claim(const std::optional<wal::ReplicaRecord>& judged) ABSL_EXCLUSIVE_LOCKS_REQUIRED(role_mutex_);
  absl::StatusOr<int> FollowOnce(int entries_max) ABSL_EXCLUSIVE_LOCKS_REQUIRED(role_mutex_);
  absl::Status FollowAtLeastOne(int entries_max) ABSL_EXCLUSIVE_LOCKS_REQUIRED(role_mutex_);
  absl::StatusOr<int> ApplyPulled(int entries_max) ABSL_EXCLUSIVE_LOCKS_REQUIRED(role_mutex_);
  absl::Status Apply(const wal::DecodedEntry& entry) ABSL_EXCLUSIVE_LOCKS_REQUIRED(role_mutex_);

  StoreRoot* const root_;
  CommittedState* const state_;
  PayloadManager* const payloads_;
  EntryApplier* const applier_;
  CommitPipeline* const pipeline_;
  OutcomeTable* const outcomes_;
  Checkpointer* const checkpointer_;
  ReplicaRole* const role_;
  wal::SequencedReplicator* const log_;
  const std::unique_ptr<KeptPayload> kept_payload_;

  std::atomic<int64_t> taken_over_{0}, lost_{0};
  std::atomic<int64_t> complete_at_ns_;  // monotonic: when there was nothing more to follow
  std::atomic<bool> is_stalled_{false};
  storage::Mutex role_mutex_{storage::MutexRank::kLifecycle};
  // Not applied yet. The log returns each entry only once.
  std::deque<wal::DecodedEntry> pulled_ ABSL_GUARDED_BY(role_mutex_);
  bool has_committed_ ABSL_GUARDED_BY(role_mutex_) = false;  // as the owner, since StepAside()
  uint64_t newest_epoch_ ABSL_GUARDED_BY(role_mutex_) = 0;   // of an entry that was applied here
  wal::Lsn reported_ ABSL_GUARDED_BY(role_mutex_);
  absl::Duration paused_until_ ABSL_GUARDED_BY(role_mutex_);  // monotonic
  // Payload without an entry, and the epoch that was the newest when it was seen first: any owner up to it may still have sent it.
  absl::flat_hash_map<TransactionId, uint64_t> unclaimed_ ABSL_GUARDED_BY(role_mutex_);

  std::function<absl::Status(const wal::LogPosition&)> before_cut_;
  ClaimCheck claim_check_ ABSL_GUARDED_BY(role_mutex_);

  // Last, because they call this object on behalf of other nodes.
  std::unique_ptr<CopySource> copy_source_;
  std::unique_ptr<ReplicaComparison> comparison_;
  std::unique_ptr<Membership> membership_;
};

}  // namespace repotxn::txn

#endif  // REPOTXN_SERVICES_REPLICA_REPLICA_ENGINE_H_
