// Tells the packaged Abseil not to look for cycles of mutexes.
#ifndef REPOTXN_STORAGE_LOCK_ORDER_H_
#define REPOTXN_STORAGE_LOCK_ORDER_H_

namespace repotxn::storage {

// For main(), before there are threads. The search runs at every acquisition, under one spin lock of the whole process; our mutexes are
// acquired in the order of their ranks (storage/base/sync.h), which the tests check.
void TrustLockOrder();

}  // namespace repotxn::storage

#endif  // REPOTXN_STORAGE_LOCK_ORDER_H_
