// Decides whether a multi-pack index is still good enough to keep.
//
// Rewriting it costs time and replication traffic in proportion to the repository. Routine
// housekeeping therefore keeps it, and the packs that it names, until the repository has grown by
// a fixed fraction. The cost per pushed object is then constant. Thread-safe.
#ifndef REPOTXN_OBJECTS_INDEX_COVERAGE_H_
#define REPOTXN_OBJECTS_INDEX_COVERAGE_H_

#include <cstdint>
#include <string>
#include <vector>

#include "storage/file_system.h"
#include "storage/object_id.h"

namespace repotxn::objects {

// The index must cover this many times as many objects as it leaves out.
inline constexpr int64_t kCoveredRatioMin = 16;

// `packs` are the current packs of `repository`. Returns those that its multi-pack index names,
// sorted, if the index is worth keeping. Returns none otherwise, and after any error. The checksum
// of the index is not verified.
std::vector<std::string> PacksOfCurrentIndex(storage::FileSystem& fs,
                                             const storage::StorePath& repository,
                                             const std::vector<std::string>& packs,
                                             ObjectFormat format);

}  // namespace repotxn::objects

#endif  // REPOTXN_OBJECTS_INDEX_COVERAGE_H_
