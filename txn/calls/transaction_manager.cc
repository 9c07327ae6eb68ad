#include "txn/calls/transaction_manager.h"

#include <algorithm>
#include <functional>
#include <memory>
#include <string>
#include <utility>

#include "absl/cleanup/cleanup.h"
#include "absl/functional/function_ref.h"
#include "locks/verdict.h"
#include "storage/base/check.h"
#include "storage/base/client_message.h"
#include "storage/base/sync.h"
#include "storage/os/child_group.h"
#include "storage/status_macros.h"
#include "txn/calls/answer_check.h"
#include "txn/commit/conflict_reporter.h"

namespace repotxn::txn {
namespace {

constexpr size_t kRequestIdBytesMax = 200;
constexpr absl::Duration kFirstBackoff = absl::Milliseconds(10);
constexpr absl::Duration kBackoffMax = absl::Milliseconds(320);
// How long a writer stands in line for a hot key before it tries without a turn, in addition to the
// time that slow writers in that line need.
constexpr absl::Duration kLinePatience = absl::Seconds(2);
// A slow writer begins its turn with a pause of this fraction of its last attempt.
constexpr double kSlowTurnPause = 1.0 / 64;

absl::Status CheckGivenRequestId(absl::string_view request_id) {
  if (request_id.size() > kRequestIdBytesMax)
    return absl::InvalidArgumentError("request id is longer than 200 bytes");
  return OutcomeTable::CheckRequestId(request_id);
}

// Returns `refusal`, which ends the transaction and so becomes the answer, as a call would.
absl::Status ReportRefusal(ActiveTransaction& txn, const absl::Status& refusal) {
  return txn.Call(
      [&](const ActiveCall& call) { return txn.ConfirmRefusal(refusal, call.HoldsSnapshot()); });
}

}  // namespace

TransactionManager::TransactionManager(StoreRoot* root, CommittedState* state,
                                       EntryApplier* applier, CommitPipeline* pipeline,
                                       OutcomeTable* outcomes, PayloadManager* payloads,
                                       std::function<void()> wake_background)
    : root_(root),
      state_(state),
      pipeline_(pipeline),
      outcomes_(outcomes),
      stager_(root, state, payloads, applier->snapshots()),
      context_{state, applier, pipeline, outcomes, &stager_},
      committer_(root, context_, payloads, &intents_, &slow_writers_, std::move(wake_background)) {}

storage::WaitLimit TransactionManager::LimitOf(const BeginOptions& options) const {
  return storage::WaitLimit{root_->clock(), options.deadline, options.cancellation};
}

std::shared_ptr<RequestFreshness> TransactionManager::FreshnessFor(
    const BeginOptions& options) const {
  if (pipeline_->freshness() == nullptr || options.access == Access::kReadOnly ||
      !CheckGivenRequestId(options.request_id).ok()) {
    return nullptr;
  }
  return std::make_shared<RequestFreshness>(pipeline_->freshness(), LimitOf(options));
}

absl::StatusOr<std::unique_ptr<Transaction>> TransactionManager::Open(const BeginOptions& options,
                                                                      RunCall* run) {
  const bool is_attempt = run != nullptr;
  REPOTXN_RETURN_IF_ERROR(CheckGivenRequestId(options.request_id));
  if (options.at_least > state_->committed_lsn()) {
    const storage::WaitLimit limit = LimitOf(options);
    pipeline_->committer()->AdvanceUnattended(options.at_least, limit);
    if (!state_->publisher()->AwaitCommitted(options.at_least, limit)) {
      REPOTXN_RETURN_IF_ERROR(limit.Check());
      return absl::UnavailableError(
          "cannot reach the requested LSN: this node has stopped following the log");
    }
  }
  ActiveTransaction::Identity identity{
      .id = options.transaction_id,
      .access = options.access,
      .limit = LimitOf(options),
      .is_attempt = is_attempt,
      .is_id_given = !is_attempt && !options.transaction_id.IsZero(),
      .freshness = is_attempt ? run->freshness : FreshnessFor(options)};
  if (identity.id.IsZero()) identity.id = outcomes_->NewTransactionId();
  const absl::Duration now = root_->clock()->Monotonic();
  identity.record = is_attempt ? run->record : std::make_shared<TransactionRecord>(now);
  if (!is_attempt)
    REPOTXN_RETURN_IF_ERROR(
        outcomes_->live()->Enter(identity.id, options.request_id, &identity.record));
  identity.record->SetReadOnly(options.access == Access::kReadOnly);
  std::unique_ptr<Transaction> transaction(new Transaction(
      &committer_, std::make_unique<ActiveTransaction>(context_, std::move(identity), now)));
  ActiveTransaction& txn = ActiveTransaction::Of(*transaction);
  txn.changes().request_id = options.request_id;
  // An abort marks the record and then looks for the snapshot, so one of the two sees the other.
  REPOTXN_RETURN_IF_ERROR(txn.record()->CheckNotAborted());
  if (txn.is_id_given())
    REPOTXN_RETURN_IF_ERROR(outcomes_->CheckIdIsUnused(options.transaction_id));
  for (const RepositoryPath& path : options.repositories) {
    const absl::Status opened = transaction->OpenRepository(path).status();
    if (!opened.ok()) return ReportRefusal(txn, opened);
  }
  return transaction;
}

CommitResult TransactionManager::Run(const RunOptions& options,
                                     absl::FunctionRef<absl::Status(Transaction&)> body) {
  RunCall call;
  call.freshness = FreshnessFor(options.begin);
  CommitResult result = RunWithRetries(options, call, body);
  return ConfirmNotCommitted(std::move(result), *outcomes_, call.freshness.get(),
                             options.begin.request_id,
                             options.is_id_new ? TransactionId() : options.begin.transaction_id);
}

std::optional<CommitResult> TransactionManager::OutcomeOfWinner(const RunCall& call,
                                                                const CommitResult& lost) {
  if (call.begin.request_id.empty()) return std::nullopt;
  if (const auto conflict = locks::ConflictDetailOf(lost.status))
    pipeline_->AwaitWinner(conflict->conflicting_lsn, call.limit);
  auto first = outcomes_->RecordedRequest(call.begin.request_id, state_->committed_lsn());
  if (!first.ok() || !*first || !(*first)->committed()) return std::nullopt;
  (*first)->attempts = lost.attempts;
  return AsRepeat(**std::move(first));
}

CommitResult TransactionManager::RunWithRetries(
    const RunOptions& options, RunCall& call, absl::FunctionRef<absl::Status(Transaction&)> body) {
  call.begin = options.begin;
  call.is_id_given = !call.begin.transaction_id.IsZero();
  if (!call.is_id_given) call.begin.transaction_id = outcomes_->NewTransactionId();
  call.limit = LimitOf(call.begin);
  CommitResult result;
  result.transaction_id = call.begin.transaction_id;
  call.record = std::make_shared<TransactionRecord>(root_->clock()->Monotonic());
  result.status =
      outcomes_->live()->Enter(call.begin.transaction_id, call.begin.request_id, &call.record);
  const auto refused = [&](bool holds_id) {
    CommitResult earlier = outcomes_->ResultOfRefusedRun(options.begin, holds_id, result.status);
    if (earlier.transaction_id.IsZero()) earlier.transaction_id = call.begin.transaction_id;
    earlier.attempts = result.attempts;
    return AsRepeat(std::move(earlier));
  };
  if (!result.status.ok()) return refused(/*holds_id=*/false);
  const auto leave = absl::MakeCleanup([&] {
    // The body may throw after its own Commit(), and Run() must still not report that as undone.
    const std::optional<CommitResult>& last = call.attempt.result;
    if (!call.attempt.is_detached)
      outcomes_->live()->Leave(call.begin.transaction_id,
                               last && last->outcome == CommitOutcome::kUnknown);
  });
  absl::Duration backoff = kFirstBackoff;
  call.retries_left = options.retries_max;
  for (int attempt = 1;; ++attempt) {
    call.is_retry = attempt > 1;
    result = RunAttempt(&call, body);
    result.attempts = attempt;
    if (!call.has_run_body && !result.committed() && !absl::IsAborted(result.status))
      return refused(/*holds_id=*/true);
    if (result.outcome != CommitOutcome::kNotCommitted || !absl::IsAborted(result.status))
      return result;
    call.record->Reopen();
    if (absl::Status aborted = call.record->CheckNotAborted(); !aborted.ok()) {
      result.status = std::move(aborted);
      return result;
    }
    if (!call.attempt.steps.allows_retry()) return OutcomeOfWinner(call, result).value_or(result);
    // Standing in line costs no retry: it is done at most once between two conflicts.
    if (!call.attempt.was_put_off) {
      if (call.retries_left-- == 0 || root_->clock()->Now() + backoff > call.begin.deadline) {
        if (auto first = OutcomeOfWinner(call, result)) return *std::move(first);
        retries_exhausted_.fetch_add(1, std::memory_order_relaxed);
        ExplainLastConflict(call, &result.status);
        return result;
      }
      call.attempt.previous_conflict = result.status;
      retries_.fetch_add(1, std::memory_order_relaxed);
    }
    AwaitRetry(&call, result, backoff);
    if (!call.attempt.was_put_off) backoff = std::min(2 * backoff, kBackoffMax);
    if (absl::Status over = call.limit.Check(); !over.ok()) {
      result.status = std::move(over);
      return result;
    }
  }
}

void TransactionManager::ExplainLastConflict(const RunCall& call, absl::Status* lost) {
  if (!call.attempt.unexplained || storage::HasHostText(*lost)) return;
  // The body may have returned another abort than the one that it got.
  const auto detail = locks::ConflictDetailOf(*lost);
  const ConflictLog::Entry& conflict = *call.attempt.unexplained;
  if (detail && detail->rule == conflict.result.rule &&
      detail->conflicting_lsn == conflict.result.conflicting_lsn) {
    *lost = ConflictReporter(state_, pipeline_).Explain(*lost, conflict);
  }
}

void TransactionManager::AwaitRetry(RunCall* call, const CommitResult& lost,
                                    absl::Duration backoff) {
  // One turn at a time: with the lines of all its keys entered at once nobody waits in a circle.
  call->turn.GiveUp();
  call->notice.reset();
  if (const auto conflict = locks::ConflictDetailOf(lost.status))
    pipeline_->AwaitWinner(conflict->conflicting_lsn, call->limit);
  if (root_->options().intent_queue && !call->is_impatient && !call->attempt.lines.empty()) {
    if (AwaitTurn(call)) return;
    call->is_impatient = true;
  }
  if (!call->attempt.was_put_off) Pause(backoff, call->limit);
}

bool TransactionManager::AwaitTurn(RunCall* call) {
  const absl::Duration patience = kLinePatience + slow_writers_.TimeNeededIn(call->attempt.lines);
  if (call->slow_length)
    call->notice.emplace(&slow_writers_, call->attempt.lines, *call->slow_length);
  call->turn = intents_.LineUp(call->attempt.lines, call->limit, patience);
  if (!call->turn.is_held()) {
    call->notice.reset();
    return false;
  }
  if (call->slow_length) {
    // A busy writer nearly always has a commit under way that saw no line yet. The pause lets it
    // get its LSN, and the snapshot must include it, or the whole turn is lost.
    Pause(*call->slow_length * kSlowTurnPause, call->limit);
    storage::WaitLimit limit = call->limit;
    limit.deadline = std::min(limit.deadline, root_->clock()->Now() + *call->slow_length);
    pipeline_->AwaitWinner(pipeline_->queue()->reserved_lsn(), limit);
  }
  return true;
}

void TransactionManager::NoteLossInBody(ActiveTransaction& txn, const absl::Status& lost) {
  const auto conflict = locks::ConflictDetailOf(lost);
  if (!conflict || !committer_.SlowLengthOf(txn)) return;
  const ActiveCall call(txn);
  PendingCommit check;
  if (!call.CheckOpen().ok() || !txn.DeriveFootprint(&check).ok()) return;
  for (const PendingCommit::Part& part : check.parts) {
    for (const locks::Lock& lock : part.footprint.locks()) {
      if (lock.key.ToString() != conflict->key) continue;
      return committer_.NoteLoss(txn, check, lock.key);
    }
  }
}

CommitResult TransactionManager::RunAttempt(RunCall* call,
                                            absl::FunctionRef<absl::Status(Transaction&)> body) {
  CommitResult result;
  result.transaction_id = call->begin.transaction_id;
  Attempt& attempt = call->attempt;
  REPOTXN_DCHECK(!attempt.is_detached);
  attempt.result.reset();
  attempt.was_put_off = false;
  attempt.has_retry = call->retries_left != 0;
  attempt.has_turn = !root_->options().intent_queue || call->is_impatient || call->turn.is_held();
  if (REPOTXN_PLANT("check.run_once")) attempt.steps = RecordedSteps();
  auto transaction = Open(call->begin, call);
  result.status = transaction.status();
  if (!result.status.ok()) return result;
  ActiveTransaction& txn = ActiveTransaction::Of(**transaction);
  // Only now, because an attempt that fails to open must leave the recorded steps unchecked.
  txn.Resume(&attempt);
  // What the body expects may not hold any more because the request was committed: that comes
  // first.
  auto recorded = outcomes_->RecordedRequest(call->begin.request_id, txn.snapshot_lsn());
  if (recorded.ok() && *recorded) return AsRepeat(**std::move(recorded));
  result.status = recorded.status();
  // Before each retry too: another node may have owned the log, and fenced the id, in between.
  if (call->is_id_given || call->is_retry)
    result.status.Update(outcomes_->CheckIdIsUnused(txn.id(), call->is_retry));
  if (!result.status.ok()) return result;
  call->has_run_body = true;
  {
    storage::ChildScope* const outer = storage::ChildScope::MakeCurrent(txn.life().children());
    const absl::Cleanup after_body = [outer] { storage::ChildScope::MakeCurrent(outer); };
    result.status = body(**transaction);
  }
  // If the body called Commit(), that outcome stands whatever the body returned.
  if (result.status.ok() || attempt.result) {
    result = attempt.result ? *attempt.result : (*transaction)->Commit();
  } else {
    const absl::Status lost = CheckWriteSnapshotsAreWhole(txn);
    if (!lost.ok() && !absl::IsAborted(result.status)) result.status = lost;
    // The store's own bodies also stage changes without a call of the transaction.
    result.status = ReportRefusal(txn, result.status);
    NoteLossInBody(txn, result.status);
  }
  if (absl::IsAborted(result.status)) call->slow_length = committer_.SlowLengthOf(txn);
  return result;
}

void TransactionManager::Pause(absl::Duration backoff, const storage::WaitLimit& limit) {
  // Half fixed, half drawn, so that those who lost together do not come back together.
  const double drawn = static_cast<double>(storage::NextUint64(*root_->random()) >> 11) * 0x1p-53;
  const absl::Duration until = root_->clock()->Monotonic() + backoff * (0.5 + drawn);
  const storage::CancellationWaker waker(limit, &pause_mutex_, &pause_over_);
  const storage::MutexLock lock(&pause_mutex_);
  while (!root_->is_closed() && !limit.cancellation.stop_requested() &&
         root_->clock()->Monotonic() < until) {
    if (pause_over_.WaitFor(&pause_mutex_, until - root_->clock()->Monotonic())) break;
  }
}

absl::Status TransactionManager::RecordRequest(absl::string_view request_id, bool is_fence) {
  REPOTXN_ASSIGN_OR_RETURN(const auto transaction, Begin(BeginOptions()));
  ActiveTransaction& txn = ActiveTransaction::Of(*transaction);
  // It may have been recorded since the caller looked: this look is at the entry's own snapshot.
  REPOTXN_ASSIGN_OR_RETURN(const auto recorded,
                           outcomes_->RecordedRequest(request_id, txn.snapshot_lsn()));
  if (recorded) return absl::AbortedError("request id was recorded concurrently");
  txn.changes().request_id = std::string(request_id.data(), request_id.size());
  txn.changes().fences_request = is_fence;
  transaction->SetActor("repotxn", "");
  absl::Status status = transaction->Commit().status;
  if (const auto conflict = locks::ConflictDetailOf(status))
    pipeline_->AwaitWinner(conflict->conflicting_lsn, txn.limit());
  return status;
}

CommitResult TransactionManager::OutcomeOf(const TransactionId& id) {
  return outcomes_->OutcomeOf(
      id, [this] { return pipeline_->is_follower(); },
      std::bind_front(&TransactionManager::RecordRequest, this));
}

CommitResult TransactionManager::OutcomeOfRequest(absl::string_view request_id,
                                                  absl::Time issued_at) {
  return outcomes_->OutcomeOfRequest(request_id, issued_at,
                                     std::bind_front(&TransactionManager::RecordRequest, this));
}

void TransactionManager::AddTo(StoreMetrics* metrics) const {
  metrics->retries = retries_.load(std::memory_order_relaxed);
  metrics->retries_exhausted = retries_exhausted_.load(std::memory_order_relaxed);
  metrics->writers_in_line = intents_.size();
  metrics->open_transactions = static_cast<int64_t>(outcomes_->live()->count());
}

}  // namespace repotxn::txn
