// Waits on a condition variable within a WaitLimit. The waiter registers a CancellationWaker before
// it takes its mutex, and then waits with WaitWithin().
//
// Thread-compatible.
#ifndef REPOTXN_STORAGE_BASE_LIMITED_WAIT_H_
#define REPOTXN_STORAGE_BASE_LIMITED_WAIT_H_

#include <functional>
#include <optional>
#include <stop_token>

#include "absl/base/thread_annotations.h"
#include "absl/time/time.h"
#include "storage/base/sync.h"
#include "storage/wait_limit.h"

namespace repotxn::storage {

// Wakes whoever waits on `cond` under `mutex` when the limit's token is cancelled. Made and
// destroyed without the mutex.
class CancellationWaker {
 public:
  CancellationWaker(const WaitLimit& limit, Mutex* mutex, CondVar* cond) ABSL_LOCKS_EXCLUDED(mutex);
  CancellationWaker(const CancellationWaker&) = delete;
  CancellationWaker& operator=(const CancellationWaker&) = delete;

 private:
  std::optional<std::stop_callback<std::function<void()>>> callback_;
};

// How long a waiter may sleep before it has to Check() again. Infinite without a deadline.
absl::Duration NextCheckIn(const WaitLimit& limit);

// Waits until `cond` is signalled or it is time to Check() again; may wake spuriously. `patience`
// bounds it further.
void WaitWithin(const WaitLimit& limit, CondVar* cond, Mutex* mutex,
                absl::Duration patience = absl::InfiniteDuration())
    ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex);

}  // namespace repotxn::storage

#endif  // REPOTXN_STORAGE_BASE_LIMITED_WAIT_H_
