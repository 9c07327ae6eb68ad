// Applies and replays an entry that moves a repository's directory out of the store
// (Store::Unadopt).
#ifndef REPOTXN_TXN_APPLY_RELEASED_DIRECTORY_H_
#define REPOTXN_TXN_APPLY_RELEASED_DIRECTORY_H_

#include <set>

#include "txn/apply/materializer.h"
#include "txn/state/repository_table.h"

namespace repotxn::txn {

// Writes the changes up to `committed` that the directory lacks, then marks the state as purged.
// The checkpoint of PrepareRelease covers neither other nodes nor a later packing of refs.
absl::Status CompleteForRelease(storage::FileSystem& fs, Materializer& materializer,
                                RepositoryState* state, wal::Lsn committed);

// Call it for each entry of the tail, in order, before the replay. It opens the repositories that
// the entry releases, whose rows may be gone already, and marks those whose directories have left
// as purged. `created` collects the new repositories, which the replay rebuilds in full.
absl::Status OpenReleased(storage::FileSystem& fs, const wal::Manifest& manifest,
                          std::set<RepositoryId>* created, RepositoryTable* repositories);

// Drops replayed work on directories that have left. It would create a partial directory, and the
// replayed release would put that in the place of the whole one.
void DropWorkOfReleased(RepositoryTable& repositories, EntryEffects* effects);

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_APPLY_RELEASED_DIRECTORY_H_
