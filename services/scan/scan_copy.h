// A private copy of a repository below snapshots/, made of hard links: private to txn/.
//
// Unlike a snapshot directory it holds the objects too, so no commit can disturb Git while it reads
// them, and it needs no snapshot once it is made. It also copies a repository that is blocked.
//
// Thread-compatible. `state` must outlive it. Errors are those of the file system and the pacer.
#ifndef REPOTXN_SERVICES_SCAN_SCAN_COPY_H_
#define REPOTXN_SERVICES_SCAN_SCAN_COPY_H_

#include <string>
#include <utility>
#include <vector>

#include "objects/read/file_check.h"
#include "txn/state/committed_state.h"

namespace repotxn::txn {

class ScanCopy {
 public:
  // `directory` is not in use. The destructor removes it.
  ScanCopy(CommittedState* state, storage::StorePath directory)
      : state_(state), fs_(state->file_system()), directory_(std::move(directory)) {}
  ScanCopy(const ScanCopy&) = delete;
  ScanCopy& operator=(const ScanCopy&) = delete;
  ~ScanCopy();

  const storage::StorePath& directory() const { return directory_; }

  // Adds the refs and ordinary files. Requires the repository's latch.
  absl::Status LinkPlainFiles(const RepositoryId& id);
  // Adds the objects that a repository has at `at`, a snapshot in use, and maybe newer ones.
  absl::Status LinkObjects(const RepositoryId& id, ObjectFormat format, wal::Lsn at,
                           const objects::ReadPacer& pacer);
  // The paths in the copy of the loose objects and packs that were added so far.
  const std::vector<std::string>& object_files() const { return object_files_; }

 private:
  absl::Status Link(const RepositoryId& id, absl::string_view name);

  CommittedState* const state_;
  storage::FileSystem* const fs_;
  const storage::StorePath directory_;
  std::vector<std::string> object_files_;
};

}  // namespace repotxn::txn

#endif  // REPOTXN_SERVICES_SCAN_SCAN_COPY_H_
