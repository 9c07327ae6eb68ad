// The insides of a Transaction, for calls that are no methods of it. Private to txn/.
//
// Valid until the transaction is destroyed. One caller at a time may use the two.
#ifndef REPOTXN_TXN_CALLS_TRANSACTION_PARTS_H_
#define REPOTXN_TXN_CALLS_TRANSACTION_PARTS_H_

#include <memory>
#include <type_traits>
#include <vector>

#include "absl/status/statusor.h"
#include "objects/write/object_batch.h"
#include "storage/status_macros.h"
#include "txn/calls/call_runner.h"
#include "txn/capture.h"
#include "txn/staging/object_stager.h"
#include "txn/staging/object_view.h"
#include "txn/staging/transaction_internal.h"
#include "txn/staging/visible_objects.h"

namespace repotxn::txn {

struct TransactionParts {
  // Opens the repository `id` too, and fails as Transaction::Objects() does.
  static absl::StatusOr<TransactionParts> Of(Transaction& transaction, const RepositoryId& id);

  // Runs `body` as a call on the repository `id`. See txn/calls/call_runner.h.
  template <typename Body>
  auto Call(const RepositoryId& id, Body body) const {
    return RunTransactionCall(outcomes, validator, changes, body, &id);
  }
  // Runs `body`, which returns a StatusOr, as a call of the transaction on the objects of `id`.
  template <typename Body>
  std::invoke_result_t<Body, ObjectView&> WithView(const RepositoryId& id, Body body,
                                                   KeptView* kept = nullptr) const {
    const auto with_view = [&](const ActiveCall& call) -> std::invoke_result_t<Body, ObjectView&> {
      REPOTXN_RETURN_IF_ERROR(call.CheckOpen());
      REPOTXN_ASSIGN_OR_RETURN(StagedRepository * repository, Touch(*state, changes, id));
      ObjectView view(state, changes, repository);
      REPOTXN_RETURN_IF_ERROR(view.Open(kept));
      auto result = body(view);
      if (!absl::IsDataLoss(result.status())) return result;
      // A staged object may name one that was pruned before the snapshot was extended.
      if (view.HasPruneSinceBegin()) {
        return LostToPrune(absl::AbortedError("objects were removed during the transaction"),
                           *state, changes, id);
      }
      return ConflictOr(*state, *validator, changes, id, result.status());
    };
    return Call(id, with_view);
  }

  // Precedes a call that writes objects. Fails if the transaction cannot write.
  absl::Status PrepareToWrite(const RepositoryId& id) const;
  // Stages the objects of `batch`, inside WithView().
  void Keep(const RepositoryId& id, objects::ObjectBatch&& batch) const;

  Transaction* transaction;
  CommittedState* state;
  OutcomeTable* outcomes;
  TransactionValidator* validator;
  ObjectStager* stager;
  SnapshotMaker* snapshots;
  StagedChanges* changes;
};

// Keeps `handle` until the transaction is destroyed, with its other handles of repository `id`.
absl::StatusOr<WriteSnapshot*> KeepWithTransaction(Transaction& transaction, const RepositoryId& id,
                                                   std::unique_ptr<WriteSnapshot> handle);

// The work of Transaction::Capture(), inside a call that may write.
absl::StatusOr<std::vector<CapturedChanges>> CaptureDirectories(const TransactionParts& parts,
                                                                WriteDirectories* directories);

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_CALLS_TRANSACTION_PARTS_H_
