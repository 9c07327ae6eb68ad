// Merges trees without Git, where no rename or attribute can matter. It finds the merged tree or
// the files whose lines conflict, and leaves every other conflict and every doubt to Git. Private
// to the library. Not thread-safe.
//
// A rename matters only to a file or directory that one side has removed and the other has changed
// or removed too, or to a name that both have added. So a name that both sides have changed must be
// a directory in all three trees, or a regular file in all three.
#ifndef REPOTXN_OBJECTS_WRITE_SIMPLE_MERGE_H_
#define REPOTXN_OBJECTS_WRITE_SIMPLE_MERGE_H_

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "objects/write/object_batch.h"

namespace repotxn::objects {

// Git merges the lines of a larger file.
inline constexpr int64_t kSimpleMergeFileBytesMax = 1 << 20;
// And a merge in which both sides have changed more names, or deeper ones.
inline constexpr int kSimpleMergeNamesMax = 1000;
inline constexpr size_t kSimpleMergeDepthMax = 64;
// And one that has to read more, because all of that may be in memory at once.
inline constexpr int64_t kSimpleMergeBytesMax = 32 << 20;

struct MergedTree {
  ObjectId tree;                            // empty after a conflict
  std::vector<std::string> conflicts = {};  // sorted
};

// Takes three trees, and returns nothing if only Git can tell. Only a clean merge adds its new
// objects to `batch`. Errors: those of object_graph.h and of the batch.
absl::StatusOr<std::optional<MergedTree>> TrySimpleMerge(ObjectBatch& batch, const ObjectId& base,
                                                         const ObjectId& ours,
                                                         const ObjectId& theirs);

}  // namespace repotxn::objects

#endif  // REPOTXN_OBJECTS_WRITE_SIMPLE_MERGE_H_
