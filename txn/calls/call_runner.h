// The way in and out of a call of a transaction. Private to txn/.
#ifndef REPOTXN_TXN_CALLS_CALL_RUNNER_H_
#define REPOTXN_TXN_CALLS_CALL_RUNNER_H_

#include <type_traits>

#include "absl/status/statusor.h"
#include "txn/staging/transaction_internal.h"
#include "txn/staging/transaction_validator.h"

namespace repotxn::txn {

// Runs `body`, which gets the ActiveCall and returns a Status or a StatusOr. Every error passes
// through here on its way to the caller, so a conflict is reported wherever it was noticed.
// `subject` is that of TransactionValidator::Report().
template <typename Body>
auto RunTransactionCall(OutcomeTable* outcomes, TransactionValidator* validator,
                        StagedChanges* changes, Body body, const RepositoryId* subject = nullptr) {
  const ActiveCall call(outcomes, changes);
  auto result = body(call);
  if (result.ok()) return result;
  const bool holds_snapshot = call.CheckOpen().ok() && changes->life->CheckNotEnded().ok();
  if constexpr (std::is_same_v<decltype(result), absl::Status>) {
    result = validator->Report(result, changes, holds_snapshot, subject);
  } else {
    result = validator->Report(result.status(), changes, holds_snapshot, subject);
  }
  return result;
}

template <typename Body>
auto Transaction::Call(Body body) {
  return RunTransactionCall(outcomes_, validator_, changes_.get(), body);
}

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_CALLS_CALL_RUNNER_H_
