// The calls on a transaction as a whole: its snapshot, its steps, its checks and its end.
#include "txn/transaction.h"

#include <utility>

#include "storage/base/check.h"
#include "storage/status_macros.h"
#include "txn/calls/answer_check.h"
#include "txn/calls/stream_wait.h"
#include "txn/calls/transaction_committer.h"
#include "txn/staging/active_transaction.h"
#include "txn/staging/call_errors.h"
#include "txn/staging/manifest_builder.h"

namespace repotxn::txn {
namespace {

// The result of a commit that cannot start because of `why`. An earlier call may have committed the transaction.
CommitResult RefusedCommit(const ActiveTransaction& txn, const absl::Status& why) {
  CommitResult result = txn.attempt().result.value_or(NotCommitted(txn.id(), why));
  if (txn.attempt().is_detached) {
    BeginOptions same_id;
    same_id.transaction_id = txn.id();
    result = txn.outcomes().ResultOfRefusedRun(same_id, /*holds_id=*/false, why);
    if (result.outcome == CommitOutcome::kPending) result.outcome = CommitOutcome::kUnknown;
  }
  result.status = why;
  return result;
}

// Run() does this itself, after its last attempt.
CommitResult WithEarlierCommit(const ActiveTransaction& txn, CommitResult result) {
  if (txn.is_attempt()) return result;
  return ConfirmNotCommitted(std::move(result), txn.outcomes(), txn.freshness(), txn.changes().request_id,
                             txn.is_id_given() ? txn.id() : TransactionId());
}

// A replicated log rejects an entry when another node may own it, and that node may have committed the request. The thread
// of the callbacks must not wait to find out.
AsyncCommits::Callback DoubtingRejection(AsyncCommits::Callback done) {
  return [done = std::move(done)](CommitResult result) {
    if (result.outcome == CommitOutcome::kNotCommitted) result.outcome = CommitOutcome::kUnknown;
    if (done) done(result);
  };
}

}  // namespace

Transaction::Transaction(TransactionCommitter* committer, std::unique_ptr<ActiveTransaction> active)
    : committer_(committer), active_(std::move(active)) {
  active_->handle_ = this;
}

Transaction::~Transaction() { Abort(); }

const TransactionId& Transaction::id() const { return active_->id(); }
wal::Lsn Transaction::snapshot_lsn() const { return active_->snapshot_lsn(); }

const absl::Status& Transaction::previous_conflict() const { return active_->attempt().previous_conflict; }

absl::Status Transaction::Extend() {
  return active_->Read([&] { return active_->ExtendSnapshot(); });
}

void Transaction::SetActor(absl::string_view actor, absl::string_view origin) {
  if (active_->is_in_step()) active_->attempt().steps.ForbidRetry();
  active_->changes().actor = std::string(actor.data(), actor.size());
  active_->changes().origin = std::string(origin.data(), origin.size());
  active_->record()->SetActor(actor, origin);
}

void Transaction::SetPushOptions(std::vector<std::string> options) {
  if (active_->is_in_step()) active_->attempt().steps.ForbidRetry();
  active_->changes().push_options = std::move(options);
}

absl::Status Transaction::RunOnceErased(absl::string_view step, absl::FunctionRef<std::any()> action,
                                        std::any* result) {
  return active_->Read([&]() -> absl::Status {
    RecordedSteps& steps = active_->attempt().steps;
    const std::string name(step.data(), step.size());
    if (!steps.Has(name)) {
      const auto run = [&] { steps.Record(name, action, &active_->changes()); };
      // An inner step must not hide what the outer one has changed so far.
      if (!steps.is_running()) {
        for (const auto& snapshot : active_->write_snapshots()) REPOTXN_RETURN_IF_ERROR(snapshot->NoteStepBegins());
      }
      REPOTXN_RETURN_IF_ERROR(AwaitStep(*active_, run));
      for (const auto& snapshot : active_->write_snapshots()) {
        if (snapshot->MayHaveChangedInStep()) steps.ForbidRetry();
      }
    }
    return steps.Use(name, result);
  });
}

absl::Status Transaction::DryRun() {
  return active_->Read([&]() -> absl::Status {
    if (ChangesNothing(active_->changes()) || REPOTXN_PLANT("check.dry_run")) return absl::OkStatus();
    REPOTXN_RETURN_IF_ERROR(active_->pipeline().refusal());
    return active_->Validate();
  });
}

absl::Status Transaction::Confirm() {
  return active_->Call([&](const ActiveCall& call) { return active_->ConfirmReads(call.HoldsSnapshot()); });
}

absl::StatusOr<std::vector<std::string>> Transaction::DescribeLocks() {
  return active_->Read([&]() -> absl::StatusOr<std::vector<std::string>> {
    PendingCommit commit;
    REPOTXN_RETURN_IF_ERROR(active_->DeriveFootprint(&commit));
    std::vector<std::string> described;
    for (const PendingCommit::Part& part : commit.parts) {
      for (const locks::Lock& lock : part.footprint.locks()) described.push_back(lock.ToString());
    }
    return described;
  });
}

CommitResult Transaction::Commit() {
  const ActiveCall call(*active_);
  if (const absl::Status& open = call.CheckOpen(); !open.ok()) {
    return RefusedCommit(*active_, ReportCallError(*active_, open, /*holds_snapshot=*/false));
  }
  CommitResult result = committer_->CommitChanges(*active_);
  active_->End(result.outcome == CommitOutcome::kUnknown);
  active_->attempt().result = WithEarlierCommit(*active_, std::move(result));
  return *active_->attempt().result;
}

void Transaction::CommitAsync(std::function<void(const CommitResult&)> done) {
  AsyncCommits* const async = active_->pipeline().async();
  CommitResult result;
  result.transaction_id = active_->id();
  if (async->is_abandoned()) {
    // The store has been destroyed, so nobody else would run the callback or wait for it.
    result.status = active_->committed().root().CheckNotClosed();
    REPOTXN_DCHECK(!result.status.ok());
    return AsyncCommits::Call(done, RefusedCommit(*active_, result.status));
  }
  if (const absl::Status started = async->StartThreads(); !started.ok()) {
    result = RefusedCommit(*active_, started);
    if (!active_->has_ended()) active_->attempt().result = result;
    Abort();
    return AsyncCommits::Call(done, result);
  }
  std::unique_ptr<PendingCommit> commit;
  {
    const ActiveCall call(*active_);
    async->Enter(active_->limit());
    result.status = call.CheckOpen();
    if (result.status.ok()) {
      if (active_->is_attempt()) {
        result.status = absl::FailedPreconditionError(
            "CommitAsync() cannot be called inside Store::Run(); use Store::Begin()");
      } else {
        commit = committer_->StartCommit(*active_, &result);
      }
      if (commit == nullptr) {
        active_->attempt().result = result = WithEarlierCommit(*active_, result);
      } else if (active_->freshness() != nullptr && (active_->is_id_given() || !active_->changes().request_id.empty())) {
        done = DoubtingRejection(std::move(done));
      }
      active_->End(/*outcome_unknown=*/false);
    } else {
      result = RefusedCommit(*active_, ReportCallError(*active_, result.status, /*holds_snapshot=*/false));
    }
  }
  // From here on the callback may run and destroy this transaction.
  if (commit != nullptr) {
    async->Submit(std::move(commit), std::move(done));
  } else {
    async->Complete(std::move(done), result);
  }
}

void Transaction::Abort() {
  if (!active_->has_ended()) active_->End(false);
}

}  // namespace repotxn::txn
