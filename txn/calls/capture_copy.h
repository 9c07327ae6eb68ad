// Compares two looks at a private copy of a repository, in any ref format. Private to txn/, and
// implemented beside DiffDirectories(). Thread-safe for different directories.
#ifndef REPOTXN_TXN_STAGING_CAPTURE_COPY_H_
#define REPOTXN_TXN_STAGING_CAPTURE_COPY_H_

#include <vector>

#include "absl/status/statusor.h"
#include "refs/ref_copy.h"
#include "storage/file_system.h"
#include "txn/capture.h"
#include "txn/directory_state.h"

namespace repotxn::txn {

struct CopyDifference {
  // As from DiffDirectories(), without the paths that the RefCopy claims.
  DirectoryDifference paths;
  // What the changes to claimed paths amount to, sorted by name.
  std::vector<CapturedRef> refs;
  // The state to compare the next look with.
  refs::RefCopy next;
};

// `before` and `refs` describe the same moment, and `after` is what `directory` holds now. If its
// refs cannot be trusted, the result has nothing but foreign changes of the kind kUnreadableRef.
//
// Errors: those of the file system.
absl::StatusOr<CopyDifference> DiffCopy(storage::FileSystem& fs,
                                        const storage::StorePath& directory, ObjectFormat format,
                                        const DirectoryState& before, const DirectoryState& after,
                                        const refs::RefCopy& refs);

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_STAGING_CAPTURE_COPY_H_
