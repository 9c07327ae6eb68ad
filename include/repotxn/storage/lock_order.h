// Tells the packaged Abseil not to look for cycles of mutexes.
#ifndef REPOTXN_STORAGE_LOCK_ORDER_H_
#define REPOTXN_STORAGE_LOCK_ORDER_H_

namespace repotxn::storage {

// For main(), before there are threads. The search runs at every acquisition of an absl::Mutex, under one spin lock of the whole
// process. The store has no such mutex, but gRPC does, so this speeds up only a node of a cluster.
void TrustLockOrder();

}  // namespace repotxn::storage

#endif  // REPOTXN_STORAGE_LOCK_ORDER_H_
