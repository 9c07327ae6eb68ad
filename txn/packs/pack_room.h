// Disk space and inodes that are held back for the packs that wait in memory. Private to txn/.
//
// A commit that writes its files would notice a full disk before it is acknowledged. This gives one
// that writes none the same certainty. The room stays when the packs have been merged or written,
// so that later ones find it made.
//
//   RESERVE.d/packs/bytes   takes the space
//   RESERVE.d/packs/<n>     empty files that take the inodes
//
// Nothing is synced: what a power cut takes away is free for recovery all the same.
//
// Thread-safe. Its mutex is a leaf, and is held over I/O. `disk` must outlive it.
#ifndef REPOTXN_TXN_PACKS_PACK_ROOM_H_
#define REPOTXN_TXN_PACKS_PACK_ROOM_H_

#include <atomic>
#include <cstdint>

#include "absl/status/status.h"
#include "storage/base/sync.h"
#include "storage/file_system.h"

namespace repotxn::txn {

class PackRoom {
 public:
  struct Size {
    int64_t bytes = 0;
    int64_t files = 0;
  };

  explicit PackRoom(storage::FileSystem* disk) : disk_(disk) {}

  // Grows to at least `size`. Errors: those of the disk.
  absl::Status Cover(Size size);
  // Frees up to `size` for a write that follows at once. Errors are logged.
  void GiveUp(Size size);
  // Frees all, and the first time also what an earlier process has left. Errors are logged.
  void Clear();

 private:
  absl::Status Shrink(Size size) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);

  storage::FileSystem* const disk_;
  storage::Mutex mutex_{storage::MutexRank::kLeaf};
  // Both are written under the mutex.
  std::atomic<int64_t> bytes_{0};
  std::atomic<int64_t> files_{0};
  bool may_exist_ ABSL_GUARDED_BY(mutex_) = true;
};

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_PACKS_PACK_ROOM_H_
