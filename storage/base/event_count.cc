#include "storage/base/event_count.h"

#include <linux/futex.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <ctime>

namespace repotxn::storage {

void EventCount::UnlockAndWait(Mutex* mutex, MutexRank rank, absl::Duration timeout) {
  if (SchedulingHook* hook = internal::Hook(); hook != nullptr && hook->Wait(mutex, rank)) {
    mutex->Unlock();
    return;
  }
  waiters_.fetch_add(1);
  const uint32_t seen = sequence_.load();
  mutex->Unlock();
  const bool is_timed = timeout != absl::InfiniteDuration();
  const timespec relative = is_timed ? absl::ToTimespec(timeout) : timespec{};
  // Every failure (a changed word, a signal, the timeout) counts as a wake-up.
  syscall(SYS_futex, &sequence_, FUTEX_WAIT_PRIVATE, seen, is_timed ? &relative : nullptr, nullptr,
          0);
  waiters_.fetch_sub(1);
}

void EventCount::Notify(int waiters) {
  if (waiters_.load() == 0) return;
  sequence_.fetch_add(1);
  syscall(SYS_futex, &sequence_, FUTEX_WAKE_PRIVATE, waiters, nullptr, nullptr, 0);
}

}  // namespace repotxn::storage
