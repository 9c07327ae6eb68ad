#include "storage/wait_limit.h"

#include <algorithm>

#include "storage/base/sync.h"


namespace repotxn::storage {
namespace {

// The clock of a deadline may be set, or be a test's: it is looked at again at least so often.
constexpr absl::Duration kLookAgain = absl::Milliseconds(50);
constexpr absl::Duration kShortestWait = absl::Milliseconds(1);

using Waker = std::optional<std::stop_callback<std::function<void()>>>;

// It is constructed in place, because GCC 14 falsely warns about emplace() on such an optional.
Waker WakerFor(const WaitLimit& limit, Mutex* mutex, CondVar* cond) {
  if (!limit.cancellation.stop_possible()) return std::nullopt;
  return Waker(std::in_place, limit.cancellation, [mutex, cond] {
    const MutexLock lock(mutex);
    cond->SignalAll();
  });
}

}  // namespace

absl::Status WaitLimit::Check() const {
  if (cancellation.stop_requested()) return absl::CancelledError("call was cancelled");
  if (deadline != absl::InfiniteFuture() && clock->Now() > deadline) {
    return absl::DeadlineExceededError("deadline exceeded");
  }
  return absl::OkStatus();
}

CancellationWaker::CancellationWaker(const WaitLimit& limit, Mutex* mutex, CondVar* cond)
    : callback_(WakerFor(limit, mutex, cond)) {}

absl::Duration NextCheckIn(const WaitLimit& limit) {
  if (limit.deadline == absl::InfiniteFuture()) return absl::InfiniteDuration();
  return std::clamp(limit.deadline - limit.clock->Now(), kShortestWait, kLookAgain);
}

void WaitWithin(const WaitLimit& limit, CondVar* cond, Mutex* mutex, absl::Duration patience) {
  patience = std::min(patience, NextCheckIn(limit));
  if (patience == absl::InfiniteDuration()) return cond->Wait(mutex);
  cond->WaitFor(mutex, std::max(patience, kShortestWait));
}

}  // namespace repotxn::storage
