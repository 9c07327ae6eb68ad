// What verification adds to the scan of one repository. Private to txn/. Thread-compatible.
#ifndef REPOTXN_TXN_VERIFY_REPOSITORY_CHECK_H_
#define REPOTXN_TXN_VERIFY_REPOSITORY_CHECK_H_

#include <vector>

#include "absl/status/status.h"
#include "services/verify/findings.h"
#include "storage/file_system.h"
#include "txn/scrub.h"

namespace repotxn::txn::verify {

// Reports lock, temporary, keep and special files, and notes an index without its pack. They are no
// damage, but have no place in a repository at rest. Requires the repository's latch.
// Errors: those of the file system.
absl::Status CheckLeftovers(storage::FileSystem& fs, const RepositoryId& id, Findings& findings);

// kFailedPrecondition if `damage` names a broken or missing index of an intact pack. Accepting it
// would give up objects that are still there.
absl::Status CheckNoIndexNeedsRepair(storage::FileSystem& fs, const RepositoryId& id,
                                     const std::vector<FileDamage>& damage);

// Gives a result of the scan the check name and subject that txn/verify.h promises. `name` is that
// of the repository, and `unexamined` the check for damage that concerns all of it.
Finding FindingOf(const FileDamage& damage, const RepositoryId& id, absl::string_view name,
                  absl::string_view unexamined);

}  // namespace repotxn::txn::verify

#endif  // REPOTXN_TXN_VERIFY_REPOSITORY_CHECK_H_
