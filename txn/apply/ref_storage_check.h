// Finds damage to the refs of a repository that needs no recorded checksum to be seen: private to
// txn/. Unless the caller holds the repository's latch, a migration can look like damage.
#ifndef REPOTXN_TXN_APPLY_REF_STORAGE_CHECK_H_
#define REPOTXN_TXN_APPLY_REF_STORAGE_CHECK_H_

#include <vector>

#include "absl/status/statusor.h"
#include "refs/ref_inspection.h"
#include "txn/scrub.h"

namespace repotxn::txn {

// Whether a directory shows one LSN after a batch with this result. A batch that meets damaged refs
// has changed nothing; any other failure can leave half a conversion.
inline bool IsSettledAfter(const absl::Status& batch) {
  return batch.ok() || absl::IsDataLoss(batch);
}

// refs::InspectRefStorage(), with a `config` that does not declare the format of the directory
// among the markers. Errors: those of the file system.
absl::StatusOr<refs::RefStorageReport> CheckRefStorage(const refs::RefBackend& backend,
                                                       storage::FileSystem& fs,
                                                       const storage::StorePath& repository,
                                                       ObjectFormat format);

// The finding for one item of such a report.
FileDamage DamageOfRefStorage(const refs::RefFileDamage& found);
// All findings of CheckRefStorage().
absl::StatusOr<std::vector<FileDamage>> FindRefStorageDamage(storage::FileSystem& fs,
                                                             const storage::StorePath& repository,
                                                             ObjectFormat format);

// kFailedPrecondition, naming the version needed, if the store's Git cannot read `format`. Git
// itself would only report an unknown extension. Otherwise as objects::RequireGit().
absl::Status RequireGitFor(RefFormat format);

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_APPLY_REF_STORAGE_CHECK_H_
