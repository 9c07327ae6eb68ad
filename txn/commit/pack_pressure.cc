#include "txn/commit/pack_pressure.h"

#include <algorithm>

#include "storage/clock.h"

namespace repotxn::txn {

absl::Duration PackPressure::DelayAt(int packs_added) {
  constexpr int64_t kSteps = 600;
  const int64_t step = std::clamp<int64_t>(packs_added - kPacksWaitingMin + 1, 0, kSteps);
  return kPatience * (step * step) / (kSteps * kSteps);
}

void PackPressure::Await(const storage::WaitLimit& limit, storage::Clock* clock, absl::FunctionRef<int()> packs_added) {
  if (packs_added() < kPacksWaitingMin) return;
  const absl::Duration begun = clock->Monotonic();
  const storage::CancellationWaker waker(limit, &mutex_, &moved_);
  const storage::MutexLock lock(&mutex_);
  while (!is_released_ && limit.Check().ok()) {
    const absl::Duration until = begun + scale_ * DelayAt(packs_added());
    const absl::Duration left = until - clock->Monotonic();
    if (left <= absl::ZeroDuration()) return;
    storage::WaitWithin(limit, &moved_, &mutex_, left);
  }
}

void PackPressure::NoteMerge() {
  const storage::MutexLock lock(&mutex_);
  moved_.SignalAll();
}

void PackPressure::Release() {
  const storage::MutexLock lock(&mutex_);
  is_released_ = true;
  moved_.SignalAll();
}

}  // namespace repotxn::txn
