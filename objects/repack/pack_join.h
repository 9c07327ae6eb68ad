// Streams the entries of large packs into one pack, without inflating them or searching for deltas.
//
// Unlike CopyPacks(), it keeps no content in memory: it needs 24 bytes for each object,
// and 16 more and the index for those of one source. Of several copies it takes that of the first
// source. Every entry is checked against the CRC in its index, which the caller must have verified.
// Thread-safe.
#ifndef REPOTXN_OBJECTS_REPACK_PACK_JOIN_H_
#define REPOTXN_OBJECTS_REPACK_PACK_JOIN_H_

#include "absl/status/statusor.h"
#include "objects/repack/object_packing.h"
#include "objects/repack/rewrite_check.h"
#include "storage/file_system.h"

namespace repotxn::objects {

// Writes the pack, its index and its reverse index to the directory `output`. They are not yet
// durable. Errors: kDataLoss if a source is damaged or a delta chain would be too long, in which
// case Git may still succeed; kCancelled; and those of `fs`.
absl::StatusOr<PackedObjects> JoinPacks(storage::FileSystem& fs, const PacksInDirectory& sources,
                                        const storage::StorePath& output,
                                        const ObjectPackingOptions& options);

}  // namespace repotxn::objects

#endif  // REPOTXN_OBJECTS_REPACK_PACK_JOIN_H_
