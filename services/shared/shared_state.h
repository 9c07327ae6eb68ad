// Replicates consumers and the housekeeping pause (services/shared/shared_row.h).
//
// A thread reads the rows from the sequencer once a second, merges them into the SharedTable, and
// writes back what is newer here. After an acknowledgement it does so sooner, up to ten times a
// second. Creations, removals and the pause are also sent to the other nodes, so that they take
// effect there before the call returns. So are positions while the sequencer is full.
//
// Thread-safe. The arguments of the constructor must outlive it.
#ifndef REPOTXN_TXN_REPLICATION_SHARED_STATE_H_
#define REPOTXN_TXN_REPLICATION_SHARED_STATE_H_

#include <cstdint>
#include <functional>
#include <string>

#include "absl/base/thread_annotations.h"
#include "absl/status/statusor.h"
#include "services/shared/shared_table.h"
#include "storage/base/sync.h"
#include "storage/base/worker.h"
#include "txn/retention/change_feed.h"
#include "txn/retention/checkpointer.h"
#include "txn/state/store_root.h"
#include "wal/replicated/sequenced_replicator.h"

namespace repotxn::txn {

class SharedState {
 public:
  // Returns the row that should replace the current one. May be called several times.
  using RowEdit = std::function<SharedRow(SharedRow)>;

  SharedState(StoreRoot* root, CommittedState* state, ChangeFeed* feed, Checkpointer* checkpointer,
              wal::SequencedReplicator* log, const Replication& replication,
              std::function<void(bool is_paused)> on_pause);
  ~SharedState() { Stop(); }

  // Reads the local copy. Call it first.
  absl::Status Load() { return table_.Load(); }
  // Starts to answer other nodes, and the thread if the store has background threads.
  void Start();
  // Publishes the last acknowledgements if the sequencer is reachable. Idempotent.
  void Stop() ABSL_LOCKS_EXCLUDED(mutex_);

  // One exchange with the sequencer, which also applies `edit` to the row `key`. Errors are those
  // of the sequencer, or kUnavailable if other nodes keep changing the rows.
  absl::Status Sync(const std::string& key = "", const RowEdit& edit = nullptr)
      ABSL_LOCKS_EXCLUDED(mutex_);
  // Sync(), unless the last one failed and the thread is retrying. For callers that can do without.
  void TrySync() ABSL_LOCKS_EXCLUDED(mutex_);
  // Sync(), if the owner has changed since the last one.
  void SyncAfterTakeOver() ABSL_LOCKS_EXCLUDED(mutex_);
  // Has the thread sync soon.
  void Wake() { worker_.Wake(); }
  // Whether the rows were read from the sequencer within `age`. From now on the thread reads them
  // several times within it.
  bool IsFresherThan(absl::Duration age) ABSL_LOCKS_EXCLUDED(mutex_);
  // Changes the row here and on the nodes that answer. The sequencer gets it later.
  void Force(const std::string& key, const SharedRow& row);

  // The calls of Store, with its contracts.
  absl::Status CreateConsumer(absl::string_view name, const ConsumerStart& start);
  absl::Status JoinConsumer(absl::string_view name, absl::string_view group);
  absl::Status DropConsumer(absl::string_view name);
  absl::Status SetPaused(bool is_paused);
  // Makes the change even if the sequencer does not take it.
  void ForcePaused(bool is_paused);
  // Before a consumer reads. kUnavailable if only other nodes may have its next entry.
  absl::Status PrepareRead(absl::string_view name);
  // Before the log is cut after `last`: moves back the consumers that are past it.
  absl::Status RewindTo(const wal::LogPosition& last);

  SharedTable* table() { return &table_; }

 private:
  void Run() ABSL_LOCKS_EXCLUDED(mutex_);
  // Sync() for callers that go on with the local copy. Logs when it begins to fail.
  void SyncOrWarn() ABSL_LOCKS_EXCLUDED(mutex_);
  absl::Status Exchange(const std::string& key, const RowEdit& edit) ABSL_LOCKS_EXCLUDED(mutex_);
  // Takes new consumers out of `changes` while this node may still need a copy of the store. They
  // would start at an entry that no node has.
  absl::Status WithholdUnreadable(SharedRows* changes);
  SharedRows MergeLocally(const SharedRows& rows, bool is_complete);
  // Retains the entries of lacking consumers that the log happens to have still.
  void RegainLog() ABSL_LOCKS_EXCLUDED(mutex_);
  bool CanRead(const wal::LogPosition& after, wal::Lsn last);
  // Sends a row to the other members. Returns whether any of them has, or may have, its entries.
  bool Broadcast(const std::string& key, const SharedRow& row);
  void Publish(const std::string& key);
  // In a cluster that was rebuilt from a backup, creates `name` as a lost local consumer, which the
  // caller then replicates as `group`. Returns whether it did.
  absl::StatusOr<bool> CreateIfPresumedLost(absl::string_view name, absl::string_view group);
  absl::StatusOr<std::string> AnswerMerge(absl::string_view header);
  uint64_t Epoch() const;

  StoreRoot* const root_;
  CommittedState* const state_;
  ChangeFeed* const feed_;
  Checkpointer* const checkpointer_;
  wal::SequencedReplicator* const log_;
  wal::Sequencer* const sequencer_;
  wal::PeerLink* const link_;
  SharedTable table_;

  storage::Mutex mutex_{storage::MutexRank::kLeaf};
  bool is_running_ ABSL_GUARDED_BY(mutex_) = false;
  bool is_reachable_ ABSL_GUARDED_BY(mutex_) = true;
  bool has_warned_ ABSL_GUARDED_BY(mutex_) = false;
  absl::Duration period_ ABSL_GUARDED_BY(mutex_) = absl::Seconds(1);
  absl::Duration read_at_ ABSL_GUARDED_BY(mutex_) = -absl::InfiniteDuration();
  uint64_t read_in_epoch_ ABSL_GUARDED_BY(mutex_) = 0;
  SharedRows refused_ ABSL_GUARDED_BY(mutex_);  // By a full sequencer, and sent to the nodes.
  SharedRows lacking_ ABSL_GUARDED_BY(mutex_);  // At the last RegainLog().
  storage::Worker worker_;
};

// The rows that this version knows among those that were read from below `prefix`.
SharedRows DecodeSharedRows(absl::Span<const wal::SequencerRow> rows, absl::string_view prefix);

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_REPLICATION_SHARED_STATE_H_
