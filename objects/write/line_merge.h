// Merges the changes that two sides made to a text. Private to the library. Thread-safe.
#ifndef REPOTXN_OBJECTS_WRITE_LINE_MERGE_H_
#define REPOTXN_OBJECTS_WRITE_LINE_MERGE_H_

#include <optional>
#include <string>

#include "absl/strings/string_view.h"

namespace repotxn::objects {

// Returns the text that `git merge` would give, or nothing after a conflict or any doubt.
std::optional<std::string> MergeLines(absl::string_view base, absl::string_view ours,
                                      absl::string_view theirs);

}  // namespace repotxn::objects

#endif  // REPOTXN_OBJECTS_WRITE_LINE_MERGE_H_
