// Measures the size of a store in short steps, and only after somebody has asked for it.
// Thread-safe. The arguments of the constructor must outlive it.
#ifndef REPOTXN_TXN_ENGINE_DISK_METER_H_
#define REPOTXN_TXN_ENGINE_DISK_METER_H_

#include <cstdint>
#include <memory>
#include <optional>

#include "absl/base/thread_annotations.h"
#include "absl/container/flat_hash_set.h"
#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "storage/base/sync.h"
#include "storage/clock.h"
#include "storage/file_system.h"
#include "storage/fs/tree_walk.h"
#include "storage/store_path.h"
#include "txn/activity.h"

namespace repotxn::txn {

class DiskMeter {
 public:
  DiskMeter(storage::FileSystem* fs, storage::Clock* clock) : fs_(fs), clock_(clock) {}

  // See Activity::MeasureDisk().
  absl::StatusOr<std::optional<DiskUsage>> Measure(absl::Duration patience, bool is_urgent = false)
      ABSL_LOCKS_EXCLUDED(mutex_);
  // Works on a measurement that has begun, unless another thread does.
  void Advance(absl::Duration budget) ABSL_LOCKS_EXCLUDED(mutex_);

 private:
  struct Walk {
    explicit Walk(storage::FileSystem* fs);

    storage::TreeWalk tree;
    int64_t DiskUsage::*part = nullptr;  // Of the current entry.
    absl::flat_hash_set<uint64_t> linked_inodes;
    DiskUsage usage;
    absl::Duration spent;
  };

  // Counts the current entry.
  absl::Status Step(Walk& walk);

  storage::FileSystem* const fs_;
  storage::Clock* const clock_;
  storage::Mutex mutex_{storage::MutexRank::kLeaf};
  // Null if there is none, or while a thread works on it without the mutex.
  std::unique_ptr<Walk> walk_ ABSL_GUARDED_BY(mutex_);
  // Monotonic. Infinite during a walk.
  absl::Duration due_at_ ABSL_GUARDED_BY(mutex_) = -absl::InfiniteDuration();
  bool was_urgent_ ABSL_GUARDED_BY(mutex_) = false;  // Then much has probably been freed since.
  absl::Duration urgently_due_at_ ABSL_GUARDED_BY(mutex_) = -absl::InfiniteDuration();
  absl::StatusOr<std::optional<DiskUsage>> last_ ABSL_GUARDED_BY(mutex_) =
      std::optional<DiskUsage>();
};

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_ENGINE_DISK_METER_H_
