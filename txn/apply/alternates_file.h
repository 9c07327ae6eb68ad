// A repository's alternates file only repeats the catalogue, so it needs no place in the inventory
// and no other copy to be repaired.
#ifndef REPOTXN_TXN_APPLY_ALTERNATES_FILE_H_
#define REPOTXN_TXN_APPLY_ALTERNATES_FILE_H_

#include "absl/status/statusor.h"
#include "absl/types/span.h"
#include "storage/base/sync.h"
#include "txn/apply/materializer.h"
#include "txn/state/committed_state.h"

namespace repotxn::txn {

// Whether the file in `directory`, which holds the repository `id` or a copy of it, lists exactly
// `pools`. A missing file lists none. Errors: those of reading it.
absl::StatusOr<bool> ListsPools(storage::FileSystem& fs, const storage::StorePath& directory,
                                const RepositoryId& id, absl::Span<const RepositoryId> pools);

// Thread-safe. The arguments of the constructor must outlive it.
class AlternatesWriter {
 public:
  AlternatesWriter(CommittedState* state, Materializer* materializer)
      : state_(state), materializer_(materializer) {}

  // Does the work of the entry at `lsn`, which may not be published yet.
  absl::Status Apply(const ChangedAlternates& changed, wal::Lsn lsn);
  // Writes the files of a borrower and of its pools again if they disagree with the catalogue, and
  // returns how many it wrote. A failure is logged, and leaves the file for a scan to report.
  // Nothing is synced, since the repair can be repeated. The caller must hold no latch.
  int Repair(const RepositoryId& id);

 private:
  absl::StatusOr<bool> RepairAt(const RepositoryId& id, wal::Lsn at);

  CommittedState* const state_;
  Materializer* const materializer_;
  // A repair holds it while it writes, so that it cannot undo the work of a later entry.
  storage::Mutex mutex_{storage::MutexRank::kMetadata};
  wal::Lsn newest_applied_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_APPLY_ALTERNATES_FILE_H_
