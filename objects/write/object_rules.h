// Checks new objects as `git fsck --strict` does, and refuses the names and dates at which other
// commands of Git die. Private to the library. Thread-safe.
#ifndef REPOTXN_OBJECTS_OBJECT_RULES_H_
#define REPOTXN_OBJECTS_OBJECT_RULES_H_

#include <vector>

#include "absl/status/status.h"
#include "absl/strings/string_view.h"
#include "objects/format/raw_tree_entry.h"
#include "objects/object_type.h"
#include "storage/object_id.h"

namespace repotxn::objects {

// Checks everything that does not depend on other objects.
// Errors: kInvalidArgument; kOutOfRange if it is too large.
absl::Status CheckNewObject(ObjectType type, absl::string_view content, ObjectFormat format);
// The same for a tree of any size. Unless `unusual` is null, it gets every entry whose name may be
// a spelling of a special file, and a few others.
absl::Status CheckNewTree(absl::string_view content, ObjectFormat format,
                          std::vector<RawTreeEntry>* unusual);

}  // namespace repotxn::objects

#endif  // REPOTXN_OBJECTS_OBJECT_RULES_H_
