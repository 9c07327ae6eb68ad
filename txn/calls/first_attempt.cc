#include "txn/calls/first_attempt.h"

#include "storage/status_macros.h"
#include "txn/staging/active_transaction.h"

namespace repotxn::txn {

absl::StatusOr<std::unique_ptr<Transaction>> BeginFirstAttempt(Store& store,
                                                               const RunOptions& options) {
  // An id must stay pending between the attempts, and its body must not run if it has committed.
  const BeginOptions& begin = options.begin;
  if (!begin.request_id.empty() || !begin.transaction_id.IsZero() || options.retries_max == 0) {
    return absl::AbortedError("a run with an id or without retries has no separate first attempt");
  }
  REPOTXN_ASSIGN_OR_RETURN(auto transaction, store.Begin(begin));
  Attempt& attempt = ActiveTransaction::Of(*transaction).attempt();
  attempt.has_turn = false;
  attempt.has_retry = true;
  return transaction;
}

}  // namespace repotxn::txn
