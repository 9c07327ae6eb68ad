// Keeps Git from seeing the objects that a repository has lost. Private to txn/.
//
// A removed pack stays in its directory for older readers. Git neither fetches nor writes an object
// that it finds there, and the store would then refuse whatever names that object. While there is
// such a pack, a copy in which Git writes therefore gets hard links to the other packs instead of
// alternates. That costs a link for each of their files, and Git has to do without derived files.
// The links are in the copy's own object directory, so that a local clone takes them along.
//
// Nothing here is durable. Thread-safe.
#ifndef REPOTXN_TXN_APPLY_LENT_PACKS_H_
#define REPOTXN_TXN_APPLY_LENT_PACKS_H_

#include <vector>

#include "absl/status/status.h"
#include "txn/state/committed_state.h"

namespace repotxn::txn {

// The paths of the links begin with this, which tells them from the packs that Git writes.
inline constexpr absl::string_view kLentPackPrefix = "objects/pack/lent-";

struct PackLoan {
  storage::StorePath copy;
  ObjectFormat format = ObjectFormat::kSha1;
  // All object directories that the copy reaches, live or staged. No alternates are followed.
  std::vector<storage::StorePath> directories;
  // Packs that were removed up to here are hidden. The caller holds the files of this LSN until the
  // copy is gone, since an expunge must not report success while a link still has the object.
  wal::Lsn at;
  // The transaction has staged an unlink or a prune, which the directories do not show yet.
  bool has_staged_loss = false;
  // The `.pack` files that it removes, which are hidden too.
  std::vector<storage::StorePath> left_packs = {};
};

// Leaves the copy alone if no lost object is on the disk and no loss is staged. Errors are those
// of the file system.
absl::Status LendPacksIfNeeded(CommittedState& committed, const PackLoan& loan);

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_APPLY_LENT_PACKS_H_
