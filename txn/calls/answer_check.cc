#include "txn/calls/answer_check.h"

#include <utility>

#include "storage/base/check.h"
#include "storage/status_macros.h"

namespace repotxn::txn {

absl::Status ConfirmReads(TransactionValidator& validator, const StagedChanges& changes,
                          bool holds_snapshot) {
  if (changes.freshness == nullptr) return absl::OkStatus();
  REPOTXN_ASSIGN_OR_RETURN(const wal::Lsn oldest, changes.freshness->OldestCurrent());
  if (changes.snapshot_lsn >= oldest) return absl::OkStatus();
  // A follower can show an entry before the owner does, so even the owner's snapshot can be too
  // old. But the owner knows what its own entries have changed.
  if (changes.freshness->has_kept_log() && holds_snapshot) return validator.Validate(changes);
  // A retry would replay what a step of RunOnce() has decided on this snapshot.
  const bool has_run_step = changes.memo != nullptr && !changes.memo->steps.empty();
  return {has_run_step ? absl::StatusCode::kUnavailable : absl::StatusCode::kAborted,
          "the transaction's snapshot was behind the cluster"};
}

absl::Status ConfirmRefusal(absl::Status refusal, TransactionValidator& validator,
                            const StagedChanges& changes, bool holds_snapshot) {
  REPOTXN_DCHECK(!refusal.ok());
  // These only ask the caller to try again, which is true of any state.
  if (changes.freshness == nullptr || absl::IsAborted(refusal) || absl::IsUnavailable(refusal) ||
      refusal.code() == changes.limit.Check().code() || !changes.record->CheckNotAborted().ok()) {
    return refusal;
  }
  REPOTXN_RETURN_IF_ERROR(ConfirmReads(validator, changes, holds_snapshot));
  return refusal;
}

absl::Status CheckWriteSnapshotsAreWhole(const StagedChanges& changes) {
  return changes.write_snapshots.empty() ? absl::OkStatus() : changes.life->CheckNotEnded();
}

absl::Status CheckWriteSnapshotsAreStaged(const StagedChanges& changes) {
  for (const auto& directories : changes.write_snapshots) {
    REPOTXN_RETURN_IF_ERROR(directories->CheckUnchanged(
        "call Capture() after the last change in a write snapshot, or Discard()"));
  }
  return absl::OkStatus();
}

CommitResult ConfirmNotCommitted(CommitResult result, OutcomeTable& outcomes,
                                 RequestFreshness* freshness, absl::string_view request_id,
                                 const TransactionId& id) {
  if (freshness == nullptr || result.outcome != CommitOutcome::kNotCommitted ||
      (request_id.empty() && id.IsZero())) {
    return result;
  }
  // A recorded outcome is final, so it needs no etcd.
  auto earlier = outcomes.FindEarlier(request_id, id);
  if (earlier.ok() && !*earlier) {
    freshness->OutlastLimit();
    const absl::Status current = freshness->OldestCurrent().status();
    earlier = current.ok() ? outcomes.FindEarlier(request_id, id) : current;
  }
  if (!earlier.ok()) {
    result.outcome = CommitOutcome::kUnknown;
    if (!absl::IsUnavailable(result.status)) result.status = earlier.status();
  } else if (*earlier && (*earlier)->committed()) {
    (*earlier)->attempts = result.attempts;
    result = AsRepeat(**std::move(earlier));
  }
  return result;
}

}  // namespace repotxn::txn
