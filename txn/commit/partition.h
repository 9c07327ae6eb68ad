// Conflict domains of a store: each has a mutex and the history of what was written in it.
//
// A partition is freed when its history is empty and it is not pinned. That cannot hide a conflict:
// everything evicted is at or below the history's floor, and the next partition of that id starts
// with a floor at least as high, below which a snapshot is refused as too old.
//
// Thread-safe. A partition's history is guarded by its mutex (rank kPartition; several
// are acquired in the order of their ids).
#ifndef REPOTXN_TXN_PARTITION_H_
#define REPOTXN_TXN_PARTITION_H_

#include <cstdint>
#include <memory>
#include <utility>
#include <vector>

#include "absl/base/thread_annotations.h"
#include "absl/container/btree_set.h"
#include "absl/container/flat_hash_map.h"
#include "locks/conflict_history.h"
#include "storage/base/sync.h"
#include "wal/lsn.h"
#include "wal/operation.h"

namespace repotxn::txn {

struct Partition {
  Partition(wal::PartitionId partition_id, wal::Lsn floor) : id(partition_id), history(floor) {}

  const wal::PartitionId id;
  storage::Mutex mutex{storage::MutexRank::kPartition};
  locks::ConflictHistory history;  // guarded by mutex
};

class PartitionTable {
 public:
  // `floor`: the LSN from which on commits of this node are in the histories: where the store was opened.
  explicit PartitionTable(wal::Lsn floor) : floor_(floor) {}

  // The partition stays in the table while the result is held.
  std::shared_ptr<Partition> Pin(wal::PartitionId id) ABSL_LOCKS_EXCLUDED(mutex_);
  // Others have committed since: every history begins again at `floor`. Who read before it is too old.
  void BeginAnew(wal::Lsn floor) ABSL_LOCKS_EXCLUDED(mutex_);
  // Lets every history forget what no snapshot at or above `oldest` needs: bounded work each, and more, all that may go
  // at the utmost, while they hold more than `bytes_max` together. Returns the bytes that they hold.
  // Visits only the partitions that were pinned since the last call or have something to evict.
  int64_t Evict(wal::Lsn oldest, int64_t bytes_max) ABSL_LOCKS_EXCLUDED(mutex_);

  // Partitions in memory, and visits by Evict() so far. For tests and measurements.
  size_t size() const ABSL_LOCKS_EXCLUDED(mutex_);
  int64_t visits() const ABSL_LOCKS_EXCLUDED(mutex_);

 private:
  struct Slot {
    std::shared_ptr<Partition> partition;
    bool is_touched = false;  // the history may have changed since the last visit
    // Of the history, at the last visit.
    wal::Lsn first_lsn;
    int64_t bytes = 0;
  };

  void Touch(Slot* slot) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  std::vector<wal::PartitionId> TakeDue(wal::Lsn oldest) ABSL_EXCLUSIVE_LOCKS_REQUIRED(evict_mutex_);
  // Returns whether more can be evicted.
  bool EvictFrom(wal::PartitionId id, wal::Lsn oldest) ABSL_EXCLUSIVE_LOCKS_REQUIRED(evict_mutex_);

  storage::Mutex evict_mutex_{storage::MutexRank::kSnapshot};
  absl::btree_set<std::pair<wal::Lsn, wal::PartitionId>> waiting_ ABSL_GUARDED_BY(evict_mutex_);  // by first_lsn
  int64_t bytes_ ABSL_GUARDED_BY(evict_mutex_) = 0;

  mutable storage::Mutex mutex_{storage::MutexRank::kLeaf};
  wal::Lsn floor_ ABSL_GUARDED_BY(mutex_);
  absl::flat_hash_map<wal::PartitionId, Slot> partitions_ ABSL_GUARDED_BY(mutex_);
  std::vector<wal::PartitionId> touched_ ABSL_GUARDED_BY(mutex_);
  int64_t visits_ ABSL_GUARDED_BY(mutex_) = 0;
};

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_PARTITION_H_
