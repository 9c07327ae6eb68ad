// Gives a pack a full delta search, but only if that makes it smaller.
//
// Git reuses stored deltas, and assumes that whole objects in one pack have been compared. Neither
// is right for packs that merges have joined. No file says how a pack was made, so a sample of
// bounded size is packed anew and compared with its stored bytes.
//
// Thread-safe; one call for one snapshot at a time.
#ifndef REPOTXN_OBJECTS_REPACK_DELTA_TRIAL_H_
#define REPOTXN_OBJECTS_REPACK_DELTA_TRIAL_H_

#include <string>
#include <vector>

#include "absl/functional/function_ref.h"
#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "objects/repack/object_packing.h"

namespace repotxn::objects {

struct ObjectAtPath {
  const ObjectId* oid = nullptr;
  absl::string_view path{};  // Its end is enough.
};

// `objects` are those of the pack `name` in `directory`, which `snapshot` reaches. `pack_again`
// must write them to a verified pack in `snapshot`. Returns the name of that pack if it is worth
// having, and otherwise `name`. Unused packs go with the snapshot. Errors: those of PackIdFile().
absl::StatusOr<std::string> ShrinkPack(
    storage::FileSystem& fs, const storage::StorePath& snapshot,
    const storage::StorePath& directory, const std::string& name, std::vector<ObjectAtPath> objects,
    ObjectPackingOptions options,
    absl::FunctionRef<absl::StatusOr<PackedObjects>(const ObjectPackingOptions&)> pack_again);

}  // namespace repotxn::objects

#endif  // REPOTXN_OBJECTS_REPACK_DELTA_TRIAL_H_
