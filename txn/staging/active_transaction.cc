#include "txn/staging/active_transaction.h"

#include <algorithm>
#include <functional>

#include "objects/format/git_path.h"
#include "storage/base/check.h"
#include "storage/os/child_group.h"
#include "txn/format/lost_race.h"
#include "txn/format/not_found.h"
#include "txn/staging/call_errors.h"
#include "txn/staging/long_step.h"
#include "txn/staging/manifest_builder.h"
#include "txn/staging/transaction_internal.h"

namespace repotxn::txn {

ActiveCall::ActiveCall(ActiveTransaction& txn)
    : txn_(txn),
      entered_(txn.has_ended() ? absl::FailedPreconditionError("transaction has ended")
                               : txn.outcomes().EnterCall(&txn.life())) {
  ++txn_.nested_calls_;
}

ActiveCall::~ActiveCall() {
  --txn_.nested_calls_;
  if (entered_.ok()) txn_.outcomes().LeaveCall(&txn_.life());
}

absl::Status ActiveCall::CheckWritable() const {
  REPOTXN_RETURN_IF_ERROR(entered_);
  MarkAsDeciding();
  if (txn_.is_read_only())
    return absl::PermissionDeniedError("cannot write in a read-only transaction");
  if (!txn_.is_in_step()) return absl::OkStatus();
  return absl::FailedPreconditionError(
      "cannot write in a step of RunOnce(), which a retry skips: return the value from the step, "
      "and write it afterwards");
}

bool ActiveCall::HoldsSnapshot() const { return entered_.ok() && txn_.life().CheckNotEnded().ok(); }

absl::Status ActiveCall::Report(absl::Status error, const RepositoryId* subject) const {
  // If the store has ended the attempt, the result of a running step may rest on this failure, so
  // no retry may use it.
  if (txn_.is_in_step() && !txn_.has_ended() && !txn_.life().CheckNotEnded().ok())
    txn_.attempt().steps.ForbidRetry();
  const bool holds_snapshot = HoldsSnapshot();
  // Run() confirms only the error that its body returns. After Begin() there is no later chance,
  // unless an outer call may go on after the refusal.
  if (holds_snapshot && is_deciding_ && txn_.nested_calls_ == 1 && !txn_.is_attempt())
    error = txn_.ConfirmRefusal(std::move(error), holds_snapshot);
  return ReportCallError(txn_, std::move(error), holds_snapshot, subject);
}

HostWait::HostWait(ActiveTransaction& txn, bool needs_snapshot)
    : txn_(txn),
      needs_snapshot_(needs_snapshot),
      nested_calls_(std::exchange(txn.nested_calls_, 0)) {
  REPOTXN_DCHECK(nested_calls_ == 1);
  TransactionLife& life = txn.life();
  life.EnterWait(needs_snapshot);
  const bool is_last = txn.ends_with_stream_ && !needs_snapshot;
  if (life.EndIfFailed() ||
      (is_last && life.End(absl::FailedPreconditionError("transaction has ended"))))
    txn.outcomes().Release(&life);
}

HostWait::~HostWait() {
  txn_.life().LeaveWait(needs_snapshot_);
  txn_.nested_calls_ = nested_calls_;
}

ActiveTransaction::ActiveTransaction(const TransactionContext& context, Identity identity,
                                     absl::Duration now)
    : life_(identity.id, identity.is_attempt, now, identity.limit),
      context_(context),
      identity_(std::move(identity)),
      deferred_generation_(applier().deferred()->generation()),
      first_snapshot_lsn_(committed().registry()->Open(&life_)),
      snapshot_lsn_(first_snapshot_lsn_) {}

void ActiveTransaction::Resume(Attempt* attempt) {
  REPOTXN_DCHECK(is_attempt() && attempt_ == &own_attempt_ && !attempt->result);
  attempt_ = attempt;
  attempt->steps.BeginAttempt(std::bind_front(&CommitPipeline::CheckReadsSince, &pipeline()),
                              &changes_.reads);
}

absl::Status ActiveTransaction::Open(const RepositoryId& id) {
  return Read([&] { return Touch(id).status(); });
}

absl::StatusOr<StagedRepository*> ActiveTransaction::Touch(const RepositoryId& id) {
  const auto it = changes_.repositories.find(id);
  if (it != changes_.repositories.end()) {
    if (it->second.is_removed) return RepositoryNotFound(id);
    // A step of RunOnce() is judged by its own reads.
    if (is_in_step() && it->second.live != nullptr)
      DeclareRepositoryRead(&changes_, id, /*has_row=*/true);
    return &it->second;
  }
  std::shared_ptr<RepositoryState> live = committed().FindLiveState(id, snapshot_lsn_);
  if (live != nullptr) {
    DeclareRepositoryRead(&changes_, id, /*has_row=*/true);
  } else {
    REPOTXN_ASSIGN_OR_RETURN(const std::optional<RepositoryRow> row, RowOf(id));
    DeclareRepositoryRead(&changes_, id, row.has_value());
    if (!row || row->is_removed()) return RepositoryNotFound(id);
    live = committed().OpenState(id, *row);
    CommittedState::NoteLive(live.get(), snapshot_lsn_);
  }
  REPOTXN_ASSIGN_OR_RETURN(const bool is_purged, committed().WasPurgedAfter(id, snapshot_lsn_));
  if (is_purged)
    return LostToPurge("repository left the store after the snapshot of the transaction", id);
  StagedRepository& repository = changes_.repositories[id];
  repository.id = id;
  repository.live = std::move(live);
  record()->AddRepository(id);
  return &repository;
}

absl::StatusOr<StagedRepository*> ActiveTransaction::TouchToChange(const RepositoryId& id) {
  REPOTXN_ASSIGN_OR_RETURN(StagedRepository* const repository, Touch(id));
  if (!repository->is_made_read_only) return repository;
  return absl::PermissionDeniedError(
      "this transaction has made the repository read-only: expected its changes before that");
}

WriteSnapshot* ActiveTransaction::AddWriteSnapshot(std::unique_ptr<WriteDirectories> directories,
                                                   std::unique_ptr<WriteSnapshot> handle) {
  directories->set_handle(handle.get());
  write_snapshots_.push_back(std::move(directories));
  return write_snapshot_handles_.emplace_back(std::move(handle)).get();
}

absl::Status ActiveTransaction::Validate() const {
  PendingCommit check;
  REPOTXN_RETURN_IF_ERROR(DeriveFootprint(&check));
  return pipeline().CheckFootprint(check);
}

absl::Status ActiveTransaction::DeriveFootprint(PendingCommit* commit) const {
  REPOTXN_ASSIGN_OR_RETURN(const wal::Manifest manifest, BuildManifest(*this, nullptr));
  commit->snapshot_lsn = snapshot_lsn_;
  return pipeline().SplitFootprint(manifest, changes_.reads, commit);
}

absl::Status ActiveTransaction::ConfirmReads(bool holds_snapshot) const {
  if (freshness() == nullptr) return absl::OkStatus();
  REPOTXN_ASSIGN_OR_RETURN(const wal::Lsn oldest, freshness()->OldestCurrent());
  if (snapshot_lsn_ >= oldest) return absl::OkStatus();
  // A follower can show an entry before the owner does, so even the owner's snapshot can be too
  // old. But the owner knows what its own entries have changed.
  if (freshness()->has_kept_log() && holds_snapshot) return Validate();
  // A retry would replay what a step of RunOnce() has decided on this snapshot.
  return {attempt_->steps.empty() ? absl::StatusCode::kAborted : absl::StatusCode::kUnavailable,
          "the transaction's snapshot was behind the cluster"};
}

absl::Status ActiveTransaction::ConfirmRefusal(absl::Status refusal, bool holds_snapshot) const {
  REPOTXN_DCHECK(!refusal.ok());
  // These only ask the caller to try again, which is true of any state.
  if (freshness() == nullptr || absl::IsAborted(refusal) || absl::IsUnavailable(refusal) ||
      refusal.code() == limit().Check().code() || !record()->CheckNotAborted().ok()) {
    return refusal;
  }
  REPOTXN_RETURN_IF_ERROR(ConfirmReads(holds_snapshot));
  return refusal;
}

absl::Status ActiveTransaction::ExtendSnapshot() {
  // The new snapshot first: what is checked below then covers everything up to it, and more.
  const ScopedSnapshot extended(committed().registry());
  // Staged writes are checked too: the commit only looks at what comes after the new snapshot.
  if (!REPOTXN_PLANT("check.extend")) REPOTXN_RETURN_IF_ERROR(Validate());
  MoveSnapshot(extended);
  return absl::OkStatus();
}

bool ActiveTransaction::AwaitsCapture() const {
  return !std::ranges::all_of(write_snapshots_, &WriteDirectories::is_settled);
}

void ActiveTransaction::MoveSnapshot(const ScopedSnapshot& snapshot) {
  // A capture is validated from the LSN of its directories, so the history since then has to stay.
  if (!AwaitsCapture()) committed().registry()->Move(&life_, snapshot);
  snapshot_lsn_ = snapshot.lsn();
}

absl::Status ActiveTransaction::RunWithMovableSnapshot(absl::FunctionRef<void()> step) {
  // What a write snapshot changes is not known before its capture, so it cannot be validated yet.
  if (AwaitsCapture()) {
    step();
    return absl::OkStatus();
  }
  const wal::Lsn before = snapshot_lsn_;
  // Derived here, so that the background thread never reads the staged changes.
  PendingCommit staged, guarded;
  REPOTXN_RETURN_IF_ERROR(DeriveFootprint(&staged));
  guarded.snapshot_lsn = before;
  locks::DeclaredReads guards;
  guards.files = guarded_files_;
  REPOTXN_RETURN_IF_ERROR(pipeline().SplitFootprint(wal::Manifest(), guards, &guarded));
  const auto validate = [&](wal::Lsn since) -> absl::Status {
    staged.snapshot_lsn = guarded.snapshot_lsn = since;
    REPOTXN_RETURN_IF_ERROR(pipeline().CheckFootprint(staged));
    return pipeline().CheckFootprint(guarded);
  };
  SnapshotRegistry* const registry = committed().registry();
  const auto snapshot = std::make_shared<MovableSnapshot>(registry, &life_, before, validate,
                                                          /*keeps_files=*/job_ == nullptr);
  life_.ExemptCall();
  registry->AddMovable(snapshot);
  step();
  registry->RemoveMovable(snapshot);
  absl::Status status = snapshot->Finish(&snapshot_lsn_);
  if (snapshot_lsn_ != before) advanced_from_ = std::min(advanced_from_, before);
  return status;
}

absl::Status ActiveTransaction::GuardPacks(const RepositoryId& id,
                                           const std::vector<std::string>& packs) {
  if (job_ == nullptr && !packs.empty())
    attempt_->pack_claims.push_back(stager().pack_jobs()->Claim(id, packs));
  for (const std::string& pack : packs)
    guarded_files_.push_back({id, objects::PackFilePath(pack, objects::PathKind::kPack)});
  REPOTXN_ASSIGN_OR_RETURN(const auto chain, ChainAtSnapshot(id));
  for (const RepositoryId& each : chain) {
    guarded_files_.push_back({each, "objects/info/alternates"});
    guarded_files_.push_back({each, "shallow"});
  }
  return absl::OkStatus();
}

void ActiveTransaction::End(bool outcome_unknown) {
  if (is_attempt() && !attempt_->steps.empty()) {
    const ActiveCall call(*this);
    const auto check = [&](const locks::DeclaredReads& reads, wal::Lsn since) -> absl::Status {
      // The history since the snapshot is gone if the store has ended the attempt.
      REPOTXN_RETURN_IF_ERROR(call.CheckOpen());
      return pipeline().CheckReadsSince(reads, since);
    };
    attempt_->steps.EndAttempt(committed().registry(), snapshot_lsn_, check);
  }
  has_ended_ = true;
  // The caller may have started Git by itself, and the directories are about to go.
  for (const auto& snapshot : write_snapshots_) {
    for (const RepositoryId& repository : snapshot->repositories()) {
      storage::EndChildrenIn(snapshot->absolute_path(repository),
                             absl::FailedPreconditionError("transaction has ended"));
    }
  }
  life_.children()->Release();
  write_snapshots_.clear();
  own_attempt_.pack_holds.clear();
  own_attempt_.pack_claims.clear();
  if (!committed().registry()->Close(&life_)) return;  // It was ended from outside before.
  // The attempts of Run share one id, which Run itself lets go; a detached commit lets go its own.
  if (!is_attempt() && !attempt_->is_detached) outcomes().live()->Leave(id(), outcome_unknown);
}

}  // namespace repotxn::txn
