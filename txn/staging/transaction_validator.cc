#include "txn/staging/transaction_validator.h"

#include <algorithm>
#include <memory>
#include <optional>
#include <utility>

#include "absl/algorithm/container.h"
#include "absl/functional/function_ref.h"
#include "storage/base/check.h"
#include "storage/status_macros.h"
#include "txn/commit/conflict_reporter.h"
#include "txn/staging/long_step.h"
#include "txn/staging/manifest_builder.h"

namespace repotxn::txn {

absl::Status TransactionValidator::DryRunChanges(const StagedChanges& changes) {
  if (ChangesNothing(changes)) return absl::OkStatus();
  REPOTXN_RETURN_IF_ERROR(pipeline_->refusal());
  return Validate(changes);
}

absl::Status TransactionValidator::Validate(const StagedChanges& changes) {
  PendingCommit check;
  REPOTXN_RETURN_IF_ERROR(DeriveFootprint(changes, &check));
  return pipeline_->CheckFootprint(check);
}

absl::Status TransactionValidator::DeriveFootprint(const StagedChanges& changes,
                                                   PendingCommit* commit) {
  REPOTXN_ASSIGN_OR_RETURN(const wal::Manifest manifest, BuildManifest(*root_, changes, nullptr));
  commit->snapshot_lsn = changes.snapshot_lsn;
  return pipeline_->SplitFootprint(manifest, changes.reads, commit);
}

absl::Status TransactionValidator::ExtendSnapshot(StagedChanges* changes) {
  // The new snapshot first: what is checked below then covers everything up to it, and more.
  const ScopedSnapshot extended(state_->registry());
  // Staged writes are checked too: the commit only looks at what comes after the new snapshot.
  if (!REPOTXN_PLANT("check.extend")) REPOTXN_RETURN_IF_ERROR(Validate(*changes));
  MoveSnapshot(changes, extended);
  return absl::OkStatus();
}

absl::Status TransactionValidator::Report(absl::Status error, StagedChanges* changes,
                                          bool holds_snapshot) {
  if (!absl::IsAborted(error)) return error;
  ConflictReporter reporter(state_, pipeline_);
  ConflictReporter::Loser loser{changes->id, changes->record->actor(), changes->first_snapshot_lsn};
  if (holds_snapshot && !changes->has_ended) loser.snapshot = changes->snapshot_lsn;
  std::optional<ConflictLog::Entry> conflict = reporter.Record(loser, &error);
  if (!conflict) return error;
  if (!changes->has_retry) return reporter.Explain(error, *std::move(conflict));
  if (changes->memo == nullptr) changes->memo = std::make_shared<RunMemo>();
  changes->memo->unexplained = std::move(conflict);
  return error;
}

void TransactionValidator::MoveSnapshot(StagedChanges* changes, const ScopedSnapshot& snapshot) {
  // A capture is validated from the LSN of its directories, so the history since then has to stay.
  const bool awaits_capture =
      std::any_of(changes->write_snapshots.begin(), changes->write_snapshots.end(),
                  [](const auto& directories) { return !directories->is_captured(); });
  if (!awaits_capture) state_->registry()->Move(changes->life.get(), snapshot);
  changes->snapshot_lsn = snapshot.lsn();
}

absl::Status TransactionValidator::RunWithMovableSnapshot(StagedChanges* changes,
                                                          absl::FunctionRef<void()> step) {
  // What a write snapshot changes is not known before its capture, so it cannot be validated yet.
  if (!absl::c_all_of(changes->write_snapshots,
                      [](const auto& each) { return each->is_captured(); })) {
    step();
    return absl::OkStatus();
  }
  const wal::Lsn before = changes->snapshot_lsn;
  // Derived here, so that the background thread never reads `changes`.
  PendingCommit staged, guarded;
  REPOTXN_RETURN_IF_ERROR(DeriveFootprint(*changes, &staged));
  guarded.snapshot_lsn = before;
  locks::DeclaredReads guards;
  guards.files = changes->long_step_guards;
  REPOTXN_RETURN_IF_ERROR(pipeline_->SplitFootprint(wal::Manifest(), guards, &guarded));
  const auto validate = [&](wal::Lsn since) -> absl::Status {
    staged.snapshot_lsn = guarded.snapshot_lsn = since;
    REPOTXN_RETURN_IF_ERROR(pipeline_->CheckFootprint(staged));
    return pipeline_->CheckFootprint(guarded);
  };
  const auto snapshot =
      std::make_shared<MovableSnapshot>(state_->registry(), changes->life.get(), before, validate,
                                        /*keeps_files=*/changes->job == nullptr);
  changes->life->ExemptCall();
  state_->registry()->AddMovable(snapshot);
  step();
  state_->registry()->RemoveMovable(snapshot);
  absl::Status status = snapshot->Finish(&changes->snapshot_lsn);
  if (changes->snapshot_lsn != before)
    changes->advanced_from = std::min(changes->advanced_from, before);
  return status;
}

}  // namespace repotxn::txn
