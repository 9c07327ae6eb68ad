// The way in and out of a call of a transaction. Private to txn/.
#ifndef REPOTXN_TXN_CALLS_CALL_RUNNER_H_
#define REPOTXN_TXN_CALLS_CALL_RUNNER_H_

#include <type_traits>
#include <utility>

#include "absl/status/statusor.h"
#include "txn/calls/answer_check.h"
#include "txn/staging/transaction_internal.h"
#include "txn/staging/call_errors.h"

namespace repotxn::txn {

inline bool HoldsSnapshot(const ActiveCall& call, const StagedChanges& changes) {
  return call.CheckOpen().ok() && changes.life->CheckNotEnded().ok();
}

inline absl::Status ReportCallError(absl::Status error, const ActiveCall& call,
                                    TransactionValidator* validator, StagedChanges* changes,
                                    const RepositoryId* subject) {
  changes->NoteFailedCall();
  const bool holds_snapshot = HoldsSnapshot(call, *changes);
  // Run() confirms only the error that its body returns. After Begin() there is no later chance.
  if (holds_snapshot && call.is_deciding() && !changes->is_attempt)
    error = ConfirmRefusal(std::move(error), *validator, *changes, holds_snapshot);
  return validator->Report(std::move(error), changes, holds_snapshot, subject);
}

// Runs `body`, which gets the ActiveCall and returns a Status or a StatusOr. Every error passes
// through here on its way to the caller, so a conflict is reported wherever it was noticed.
// `subject` is that of TransactionValidator::Report().
template <typename Body>
auto RunTransactionCall(OutcomeTable* outcomes, TransactionValidator* validator,
                        StagedChanges* changes, Body body, const RepositoryId* subject = nullptr) {
  const ActiveCall call(outcomes, changes);
  auto result = body(call);
  if (result.ok()) return result;
  if constexpr (std::is_same_v<decltype(result), absl::Status>) {
    result = ReportCallError(result, call, validator, changes, subject);
  } else {
    result = ReportCallError(result.status(), call, validator, changes, subject);
  }
  return result;
}

template <typename Body>
auto Transaction::Call(Body body) {
  return RunTransactionCall(outcomes_, validator_, changes_.get(), body);
}

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_CALLS_CALL_RUNNER_H_
