// Mutex and condition wrappers with scheduling points.
//
// The only primitives the code above storage/ waits on. Each acquisition, release and wait passes a scheduling point:
// nothing today in production; a scheduler can be installed there that runs transactions as fibres and chooses who
// goes on, without touching a caller.
//
// Every mutex has a rank. In test builds a thread that acquires a mutex whose rank is not above all it already holds
// aborts: that is the lock order, checked. Ranks, outermost first, are in MutexRank; two mutexes of rank kPartition
// may be held together, acquired in the order of their partition ids (the caller's duty).
//
// They rest on futexes, not on absl::Mutex: a packaged Abseil searches for deadlocks at every acquisition, under one lock of the
// whole process, and only the host may turn that off. Time-outs go by the monotonic clock.
//
// Thread-safe.
#ifndef REPOTXN_STORAGE_SYNC_H_
#define REPOTXN_STORAGE_SYNC_H_

#include <atomic>
#include <cstdint>
#include <functional>
#include <optional>

#include "absl/base/thread_annotations.h"
#include "absl/synchronization/mutex.h"
#include "absl/time/time.h"
#include "storage/wait_limit.h"

// ThreadSanitizer does not see the order that a packaged, uninstrumented library makes: these macros tell it.
#if defined(__SANITIZE_THREAD__)
#define REPOTXN_TSAN 1
#elif defined(__has_feature)
#if __has_feature(thread_sanitizer)
#define REPOTXN_TSAN 1
#endif
#endif
#ifdef REPOTXN_TSAN
#include <sanitizer/tsan_interface.h>
#define REPOTXN_TSAN_ACQUIRE(address) __tsan_acquire(address)
#define REPOTXN_TSAN_RELEASE(address) __tsan_release(address)
#else
#define REPOTXN_TSAN_ACQUIRE(address) static_cast<void>(0)
#define REPOTXN_TSAN_RELEASE(address) static_cast<void>(0)
#endif

namespace repotxn::storage {

// Outermost first: a thread may only acquire ranks above what it holds.
enum class MutexRank : uint8_t {
  kLifecycle = 10,    // open and close of a store
  kSnapshot = 20,     // cache of snapshot directories
  kMaterializer = 30, // latch of one repository
  kPartition = 40,    // critical section; several at once, in id order
  kLog = 50,          // log mutex: reservation and queue
  kPublish = 60,      // publication in LSN order
  kOverlay = 70,      // versions of one repository
  kRegistry = 80,     // open transactions and snapshot LSNs
  kMetadata = 90,     // the one writer of the metadata store
  kLeaf = 100,        // nothing of ours is acquired below it
  kInnermost = 255,   // log sink, child spawner, test doubles: callable below anything
};

class Mutex;

// Called at scheduling points. Installed by tests only.
class SchedulingHook {
 public:
  virtual ~SchedulingHook() = default;
  virtual void OnSchedulingPoint() = 0;

  // A scheduler that runs one thread at a time overrides these to see who would block.
  virtual void BeforeLock(const Mutex* /*mutex*/, MutexRank /*rank*/) { OnSchedulingPoint(); }
  virtual void AfterLock(const Mutex* /*mutex*/, MutexRank /*rank*/) {}
  // `mutex` may have been destroyed already.
  virtual void AfterUnlock(const Mutex* /*mutex*/) { OnSchedulingPoint(); }
  // Returns true if the hook did the waiting, releasing `mutex` meanwhile. The caller then sees a
  // spurious wake-up or a time-out.
  virtual bool Wait(Mutex* /*mutex*/, MutexRank /*rank*/) {
    OnSchedulingPoint();
    return false;
  }
};
// Installs `hook` (nullptr: none) for the whole process. The hook must outlive its installation.
void SetSchedulingHook(SchedulingHook* hook);
namespace internal {
extern std::atomic<SchedulingHook*> scheduling_hook;
inline SchedulingHook* Hook() { return scheduling_hook.load(std::memory_order_acquire); }
void PushRank(MutexRank rank);
void PopRank(MutexRank rank);
}  // namespace internal

inline void SchedulingPoint() {
  if (SchedulingHook* hook = internal::Hook()) {
    hook->OnSchedulingPoint();
  }
}

class ABSL_LOCKABLE Mutex {
 public:
  explicit Mutex(MutexRank rank) : rank_(rank) {}
  Mutex(const Mutex&) = delete;
  Mutex& operator=(const Mutex&) = delete;

  void Lock() ABSL_EXCLUSIVE_LOCK_FUNCTION();
  void Unlock() ABSL_UNLOCK_FUNCTION();
  void AssertHeld() const ABSL_ASSERT_EXCLUSIVE_LOCK();

 private:
  friend class CondVar;
  void LockSlowly();

  std::atomic<uint32_t> word_{0};
  const MutexRank rank_;
};

class ABSL_SCOPED_LOCKABLE MutexLock {
 public:
  explicit MutexLock(Mutex* mutex) ABSL_EXCLUSIVE_LOCK_FUNCTION(mutex) : mutex_(mutex) { mutex_->Lock(); }
  ~MutexLock() ABSL_UNLOCK_FUNCTION() { mutex_->Unlock(); }
  MutexLock(const MutexLock&) = delete;
  MutexLock& operator=(const MutexLock&) = delete;

 private:
  Mutex* const mutex_;
};

class CondVar {
 public:
  // Waits until signalled; may wake spuriously.
  void Wait(Mutex* mutex) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex) { WaitFor(mutex, absl::InfiniteDuration()); }
  // Returns true when the time-out passed first.
  bool WaitFor(Mutex* mutex, absl::Duration timeout) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex);
  void Signal();
  void SignalAll();

 private:
  std::atomic<uint32_t> sequence_{0};  // the futex word
  // At least the number of sleepers. Only a signal lowers it, because a woken thread may find this object destroyed.
  std::atomic<uint64_t> waiters_{0};
};

// A wait within a WaitLimit registers a CancellationWaker before it takes its mutex, and then calls WaitWithin().
//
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

#endif  // REPOTXN_STORAGE_SYNC_H_
