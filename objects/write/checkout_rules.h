// Refuses new tree entries that `git fsck` accepts but that no checkout on Linux can create.
// Entries that a repository has already are not judged, so that its users can still work and remove
// them. Private to the library. As thread-safe as the source.
//
// Errors: kInvalidArgument, and those of object_graph.h.
#ifndef REPOTXN_OBJECTS_WRITE_CHECKOUT_RULES_H_
#define REPOTXN_OBJECTS_WRITE_CHECKOUT_RULES_H_

#include "absl/status/status.h"
#include "absl/strings/string_view.h"
#include "objects/git_objects.h"
#include "objects/read/object_graph.h"

namespace repotxn::objects {

// `name` is a new component of `path`, which starts at the root.
absl::Status CheckNewName(absl::string_view name, absl::string_view path);
// `blob` is the new target of the symbolic link at `path`.
absl::Status CheckNewLinkTarget(ObjectSource& source, const ObjectId& blob, absl::string_view path);

// Makes both checks for all that the commit's tree has and its parents lack. It reads the trees
// that differ from those of the first parent.
absl::Status CheckNewEntries(ObjectSource& source, const Commit& commit);

}  // namespace repotxn::objects

#endif  // REPOTXN_OBJECTS_WRITE_CHECKOUT_RULES_H_
