// Finds a name or a path in the bytes of a tree. Private to the library. Thread-safe.
#ifndef REPOTXN_OBJECTS_FORMAT_TREE_SEARCH_H_
#define REPOTXN_OBJECTS_FORMAT_TREE_SEARCH_H_

#include <cstdint>
#include <memory>
#include <optional>
#include <vector>

#include "absl/status/statusor.h"
#include "objects/format/raw_tree_entry.h"

namespace repotxn::objects {

// Where each entry begins. Null if the tree is malformed or out of order, as old ones may be.
std::shared_ptr<const std::vector<uint32_t>> IndexTree(absl::string_view tree, ObjectFormat format);

// The first entry of that name. `index` is null or the result of IndexTree(), and affects only the
// time. kDataLoss if a malformed entry comes first.
absl::StatusOr<std::optional<RawTreeEntry>> SearchTree(absl::string_view tree, ObjectFormat format,
                                                       const std::vector<uint32_t>* index,
                                                       absl::string_view name);

// Goes through the entries that Git compares when a diff is limited to a path. In a regular tree
// there is at most one, but a name may be repeated or have a slash, and the order may be wrong.
// Not thread-safe. The arguments must outlive it.
class PathCursor {
 public:
  // `path` may end in a slash, and the empty one takes every entry. `index` is as in SearchTree().
  PathCursor(absl::string_view tree, ObjectFormat format, const std::vector<uint32_t>* index,
             absl::string_view path);

  // Moves to the next entry, or to the first. False if it meets a malformed one. `likely` is an
  // entry of another tree, or empty, and affects only the time.
  bool Advance(const RawTreeEntry& likely);
  // Its name is empty after the last one.
  const RawTreeEntry& entry() const { return entry_; }

 private:
  absl::string_view rest_;
  ObjectFormat format_;
  absl::string_view path_;
  RawTreeEntry entry_;
};

}  // namespace repotxn::objects

#endif  // REPOTXN_OBJECTS_FORMAT_TREE_SEARCH_H_
