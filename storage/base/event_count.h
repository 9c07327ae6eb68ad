// A condition variable whose waiters return without the mutex.
//
// Each waiter of a CondVar needs the mutex before it goes on. Here a waiter that can test its
// condition through an atomic variable never takes the mutex again.
//
// Change the condition under the mutex and notify afterwards, preferably after unlocking.
// Thread-safe. Must outlive all calls.
#ifndef REPOTXN_STORAGE_EVENT_COUNT_H_
#define REPOTXN_STORAGE_EVENT_COUNT_H_

#include <atomic>
#include <climits>
#include <cstdint>

#include "absl/base/thread_annotations.h"
#include "absl/time/time.h"
#include "storage/base/sync.h"

namespace repotxn::storage {

class EventCount {
 public:
  // Unlocks `mutex`, which has rank `rank`, and waits for a notification or the timeout. May return
  // spuriously.
  void UnlockAndWait(Mutex* mutex, MutexRank rank, absl::Duration timeout)
      ABSL_UNLOCK_FUNCTION(mutex);
  void NotifyOne() { Notify(1); }
  void NotifyAll() { Notify(INT_MAX); }

 private:
  void Notify(int waiters);

  std::atomic<uint32_t> sequence_{0};  // the futex word
  std::atomic<int> waiters_{0};
};

}  // namespace repotxn::storage

#endif  // REPOTXN_STORAGE_EVENT_COUNT_H_
