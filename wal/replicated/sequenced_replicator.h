// The replicator of a store on several nodes: durable means that a sequencer has the entry and a majority of the replicas its
// payload.
//
// Every node of the store has one. It is always a *replica*: Pull() brings the next committed entries with their payload, for
// txn/ to apply. One of them is also the *owner* and appends:
//
//   Claim()     becomes the owner in the sequencer's eyes, under a new epoch; the log's head stands still from here on
//   Pull()      until that head is reached: the log is complete when its chain ends in the head's
//   Own()       appends may begin
//   Append()    one proposal a group; it is committed when the sequencer has applied it
//   ...         until a group did not commit, or HandOver(): ownership is gone, and only another Claim() brings it back
//
// Nothing that is not known to be committed is ever written to this node's log [hard case A19]: `local` gets entries after the
// sequencer's answer, behind the commit path [P8]. Until then they are in memory; what a crash takes of them is pulled again.
//
// Payload. StagePayload() returns when a majority has it, before the entry has an LSN [B3]. Who has it stands in the entry's row.
//
// Invariants
//   S1  Entries reach `local` and Pull()'s caller in the order of their LSNs, without gaps, each with the chain of its
//       predecessor continued. One that does not continue ours is divergence: kDataLoss, for good.
//   S2  Appends go out only between Own() and the first group that did not commit, one at a time.
//   S3  A group is *not committed* only when no sending of it was or can be applied; *unknown* otherwise.
//
// Thread-safe, apart from: one Append() at a time, one Pull() at a time, none of them beside Claim() and Own().
//
// Lifetime: sequencer, transport and payload store must outlive it, and it its cursors and pending appends.
#ifndef REPOTXN_WAL_SEQUENCED_REPLICATOR_H_
#define REPOTXN_WAL_SEQUENCED_REPLICATOR_H_

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <utility>
#include <vector>

#include "absl/base/thread_annotations.h"
#include "absl/container/flat_hash_map.h"
#include "absl/container/flat_hash_set.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "storage/base/sync.h"
#include "wal/log/local_replicator.h"
#include "wal/log/payload_store.h"
#include "wal/log/replicator.h"
#include "wal/replicated/log_comparison.h"
#include "wal/replicated/log_history.h"
#include "wal/replicated/log_sizes.h"
#include "wal/replicated/read_sizer.h"
#include "wal/replicated/replica_memory.h"
#include "wal/replicated/replica_proposals.h"
#include "wal/replicated/replica_rows.h"
#include "wal/replicated/replica_view.h"
#include "wal/replicated/restore_plan.h"
#include "wal/sequencer.h"
#include "wal/transfer/payload_transport.h"

namespace repotxn::wal {

class SequencedReplicator : public Replicator {
 public:
  struct Options {
    StoreId store;
    NodeName self;
    // The timeouts allow for round trips of a second; sequencer and transport extend them where more is normal.
    // How long one answer of the sequencer is waited for, and how often a group is sent before it is *unknown*.
    absl::Duration answer_timeout = absl::Seconds(2);
    int attempts_max = 2;
    // Longest time without a byte while payload travels. Who sends it waits for the other disk as well; who wants it asks the next.
    absl::Duration payload_timeout = absl::Seconds(10);
    absl::Duration fetch_timeout = absl::Seconds(2);
    // Committed entries that wait in memory for the node's own log; beyond it they are written by who brings more.
    int64_t waiting_bytes_max = 8 << 20;
    // Called before a pulled entry can reach this node's log. After an error the entry is not taken.
    std::function<absl::Status(const Manifest&)> before_taking = nullptr;
    // What memory() and history() returned when they were last stored.
    ReplicaMemory memory = {};
    LogHistory history = {};
    // Called when the era of memory() rises, before an entry of that era is returned. It must not block.
    std::function<void(uint32_t era)> on_era = nullptr;
    // Like `before_taking`, with the level of the entry's encoding.
    std::function<absl::Status(FormatLevel)> before_taking_level = nullptr;
    // Between two steps of a long trim. etcd writes the changes of 100 ms as one batch, so this has to be longer.
    absl::Duration trim_pause = absl::ZeroDuration();
  };

  // `payloads`: where the node's payload files are, the transport's too.
  SequencedReplicator(Sequencer* sequencer, PayloadTransport* transport, PayloadStore* payloads,
                      std::unique_ptr<LocalReplicator> local, Options options);
  ~SequencedReplicator() override;

  // --- Of every replica.

  // Recovers this node's own log: all that it holds was committed. The tail's epoch is that of no ownership: 0.
  absl::StatusOr<LogTail> Acquire() override;

  // The record as the sequencer shows it; nothing: the store has none yet. A hint. kUnavailable.
  absl::StatusOr<std::optional<ReplicaRecord>> ReadRecord();
  // Founds the store's rows. `start`: where this node's log ends; the others begin with a copy of it unless that is zero.
  // kAlreadyExists: somebody did. kUnavailable: unknown, call again.
  absl::Status Found(std::vector<NodeName> replicas, const LogPosition& start);

  // The next committed entries behind what was pulled or appended here, at most `entries_max`, their payload in payload/.
  // Empty: there are none now. Fewer are read at once if they are large, or the link is slow.
  //
  // Errors
  //   kOutOfRange   the log is trimmed beyond the next one: this node needs a copy of the store.
  //   kDataLoss     S1: this node's log is another one. Or a payload that nobody has.
  //   kUnavailable  the sequencer, or every holder of a payload, cannot be reached. Call again.
  absl::StatusOr<std::vector<DecodedEntry>> Pull(int entries_max);
  // Like Pull(), from rows of the log that the caller has received, in order. Rows that this node already has are skipped, and
  // a gap ends the result.
  absl::StatusOr<std::vector<DecodedEntry>> PullFrom(absl::Span<const SequencerRow> rows);
  // The rows behind `behind` once more, with their payload here afterwards: for entries that came with a copy of the store.
  absl::StatusOr<std::vector<DecodedEntry>> BringAgain(const LogPosition& behind, int entries_max);
  // Sees to it that the payload of an entry of this node's own log is whole here: from disk, else from another node. Errors: as
  // PayloadTransport::Fetch().
  absl::Status BringPayload(const DecodedEntry& entry);
  // Returns when the head has moved beyond what was pulled, after `timeout`, or for nothing.
  void AwaitNews(absl::Duration timeout);
  // Newest entry whose row may be gone. A hint. kUnavailable.
  absl::StatusOr<LogPosition> ReadTrim();
  // Whether a follower has nothing to do: the record and the head are those it knows, and another node owns the log and is
  // announced. At most one request. A hint. kUnavailable.
  absl::StatusOr<bool> IsIdleFollower();
  // Tells the others what this node holds durably outside the log, so that it may be trimmed. kUnavailable.
  absl::Status ReportPosition(const LogPosition& applied);

  // Writes what is committed and waits in memory to this node's log, synced. kResourceExhausted: the disk is full, the rest waits on.
  // Any other error: that log takes nothing more.
  absl::Status WriteWaiting() ABSL_LOCKS_EXCLUDED(local_mutex_, mutex_);

  // --- Ownership.

  // Makes this node the owner, if the record is still `seen`. Returns the head, which stays where it is until Own(). This
  // node's name in the record proves nothing, since it may be that of its life before, whose last group is on its way. So each
  // call marks its claim with random bytes, and recognizes by them that an earlier sending was applied.
  // kAborted: the record is another one by now. kUnavailable: unknown. In both cases read the record, and claim the next epoch.
  absl::StatusOr<LogHead> Claim(const ReplicaRecord& seen);
  // After Claim(), once everything up to the head has been pulled. What LogQueue goes on from.
  // kFailedPrecondition: it has not. kDataLoss: S1. kAborted: claimed by another node meanwhile.
  absl::StatusOr<LogTail> Own();
  // Appends nothing more in this ownership, whatever the sequencer says. `why` is what callers are told.
  void Lose(const absl::Status& why) ABSL_LOCKS_EXCLUDED(mutex_);
  // Gives the log to another replica. No append is under way, and none follows. kUnavailable: unknown; kAborted: it was somebody
  // else's already, or the sequencer lacks entries. This node has no ownership any more in any case.
  absl::Status HandOver(const NodeName& to);
  // Changes the record, its owner and epoch apart, as the owner. `change` gets what is compared: the record, the head, which stands
  // still as long as it runs, and the trim; it returns the next record, or an error that ends it. Groups that are under way wait
  // for it, so it has to end soon.
  //
  // Errors: those of `change`; kAborted the log was trimmed meanwhile, nothing was changed: call again; kUnavailable unknown, or
  // this node does not own the log: look at the record.
  using RecordChange =
      std::function<absl::StatusOr<ReplicaRecord>(const ReplicaRecord& own, const LogHead& head, const LogPosition& trim)>;
  absl::Status ChangeRecord(const RecordChange& change) ABSL_LOCKS_EXCLUDED(mutex_);
  // Tells on behalf of a node that is joining how much of the log it will need; nothing: it needs none any more. Of a replica
  // nothing is changed.
  absl::Status HoldLogFor(const NodeName& joining, const std::optional<LogPosition>& from);
  // Removes rows that enough replicas do not need any more; with `force` those that lag are not waited for. Returns up to where.
  absl::StatusOr<Lsn> TrimRows(bool force);

  // Gives ownership up when the record shows another one: a hint is enough to stop. kUnavailable: it could not be read.
  absl::Status CheckOwnership();
  const NodeName& self() const { return options_.self; }
  const ReplicaKeys& keys() const { return keys_; }
  bool is_owner() const ABSL_LOCKS_EXCLUDED(mutex_);
  // Why ownership was lost last, or OK.
  absl::Status lost_because() const ABSL_LOCKS_EXCLUDED(mutex_);
  // What this node knows: its record (of its ownership, or as it was read last), and the newest committed entry it has.
  std::optional<ReplicaRecord> record() const ABSL_LOCKS_EXCLUDED(mutex_);
  LogHead head() const ABSL_LOCKS_EXCLUDED(mutex_);
  // How many entries this node lacks of the log as its last Pull() saw it. A hint.
  uint64_t entries_behind() const ABSL_LOCKS_EXCLUDED(mutex_);

  // --- What outlasts the sequencer. The caller stores it, and passes it to the next constructor.

  ReplicaMemory memory() const ABSL_LOCKS_EXCLUDED(mutex_);
  uint64_t newest_epoch() const ABSL_LOCKS_EXCLUDED(mutex_);  // that of memory()
  LogHistory history() const ABSL_LOCKS_EXCLUDED(mutex_);
  // Another replica knows of `epoch`. An ownership of an earlier one ends, and none begins before the sequencer shows it too.
  void NoteEpoch(uint64_t epoch) ABSL_LOCKS_EXCLUDED(mutex_);

  // --- Trimming by size, on any replica (wal/replicated/sequenced_trim.cc). All calls can return kUnavailable.

  // A trim removes this many rows in one proposal. One that fails may have removed some of its rows.
  static constexpr uint64_t kTrimStepRows = 2048;
  // Ends this node's running trims at their next step, and refuses later ones, as if another node had trimmed. Does not wait.
  void StopTrimming() ABSL_LOCKS_EXCLUDED(mutex_);
  // The size of the rows that this node has committed, pulled or measured, and does not know to be trimmed.
  const LogSizes& sizes() const { return sizes_; }
  // Adds up to `rows_max` rows from before this node started to sizes(). Returns true if none is left above `trimmed`.
  absl::StatusOr<bool> MeasureRowsAbove(Lsn trimmed, uint64_t rows_max);
  // What each node has reported with ReportPosition(). A hint.
  absl::StatusOr<std::vector<ReplicaPosition>> ReadPositions();
  // Drops the positions of replicas that are above `trim` and not in the sequencer's log. Such a node has diverged, so its
  // checkpoint is no copy of the rows.
  absl::StatusOr<std::vector<ReplicaPosition>> WithoutDiverged(const ReplicaRecord& record, Lsn trim,
                                                               std::vector<ReplicaPosition> positions);
  // Removes the rows up to `to`, which a majority of `record` must hold durably. Also works if the sequencer is full; FinishTrim()
  // must then follow, on any node. kAborted: the record or the trim (`from`) has changed, or the log does not contain `to`.
  absl::Status TrimTo(const ReplicaRecord& record, const LogPosition& from, const LogPosition& to);
  // Like ReadTrim(), but first advances the trim over rows that were removed from a full sequencer.
  // kResourceExhausted: that is needed, and the sequencer is still full.
  absl::StatusOr<LogPosition> FinishTrim();

  // --- After a restore of the sequencer from a backup (wal/replicated/restore_plan.h).

  // What this node knows; `applied` is the caller's to add.
  ReplicaView View() const ABSL_LOCKS_EXCLUDED(mutex_);
  // The chain of an entry in this node's own log. kOutOfRange: it is not there.
  absl::StatusOr<ChainChecksum> ChainAt(Lsn lsn);
  // The entries of this node's own log as bytes. kOutOfRange: `from` is trimmed.
  absl::StatusOr<std::unique_ptr<EntryBytesCursor>> FollowBytes(Lsn from);
  // A hint. kUnavailable.
  absl::StatusOr<DecidingRows> ReadRows();
  // At most `limit` rows of entries from `from` on, and fewer if they are large. 0 reads all. Rows that were trimmed are
  // skipped, so the result is empty only at the end of the log. A hint. kUnavailable.
  absl::StatusOr<std::vector<LogRow>> ReadEntries(Lsn from, int limit);
  // The rows as a log to be compared with others. Must not outlive this object.
  ComparedLog RowsAsLog(const DecidingRows& rows);
  // Replaces the rows `seen` by those of the plan, and puts all entries that they lack and this node has. No append is under way.
  // kAborted: others have changed the rows. kUnavailable. In both cases it may be done in part: make a new plan.
  absl::Status Restore(const DecidingRows& seen, const RestorePlan& plan);

  // A position that includes every entry that was committed before the call. Works on any node. kUnavailable.
  absl::StatusOr<Lsn> ConfirmHead();

  // On the owner, tells nodes again to discard the payload of transactions that were not committed. Call it now and then.
  void RepeatDiscards();

  // --- The seam's.

  absl::Status Release() override;
  absl::Status StagePayload(const TransactionId& id, absl::Span<const PayloadFile> files) override;
  void DiscardPayload(const TransactionId& id) override;
  absl::Status ReserveSpace(int64_t bytes) override;
  absl::Status PrepareSpace() override;
  absl::Status GiveUpSpace() override { return local_->GiveUpSpace(); }
  bool HasSpareSpace() const override;
  std::unique_ptr<PendingAppend> Append(std::vector<SealedEntry> group) override;
  absl::StatusOr<Resolution> Resolve(const TransactionId& id) override;
  absl::StatusOr<std::unique_ptr<EntryCursor>> Follow(Lsn from) override;
  absl::Status Applied(Lsn lsn) override;
  absl::Status ReadBarrier() override;
  int64_t torn_bytes() const override { return local_->torn_bytes(); }
  int64_t BytesAbove(Lsn lsn) const override { return local_->BytesAbove(lsn); }
  bool HasSegmentsBelow(Lsn lsn) const override { return local_->HasSegmentsBelow(lsn); }
  absl::Status RenewFiles() override { return local_->RenewFiles(); }
  Renewal renewal() const override { return local_->renewal(); }

 private:
  class Pending;
  class Cursor;
  // The payload of a transaction of ours, and who has it.
  struct Staged {
    std::vector<PayloadFile> files;
    std::vector<NodeName> holders;
  };

  // Pulling (wal/replicated/sequenced_pull.cc).
  struct Page {
    std::vector<SequencerRow> rows;
    Lsn trim, head;  // As the same request has shown them.
  };
  // Reads the rows that the log has of the `count` LSNs from `from` on, and learns from that how many the link carries in time.
  // The range is no longer than the answer, because etcd visits every key in a range, whatever the limit.
  absl::StatusOr<Page> ReadPage(Lsn from, int count) ABSL_LOCKS_EXCLUDED(mutex_);
  // The first row at or above `from`. If it is not at `from`, this costs etcd a visit to all later rows.
  absl::StatusOr<std::optional<SequencerRow>> FirstRowFrom(Lsn from);
  int RowsToRead(int wanted) const ABSL_LOCKS_EXCLUDED(mutex_);
  // Completes the stored history from this node's log, which ends at `end`.
  LogHistory RecoverHistory(const LogPosition& end);
  // Call it once this node's log is known to be a prefix of the log of `epoch`.
  void EnterEra(uint64_t epoch) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  absl::StatusOr<DecodedEntry> Bring(const LogRow& row, const SealedEntry& entry);
  using Take = std::function<void(SealedEntry)>;
  // The entries behind `behind` with their payload; each goes to `take` as well.
  absl::StatusOr<std::vector<DecodedEntry>> BringBehind(LogPosition behind, int entries_max, const Take& take);
  absl::StatusOr<std::vector<DecodedEntry>> BringRows(absl::Span<const SequencerRow> rows, LogPosition behind, const Take& take);
  void TakePulled(SealedEntry entry) ABSL_LOCKS_EXCLUDED(mutex_);
  absl::StatusOr<std::optional<LogPosition>> FirstRowAbove(Lsn lsn);
  // Where a trim to `to` goes next, once it has removed the rows up to `reached`.
  absl::StatusOr<LogPosition> NextTrimStep(Lsn reached, const LogPosition& to);
  void PauseBetweenTrimSteps() ABSL_LOCKS_EXCLUDED(mutex_);
  // Removes all but the last step of the rows that a restore trims, and updates `rows`.
  absl::Status TrimBeforeRestore(const RestorePlan& plan, DecidingRows* rows);
  // Like Ask(), but the proposal is neither sent nor applied while trims are held.
  absl::StatusOr<Decision> AskToTrim(const Proposal& proposal) ABSL_LOCKS_EXCLUDED(mutex_);
  // The replicas as they are now, not as they were known last.
  absl::Status AskForRecord() ABSL_LOCKS_EXCLUDED(mutex_);
  // Those that acknowledged it first, then every other replica: it may have got it since.
  std::vector<NodeName> AskedFor(const std::vector<NodeName>& holders) const ABSL_LOCKS_EXCLUDED(mutex_);

  // Appending.
  AppendOutcome ProposeGroup(std::vector<SealedEntry> group, absl::Status* status);
  // Names the holders of each entry's payload; brings payload to more nodes when the configuration wants it.
  absl::StatusOr<std::vector<HeldEntry>> HeldEntries(const ReplicaRecord& own, const std::vector<SealedEntry>& group);
  // Brings the payload to a majority of the replicas; returns who has it. Nothing to do when they do.
  absl::StatusOr<std::vector<NodeName>> StageTo(const ReplicaRecord& own, const TransactionId& id)
      ABSL_LOCKS_EXCLUDED(mutex_);
  // Decodes and remembers the result of a read of the record.
  absl::StatusOr<std::optional<ReplicaRecord>> NoteRecord(const std::vector<SequencerRow>& rows) ABSL_LOCKS_EXCLUDED(mutex_);
  void Remember(const ReplicaRecord& record) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  // Takes a newer configuration of this node's own ownership over; false: the record is of another one.
  bool Adopt(const std::optional<ReplicaRecord>& shown) ABSL_LOCKS_EXCLUDED(mutex_);
  // One proposal of the owner that moves `record` or `head` at a time; until the result is gone.
  class Turn;
  absl::StatusOr<std::pair<ReplicaRecord, LogHead>> Ownership() const ABSL_LOCKS_EXCLUDED(mutex_);
  // Sends a proposal until it is answered or attempts_max is reached.
  absl::StatusOr<Decision> Ask(const Proposal& proposal);
  // Entries that are committed now, behind those before.
  void TakeCommitted(std::vector<SealedEntry> entries, uint64_t epoch) ABSL_LOCKS_EXCLUDED(mutex_);

  Sequencer* const sequencer_;
  PayloadTransport* const transport_;
  PayloadStore* const payloads_;
  const std::unique_ptr<LocalReplicator> local_;
  const Options options_;
  const ReplicaKeys keys_;
  LogSizes sizes_;

  mutable storage::Mutex mutex_{storage::MutexRank::kLeaf};
  std::optional<ReplicaRecord> record_ ABSL_GUARDED_BY(mutex_);
  ReplicaMemory memory_ ABSL_GUARDED_BY(mutex_);
  LogHistory history_ ABSL_GUARDED_BY(mutex_);                 // ends at head_
  ReadSizer read_sizer_ ABSL_GUARDED_BY(mutex_);
  LogHead head_ ABSL_GUARDED_BY(mutex_);                       // newest committed entry that is here
  Lsn pulled_head_ ABSL_GUARDED_BY(mutex_);                    // The sequencer's head at the last pull.
  std::optional<ShownRows> claimed_ ABSL_GUARDED_BY(mutex_);   // what Claim() made, until Own()
  bool is_owner_ ABSL_GUARDED_BY(mutex_) = false;              // S2
  bool is_turn_taken_ ABSL_GUARDED_BY(mutex_) = false;
  storage::CondVar turn_left_;
  int trim_holds_ ABSL_GUARDED_BY(mutex_) = 0;                 // by ChangeRecord() and StopTrimming()
  int trims_in_flight_ ABSL_GUARDED_BY(mutex_) = 0;
  storage::CondVar trim_answered_;
  absl::Status lost_ ABSL_GUARDED_BY(mutex_);
  std::vector<SealedEntry> waiting_ ABSL_GUARDED_BY(mutex_);   // for the node's own log
  int64_t waiting_bytes_ ABSL_GUARDED_BY(mutex_) = 0;
  absl::flat_hash_map<TransactionId, Staged> staged_ ABSL_GUARDED_BY(mutex_);
  // Of a group without an answer, until the log is owned again.
  absl::flat_hash_set<TransactionId> unknown_ ABSL_GUARDED_BY(mutex_);

  // Who writes to `local_`: one at a time.
  storage::Mutex local_mutex_{storage::MutexRank::kSnapshot};
};

}  // namespace repotxn::wal

#endif  // REPOTXN_WAL_SEQUENCED_REPLICATOR_H_
