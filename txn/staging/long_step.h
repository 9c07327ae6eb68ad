// Lets the snapshot of a transaction advance while it works on objects, which can take hours.
// Private to txn/.
//
// Such a step needs the pack files of its snapshot, but no old versions. When versions or conflict
// history pile up, the background work does for the transaction what Extend() does: it validates
// the footprint and moves the snapshot to the newest LSN. The packs stay on disk until the
// call ends. Pushes, forks and links since the first snapshot are found at commit without
// the history (txn/staging/object_looks.h).
//
// A job of housekeeping (txn/commit/pack_jobs.h) reads only packs whose removal aborts it. It
// therefore keeps no files, and also advances when replaced packs pile up behind its snapshot.
#ifndef REPOTXN_TXN_LONG_STEP_H_
#define REPOTXN_TXN_LONG_STEP_H_

#include <functional>
#include <utility>

#include "absl/status/status.h"
#include "storage/base/sync.h"
#include "txn/state/snapshot_registry.h"

namespace repotxn::txn {

// The snapshot of a transaction during one step. Thread-safe.
class MovableSnapshot {
 public:
  // Fails if the footprint was written after the given snapshot.
  using Validator = std::function<absl::Status(wal::Lsn)>;

  // The pointers must stay valid until Finish() returns.
  MovableSnapshot(SnapshotRegistry* registry, TransactionLife* life, wal::Lsn lsn,
                  Validator validate, bool keeps_files)
      : registry_(registry),
        life_(life),
        validate_(std::move(validate)),
        keeps_files_(keeps_files),
        lsn_(lsn) {}

  bool keeps_files() const { return keeps_files_; }

  // Moves to the newest committed LSN. A conflict fails the transaction, and the snapshot moves all
  // the same. Does nothing after Finish().
  void Advance();
  // Returns the first conflict, if any, and sets `*lsn` to the snapshot.
  absl::Status Finish(wal::Lsn* lsn);

 private:
  SnapshotRegistry* const registry_;
  TransactionLife* const life_;
  const Validator validate_;
  const bool keeps_files_;
  storage::Mutex mutex_{storage::MutexRank::kSnapshot};
  wal::Lsn lsn_ ABSL_GUARDED_BY(mutex_);
  absl::Status conflict_ ABSL_GUARDED_BY(mutex_);
  bool is_finished_ ABSL_GUARDED_BY(mutex_) = false;
};

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_LONG_STEP_H_
