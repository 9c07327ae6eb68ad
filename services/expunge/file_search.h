// Searches the files of a store or a backup directory for objects, by the indexes of packs and the
// names of loose objects. It believes no record of what should be there. Not thread-safe.
#ifndef REPOTXN_SERVICES_EXPUNGE_FILE_SEARCH_H_
#define REPOTXN_SERVICES_EXPUNGE_FILE_SEARCH_H_

#include <functional>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "services/backup_directory/directory.h"
#include "storage/file_system.h"
#include "storage/object_id.h"

namespace repotxn::txn::expunge {

class FileSearch {
 public:
  // Called for each file and each piece. Its error ends the search.
  using Pace = std::function<absl::Status()>;

  // `objects` is as in NodeRequest. It and `fs` must outlive the search.
  FileSearch(storage::FileSystem* fs, const std::vector<ObjectId>* objects, Pace pace);

  // A file that vanishes during a search holds nothing.
  absl::StatusOr<bool> FileHolds(const storage::StorePath& path);
  // The files below `directory` that hold any of the objects. With `with_unnamed`, also those that
  // have objects of unknown ids: a pack without an intact index, or a temporary file of Git.
  absl::StatusOr<std::vector<storage::StorePath>> InTree(const storage::StorePath& directory,
                                                         bool with_unnamed);
  // The same for the object directory of a repository that has the format of the objects. For a
  // pack it gives the index, of which it reads only a little. It also gives each pack that stays
  // without an index.
  absl::StatusOr<std::vector<storage::StorePath>> InObjects(const storage::StorePath& directory);

 private:
  absl::StatusOr<bool> HasUnnamedObjects(const storage::StorePath& path);
  absl::StatusOr<std::vector<storage::StorePath>> InPacks(const storage::StorePath& packs);
  absl::StatusOr<bool> IndexLists(const storage::StorePath& path);

  storage::FileSystem* const fs_;
  const std::vector<ObjectId>& objects_;
  const Pace pace_;
};

// The backups and archived entries that hold any of `objects`.
absl::StatusOr<std::vector<std::string>> SearchBackups(backup::Directory* directory,
                                                       const std::vector<ObjectId>& objects,
                                                       const FileSearch::Pace& pace);

}  // namespace repotxn::txn::expunge

#endif  // REPOTXN_SERVICES_EXPUNGE_FILE_SEARCH_H_
