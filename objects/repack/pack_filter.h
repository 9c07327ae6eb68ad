// Admits a pushed pack to an object snapshot, and rewrites it there without the entries that the
// store cannot keep. Nothing is synced. After an error, discard the snapshot.
//
// Errors: those of PackIndexer::Index(), CheckPackLimits() and PackIdFile().
//
// Private to the library. Thread-safe for different snapshots.
#ifndef REPOTXN_OBJECTS_REPACK_PACK_FILTER_H_
#define REPOTXN_OBJECTS_REPACK_PACK_FILTER_H_

#include <cstdint>
#include <memory>
#include <string>

#include "absl/container/flat_hash_set.h"
#include "absl/status/statusor.h"
#include "objects/read/object_lookup.h"
#include "objects/repack/object_packing.h"
#include "objects/write/pack_indexer.h"

namespace repotxn::objects {

// Replaces the pack `name` by one that has each of its objects once, except the `dropped` ones.
// Returns the new name, which is empty if no object is left.
absl::StatusOr<std::string> FilterPack(storage::FileSystem& fs, const storage::StorePath& snapshot,
                                       const std::string& name,
                                       const absl::flat_hash_set<ObjectId>& dropped,
                                       const ObjectPackingOptions& options);

// Indexes a pack as PackIndexer does, and applies CheckPackLimits(). A pack that holds an object
// twice is filtered, or with `fsck` refused, as by `git index-pack --strict`. `stored` has the
// objects that the snapshot borrows, and may be null. The name is empty for an empty pack.
absl::StatusOr<std::string> IndexPushedPack(storage::FileSystem& fs,
                                            const storage::StorePath& snapshot, ObjectFormat format,
                                            InputSource source, PackIndexer::Options options,
                                            const std::shared_ptr<ObjectLookup>& stored);

}  // namespace repotxn::objects

#endif  // REPOTXN_OBJECTS_REPACK_PACK_FILTER_H_
