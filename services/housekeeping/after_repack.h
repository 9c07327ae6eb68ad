// The short transactions that follow a repack of housekeeping. Thread-safe.
#ifndef REPOTXN_SERVICES_HOUSEKEEPING_AFTER_REPACK_H_
#define REPOTXN_SERVICES_HOUSEKEEPING_AFTER_REPACK_H_

#include "services/housekeeping/job_transaction.h"
#include "txn/housekeeping_status.h"
#include "txn/state/committed_state.h"

namespace repotxn::txn {

// Gives the packs of a sharing member to its network, or links those of the pool into a large
// member, and removes stale lines from `shallow`. Adds the outcome to that of the repack, in
// `result`.
void FollowUpRepack(CommittedState& state, TransactionManager& transactions,
                    RepositoryState* repository, PackJob::Terms terms,
                    const storage::WaitLimit& limit, TaskResult* result);

}  // namespace repotxn::txn

#endif  // REPOTXN_SERVICES_HOUSEKEEPING_AFTER_REPACK_H_
