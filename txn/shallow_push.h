// Stages the pack of a shallow client, whose oldest commits may come without their parents.
//
// Call AssumeShallow(), ObjectStaging::IndexPack() and FindShallowRoots(), and in the transaction
// AddShallowRoots() before Transaction::AddPack(). Errors are those of the file system and of the
// transaction. Not thread-safe.
#ifndef REPOTXN_TXN_SHALLOW_PUSH_H_
#define REPOTXN_TXN_SHALLOW_PUSH_H_

#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "storage/id128.h"
#include "storage/object_id.h"
#include "txn/object_staging.h"
#include "txn/transaction.h"

namespace repotxn::txn {

// Lets IndexPack() accept `commits` without their parents.
absl::Status AssumeShallow(ObjectStaging& staging, const std::vector<ObjectId>& commits);

// Those of `commits` that the pack or the repository has, and whose parents they lack.
absl::StatusOr<std::vector<ObjectId>> FindShallowRoots(ObjectStaging& staging,
                                                       const std::vector<ObjectId>& commits);

// Adds `roots` to the repository's shallow file. kFailedPrecondition if a repository that borrows
// from this one does not list them.
absl::Status AddShallowRoots(Transaction& txn, const RepositoryId& id,
                             const std::vector<ObjectId>& roots);

// Replaces the three staging calls for a repository that must not become shallow. Indexes the pack
// of a client whose shallow commits are `commits`, but leaves out the commits and tags whose
// history neither the pack nor the repository has. Returns those, sorted. Errors are those of
// ObjectStaging::IndexPack(); after one, discard `staging`.
absl::StatusOr<std::vector<ObjectId>> IndexWholeHistories(ObjectStaging& staging,
                                                          const ByteSource& pack,
                                                          const IndexPackOptions& options,
                                                          const std::vector<ObjectId>& commits);

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_SHALLOW_PUSH_H_
