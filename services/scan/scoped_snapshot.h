// Keeps the newest committed LSN in use as a snapshot until it is destroyed. The registry must
// outlive it. Thread-safe.
#ifndef REPOTXN_SERVICES_SCAN_SCOPED_SNAPSHOT_H_
#define REPOTXN_SERVICES_SCAN_SCOPED_SNAPSHOT_H_

#include "txn/state/snapshot_registry.h"
#include "wal/lsn.h"

namespace repotxn::txn {

class ScopedSnapshot {
 public:
  explicit ScopedSnapshot(SnapshotRegistry* registry)
      : registry_(registry), lsn_(registry->Enter()) {}
  ScopedSnapshot(const ScopedSnapshot&) = delete;
  ScopedSnapshot& operator=(const ScopedSnapshot&) = delete;
  ~ScopedSnapshot() { registry_->Leave(lsn_); }

  wal::Lsn lsn() const { return lsn_; }

 private:
  SnapshotRegistry* const registry_;
  const wal::Lsn lsn_;
};

}  // namespace repotxn::txn

#endif  // REPOTXN_SERVICES_SCAN_SCOPED_SNAPSHOT_H_
