// Splits a tree into its entries without copying. Private to the library. Thread-safe.
#ifndef REPOTXN_OBJECTS_RAW_TREE_ENTRY_H_
#define REPOTXN_OBJECTS_RAW_TREE_ENTRY_H_

#include <cstddef>
#include <cstdint>

#include "absl/strings/string_view.h"
#include "storage/object_id.h"

namespace repotxn::objects {

// The views point into the tree.
struct RawTreeEntry {
  absl::string_view bytes;  // The whole entry.
  absl::string_view name;   // May be empty.
  absl::string_view id;
  uint32_t mode = 0;

  bool is_tree() const { return (mode & 0170000) == 0040000; }
  bool is_gitlink() const { return (mode & 0170000) == 0160000; }
};

// Decodes the entry at the start of `tree`. Returns false if it is malformed or cut off.
inline bool ParseRawTreeEntry(absl::string_view tree, ObjectFormat format, RawTreeEntry* entry) {
  // Old writers padded the mode with zeros.
  constexpr size_t kModeDigitsMax = 10;
  size_t digits = 0;
  uint32_t mode = 0;
  for (; digits < tree.size() && tree[digits] != ' '; ++digits) {
    if (digits == kModeDigitsMax || tree[digits] < '0' || tree[digits] > '7') return false;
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
