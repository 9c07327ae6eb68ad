#include "txn/calls/answer_check.h"

#include <utility>

#include "storage/status_macros.h"

namespace repotxn::txn {

absl::Status CheckWriteSnapshotsAreWhole(const ActiveTransaction& txn) {
  return txn.write_snapshots().empty() ? absl::OkStatus() : txn.life().CheckNotEnded();
}

absl::Status CheckWriteSnapshotsAreStaged(const ActiveTransaction& txn) {
  for (const auto& directories : txn.write_snapshots()) {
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
