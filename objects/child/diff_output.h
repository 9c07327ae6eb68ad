// Parses what `git diff-tree -r -z --raw [--numstat] [--patch]` prints. Private to the library.
// Pure and thread-safe.
#ifndef REPOTXN_OBJECTS_CHILD_DIFF_OUTPUT_H_
#define REPOTXN_OBJECTS_CHILD_DIFF_OUTPUT_H_

#include <vector>

#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "objects/git_objects.h"

namespace repotxn::objects {

// Leaves the patch in `*output`. kInternal if the output has another form.
absl::StatusOr<std::vector<ChangedFile>> TakeChangedFiles(absl::string_view* output);

}  // namespace repotxn::objects

#endif  // REPOTXN_OBJECTS_CHILD_DIFF_OUTPUT_H_
