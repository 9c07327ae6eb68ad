// Converts a commit that has the header `encoding` to UTF-8. Private to the library. Thread-safe.
#ifndef REPOTXN_OBJECTS_FORMAT_COMMIT_ENCODING_H_
#define REPOTXN_OBJECTS_FORMAT_COMMIT_ENCODING_H_

#include <cstddef>

#include "objects/git_objects.h"

namespace repotxn::objects {

// The result lacks that header. As in Git, a commit that cannot be converted stays as it is. A text
// that would exceed `bytes_max` is cut off somewhere after that.
Commit InUtf8(Commit commit, size_t bytes_max);

}  // namespace repotxn::objects

#endif  // REPOTXN_OBJECTS_FORMAT_COMMIT_ENCODING_H_
