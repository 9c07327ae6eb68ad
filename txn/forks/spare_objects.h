// Decides the fate of the objects that an unlink has set aside (StagedUnlink::spares). Private to
// txn/. Both functions may run Git. Not thread-safe.
#ifndef REPOTXN_TXN_FORKS_SPARE_OBJECTS_H_
#define REPOTXN_TXN_FORKS_SPARE_OBJECTS_H_

#include "absl/status/status.h"
#include "txn/staging/active_transaction.h"

namespace repotxn::txn {

// Stages those that refs, packs or KeepObjects() have come to name.
absl::Status StageUsedSpares(ActiveTransaction& txn);
// The same for a commit, which then drops the others and forgets their lookups.
absl::Status SettleSpares(ActiveTransaction& txn);

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_FORKS_SPARE_OBJECTS_H_
