// The calls of Transaction that rewrite a repository's packs and indexes, with the options that
// only housekeeping has. Their contracts are in txn/transaction.h. Private to txn/ and services/.
#ifndef REPOTXN_TXN_CALLS_PACK_CALLS_H_
#define REPOTXN_TXN_CALLS_PACK_CALLS_H_

#include "absl/status/statusor.h"
#include "storage/status_macros.h"
#include "txn/staging/active_transaction.h"
#include "txn/staging/transaction_internal.h"

namespace repotxn::txn {

struct PackEffort {
  // Routine work writes in proportion to what has changed.
  bool is_incremental = false;
  // During a flood of pushes, a routine merge does as little as keeps the packs few, and Git takes
  // one core.
  bool is_in_flood = false;
  // An incremental repack still rewrites every pack that holds an unreachable object.
  bool collects_all_garbage = false;
};

absl::StatusOr<PackMerge> MergePacksWith(ActiveTransaction& txn, const RepositoryId& id,
                                         const PackMergeOptions& options, PackEffort effort);
absl::StatusOr<Repack> RepackWith(ActiveTransaction& txn, const RepositoryId& id,
                                  const RepackOptions& options, PackEffort effort);
absl::StatusOr<DerivedIndexes> WriteIndexesWith(ActiveTransaction& txn, const RepositoryId& id,
                                                PackEffort effort);

// Runs `body` as such a call. It gets a repository that exists at the snapshot.
template <typename Body>
auto RunPackCall(ActiveTransaction& txn, const RepositoryId& id, Body body) {
  return txn.ManageRepository(id, [&](StagedRepository* repository) -> decltype(body(repository)) {
    if (repository->live == nullptr) return CreatedInSameTransaction();
    auto result = body(repository);
    // A purge on demand does not wait, and may have taken the directory away during the call.
    if (!result.ok()) REPOTXN_RETURN_IF_ERROR(repository->live->CheckNotPurged());
    return result;
  });
}

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_CALLS_PACK_CALLS_H_
