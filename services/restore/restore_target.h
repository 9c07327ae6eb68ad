// The directory that a restore writes to.
//
// The store is built in the subdirectory unfinished-restore/ and then moved up, STORE last. Until
// then the directory is neither empty nor a store, so every release refuses to open it, and a later
// restore may start over. Not thread-safe. The file system must outlive the object.
#ifndef REPOTXN_TXN_BACKUP_RESTORE_TARGET_H_
#define REPOTXN_TXN_BACKUP_RESTORE_TARGET_H_

#include <memory>

#include "absl/status/status.h"
#include "storage/file_system.h"

namespace repotxn::txn::backup {

// Shows `directory` of `fs` as a root. `fs` must outlive the result.
std::unique_ptr<storage::FileSystem> FileSystemBelow(storage::FileSystem* fs,
                                                     storage::StorePath directory);

class RestoreTarget {
 public:
  explicit RestoreTarget(storage::FileSystem* fs);

  // kAlreadyExists unless the directory is empty or left by an unfinished restore.
  absl::Status Check();
  // Locks the directory and removes what an earlier restore left.
  absl::Status Begin();
  // The empty root of the store under construction.
  storage::FileSystem* work() { return work_.get(); }
  // Durable on return.
  absl::Status Finish();
  // Removes what was written, unless the store is complete.
  absl::Status Abandon();
  // Empties work() for another attempt.
  absl::Status Clear();

 private:
  storage::FileSystem* const fs_;
  const std::unique_ptr<storage::FileSystem> work_;
  std::unique_ptr<storage::FileLock> lock_;
};

}  // namespace repotxn::txn::backup

#endif  // REPOTXN_TXN_BACKUP_RESTORE_TARGET_H_
