#include "storage/base/sync.h"

#include <algorithm>
#include <array>
#include <climits>
#include <cstdio>

#include "storage/base/check.h"
#include "storage/base/futex.h"

namespace repotxn::storage {
namespace {

// Several partitions, and the latches of several repositories, are held together in id order.
constexpr bool MayRepeat(MutexRank rank) {
  return rank == MutexRank::kPartition || rank == MutexRank::kMaterializer ||
         rank == MutexRank::kInnermost;
}

// Ranks that this thread holds, in order of acquisition. Nothing to free or destroy: a mutex may be
// released while the thread's other locals are already gone. A commit holds one a partition.
struct HeldRanks {
  std::array<MutexRank, 1024> ranks;
  size_t count;
};
thread_local HeldRanks held_ranks;

#ifdef REPOTXN_TESTING
constexpr bool kChecksRanks = true;
#else
constexpr bool kChecksRanks = false;
#endif

// The values of a mutex's word.
constexpr uint32_t kWordFree = 0, kWordHeld = 1, kWordAwaited = 2;

bool TryAcquireWord(std::atomic<uint32_t>* word) {
  uint32_t expected = kWordFree;
  return word->compare_exchange_strong(expected, kWordHeld, std::memory_order_acquire, std::memory_order_relaxed);
}

void AcquireWord(std::atomic<uint32_t>* word) {
  // Most mutexes are held for less time than it takes to fall asleep.
  constexpr int kSpins = 100;
  for (int spin = 0; spin < kSpins; ++spin) {
    if (word->load(std::memory_order_relaxed) == kWordFree && TryAcquireWord(word)) return;
#ifdef __x86_64__
    __builtin_ia32_pause();
#endif
  }
  while (word->exchange(kWordAwaited, std::memory_order_acquire) != kWordFree) FutexWait(word, kWordAwaited);
}

void ReleaseWord(std::atomic<uint32_t>* word) {
  if (word->exchange(kWordFree, std::memory_order_release) == kWordAwaited) FutexWake(word, 1);
}

}  // namespace

void Mutex::Lock() ABSL_NO_THREAD_SAFETY_ANALYSIS {
  if (kChecksRanks || internal::Hook() != nullptr || !TryAcquireWord(&word_)) LockSlowly();
}

[[gnu::noinline]] void Mutex::LockSlowly() {
  if (SchedulingHook* hook = internal::Hook()) hook->BeforeLock(this, rank_);
  if (kChecksRanks) internal::PushRank(rank_);
  AcquireWord(&word_);
  if (SchedulingHook* hook = internal::Hook()) hook->AfterLock(this, rank_);
}

void Mutex::Unlock() ABSL_NO_THREAD_SAFETY_ANALYSIS {
  // Before the release: whoever gets the mutex next may destroy it, and this object with it.
  if (kChecksRanks) internal::PopRank(rank_);
  ReleaseWord(&word_);
  if (SchedulingHook* hook = internal::Hook()) hook->AfterUnlock(this);
}

void Mutex::AssertHeld() const {
  if (word_.load(std::memory_order_relaxed) == kWordFree) ::repotxn::internal::CheckFailed("the mutex is held", __FILE__, __LINE__);
}

bool CondVar::WaitFor(Mutex* mutex, absl::Duration timeout) {
  if (SchedulingHook* hook = internal::Hook(); hook != nullptr && hook->Wait(mutex, mutex->rank_)) return true;
  // In this order, a signal that counts this waiter changes the word after it was read.
  const uint32_t seen = sequence_.load();
  waiters_.fetch_add(1);
  ReleaseWord(&mutex->word_);
  const bool timed_out = FutexWait(&sequence_, seen, timeout);
  AcquireWord(&mutex->word_);
  return timed_out;
}

void CondVar::Signal() {
  uint64_t waiters = waiters_.load();
  do {
    if (waiters == 0) return;
  } while (!waiters_.compare_exchange_weak(waiters, waiters - 1));
  sequence_.fetch_add(1);
  FutexWake(&sequence_, 1);
}

void CondVar::SignalAll() {
  if (waiters_.load() == 0 || waiters_.exchange(0) == 0) return;
  sequence_.fetch_add(1);
  FutexWake(&sequence_, INT_MAX);
}

void SetSchedulingHook(SchedulingHook* hook) {
  internal::scheduling_hook.store(hook, std::memory_order_release);
}

namespace internal {

std::atomic<SchedulingHook*> scheduling_hook{nullptr};

void PushRank(MutexRank rank) {
  HeldRanks& held = held_ranks;
  for (size_t i = 0; i < held.count; ++i) {
    const MutexRank other = held.ranks[i];
    if (other < rank || (other == rank && MayRepeat(rank))) continue;
    std::fprintf(stderr, "lock order: rank %d acquired under rank %d\n", static_cast<int>(rank),
                 static_cast<int>(other));
    ::repotxn::internal::CheckFailed("mutexes are acquired in the order of their ranks", __FILE__,
                                     __LINE__);
  }
  REPOTXN_DCHECK(held.count < held.ranks.size());
  held.ranks[held.count++] = rank;
}

void PopRank(MutexRank rank) {
  HeldRanks& held = held_ranks;
  auto* const end = held.ranks.data() + held.count;
  auto* found = end;
  while (found != held.ranks.data() && *(found - 1) != rank) --found;
  if (found == held.ranks.data()) {
    ::repotxn::internal::CheckFailed("a mutex is released by the thread that holds it", __FILE__,
                                     __LINE__);
  }
  std::copy(found, end, found - 1);
  --held.count;
}

}  // namespace internal
}  // namespace repotxn::storage
