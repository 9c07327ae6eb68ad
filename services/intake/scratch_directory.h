// A private directory outside any store, removed with the object.
//
// It is locked while it is in use, so that a later one can tell what a killed process left behind.
// Thread-compatible; several threads and processes may share a parent.
#ifndef REPOTXN_SERVICES_INTAKE_SCRATCH_DIRECTORY_H_
#define REPOTXN_SERVICES_INTAKE_SCRATCH_DIRECTORY_H_

#include <memory>
#include <string>

#include "absl/status/statusor.h"
#include "storage/file_system.h"
#include "storage/store_path.h"

namespace repotxn::txn {

class ScratchDirectory {
 public:
  // Also removes the abandoned ones in `parent`, which must exist.
  static absl::StatusOr<std::unique_ptr<ScratchDirectory>> Create(const std::string& parent);
  ~ScratchDirectory();

  // An absolute path in it. Nothing is there at first.
  const std::string& path() const { return path_; }

 private:
  ScratchDirectory() = default;

  std::unique_ptr<storage::FileSystem> parent_;
  storage::StorePath name_;
  std::unique_ptr<storage::FileLock> lock_;
  std::string path_;
};

}  // namespace repotxn::txn

#endif  // REPOTXN_SERVICES_INTAKE_SCRATCH_DIRECTORY_H_
