// Decides the fate of the objects that an unlink has set aside (StagedUnlink::spares). Private to
// txn/. Both functions may run Git. Not thread-safe.
#ifndef REPOTXN_TXN_FORKS_SPARE_OBJECTS_H_
#define REPOTXN_TXN_FORKS_SPARE_OBJECTS_H_

#include "absl/status/status.h"
#include "txn/staging/object_stager.h"
#include "txn/staging/staged_changes.h"
#include "txn/staging/call_errors.h"
#include "txn/state/committed_state.h"

namespace repotxn::txn {

// Stages those that refs, packs or KeepObjects() have come to name.
absl::Status StageUsedSpares(CommittedState& committed, TransactionValidator& validator,
                             ObjectStager& stager, StagedChanges* changes);
// The same for a commit, which then drops the others and forgets their lookups.
absl::Status SettleSpares(CommittedState& committed, TransactionValidator& validator,
                          ObjectStager& stager, StagedChanges* changes);

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_FORKS_SPARE_OBJECTS_H_
