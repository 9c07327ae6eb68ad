// Enforces the switch of txn/read_only.h at commit. Thread-compatible.
#ifndef REPOTXN_TXN_CALLS_READ_ONLY_CHECK_H_
#define REPOTXN_TXN_CALLS_READ_ONLY_CHECK_H_

#include "absl/status/status.h"
#include "txn/staging/active_transaction.h"

namespace repotxn::txn {

// kPermissionDenied if `txn` alters a repository that is read-only at its snapshot. A switch
// that commits after the snapshot is a conflict instead (CommitPipeline::SplitFootprint).
absl::Status CheckNoneIsReadOnly(const ActiveTransaction& txn);

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_CALLS_READ_ONLY_CHECK_H_
