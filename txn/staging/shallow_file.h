// Adds commits to the `shallow` file of a private directory. Private to txn/. Thread-safe for
// different directories.
#ifndef REPOTXN_TXN_STAGING_SHALLOW_FILE_H_
#define REPOTXN_TXN_STAGING_SHALLOW_FILE_H_

#include <vector>

#include "absl/status/status.h"
#include "storage/file_system.h"
#include "storage/object_id.h"

namespace repotxn::txn {

// The file is created if necessary, and must have no other hard link.
absl::Status ExtendShallowFile(storage::FileSystem& fs, const storage::StorePath& directory,
                               const std::vector<ObjectId>& commits);

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_STAGING_SHALLOW_FILE_H_
