// Makes a repack choose new deltas for the newest versions of files.
//
// A push stores a changed file as a delta against its previous version, and pack-objects reuses
// stored deltas. The newest versions, which are read most, would so end up at the ends of long
// chains. Packing them once more among themselves hides those deltas from the repack, which can
// then make them the bases.
//
// Private to the library. Thread-safe; one call for one snapshot at a time.
#ifndef REPOTXN_OBJECTS_FRESH_DELTAS_H_
#define REPOTXN_OBJECTS_FRESH_DELTAS_H_

#include <string>
#include <vector>

#include "absl/container/flat_hash_set.h"
#include "absl/functional/function_ref.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "objects/child/id_file.h"
#include "objects/repack/object_packing.h"
#include "storage/file_system.h"
#include "storage/object_id.h"

namespace repotxn::objects {

// The newest versions that one of `packs` in `directory` stores as a delta against an older
// version; none if there are too many to be worth the work. Errors: those of PackTable.
absl::StatusOr<absl::flat_hash_set<ObjectId>> FindBackwardDeltas(
    storage::FileSystem& fs, const storage::StorePath& directory,
    const std::vector<std::string>& packs, absl::FunctionRef<bool(const ObjectId&)> is_newest,
    const ObjectPackingOptions& options);

// Packs `ids` with new deltas into a scratch pack of `snapshot`, and returns the result of
// `repack`. Git prefers the pack that it used last, so `repack` must list `ids` first. The scratch
// pack is not verified, and is left out if Git cannot write it. It is removed on success, and
// otherwise goes with the snapshot. Errors: those of RunGit(), `fs` and `repack`.
absl::StatusOr<PackedObjects> WithFreshDeltas(
    storage::FileSystem& fs, const storage::StorePath& snapshot, const IdFile& ids,
    const ObjectPackingOptions& options, absl::FunctionRef<absl::StatusOr<PackedObjects>()> repack);

}  // namespace repotxn::objects

#endif  // REPOTXN_OBJECTS_FRESH_DELTAS_H_
