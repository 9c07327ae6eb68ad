// The file operations of materialization. Files are replaced by rename from staging/, and nothing
// that is written ends in ".lock". Whatever stands in the way is moved to lost-found/ and reported;
// it is never deleted and never makes an operation fail.
//
// Thread-safe. The arguments of the constructor must outlive it.
#ifndef REPOTXN_TXN_APPLY_DIRECTORY_WRITER_H_
#define REPOTXN_TXN_APPLY_DIRECTORY_WRITER_H_

#include <atomic>
#include <cstdint>
#include <string>
#include <vector>

#include "absl/base/thread_annotations.h"
#include "absl/status/status.h"
#include "absl/strings/string_view.h"
#include "storage/base/sync.h"
#include "storage/file_system.h"
#include "txn/disk/leftovers.h"

namespace repotxn::txn {

// For files that snapshots share by hard link, and that Git never writes in place.
inline constexpr uint32_t kRefFilePermissions = 0444;

class DirectoryWriter {
 public:
  explicit DirectoryWriter(storage::FileSystem* fs, Leftovers* leftovers = nullptr)
      : fs_(fs), leftovers_(leftovers) {}

  storage::FileSystem& fs() const { return *fs_; }

  // These create missing parents and clear obstacles below `root`.
  absl::Status ReplaceFile(const storage::StorePath& root, const storage::StorePath& target,
                           absl::string_view content, uint32_t permissions);
  // The content is durable before it has its name.
  absl::Status ReplaceFileSynced(const storage::StorePath& root, const storage::StorePath& target,
                                 absl::string_view content, uint32_t permissions);
  absl::Status MoveInto(const storage::StorePath& root, const storage::StorePath& from,
                        const storage::StorePath& target);
  // Removes `temporary` if the move fails.
  absl::Status MoveTemporaryInto(const storage::StorePath& root,
                                 const storage::StorePath& temporary,
                                 const storage::StorePath& target);
  absl::Status EnsureDirectory(const storage::StorePath& root, const storage::StorePath& directory);

  // Removes a file, if it exists, and its empty parents below `stop`.
  absl::Status RemoveFile(const storage::StorePath& stop, const storage::StorePath& target);
  // Moves whatever is at `path` to lost-found/. An empty directory is just removed.
  absl::Status ClearObstacle(const storage::StorePath& path) ABSL_LOCKS_EXCLUDED(mutex_);
  // What was moved there.
  std::vector<std::string> lost_found() const ABSL_LOCKS_EXCLUDED(mutex_);

  // A number for file names that this object has not returned before.
  uint64_t NextNumber() { return numbers_.fetch_add(1); }
  storage::StorePath TemporaryPath();
  // Returns `status`, after removing the file if that is an error.
  absl::Status RemoveOnFailure(const storage::StorePath& temporary, absl::Status status);

  // Returns the result of a sync, after recording a failure.
  absl::Status NoteSync(absl::Status synced);
  // Stays true: a later sync that succeeds proves nothing about what was written before.
  bool has_failed_sync() const { return has_failed_sync_.load(std::memory_order_relaxed); }

 private:
  storage::FileSystem* const fs_;
  Leftovers* const leftovers_;  // may be null
  std::atomic<uint64_t> numbers_{0};
  std::atomic<bool> has_failed_sync_{false};
  mutable storage::Mutex mutex_{storage::MutexRank::kLeaf};
  std::vector<std::string> lost_found_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_APPLY_DIRECTORY_WRITER_H_
