// Begins transactions and retries them after conflicts. The contracts are in txn/store.h.
// Thread-safe. The arguments of the constructor must outlive it.
#ifndef REPOTXN_TXN_STAGING_TRANSACTION_MANAGER_H_
#define REPOTXN_TXN_STAGING_TRANSACTION_MANAGER_H_

#include <atomic>
#include <functional>
#include <memory>
#include <optional>

#include "absl/functional/function_ref.h"
#include "absl/status/statusor.h"
#include "txn/apply/payload_manager.h"
#include "txn/calls/transaction_committer.h"
#include "txn/commit/slow_writers.h"
#include "txn/staging/active_transaction.h"
#include "txn/state/store_root.h"

namespace repotxn::txn {

class TransactionManager {
 public:
  TransactionManager(StoreRoot* root, CommittedState* state, EntryApplier* applier,
                     CommitPipeline* pipeline, OutcomeTable* outcomes, PayloadManager* payloads,
                     std::function<void()> wake_background);

  absl::StatusOr<std::unique_ptr<Transaction>> Begin(const BeginOptions& options) {
    return Open(options, nullptr);
  }
  CommitResult Run(const RunOptions& options, absl::FunctionRef<absl::Status(Transaction&)> body);
  CommitResult OutcomeOf(const TransactionId& id);
  CommitResult OutcomeOfRequest(absl::string_view request_id, absl::Time issued_at);

  CommitPipeline* pipeline() { return pipeline_; }
  ObjectStager* stager() { return &stager_; }
  void AddTo(StoreMetrics* metrics) const;

 private:
  // The state of one call of Run().
  struct RunCall {
    BeginOptions begin;
    storage::WaitLimit limit;
    std::shared_ptr<TransactionRecord> record;
    std::shared_ptr<RequestFreshness> freshness;
    Attempt attempt;
    bool is_id_given = false;
    bool is_retry = false;
    int retries_left = 0;
    bool has_run_body = false;
    std::optional<absl::Duration> slow_length;  // Of the last attempt, if it was slow.
    std::optional<SlowWriters::Notice> notice;
    locks::IntentQueue::Turn turn;  // For the lines of `attempt`.
    bool is_impatient = false;      // A wait timed out, so later attempts do not queue.
  };

  // `run` is null except for the attempts of Run(), which registers and releases their id.
  absl::StatusOr<std::unique_ptr<Transaction>> Open(const BeginOptions& options, RunCall* run);
  CommitResult RunWithRetries(const RunOptions& options, RunCall& call,
                              absl::FunctionRef<absl::Status(Transaction&)> body);
  CommitResult RunAttempt(RunCall* call, absl::FunctionRef<absl::Status(Transaction&)> body);
  // The winner over a last attempt may be another call of the same request. Returns its outcome
  // then.
  std::optional<CommitResult> OutcomeOfWinner(const RunCall& call, const CommitResult& lost);
  // Explains the conflict of an attempt that was to be retried, but has turned out to be the last.
  void ExplainLastConflict(const RunCall& call, absl::Status* lost);
  // For a slow body that has returned the conflict `lost` of Extend() or a similar call.
  void NoteLossInBody(ActiveTransaction& txn, const absl::Status& lost);
  // Waits for the conflicting commit, then for a turn in the intent queue or for the backoff.
  void AwaitRetry(RunCall* call, const CommitResult& lost, absl::Duration backoff);
  // Returns whether the call has got a turn.
  bool AwaitTurn(RunCall* call);
  void Pause(absl::Duration backoff, const storage::WaitLimit& limit)
      ABSL_LOCKS_EXCLUDED(pause_mutex_);
  storage::WaitLimit LimitOf(const BeginOptions& options) const;
  std::shared_ptr<RequestFreshness> FreshnessFor(const BeginOptions& options) const;
  // An OutcomeTable::Recorder.
  absl::Status RecordRequest(absl::string_view request_id, bool is_fence);

  StoreRoot* const root_;
  CommittedState* const state_;
  CommitPipeline* const pipeline_;
  OutcomeTable* const outcomes_;
  locks::IntentQueue intents_;
  SlowWriters slow_writers_;
  ObjectStager stager_;
  const TransactionContext context_;
  TransactionCommitter committer_;
  std::atomic<int64_t> retries_{0};
  std::atomic<int64_t> retries_exhausted_{0};
  storage::Mutex pause_mutex_{storage::MutexRank::kLeaf};
  storage::CondVar pause_over_;
};

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_STAGING_TRANSACTION_MANAGER_H_
