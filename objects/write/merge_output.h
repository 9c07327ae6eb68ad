// Reads what `git merge-tree --write-tree -z --name-only --messages` prints. Private to the
// library. Thread-safe.
//
// Each field ends in NUL: the tree, the paths with conflicts, and an empty field. Then come the
// messages, each as a number of paths, those paths, a type and a text.
#ifndef REPOTXN_OBJECTS_WRITE_MERGE_OUTPUT_H_
#define REPOTXN_OBJECTS_WRITE_MERGE_OUTPUT_H_

#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "storage/object_id.h"

namespace repotxn::objects {

struct MergeOutput {
  ObjectId tree;
  // Sorted, each once. A conflict between renamed directories may concern no file. If there are
  // only such conflicts, these are the paths that Git's messages name. If there are any, `tree` is
  // unusable whatever the exit code: Git before 2.51.1 can report a conflict, drop the file and
  // succeed.
  std::vector<std::string> conflicts;
};

// Errors: kInternal if the output has another form.
absl::StatusOr<MergeOutput> ParseMergeOutput(absl::string_view output, ObjectFormat format);

}  // namespace repotxn::objects

#endif  // REPOTXN_OBJECTS_WRITE_MERGE_OUTPUT_H_
