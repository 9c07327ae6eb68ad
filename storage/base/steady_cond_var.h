// A condition whose waits for a time go by the monotonic clock.
//
// CondVar leaves them to Abseil, where they end at a time of the wall clock: set back by an hour, it makes them last an hour longer.
// Where somebody signals that does no harm. What must happen by itself, as the renewal of a lease, waits here.
//
// Thread-safe.
#ifndef REPOTXN_STORAGE_STEADY_COND_VAR_H_
#define REPOTXN_STORAGE_STEADY_COND_VAR_H_

#include <algorithm>
#include <condition_variable>

#include "absl/base/thread_annotations.h"
#include "absl/time/time.h"
#include "storage/base/sync.h"

namespace repotxn::storage {

class SteadyCondVar {
 public:
  // Waits until signalled; may wake spuriously.
  void Wait(Mutex* mutex) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex) { WaitFor(mutex, absl::InfiniteDuration()); }
  // Returns true when the time-out passed first.
  bool WaitFor(Mutex* mutex, absl::Duration timeout) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex) {
    Lockable lockable{mutex};
    const auto time = absl::ToChronoNanoseconds(std::min(timeout, kLongest));
    return changed_.wait_for(lockable, time) == std::cv_status::timeout;
  }
  void SignalAll() { changed_.notify_all(); }

 private:
  // A clock cannot count much further; who waits for ever wakes once in a while.
  static constexpr absl::Duration kLongest = absl::Hours(24);

  // With the names that the standard library wants.
  struct Lockable {
    void lock() ABSL_NO_THREAD_SAFETY_ANALYSIS { mutex->Lock(); }
    void unlock() ABSL_NO_THREAD_SAFETY_ANALYSIS { mutex->Unlock(); }
    Mutex* const mutex;
  };

  std::condition_variable_any changed_;
};

}  // namespace repotxn::storage

#endif  // REPOTXN_STORAGE_STEADY_COND_VAR_H_
