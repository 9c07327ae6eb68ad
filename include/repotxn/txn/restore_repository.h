// Restores one repository from a backup directory into a store that is serving.
//
// The repository and its pools are restored to a scratch store, and imported from there
// (txn/import.h). The copy has the refs, files and keys of the original and the objects that
// its refs reach. It borrows from no other repository, and has a new id and no ref history.
//
// Durability: the repository appears in one transaction. A call that is killed leaves scratch data,
// which the next call with the same scratch directory removes.
//
// Needs Git and a real disk. The functions are thread-safe.
#ifndef REPOTXN_TXN_RESTORE_REPOSITORY_H_
#define REPOTXN_TXN_RESTORE_REPOSITORY_H_

#include <memory>
#include <string>
#include <vector>

#include "../txn/backup.h"
#include "../txn/import.h"
#include "../txn/object_staging.h"
#include "../txn/repository_path.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"

namespace repotxn::txn {

class Store;

// A repository had this path at the restorable LSNs from `first` to `last` of one history.
struct RepositorySpan {
  StoreId incarnation;
  std::string path;
  RepositoryId id;
  wal::Lsn first, last;
  absl::Time until;        // When it lost the path, or else the time of `last`.
  bool is_latest = false;  // It still has the path where the history ends.
};

struct RepositoryListing {
  std::vector<RepositorySpan> spans;  // By history, then by path, then oldest first.
  std::vector<std::string> problems;  // Parts of the directory that could not be read.
};

// Lists every repository that can be restored. Reads the rows of every backup and the whole
// archive, and needs no Git. Errors: kUnavailable during pruning; those of ListBackups().
absl::StatusOr<RepositoryListing> ListBackedUpRepositories(const std::string& directory,
                                                           const BackupControl& control);

struct RestoreRepositoryOptions {
  // The point to restore. `only_repository` is required, and is the path at that point. Without
  // a point, a repository that is gone by now is restored as it last was, with a warning. Another
  // warning names the repository that had the path before it.
  // After a dry run there is only the report about the source.
  RestoreOptions source{};
  // An existing directory with room for the repository and its pools. The best choice is staging/
  // of the store, which is also emptied when the store opens.
  std::string scratch_directory{};
  // For the log.
  std::string actor{};
  std::string origin{};
};

struct RestoreRepositoryReport {
  RestoreReport source;
  ImportReport imported;
};

// Creates the repository at `path`. The store must take commits, so in a cluster it is the owner's.
// A dry run works on any node, and with a warning also without etcd.
//
// Errors: kAlreadyExists if `path` is taken, and nothing has changed; kFailedPrecondition if the
// import refuses the repository; those of RestoreBackup() and Imports::Import().
absl::StatusOr<RestoreRepositoryReport> RestoreRepository(Store& store,
                                                          const std::string& directory,
                                                          const RepositoryPath& path,
                                                          const RestoreRepositoryOptions& options);

// The two halves of RestoreRepository(), for a backup directory and a store on different machines.
//
// The stream between them is a little-endian length of 4 bytes, that many bytes of keys as rows,
// and a repository stream. Thread-compatible.
class BackedUpRepository {
 public:
  // Errors: kInvalidArgument without a valid `only_repository`; kResourceExhausted for more than
  // 128 MiB of keys; those of RestoreBackup().
  static absl::StatusOr<std::unique_ptr<BackedUpRepository>> Open(
      const std::string& directory, const RestoreRepositoryOptions& options);
  // Removes the scratch data.
  virtual ~BackedUpRepository() = default;

  virtual const RestoreReport& report() const = 0;
  // The stream, which can be read once. Must not outlive this object.
  virtual ByteSource source() = 0;
};

// Trusts nothing in the stream. Errors as for RestoreRepository(); kInvalidArgument for a malformed
// stream. `options.also_stage` is ignored.
absl::StatusOr<ImportReport> ImportBackedUpRepository(Store& store, const RepositoryPath& path,
                                                      const ByteSource& stream,
                                                      ImportOptions options);

// kAlreadyExists if a repository is at `path`. Saves the work of a restore that would be refused.
absl::Status CheckRestorePathIsFree(Store& store, const RepositoryPath& path);

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_RESTORE_REPOSITORY_H_
