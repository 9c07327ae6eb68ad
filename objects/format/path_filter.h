// Asks the changed-path filters of a commit-graph about a path. Each is a Bloom filter of the files
// in which a commit differs from its first parent, and of their directories.
//
// Private to the library. Thread-safe.
#ifndef REPOTXN_OBJECTS_FORMAT_PATH_FILTER_H_
#define REPOTXN_OBJECTS_FORMAT_PATH_FILTER_H_

#include <cstdint>
#include <vector>

#include "absl/strings/string_view.h"

namespace repotxn::objects {

// Whether PathFilterHashes() is right for filters with this header.
bool IsKnownFilterKind(const char* header);

// A filter of n bits that has `path` has the bit h % n set for each h of the result. The result is
// empty if the filters cannot tell.
std::vector<uint32_t> PathFilterHashes(absl::string_view path);

}  // namespace repotxn::objects

#endif  // REPOTXN_OBJECTS_FORMAT_PATH_FILTER_H_
