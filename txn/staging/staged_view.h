// Makes a private copy of a repository show what a transaction sees: its snapshot, and over that
// its staged refs, files, objects and links. Private to txn/. Not thread-safe.
//
// Files are replaced and never written in place, so the copy may consist of hard links. Errors are
// those of the file system and of reading the repository, and may leave a partial result.
#ifndef REPOTXN_TXN_STAGING_STAGED_VIEW_H_
#define REPOTXN_TXN_STAGING_STAGED_VIEW_H_

#include <memory>

#include "absl/status/statusor.h"
#include "refs/ref_image.h"
#include "txn/capture.h"
#include "txn/directory_state.h"
#include "txn/staging/active_transaction.h"

namespace repotxn::txn {

struct LinkedCopy {
  storage::StorePath directory;
  std::shared_ptr<const refs::RefImage> refs;
  // Whether it may show entries that came after the transaction's snapshot.
  bool is_ahead = false;
};

// `staged_refs` are those of `repository`. Returns the refs that the copy has afterwards.
absl::StatusOr<std::shared_ptr<const refs::RefImage>> ShowRefsAndFiles(
    ActiveTransaction& txn, const StagedRepository& repository, const LinkedCopy& copy,
    const RefValues& staged_refs);

// Whether objects or links are staged anywhere. If not, a copy needs only its live repository's
// object directory.
bool HasStagedObjects(const StagedChanges& changes);

// Makes `directory` borrow all that the transaction sees in repository `id`, except for pending
// objects. Declares the links as read.
absl::Status ShowObjects(ActiveTransaction& txn, const RepositoryId& id,
                         const storage::StorePath& directory);

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_STAGING_STAGED_VIEW_H_
