// Merges the changes that two sides made to a text. Private to the library. Thread-safe.
#ifndef REPOTXN_OBJECTS_WRITE_LINE_MERGE_H_
#define REPOTXN_OBJECTS_WRITE_LINE_MERGE_H_

#include <cstdint>
#include <expected>
#include <string>

#include "absl/strings/string_view.h"

namespace repotxn::objects {

enum class LineMergeFailure : uint8_t {
  kConflict,  // Every supported version of Git finds one too.
  kDoubt,     // Only Git can tell.
};

// Returns the text that `git merge` would give with its default merge driver.
std::expected<std::string, LineMergeFailure> MergeLines(absl::string_view base,
                                                        absl::string_view ours,
                                                        absl::string_view theirs);

}  // namespace repotxn::objects

#endif  // REPOTXN_OBJECTS_WRITE_LINE_MERGE_H_
