// Walks the entries in which two trees differ. A few small objects can describe billions of files,
// so the walk has limits.
//
// Errors: those of object_graph.h; kOutOfRange beyond a limit. Private to the library. Not
// thread-safe.
#ifndef REPOTXN_OBJECTS_READ_TREE_DIFF_H_
#define REPOTXN_OBJECTS_READ_TREE_DIFF_H_

#include <array>
#include <cstdint>
#include <string>

#include "absl/functional/function_ref.h"
#include "objects/format/raw_tree_entry.h"
#include "objects/read/object_graph.h"

namespace repotxn::objects {

// How much two trees may differ. `what` names the answer in the error.
struct ChangeLimits {
  const char* what;
  int64_t entries;
  int64_t bytes;
};

class TreeDiff {
 public:
  // The entries of one path in both trees. An absent one has no name. A directory and a file of the
  // same name are two pairs, as in Git.
  using Pair = std::array<RawTreeEntry, 2>;
  using Visit = absl::FunctionRef<absl::Status(const std::string& path, const Pair&)>;

  // `source` must outlive it.
  TreeDiff(ObjectSource* source, const ChangeLimits& limits) : source_(*source), limits_(limits) {}

  // Visits each file and directory that differs at or below `within`, in no particular order. That
  // path has no final slash. The roots are trees, and an empty id stands for the empty one.
  absl::Status Run(const std::array<ObjectId, 2>& roots, absl::string_view within, Visit visit);

  // The trees count against the limit by themselves, and these add to them.
  absl::Status CountBytes(int64_t bytes);
  // Returns the size.
  absl::StatusOr<int64_t> CountBlob(const ObjectId& blob);

 private:
  ObjectSource& source_;
  const ChangeLimits limits_;
  int64_t entries_ = 0, bytes_ = 0;
};

}  // namespace repotxn::objects

#endif  // REPOTXN_OBJECTS_READ_TREE_DIFF_H_
