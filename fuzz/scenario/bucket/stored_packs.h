// Finds a repository's packs on the disk and in the bucket. It goes by Git's own checksums, and
// shares no code with the cache.
#ifndef REPOTXN_FUZZ_SCENARIO_BUCKET_STORED_PACKS_H_
#define REPOTXN_FUZZ_SCENARIO_BUCKET_STORED_PACKS_H_

#include <map>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "storage/file_system.h"

namespace repotxn::scenario {

using BucketObjects = std::map<std::string, std::string>;

struct StoredPack {
  // Empty unless each file is intact on the disk, or is marked as evicted and intact in the bucket.
  std::string index;
  bool is_on_disk = false;
  std::vector<std::string> copies;  // The intact objects in the bucket.
};
using StoredPacks = std::map<std::string, StoredPack>;

// Every pack of which the directory `objects` has a file or a marker, by name.
absl::StatusOr<StoredPacks> ReadStoredPacks(storage::FileSystem& fs, const BucketObjects& bucket,
                                            const storage::StorePath& objects);

}  // namespace repotxn::scenario

#endif  // REPOTXN_FUZZ_SCENARIO_BUCKET_STORED_PACKS_H_
