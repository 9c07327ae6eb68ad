// The steps of Store::Unadopt, which releases a repository's directory. Private to txn/.
//
// One log entry deletes the repository and purges it to the target, so neither an error nor a crash
// can leave it deleted. The entry carries no data: the directory is made complete and durable
// first, and any write since the transaction's snapshot conflicts. Not thread-safe.
#ifndef REPOTXN_TXN_MAINTENANCE_RELEASE_H_
#define REPOTXN_TXN_MAINTENANCE_RELEASE_H_

#include "absl/status/statusor.h"
#include "services/housekeeping/ref_packer.h"
#include "txn/retention/checkpointer.h"
#include "txn/transaction.h"

namespace repotxn::txn {

// Takes a checkpoint and checks that the directory can move to `target`. Returns whether the
// repository is deleted already.
absl::StatusOr<bool> PrepareRelease(RefPacker& ref_packer, Checkpointer& checkpointer,
                                    Transaction& transaction, const RepositoryId& id,
                                    const storage::StorePath& target);

// Stages the entry for a repository that is not deleted.
absl::Status StageRelease(Transaction& transaction, const RepositoryId& id,
                          const storage::StorePath& target);

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_MAINTENANCE_RELEASE_H_
