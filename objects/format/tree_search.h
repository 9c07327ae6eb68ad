// Finds a name in the bytes of a tree. Private to the library. Thread-safe.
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

}  // namespace repotxn::objects

#endif  // REPOTXN_OBJECTS_FORMAT_TREE_SEARCH_H_
