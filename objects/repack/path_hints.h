// The paths by which `git pack-objects` pairs the versions of a file, and applies the attribute
// `-delta`. Private to the library. Thread-safe.
#ifndef REPOTXN_OBJECTS_REPACK_PATH_HINTS_H_
#define REPOTXN_OBJECTS_REPACK_PATH_HINTS_H_

#include <string>
#include <vector>

#include "objects/repack/object_packing.h"
#include "objects/repack/rewrite_check.h"

namespace repotxn::objects {

// As much of `path` as Git uses, and as fits in a line of its input.
std::string PathHint(absl::string_view path, const ObjectPackingOptions& options);

// Appends `ids`, which are sorted, to `list`. Those that the commits of `packs` lead to come first
// and with their paths. Damage only costs paths. Errors: kCancelled, and those of `list`.
absl::Status ListWithPaths(storage::FileSystem& fs, const PacksInDirectory& packs,
                           const std::vector<ObjectId>& ids, const ObjectPackingOptions& options,
                           IdFile* list);

}  // namespace repotxn::objects

#endif  // REPOTXN_OBJECTS_REPACK_PATH_HINTS_H_
