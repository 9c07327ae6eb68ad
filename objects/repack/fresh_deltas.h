// Makes a repack search some of its objects for deltas, while it reuses the deltas of the others.
//
// pack-objects can only reuse all stored deltas or none, and never compares the whole objects of
// one pack. So the objects are first searched among themselves. The repack then takes them from
// that scratch pack, and compares what is whole in it with what is whole in the others.
//
// Private to the library. Thread-safe; one call for one snapshot at a time.
#ifndef REPOTXN_OBJECTS_FRESH_DELTAS_H_
#define REPOTXN_OBJECTS_FRESH_DELTAS_H_

#include "absl/functional/function_ref.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "objects/child/id_file.h"
#include "objects/repack/object_packing.h"
#include "storage/file_system.h"
#include "storage/object_id.h"

namespace repotxn::objects {

// The first step of WithFreshDeltas(), for a caller whose snapshot goes after its packing.
absl::Status WriteScratchPack(storage::FileSystem& fs, const storage::StorePath& snapshot,
                              const IdFile& ids, const ObjectPackingOptions& options);

// Packs `ids` with new deltas into a scratch pack of `snapshot`, and returns the result of
// `repack`. Git prefers the pack that it used last, so `repack` must list `ids` first. The scratch
// pack is not verified, and is left out if Git cannot write it. It is removed on success, and
// otherwise goes with the snapshot. Errors: those of RunGit(), `fs` and `repack`.
absl::StatusOr<PackedObjects> WithFreshDeltas(
    storage::FileSystem& fs, const storage::StorePath& snapshot, const IdFile& ids,
    const ObjectPackingOptions& options, absl::FunctionRef<absl::StatusOr<PackedObjects>()> repack);

}  // namespace repotxn::objects

#endif  // REPOTXN_OBJECTS_FRESH_DELTAS_H_
