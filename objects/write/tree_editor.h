// Derives a tree from another by changing paths. Private to the library. Not thread-safe.
#ifndef REPOTXN_OBJECTS_TREE_EDITOR_H_
#define REPOTXN_OBJECTS_TREE_EDITOR_H_

#include <cstdint>

#include "absl/status/statusor.h"
#include "absl/types/span.h"
#include "objects/git_objects.h"
#include "objects/write/object_batch.h"

namespace repotxn::objects {

// The distinct directories above the edited paths, without the root. Each costs a new tree.
int64_t CountEditedDirectories(absl::Span<const TreeEdit> edits);

// Applies `edits` in order to the tree `base`, adds the new objects to `batch` and returns the new
// root. Reads only the trees on the edited paths. Errors: see RepositoryObjects::EditTree().
absl::StatusOr<ObjectId> ApplyTreeEdits(const ObjectId& base, absl::Span<const TreeEdit> edits,
                                        ObjectBatch* batch);

}  // namespace repotxn::objects

#endif  // REPOTXN_OBJECTS_TREE_EDITOR_H_
