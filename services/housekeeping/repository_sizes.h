// Counts what is in the directory of a repository, for housekeeping_plan.h: native, a few listings, no object is read.
//
// Thread-safe.
#ifndef REPOTXN_TXN_REPOSITORY_SIZES_H_
#define REPOTXN_TXN_REPOSITORY_SIZES_H_

#include <optional>

#include "absl/status/statusor.h"
#include "storage/file_system.h"
#include "storage/id128.h"
#include "storage/object_id.h"
#include "txn/housekeeping_plan.h"
#include "txn/packs/store_packs.h"
#include "txn/state/committed_state.h"

namespace repotxn::txn {

// Fills in what the disk tells; loose_refs are files below refs/, counted up to `loose_refs_max` and one more. Files that
// come or go meanwhile may be counted or not. Errors: those of the file system; kNotFound no such directory.
// The indexes were last considered at `indexed_at`, which leaves no trace on the disk when the old ones stay.
absl::StatusOr<RepositorySizes> MeasureRepositorySince(storage::FileSystem& fs, const StorePacks& packs, const RepositoryId& id,
                                                       ObjectFormat format, int64_t loose_refs_max, absl::Time indexed_at);

// The time of the newest file that Git derives from objects.
absl::StatusOr<absl::Time> IndexedAt(storage::FileSystem& fs, const storage::StorePath& repository);
absl::StatusOr<bool> IsShallow(storage::FileSystem& fs, const storage::StorePath& repository);
// It does not open the repository. Nothing if it has no inventory.
absl::StatusOr<std::optional<RepositoryInventory>> NewestInventory(CommittedState& state, const RepositoryId& id);

// Whether old unreachable objects are no reason for a repack at `now`: the last one had to leave them, and the ref history, which
// keeps objects since `kept_since`, may still name them. That ends after one grace period, when other objects may have expired.
bool IsCruftHeldByHistory(const RepositorySizes& sizes, absl::Duration grace, absl::Time kept_since, absl::Time now);

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_REPOSITORY_SIZES_H_
