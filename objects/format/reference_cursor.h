// Finds the entries of one tree in another, the reference, in a single pass. If either tree is
// unsorted or the reference is malformed, it only finds fewer of them.
//
// Thread-compatible. The reference must outlive the cursor.
#ifndef REPOTXN_OBJECTS_REFERENCE_CURSOR_H_
#define REPOTXN_OBJECTS_REFERENCE_CURSOR_H_

#include <cstddef>

#include "absl/strings/match.h"
#include "absl/strings/string_view.h"
#include "objects/format/raw_tree_entry.h"

namespace repotxn::objects {

class ReferenceCursor {
 public:
  ReferenceCursor(absl::string_view tree, ObjectFormat format) : rest_(tree), format_(format) {}

  // Advances past the name of `entry`, and returns whether the tree has the same entry.
  bool Consume(const RawTreeEntry& entry) {
    // Entries delimit themselves, so equal bytes at a boundary are an equal entry.
    while (!absl::StartsWith(rest_, entry.bytes)) {
      if (!ParseNext() || !SortsBefore(next_, entry)) return false;
      Skip(next_.bytes.size());
    }
    Skip(entry.bytes.size());
    return true;
  }

  // After Consume() has returned false, the id of the entry with that name and type; or empty.
  absl::string_view OtherVersionOf(const RawTreeEntry& entry) const {
    const bool exists = !rest_.empty() && next_.name == entry.name && !next_.is_gitlink();
    return exists && next_.is_tree() == entry.is_tree() ? next_.id : absl::string_view();
  }

  // Reads to the end, and returns whether the whole tree is well-formed.
  bool Finish() {
    while (ParseNext()) Skip(next_.bytes.size());
    return is_well_formed_;
  }

 private:
  bool ParseNext() {
    if (next_.bytes.empty() && !rest_.empty() &&
        (!ParseRawTreeEntry(rest_, format_, &next_) || next_.name.empty())) {
      is_well_formed_ = false;
      rest_ = {};
    }
    return !rest_.empty();
  }
  void Skip(size_t bytes) {
    rest_.remove_prefix(bytes);
    next_.bytes = {};
  }

  absl::string_view rest_;  // Starts at an entry.
  const ObjectFormat format_;
  RawTreeEntry next_;  // That entry, once it is parsed.
  bool is_well_formed_ = true;
};

}  // namespace repotxn::objects

#endif  // REPOTXN_OBJECTS_REFERENCE_CURSOR_H_
