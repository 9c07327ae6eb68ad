// Derives a tree from another by changing paths. Private to the library. Not thread-safe.
#ifndef REPOTXN_OBJECTS_TREE_EDITOR_H_
#define REPOTXN_OBJECTS_TREE_EDITOR_H_

#include "absl/status/statusor.h"
#include "absl/types/span.h"
#include "objects/git_objects.h"
#include "objects/write/object_batch.h"

namespace repotxn::objects {

// Applies `edits` in order to the tree `base`, adds the new objects to `batch` and returns the new
// root. Reads only the trees on the edited paths. Errors: see RepositoryObjects::EditTree().
absl::StatusOr<ObjectId> ApplyTreeEdits(const ObjectId& base, absl::Span<const TreeEdit> edits,
                                        ObjectBatch* batch);

}  // namespace repotxn::objects

#endif  // REPOTXN_OBJECTS_TREE_EDITOR_H_
