// The steps of Store::Unadopt, which releases a repository's directory. Private to txn/.
//
// One log entry deletes the repository and purges it to the target, so neither an error nor a crash
// can leave it deleted. The entry carries no data: the directory is made complete and durable
// first, and any write since the transaction's snapshot conflicts. Not thread-safe.
#ifndef REPOTXN_TXN_RELEASE_H_
#define REPOTXN_TXN_RELEASE_H_

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "txn/apply/materializer.h"
#include "txn/staging/staged_changes.h"
#include "txn/state/repository_table.h"
#include "txn/transaction.h"
#include "wal/log/replicator.h"

namespace repotxn::txn {

// Takes a checkpoint and checks that the directory can move to `target`. Returns whether the
// repository is deleted already. `changes` are those of `transaction`.
absl::StatusOr<bool> PrepareRelease(Transaction& transaction, StagedChanges* changes,
                                    const RepositoryId& id, const storage::StorePath& target);

// Stages the entry for a repository that is not deleted.
absl::Status StageRelease(Transaction& transaction, StagedChanges* changes, const RepositoryId& id,
                          const storage::StorePath& target);

// Writes the changes up to `committed` that the directory lacks, then marks the state as purged.
// The checkpoint of PrepareRelease covers neither other nodes nor a later packing of refs.
absl::Status CompleteForRelease(storage::FileSystem& fs, Materializer& materializer,
                                RepositoryState* state, wal::Lsn committed);

// Before recovery replays the entries in (applied, last]: opens the repositories that they release,
// whose rows may be gone already. Marks those whose directories have left as purged.
absl::Status OpenReleasedInTail(storage::FileSystem& fs, wal::Replicator& log, wal::Lsn applied,
                                wal::Lsn last, RepositoryTable* repositories);

// Drops replayed work on directories that have left. It would create a partial directory, and the
// replayed release would put that in the place of the whole one.
void DropWorkOfReleased(RepositoryTable& repositories, EntryEffects* effects);

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_RELEASE_H_
