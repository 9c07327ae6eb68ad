// Decides how large a member of a fork network may grow by copies from its pool
// (objects/repack/whole_history.h). Thread-safe.
#ifndef REPOTXN_SERVICES_HOUSEKEEPING_OUTGROWN_POOL_H_
#define REPOTXN_SERVICES_HOUSEKEEPING_OUTGROWN_POOL_H_

#include <cstdint>

#include "txn/calls/transaction_manager.h"

namespace repotxn::txn {

// Zero if the repository should have no copies. Errors: those of a read-only transaction.
absl::StatusOr<int64_t> RoomForWholeHistory(TransactionManager& transactions,
                                            const RepositoryId& id);

}  // namespace repotxn::txn

#endif  // REPOTXN_SERVICES_HOUSEKEEPING_OUTGROWN_POOL_H_
