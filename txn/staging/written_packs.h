// Turns the objects that a transaction has written into packs. Private to txn/. Not thread-safe.
//
// Objects wait in StagedRepository::pending_objects, so that a transaction normally adds one pack
// however its writes and ref updates interleave. Once packed they are among the repository's
// stagings, whose links the commit checks again after a concurrent prune.
#ifndef REPOTXN_TXN_STAGING_WRITTEN_PACKS_H_
#define REPOTXN_TXN_STAGING_WRITTEN_PACKS_H_

#include <cstdint>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "txn/staging/active_transaction.h"

namespace repotxn::txn {

// Turns pending objects into a written pack: to free memory, or before a step that reads packs. A
// small one has no files until StagedObjects::WritePack(). Whether it succeeds or fails, the
// transaction sees the same objects afterwards.
absl::Status PackPendingObjects(const ActiveTransaction& txn, StagedRepository* repository);
absl::Status PackAllPendingObjects(ActiveTransaction& txn);

// Returns the object directories, live and staged, that hold what the transaction sees in a
// repository, and declares its links as read. Pending objects are packed first where they take more
// than `pending_bytes_max`; the others are in none of the directories.
absl::StatusOr<std::vector<storage::StorePath>> PackForGit(ActiveTransaction& txn,
                                                           const RepositoryId& id,
                                                           int64_t pending_bytes_max = 0);

// Adds a pack that may build on everything that the transaction sees in `repository`, and checks it
// like a pushed one. The commits that `shallow` lists may lack their parents. Returns its staging,
// or null for a pack without objects. Errors: those of ObjectStaging::IndexPack().
absl::StatusOr<StagedObjects*> AddWrittenPack(ActiveTransaction& txn, StagedRepository* repository,
                                              const ByteSource& pack, std::string shallow);

// For a pack that was added under another `shallow` file than the transaction has now.
// kFailedPrecondition if one of its commits lacks a parent and is not listed.
absl::Status CheckWrittenPackIsWhole(ActiveTransaction& txn, StagedRepository* repository,
                                     const StagedObjects& pack);

// At commit: packs the rest, and adds the packs to the payload and the staged operations.
absl::Status SealWrittenPacks(ActiveTransaction& txn);

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_STAGING_WRITTEN_PACKS_H_
