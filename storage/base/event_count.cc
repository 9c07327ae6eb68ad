#include "storage/base/event_count.h"

#include "storage/base/futex.h"

namespace repotxn::storage {

void EventCount::UnlockAndWait(Mutex* mutex, MutexRank rank, absl::Duration timeout) {
  if (SchedulingHook* hook = internal::Hook(); hook != nullptr && hook->Wait(mutex, rank)) {
    mutex->Unlock();
    return;
  }
  waiters_.fetch_add(1);
  const uint32_t seen = sequence_.load();
  mutex->Unlock();
  FutexWait(&sequence_, seen, timeout);
  waiters_.fetch_sub(1);
}

void EventCount::Notify(int waiters) {
  if (waiters_.load() == 0) return;
  sequence_.fetch_add(1);
  FutexWake(&sequence_, waiters);
}

}  // namespace repotxn::storage
