// Merges trees without Git. It can only say that a merge is clean and which tree it gives; every
// conflict and every doubt is left to Git. Private to the library. Not thread-safe.
//
// A rename matters only to a file or directory that one side has removed and the other has changed
// or removed too, or to a name that both have added. So a name that both sides have changed must be
// a directory in all three trees, or a regular file in all three.
#ifndef REPOTXN_OBJECTS_WRITE_CLEAN_MERGE_H_
#define REPOTXN_OBJECTS_WRITE_CLEAN_MERGE_H_

#include <cstdint>
#include <optional>

#include "objects/write/object_batch.h"

namespace repotxn::objects {

// Git merges the lines of a larger file.
inline constexpr int64_t kCleanMergeFileBytesMax = 1 << 20;
// And a merge in which both sides have changed more names, or deeper ones.
inline constexpr int kCleanMergeNamesMax = 1000;
inline constexpr size_t kCleanMergeDepthMax = 64;
// And one that has to read more, because all of that may be in memory at once.
inline constexpr int64_t kCleanMergeBytesMax = 32 << 20;

// Takes three trees. Returns the merged one and adds its new objects to `batch`, or returns nothing
// and adds none. Errors: those of object_graph.h and of the batch.
absl::StatusOr<std::optional<ObjectId>> MergeCleanly(ObjectBatch& batch, const ObjectId& base,
                                                     const ObjectId& ours, const ObjectId& theirs);

}  // namespace repotxn::objects

#endif  // REPOTXN_OBJECTS_WRITE_CLEAN_MERGE_H_
