// The frame of the calls that read and write a repository's objects. Private to txn/ and services/.
// Not thread-safe.
#ifndef REPOTXN_TXN_CALLS_OBJECT_CALLS_H_
#define REPOTXN_TXN_CALLS_OBJECT_CALLS_H_

#include <type_traits>
#include <vector>

#include "absl/status/statusor.h"
#include "objects/write/object_batch.h"
#include "storage/status_macros.h"
#include "txn/capture.h"
#include "txn/staging/active_transaction.h"
#include "txn/staging/object_view.h"
#include "txn/staging/visible_objects.h"

namespace repotxn::txn {

// Runs `body`, which returns a StatusOr, as a call of the transaction on the objects of `id`.
template <typename Body>
auto WithView(ActiveTransaction& txn, const RepositoryId& id, Body body, KeptView* kept = nullptr) {
  const auto with_view = [&]() -> std::invoke_result_t<Body, ObjectView&> {
    REPOTXN_ASSIGN_OR_RETURN(StagedRepository * repository, txn.Touch(id));
    ObjectView view(txn, repository);
    REPOTXN_RETURN_IF_ERROR(view.Open(kept));
    auto result = body(view);
    if (!absl::IsDataLoss(result.status())) return result;
    // A staged object may name one that was pruned before the snapshot was extended.
    if (!view.HasPruneSinceBegin()) return ConflictOr(txn, id, result.status());
    return LostToPrune(txn, absl::AbortedError("objects were removed during the transaction"), id);
  };
  return txn.Read(with_view, &id);
}

// Precedes a call that writes objects. Fails if the transaction cannot write.
absl::Status PrepareToWrite(ActiveTransaction& txn, const RepositoryId& id);
// Stages the objects of `batch`, inside WithView().
void StageBatch(ActiveTransaction& txn, const RepositoryId& id, objects::ObjectBatch&& batch);

// The work of Transaction::Capture(), inside a call that may write.
absl::StatusOr<std::vector<CapturedChanges>> CaptureDirectories(ActiveTransaction& txn,
                                                                WriteDirectories* directories);

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_CALLS_OBJECT_CALLS_H_
