// Turns the staged changes of a transaction into its write log.
#ifndef REPOTXN_TXN_STAGING_MANIFEST_BUILDER_H_
#define REPOTXN_TXN_STAGING_MANIFEST_BUILDER_H_

#include "absl/status/statusor.h"
#include "txn/staging/active_transaction.h"

namespace repotxn::txn {

bool ChangesNothing(const StagedChanges& changes);

// Large file contents go to `payload`. If that is null, all contents are left out, which is enough
// to derive locks.
absl::StatusOr<wal::Manifest> BuildManifest(const ActiveTransaction& txn,
                                            TransactionPayload* payload);

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_STAGING_MANIFEST_BUILDER_H_
