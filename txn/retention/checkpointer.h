// Makes materialized state durable and truncates the log. A failed sync poisons the pipeline.
// Thread-safe. The arguments of the constructor must outlive it.
#ifndef REPOTXN_TXN_RETENTION_CHECKPOINTER_H_
#define REPOTXN_TXN_RETENTION_CHECKPOINTER_H_

#include <atomic>
#include <memory>
#include <set>
#include <string>
#include <vector>

#include "absl/functional/function_ref.h"
#include "absl/status/statusor.h"
#include "txn/apply/entry_applier.h"
#include "txn/apply/payload_manager.h"
#include "txn/commit/commit_pipeline.h"
#include "txn/commit/outcome_table.h"
#include "txn/history/history_expiry.h"
#include "txn/retention/change_feed.h"
#include "txn/state/committed_state.h"
#include "txn/state/node_role.h"
#include "txn/state/store_root.h"

namespace repotxn::txn {

class Checkpointer {
 public:
  // Repositories that could not be written and are set aside.
  using Behind = std::vector<std::shared_ptr<RepositoryState>>;

  // `entries_redone` and `set_aside` come from recovery.
  Checkpointer(StoreRoot* root, CommittedState* state, NodeRole* role, EntryApplier* applier,
               PayloadManager* payloads, CommitPipeline* pipeline, OutcomeTable* outcomes,
               ChangeFeed* feed, uint64_t entries_redone, std::set<RepositoryId> set_aside);

  absl::Status Materialize();
  absl::StatusOr<Behind> MaterializeTo(wal::Lsn target, Materializer::Try which);
  bool CheckpointIsDue();
  absl::Status Checkpoint() ABSL_LOCKS_EXCLUDED(checkpoint_mutex_);
  // Drops consumers that lag too far and frees the log that the others have acknowledged. Does no
  // I/O if there is nothing to free.
  absl::Status TrimBehindConsumers() ABSL_LOCKS_EXCLUDED(checkpoint_mutex_);
  // Calls `work` while neither log nor payload is being freed.
  void WithoutTrimming(absl::FunctionRef<void()> work) ABSL_LOCKS_EXCLUDED(checkpoint_mutex_) {
    const storage::MutexLock lock(&checkpoint_mutex_);
    work();
  }
  // Writes the ref history if much of it is in memory, and deletes some of its expired rows.
  absl::Status MaintainHistory() ABSL_LOCKS_EXCLUDED(checkpoint_mutex_);
  // Prepares the next log segment. On a full disk, takes a checkpoint to reuse an old one.
  absl::Status EnsureSpareSegment();
  // Lets the metadata store take writes again after an error that has cleared.
  absl::Status ResumeMetadata();

  // Keeps the log after the applied position until the hold (txn/retention/log_holds.h) is moved
  // or removed. Errors: those of ConsumerTable::Create().
  absl::Status HoldLog(const std::string& name);

  // The newest entry that is durable outside the log.
  wal::LogPosition AppliedPosition() const { return feed_->table()->positions().applied; }
  wal::Lsn applied_lsn() const { return wal::Lsn(applied_lsn_.load()); }
  // The error of the last checkpoint, if it concerns all repositories.
  absl::Status LastFailure() ABSL_LOCKS_EXCLUDED(checkpoint_mutex_);
  void AddTo(StoreMetrics* metrics) const;

 private:
  absl::Status TryCheckpoint() ABSL_EXCLUSIVE_LOCKS_REQUIRED(checkpoint_mutex_);
  // Rows for the changes up to `applied` that `behind` lack on disk, replacing the earlier rows.
  // Adds the repositories that get rows to `*now`.
  storage::MetadataBatch SetAsideRows(const Behind& behind, wal::Lsn applied,
                                      std::set<RepositoryId>* now)
      ABSL_EXCLUSIVE_LOCKS_REQUIRED(checkpoint_mutex_);
  // Flushes the log, then writes the ref history of the entries published before the call.
  absl::Status FlushLogAndHistory() ABSL_EXCLUSIVE_LOCKS_REQUIRED(checkpoint_mutex_);
  // Frees log and payload. Both marks must be durable.
  absl::Status Trim(wal::Lsn applied, wal::Lsn low_water_mark)
      ABSL_EXCLUSIVE_LOCKS_REQUIRED(checkpoint_mutex_);
  // Returns `status`, after poisoning the pipeline if the metadata store cannot resume.
  absl::Status NoteMetadataResult(absl::Status status);

  StoreRoot* const root_;
  CommittedState* const state_;
  NodeRole* const role_;
  EntryApplier* const applier_;
  PayloadManager* const payloads_;
  CommitPipeline* const pipeline_;
  OutcomeTable* const outcomes_;
  ChangeFeed* const feed_;
  const uint64_t entries_redone_;
  std::atomic<uint64_t> applied_lsn_;
  std::atomic<int64_t> checkpoints_{0};
  storage::Mutex checkpoint_mutex_{storage::MutexRank::kLifecycle};
  absl::Duration checkpointed_at_ ABSL_GUARDED_BY(checkpoint_mutex_);
  absl::Status checkpoint_failure_ ABSL_GUARDED_BY(checkpoint_mutex_);
  std::set<RepositoryId> set_aside_ ABSL_GUARDED_BY(checkpoint_mutex_);  // those that have rows
  // The totals at the last checkpoint.
  PayloadRetention::Totals covered_payload_ ABSL_GUARDED_BY(checkpoint_mutex_);
  HistoryExpiry history_expiry_ ABSL_GUARDED_BY(checkpoint_mutex_);
};

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_RETENTION_CHECKPOINTER_H_
