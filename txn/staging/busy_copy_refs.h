// Reads and writes the refs of a private copy of a repository in which programs may be running.
// Private to txn/. Nothing is synced. Thread-safe.
#ifndef REPOTXN_TXN_STAGING_BUSY_COPY_REFS_H_
#define REPOTXN_TXN_STAGING_BUSY_COPY_REFS_H_

#include <set>
#include <string>

#include "absl/status/statusor.h"
#include "absl/types/span.h"
#include "objects/git_child.h"
#include "storage/file_system.h"
#include "txn/capture.h"
#include "txn/directory_state.h"

namespace repotxn::txn {

struct AllRefs {
  RefValues values;               // With HEAD.
  std::set<std::string> damaged;  // Loose refs that hold no value.
};

// Errors: those of refs::RefReader.
absl::StatusOr<AllRefs> ReadAllRefs(storage::FileSystem& fs, const storage::StorePath& directory,
                                    ObjectFormat format);

// Gives each ref its `after` value in the repository of `git`, and runs no hook. Git does the
// writing, because only its locks keep out the Git of other programs.
//
// Errors, after which some refs may have changed: kFailedPrecondition if Git refuses, and those of
// objects::RunGit().
absl::Status WriteRefsWithGit(objects::GitCommand git, absl::Span<const CapturedRef> changes);

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_STAGING_BUSY_COPY_REFS_H_
