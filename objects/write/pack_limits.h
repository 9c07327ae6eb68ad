// Checks the limits of docs/reference/limits.md that `git index-pack` does not know: the depth of
// trees, the length of delta chains, and the size of commits, trees and tags. An object beyond them
// would make later clones or prunes fail. Do not apply them to what the store has held before.
//
// Private to the library. Thread-safe.
#ifndef REPOTXN_OBJECTS_WRITE_PACK_LIMITS_H_
#define REPOTXN_OBJECTS_WRITE_PACK_LIMITS_H_

#include <vector>

#include "absl/status/status.h"
#include "objects/read/object_lookup.h"
#include "objects/read/pack_table.h"

namespace repotxn::objects {

// The new objects are those of `packs`, and `loose`. `lookup` must find them and all that they
// refer to. Reads each new commit, tree and tag, and no blob.
//
// Errors: kInvalidArgument names the object and the limit; those of `packs` and `lookup`.
absl::Status CheckPackLimits(PackTable& packs, ObjectLookup& lookup,
                             const std::vector<ObjectId>& loose = {});

}  // namespace repotxn::objects

#endif  // REPOTXN_OBJECTS_WRITE_PACK_LIMITS_H_
