// Checks an open transaction against later commits, and moves its snapshot forward.
// Thread-safe. The arguments of the constructor must outlive it.
#ifndef REPOTXN_TXN_STAGING_TRANSACTION_VALIDATOR_H_
#define REPOTXN_TXN_STAGING_TRANSACTION_VALIDATOR_H_

#include "absl/functional/function_ref.h"
#include "absl/status/statusor.h"
#include "storage/status_macros.h"
#include "txn/commit/commit_pipeline.h"
#include "txn/staging/staged_changes.h"
#include "txn/state/committed_state.h"
#include "txn/state/store_root.h"

namespace repotxn::txn {

class TransactionValidator {
 public:
  TransactionValidator(StoreRoot* root, CommittedState* state, CommitPipeline* pipeline)
      : root_(root), state_(state), pipeline_(pipeline) {}

  // kAborted with the conflict if something that it read or staged was written after its snapshot.
  absl::Status Validate(const StagedChanges& changes);
  // The same for `reads` and `since`, a snapshot in use.
  absl::Status CheckReadsSince(const locks::DeclaredReads& reads, wal::Lsn since) {
    return pipeline_->CheckReadsSince(reads, since);
  }
  // See Transaction::DryRun() and Transaction::Extend().
  absl::Status DryRunChanges(const StagedChanges& changes);
  absl::Status ExtendSnapshot(StagedChanges* changes);
  // Sets the snapshot and the locks of `commit` without writing any payload.
  absl::Status DeriveFootprint(const StagedChanges& changes, PendingCommit* commit);
  // Returns `error` as the caller of a transaction gets it. If a concurrent commit has caused it,
  // that is recorded, and explained unless Store::Run() is going to retry. An error that only
  // the race explains becomes an abort. If the call has looked for objects in only one repository,
  // `subject` names it, so that a prune elsewhere is not blamed.
  absl::Status Report(absl::Status error, StagedChanges* changes, bool holds_snapshot,
                      const RepositoryId* subject = nullptr);
  // The same for a commit, whose error keeps its code.
  absl::Status ReportRefusedCommit(absl::Status error, StagedChanges* changes);
  CommitPipeline* pipeline() const { return pipeline_; }
  // Makes `snapshot` that of the transaction.
  void MoveSnapshot(StagedChanges* changes, const ScopedSnapshot& snapshot);

  // Runs `step` inside an ActiveCall. The step must not read refs, files or rows at the snapshot,
  // which may be newer on return. After kAborted every call of the transaction fails.
  absl::Status RunWithMovableSnapshot(StagedChanges* changes, absl::FunctionRef<void()> step);

  // The same for a step that returns a Status or a StatusOr.
  template <typename Step>
  std::invoke_result_t<Step> RunLongStep(StagedChanges* changes, Step step) {
    std::invoke_result_t<Step> result;
    REPOTXN_RETURN_IF_ERROR(RunWithMovableSnapshot(changes, [&] { result = step(); }));
    return result;
  }

 private:
  // Marks `error` with the commit that has taken away the object that it names, if there is one.
  bool MarkLostObject(const StagedChanges& changes, absl::Status* error,
                      const RepositoryId* subject = nullptr);
  absl::Status Record(absl::Status error, StagedChanges* changes, bool holds_snapshot);

  StoreRoot* const root_;
  CommittedState* const state_;
  CommitPipeline* const pipeline_;
};

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_STAGING_TRANSACTION_VALIDATOR_H_
