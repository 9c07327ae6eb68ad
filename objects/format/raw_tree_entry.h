// The parser of trees. It neither copies nor allocates. Private to the library. Thread-safe.
#ifndef REPOTXN_OBJECTS_RAW_TREE_ENTRY_H_
#define REPOTXN_OBJECTS_RAW_TREE_ENTRY_H_

#include <algorithm>
#include <cstddef>
#include <cstdint>

#include "absl/strings/string_view.h"
#include "storage/object_id.h"

namespace repotxn::objects {

// The views point into the tree.
struct RawTreeEntry {
  absl::string_view bytes = {};  // The whole entry.
  // Git refuses an empty name. The parser does not, so that the links of a stored tree can be read.
  absl::string_view name = {};
  absl::string_view id = {};
  uint32_t mode = 0;

  bool is_tree() const { return (mode & 0170000) == 0040000; }
  bool is_blob() const { return (mode & 0170000) == 0100000 || (mode & 0170000) == 0120000; }
  // Git takes every unknown mode for a gitlink: it neither requires, sends nor keeps the object.
  bool is_gitlink() const { return !is_tree() && !is_blob(); }
  // The one of the five standard modes that Git takes `mode` for.
  uint32_t standard_mode() const {
    if ((mode & 0170000) == 0100000) return (mode & 0100) != 0 ? 0100755 : 0100644;
    return is_gitlink() ? 0160000 : mode & 0170000;
  }
};

// Git's order, in which the name of a directory ends in a slash.
inline bool SortsBefore(const RawTreeEntry& a, const RawTreeEntry& b) {
  const size_t common = std::min(a.name.size(), b.name.size());
  const int order = a.name.substr(0, common).compare(b.name.substr(0, common));
  if (order != 0) return order < 0;
  const auto next = [common](const RawTreeEntry& entry) {
    if (common < entry.name.size()) return static_cast<uint8_t>(entry.name[common]);
    return static_cast<uint8_t>(entry.is_tree() ? '/' : '\0');
  };
  return next(a) < next(b);
}

// Decodes the entry at the start of `tree`. Returns false if it is malformed or cut off.
inline bool ParseRawTreeEntry(absl::string_view tree, ObjectFormat format, RawTreeEntry* entry) {
  size_t digits = 0;
  uint32_t mode = 0;
  // As in Git, the mode may have any number of digits, and bits beyond the 32nd are dropped.
  for (; digits < tree.size() && tree[digits] != ' '; ++digits) {
    if (tree[digits] < '0' || tree[digits] > '7') return false;
    mode = mode * 8 + static_cast<uint32_t>(tree[digits] - '0');
  }
  const size_t id_bytes = ObjectIdBytes(format);
  const size_t nul = tree.find('\0', digits);
  if (digits == 0 || nul == absl::string_view::npos || tree.size() - nul <= id_bytes) return false;
  *entry = {tree.substr(0, nul + 1 + id_bytes), tree.substr(digits + 1, nul - digits - 1),
            tree.substr(nul + 1, id_bytes), mode};
  return true;
}

}  // namespace repotxn::objects

#endif  // REPOTXN_OBJECTS_RAW_TREE_ENTRY_H_
