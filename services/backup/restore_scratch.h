// A private directory for a scratch store, removed with the object.
//
// It is locked while it is in use, so that a later one can tell what a killed process left behind.
// Thread-compatible; several threads and processes may share a parent.
#ifndef REPOTXN_TXN_BACKUP_RESTORE_SCRATCH_H_
#define REPOTXN_TXN_BACKUP_RESTORE_SCRATCH_H_

#include <memory>
#include <string>

#include "absl/status/statusor.h"
#include "storage/base/store_path.h"
#include "storage/file_system.h"

namespace repotxn::txn {

class RestoreScratch {
 public:
  // Also removes the abandoned ones in `parent`, which must exist.
  static absl::StatusOr<std::unique_ptr<RestoreScratch>> Create(const std::string& parent);
  ~RestoreScratch();

  // The path for the store. Nothing is there at first.
  const std::string& store_path() const { return store_path_; }

 private:
  RestoreScratch() = default;

  std::unique_ptr<storage::FileSystem> parent_;
  storage::StorePath name_;
  std::unique_ptr<storage::FileLock> lock_;
  std::string store_path_;
};

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_BACKUP_RESTORE_SCRATCH_H_
