// Issues transaction ids, tracks those in use and reports their outcomes.
// Thread-safe. The arguments of the constructor must outlive it.
#ifndef REPOTXN_TXN_COMMIT_OUTCOME_TABLE_H_
#define REPOTXN_TXN_COMMIT_OUTCOME_TABLE_H_

#include <optional>

#include "absl/functional/function_ref.h"
#include "absl/status/statusor.h"
#include "storage/base/check.h"
#include "txn/commit/empty_commits.h"
#include "txn/commit/live_transactions.h"
#include "txn/commit/outcome_expiry.h"
#include "txn/state/committed_state.h"
#include "txn/state/store_root.h"

namespace repotxn::txn {

// The result of a call that has found the outcome of an earlier one.
inline CommitResult AsRepeat(CommitResult earlier) {
  earlier.is_repeat = earlier.committed();
  return earlier;
}

class OutcomeTable {
 public:
  // Commits an entry that records a request id as fenced or committed. Returns kAborted if the id
  // has a record already.
  using Recorder = absl::FunctionRef<absl::Status(absl::string_view request_id, bool is_fence)>;

  OutcomeTable(StoreRoot* root, CommittedState* state)
      : root_(root),
        state_(state),
        expiry_(root->options().outcome_retention, root->clock(), state->metadata(), state->rows(),
                &empty_commits_, &live_) {}

  TransactionId NewTransactionId();
  // kFailedPrecondition if the id has an outcome, or is so old that its outcome may have expired. A
  // retry has held the id all along, so its age does not matter.
  absl::Status CheckIdIsUnused(const TransactionId& id, bool is_retry = false);
  // The result of a Run() that has failed with `failure` before its body ran. The caller's id or
  // request may have been committed by an earlier call. `holds_id`: this call has entered the id.
  CommitResult ResultOfRefusedRun(const BeginOptions& options, bool holds_id, absl::Status failure);
  // kInvalidArgument for a reserved id.
  static absl::Status CheckRequestId(absl::string_view request_id);
  // Begins a call on a transaction. After Close() the files may belong to another process.
  absl::Status EnterCall(TransactionLife* life) {
    return root_->is_closed() && !REPOTXN_PLANT("rest.call_after_close") ? root_->CheckNotClosed()
                                                                         : life->EnterCall();
  }
  // Ends a call on a transaction. If the store aborted the transaction during the call, releases
  // its snapshot and id.
  void LeaveCall(TransactionLife* life);
  // Releases those of a transaction that has just ended in a call.
  void Release(TransactionLife* life);

  // See Store::OutcomeOf() and Store::OutcomeOfRequest().
  CommitResult OutcomeOf(const TransactionId& id, absl::FunctionRef<bool()> is_follower,
                         Recorder record);
  CommitResult OutcomeOfRequest(absl::string_view request_id, absl::Time issued_at,
                                Recorder record);
  // Nullopt if the request has no outcome at `at`.
  absl::StatusOr<std::optional<CommitResult>> RecordedRequest(absl::string_view request_id,
                                                              wal::Lsn at);
  // The final outcome that this node has for either id. Each may be empty.
  absl::StatusOr<std::optional<CommitResult>> FindEarlier(absl::string_view request_id,
                                                          const TransactionId& id);

  LiveTransactions* live() { return &live_; }
  EmptyCommits* empty_commits() { return &empty_commits_; }
  OutcomeExpiry* expiry() { return &expiry_; }

 private:
  struct KnownOutcome {
    CommitResult result;
    bool is_in_log = false;  // A commit without changes has no entry.
  };
  absl::StatusOr<std::optional<KnownOutcome>> FindOutcome(const TransactionId& id);
  // Whether the outcome of the id may have expired.
  bool IsTooOld(const TransactionId& id);

  StoreRoot* const root_;
  CommittedState* const state_;
  LiveTransactions live_;
  EmptyCommits empty_commits_;
  OutcomeExpiry expiry_;
};

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_COMMIT_OUTCOME_TABLE_H_
