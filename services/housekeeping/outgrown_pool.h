// Decides which members of a fork network get links to the packs of their pool
// (txn/calls/pool_links.h), and makes them. Thread-safe.
#ifndef REPOTXN_SERVICES_HOUSEKEEPING_OUTGROWN_POOL_H_
#define REPOTXN_SERVICES_HOUSEKEEPING_OUTGROWN_POOL_H_

#include <optional>

#include "services/housekeeping/job_transaction.h"
#include "txn/state/committed_state.h"

namespace repotxn::txn {

// The pool that `member` should have links to. Nothing also if it cannot tell, which costs only the
// member's bitmap.
std::optional<RepositoryId> OutgrownPool(CommittedState& state, TransactionManager& transactions,
                                         RepositoryState* member);

CommitResult LinkPoolPacks(TransactionManager& transactions, const RepositoryId& member,
                           PackJob::Terms terms, const storage::WaitLimit& limit);

}  // namespace repotxn::txn

#endif  // REPOTXN_SERVICES_HOUSEKEEPING_OUTGROWN_POOL_H_
