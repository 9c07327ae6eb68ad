// Notices a full disk and keeps a reserve for it. Private to txn/.
//
// The file RESERVE only occupies space, and the directory RESERVE.d inodes. They are released when
// the disk fills up, which leaves room for snapshots, checkpoints, deletions and prunes. Other
// writes are refused until they can be made again.
//
// Another program may take that room too. So half of the inodes, and the unused space of the log,
// are kept until a call that frees space needs them.
//
// Thread-safe. The file system and the clock must outlive the object.
#ifndef REPOTXN_TXN_DISK_SPACE_H_
#define REPOTXN_TXN_DISK_SPACE_H_

#include <atomic>
#include <cstdint>
#include <functional>
#include <memory>
#include <utility>

#include "storage/base/sync.h"
#include "storage/clock.h"
#include "storage/file_system.h"

namespace repotxn::txn {

class DiskSpace {
 public:
  // The reserve has at most `reserve_bytes`. With zero the disk never counts as full.
  DiskSpace(storage::FileSystem* fs, storage::Clock* clock, int64_t reserve_bytes)
      : fs_(fs), clock_(clock), reserve_bytes_max_(reserve_bytes) {}

  // Releases or restores the reserve according to the free space.
  void Update();
  // If `failure` says that the disk is full, releases the reserve until `needed_bytes` more are
  // free or NoteSuccess() is called. Returns true if space was freed, so that a retry may succeed.
  bool NoteFailure(const absl::Status& failure, int64_t needed_bytes = 0);
  void NoteSuccess();

  // Call this before work that frees space. If nothing is left for it, gives up the last inodes or
  // calls the last resort. The reserve is not made again while the result lives.
  // The caller holds no mutex.
  std::shared_ptr<const void> PrepareToFree();
  // Set it before other threads use this object.
  void set_last_resort(std::function<void(bool lacks_bytes)> resort) {
    last_resort_ = std::move(resort);
  }
  // The size of the reserve while it is released, and otherwise zero.
  int64_t released_bytes() const;

  // Whether room may be held back for other things. As of the last Update().
  bool has_plenty() const { return reserve_bytes_max_ == 0 || (has_plenty_.load() && !is_full()); }
  bool is_full() const { return is_full_.load(); }
  // kResourceExhausted while the disk is full. No I/O otherwise.
  absl::Status CheckNotFull();
  // kResourceExhausted if `bytes` do not fit beside the reserve.
  absl::Status CheckRoomFor(int64_t bytes);
  // Creates, opens and removes a file in a new directory, and returns the first error.
  absl::Status ProbeWrite();

 private:
  bool Release() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  absl::Status WriteReserve(int64_t bytes) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  absl::Status KeepInodes(int64_t least, int64_t most) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  absl::Status Probe() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);

  storage::FileSystem* const fs_;
  storage::Clock* const clock_;
  const int64_t reserve_bytes_max_;
  std::atomic<bool> is_full_{false};
  std::atomic<bool> has_plenty_{false};
  std::function<void(bool)> last_resort_;

  mutable storage::Mutex mutex_{storage::MutexRank::kLeaf};
  bool has_reserve_ ABSL_GUARDED_BY(mutex_) = false;
  int64_t reserve_bytes_ ABSL_GUARDED_BY(mutex_) = 0;  // Kept while the reserve is released.
  int64_t awaited_bytes_ ABSL_GUARDED_BY(mutex_) = 0;  // Free space that lets failed work succeed.
  int64_t kept_inodes_ ABSL_GUARDED_BY(mutex_) = -1;   // Negative while unknown.
  const std::shared_ptr<const int> freers_ = std::make_shared<int>();  // Each holds a copy.
  absl::Duration retry_at_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_DISK_SPACE_H_
