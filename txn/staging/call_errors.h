// Finds out whether a concurrent commit has caused the error of a call, and records the conflict.
// Private to txn/. Not thread-safe.
#ifndef REPOTXN_TXN_STAGING_CALL_ERRORS_H_
#define REPOTXN_TXN_STAGING_CALL_ERRORS_H_

#include "txn/staging/active_transaction.h"

namespace repotxn::txn {

// Returns `error` as the caller of a transaction gets it. If a concurrent commit has caused it,
// that is recorded, and explained unless Store::Run() is going to retry. An error that only the
// race explains becomes an abort. If the call has looked for objects in only one repository,
// `subject` names it, so that a prune elsewhere is not blamed.
absl::Status ReportCallError(ActiveTransaction& txn, absl::Status error, bool holds_snapshot,
                             const RepositoryId* subject = nullptr);
// The same for a commit, whose error keeps its code.
absl::Status ReportRefusedCommit(ActiveTransaction& txn, absl::Status error);

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_STAGING_CALL_ERRORS_H_
