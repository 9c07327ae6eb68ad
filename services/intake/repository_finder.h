// Finds the Git repositories in a directory tree. Changes nothing. Thread-safe (no state).
#ifndef REPOTXN_TXN_MAINTENANCE_REPOSITORY_FINDER_H_
#define REPOTXN_TXN_MAINTENANCE_REPOSITORY_FINDER_H_

#include <cstdint>
#include <set>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "storage/file_system.h"
#include "storage/wait_limit.h"
#include "txn/repository_path.h"

namespace repotxn::txn {

inline constexpr absl::string_view kUnreadableDirectoryRemedy =
    "check its owner and permissions, and if it borrows objects, add it to the store before "
    "housekeeping prunes its lender";

// Something that may be or contain a repository, but is not a bare repository.
struct SkippedDirectory {
  enum class Kind : uint8_t {
    kSymlink,   // Any symbolic link outside a repository. The finder cannot tell what it leads to.
    kWorkTree,  // A directory with a `.git` in it.
    kIncomplete,  // Named *.git, or laid out like a repository, but without HEAD or objects.
    kUnreadable,  // A directory that could not be listed.
  };
  storage::StorePath path;
  Kind kind = Kind::kIncomplete;
  std::string reason;  // Includes a remedy.
};

struct RepositoryTree {
  // A repository has entries named HEAD and objects, of any kind. One named *.git needs only HEAD
  // and config, because some backups drop empty directories. In the order of a depth-first walk, so
  // tools/build.git comes before tools.git.
  std::vector<storage::StorePath> repositories;
  std::vector<SkippedDirectory> skipped;
};

// Searches `root` and everything below it, including repositories that lie inside another one's
// directory. Follows no symbolic link, and leaves out a store's repositories/@id/.
//
// Errors: kCancelled, and those of listing `root` itself.
absl::StatusOr<RepositoryTree> FindRepositoriesInTree(
    storage::FileSystem& fs, const storage::StorePath& root,
    const storage::CancellationToken& cancellation = {});

// The path in a store for `directory`, which was found in `root`: its path below `root` without
// ".git", in the group `prefix` unless that is empty. kInvalidArgument, with a remedy, if that is
// not a valid path.
absl::StatusOr<RepositoryPath> PathForFoundRepository(const storage::StorePath& root,
                                                      const storage::StorePath& directory,
                                                      absl::string_view prefix);

// A member of `paths` that is `path`, one of its parents, or below it; empty if there is none.
std::string CollidingPath(const std::set<std::string>& paths, const RepositoryPath& path);

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_MAINTENANCE_REPOSITORY_FINDER_H_
