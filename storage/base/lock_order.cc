#include "storage/lock_order.h"

#include "absl/synchronization/mutex.h"

namespace repotxn::storage {

void TrustLockOrder() { absl::SetMutexDeadlockDetectionMode(absl::OnDeadlockCycle::kIgnore); }

}  // namespace repotxn::storage
