#include "txn/housekeeping_status.h"

namespace repotxn::txn {

absl::string_view TaskOutcomeName(TaskOutcome outcome) {
  switch (outcome) {
    case TaskOutcome::kDone:
      return "done";
    case TaskOutcome::kNothingToDo:
      return "nothing to do";
    case TaskOutcome::kStoodInTheWay:
      return "stood in the way";
    case TaskOutcome::kFailed:
      return "failed";
  }
  return "outcome";
}

TaskOutcome TaskResult::outcome() const {
  switch (status.code()) {
    case absl::StatusCode::kOk:
      return did_work ? TaskOutcome::kDone : TaskOutcome::kNothingToDo;
    case absl::StatusCode::kFailedPrecondition:
    case absl::StatusCode::kAborted:
    case absl::StatusCode::kUnimplemented:
    case absl::StatusCode::kCancelled:
    case absl::StatusCode::kDeadlineExceeded:
      return TaskOutcome::kStoodInTheWay;
    default:
      return TaskOutcome::kFailed;
  }
}

}  // namespace repotxn::txn
