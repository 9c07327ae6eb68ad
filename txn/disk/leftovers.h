// Temporary files that could not be removed when their owner was done with them. The background
// work tries again, so that a passing error takes no space until the store is opened next.
//
// Thread-safe. No mutex is held during I/O.
#ifndef REPOTXN_TXN_DISK_LEFTOVERS_H_
#define REPOTXN_TXN_DISK_LEFTOVERS_H_

#include <atomic>
#include <deque>

#include "absl/base/thread_annotations.h"
#include "absl/status/status.h"
#include "storage/base/sync.h"
#include "storage/file_system.h"
#include "storage/store_path.h"

namespace repotxn::txn {

class Leftovers {
 public:
  void Add(const storage::StorePath& path) ABSL_LOCKS_EXCLUDED(mutex_);
  // kUnavailable while `path` awaits its removal. Call it before using a name again, or the removal
  // could take the new files.
  absl::Status CheckFree(const storage::StorePath& path) const ABSL_LOCKS_EXCLUDED(mutex_);
  // Removes a bounded number, and stops at the first failure, whose path then goes last. Returns
  // whether another call would get further right away.
  bool RemoveSome(storage::FileSystem& fs) ABSL_LOCKS_EXCLUDED(mutex_);

 private:
  std::atomic<bool> is_empty_{true};
  std::atomic<bool> is_removing_{false};
  mutable storage::Mutex mutex_{storage::MutexRank::kInnermost};
  // The first one stays while it is being removed.
  std::deque<storage::StorePath> paths_ ABSL_GUARDED_BY(mutex_);
};

// Removes a temporary file or tree, now or later. If `leftovers` is null, later is when the store
// is opened next.
void RemoveTemporary(storage::FileSystem& fs, const storage::StorePath& path, Leftovers* leftovers);

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_DISK_LEFTOVERS_H_
