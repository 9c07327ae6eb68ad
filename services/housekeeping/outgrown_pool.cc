#include "services/housekeeping/outgrown_pool.h"

#include "services/housekeeping/job_transaction.h"
#include "storage/status_macros.h"
#include "txn/fork_network.h"
#include "txn/quota.h"

namespace repotxn::txn {

absl::StatusOr<int64_t> RoomForWholeHistory(TransactionManager& transactions,
                                            const RepositoryId& id) {
  // The repack does not read these itself, so that a change of them cannot abort it.
  BeginOptions begin;
  begin.access = Access::kReadOnly;
  REPOTXN_ASSIGN_OR_RETURN(const auto reader, transactions.Begin(begin));
  MarkAsHousekeeping(*reader);
  // The objects of a sharing member are about to go to the pool, which has a bitmap.
  REPOTXN_ASSIGN_OR_RETURN(const bool is_sharing, IsSharing(*reader, id));
  if (is_sharing) return 0;
  // The copies count toward the quota, and must leave room for pushes.
  REPOTXN_ASSIGN_OR_RETURN(const auto quota, ReadQuota(*reader, id));
  return quota.value_or(INT64_MAX) / 2;
}

}  // namespace repotxn::txn
