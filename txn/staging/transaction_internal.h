// What the files that implement Transaction share: private to txn/.
//
// Thread-compatible.
#ifndef REPOTXN_TXN_TRANSACTION_INTERNAL_H_
#define REPOTXN_TXN_TRANSACTION_INTERNAL_H_

#include <optional>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "txn/staging/active_transaction.h"

namespace repotxn::txn {

// Declares that the repository was found live or deleted (`has_row`), or not at all. The read conflicts with its creation,
// deletion, return and move.
void DeclareRepositoryRead(StagedChanges* changes, const RepositoryId& id, bool has_row);

// kFailedPrecondition, for an operation that needs a committed repository.
absl::Status CreatedInSameTransaction();

// Declares every key of a repository as read, those that are not there included: the lock on its subtree, which covers
// refs, files and objects, does not reach into the key space.
void DeclareAllKeysRead(StagedChanges* changes, const StagedRepository& repository, const RepositoryId& id);

// What a path names, with the transaction's own changes. Declares no read: whoever writes the path, or makes a group of
// it, holds a key on it anyway.
absl::StatusOr<std::optional<PathRow>> LookUp(const ActiveTransaction& txn, const std::string& path);
// Whether a repository may get `path`: kAlreadyExists when it is taken or a repository stands at an ancestor. Declares
// what it read. Also kAlreadyExists when something that the store did not make is at that place on disk.
absl::Status CheckPathIsFree(ActiveTransaction& txn, const RepositoryPath& path);
// kAlreadyExists when the place of one of `groups`, outermost first, holds something other than a directory.
absl::Status CheckGroupPlacesAreFree(storage::FileSystem& fs, const std::vector<std::string>& groups);
// A declared read of a file of any repository, a deleted one or one that is being adopted included. Empty if the file is
// absent or belongs to the skeleton of a repository that this transaction creates.
absl::StatusOr<std::string> ReadContentOrEmpty(ActiveTransaction& txn, const RepositoryId& id, const std::string& path);
// kInvalidArgument for a path that only the pool of a fork network may have.
absl::Status CheckPathIsNotReserved(const RepositoryPath& path);
// Stages a new repository. Does not take the path: the caller does so once nothing can fail any more.
absl::StatusOr<RepositoryId> CreateIn(ActiveTransaction& txn, const RepositoryPath& path, const CreateOptions& options,
                                      uint64_t partition, const std::optional<RepositoryId>& id = std::nullopt);
// Gives `path` to a repository: it, and its ancestors as groups.
void StagePath(const RepositoryPath& path, const RepositoryId& id, StagedChanges* changes);

// Who begins with the objects of `from` begins where its history is cut.
absl::Status CopyShallow(Transaction& transaction, const RepositoryId& from, const RepositoryId& to);

// The ref format as the transaction sees it, declared as read.
absl::StatusOr<RefFormat> RefFormatOf(ActiveTransaction& txn, const StagedRepository& repository);
// kInvalidArgument if `path` belongs to the repository's ref backend. Declares the format as read if it matters.
absl::Status CheckIsNotRefStorage(ActiveTransaction& txn, const StagedRepository& repository, absl::string_view path);
// Stages `format`, and `config` edited to declare it. Stages nothing after an error.
absl::Status StageRefFormat(StagedRepository* repository, const FileValue& config, RefFormat format);

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_TRANSACTION_INTERNAL_H_
