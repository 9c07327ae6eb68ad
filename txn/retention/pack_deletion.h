// Decides when the packs that committed entries have removed are deleted. Thread-safe.
#ifndef REPOTXN_TXN_RETENTION_PACK_DELETION_H_
#define REPOTXN_TXN_RETENTION_PACK_DELETION_H_

#include "txn/apply/entry_applier.h"
#include "txn/state/committed_state.h"

namespace repotxn::txn {

// Deletes the removed packs that no hold keeps. One that cannot be deleted is logged and left for
// the next call.
absl::Status DeleteRemovedPacks(CommittedState& committed, EntryApplier& applier);

// Deletes the files of the repository's merged packs that nobody needs, so that they do not pile up
// while the materializer is busy with a large repository. This node's log must have the entries up
// to `logged`. DeleteRemovedPacks() deletes their rows later, and reports files that cannot be
// deleted.
void DeleteMergedPacks(CommittedState& committed, EntryApplier& applier,
                       RepositoryState& repository, wal::Lsn logged);

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_RETENTION_PACK_DELETION_H_
