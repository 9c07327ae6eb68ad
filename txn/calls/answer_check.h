// Confirms the answers of a transaction that do not pass the log (txn/commit/freshness.h).
// Private to txn/. Thread-compatible.
#ifndef REPOTXN_TXN_CALLS_ANSWER_CHECK_H_
#define REPOTXN_TXN_CALLS_ANSWER_CHECK_H_

#include "absl/status/status.h"
#include "absl/strings/string_view.h"
#include "txn/staging/active_transaction.h"

namespace repotxn::txn {

// The reason if the store has ended a transaction with a write snapshot. Its packs may no longer be
// held, so whatever the host's own Git process has concluded there may be false.
absl::Status CheckWriteSnapshotsAreWhole(const ActiveTransaction& txn);

// kFailedPrecondition if a commit would lack changes that Git has made in a write snapshot.
absl::Status CheckWriteSnapshotsAreStaged(const ActiveTransaction& txn);

// "Not committed" speaks for every call with the same ids, and another owner may have committed
// one. Returns that outcome then, or kUnknown if this node cannot tell. Any argument may be empty.
CommitResult ConfirmNotCommitted(CommitResult result, OutcomeTable& outcomes,
                                 RequestFreshness* freshness, absl::string_view request_id,
                                 const TransactionId& id = {});

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_CALLS_ANSWER_CHECK_H_
