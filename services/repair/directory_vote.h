// Compares the ordinary directories of a repository between nodes. Transactions and `cluster
// verify` see an empty one, but neither the inventory nor a list of files does. Thread-safe.
#ifndef REPOTXN_SERVICES_REPAIR_DIRECTORY_VOTE_H_
#define REPOTXN_SERVICES_REPAIR_DIRECTORY_VOTE_H_

#include <cstdint>
#include <set>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "storage/file_system.h"
#include "storage/id128.h"

namespace repotxn::txn {

// Paths within a repository.
using DirectoryNames = std::set<std::string>;

// Leaves out those for objects and refs, which each node has as it needs them. Errors: those of the
// file system.
absl::StatusOr<DirectoryNames> ListOrdinaryDirectories(storage::FileSystem& fs,
                                                       const RepositoryId& id);

// The directories that a node should have: its `own`, unless a majority of the replicas disagrees.
// One that `is_damaged` also gets what all of `peers` have.
DirectoryNames VoteOnDirectories(const DirectoryNames& own,
                                 const std::vector<DirectoryNames>& peers, int64_t majority,
                                 bool is_damaged);

// Durably turns the directories `own` into `wanted`, but removes no file for that. Errors: those of
// the file system.
absl::Status ChangeDirectories(storage::FileSystem& fs, const RepositoryId& id,
                               const DirectoryNames& own, const DirectoryNames& wanted);

}  // namespace repotxn::txn

#endif  // REPOTXN_SERVICES_REPAIR_DIRECTORY_VOTE_H_
