// A snapshot directory that serves one command at a time, and the next one only if it is still as
// it was made. Private to txn/.
//
// A host may run any command, and permissions do not stop root. So commands that run together
// cannot share a directory, as the store's own do.
//
// It keeps no pack. Nothing is durable. Not thread-safe. The arguments of the constructor must
// outlive it.
#ifndef REPOTXN_TXN_APPLY_EXCLUSIVE_SNAPSHOT_H_
#define REPOTXN_TXN_APPLY_EXCLUSIVE_SNAPSHOT_H_

#include <cstdint>
#include <memory>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "storage/file_system.h"
#include "txn/disk/leftovers.h"
#include "txn/snapshot.h"

namespace repotxn::txn {

class ExclusiveSnapshot {
 public:
  using Entries = std::vector<std::pair<storage::StorePath, storage::FileInfo>>;

  ExclusiveSnapshot(storage::FileSystem* fs, Leftovers* leftovers,
                    std::shared_ptr<const SnapshotDirectory> directory, storage::StorePath aside)
      : fs_(fs),
        leftovers_(leftovers),
        directory_(std::move(directory)),
        aside_(std::move(aside)) {}
  ~ExclusiveSnapshot() { RemoveTemporary(*fs_, aside_, leftovers_); }
  ExclusiveSnapshot(const ExclusiveSnapshot&) = delete;
  ExclusiveSnapshot& operator=(const ExclusiveSnapshot&) = delete;

  const SnapshotDirectory& directory() const { return *directory_; }
  // An empty directory for the command's index.
  const storage::StorePath& aside() const { return aside_; }
  // Both directories and all that is in them, as they were made.
  const Entries& entries() const { return entries_; }
  // Costs one system call for each entry. False on any error.
  bool IsUntouched() const;
  // Whether an earlier command has run in it.
  bool is_reused() const { return is_reused_; }

 private:
  friend class SnapshotMaker;

  // Ends the making. `borrowed` begins with the repository's own object directory. Errors are those
  // of the file system.
  absl::Status Finish(std::vector<storage::StorePath> borrowed);

  storage::FileSystem* const fs_;
  Leftovers* const leftovers_;
  const std::shared_ptr<const SnapshotDirectory> directory_;
  const storage::StorePath aside_;
  std::vector<storage::StorePath> borrowed_;
  Entries entries_;
  uint64_t invalidations_ = 0;  // The maker's count before it made the directory.
  int idle_rounds_ = 0;
  bool is_reused_ = false;
};

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_APPLY_EXCLUSIVE_SNAPSHOT_H_
