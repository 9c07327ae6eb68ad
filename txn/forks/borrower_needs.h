// What borrowers of a repository need of objects that it would lose: private to txn/.
//
// Every object of a borrower counts, reachable or not, loose or packed, and every ref, at the transaction's snapshot. A
// borrower that is removed counts too: it may come back.
//
// Externally synchronised by the owner of the transaction.
#ifndef REPOTXN_TXN_BORROWER_NEEDS_H_
#define REPOTXN_TXN_BORROWER_NEEDS_H_

#include <map>
#include <set>
#include <vector>

#include "absl/status/status.h"
#include "objects/read/object_set.h"
#include "storage/id128.h"
#include "storage/object_id.h"
#include "txn/staging/active_transaction.h"
#include "txn/staging/object_looks.h"

namespace repotxn::txn {

struct BorrowerScan {
  // What one of these borrows from another of them is no need.
  std::set<RepositoryId> keepers = {};
  // Ignores the packs that the transaction removes. The caller must then scan the staged packs that replace them.
  bool skips_staged_removals = false;
  // For a copy: leaves out the parents of the borrowers' shallow commits, and declares those files as read. A prune keeps such
  // parents, because it would not notice a line that is dropped meanwhile.
  bool stops_at_shallow_commits = false;
};

// Adds to `tips`, sorted then and each once, what `borrowers` name of the objects in `offered` and have not themselves.
// `watched` gets what was looked at of each. The caller holds the repositories of `offered`.
absl::Status CollectNeedsOfBorrowers(ActiveTransaction& txn, const std::set<RepositoryId>& borrowers,
                                     const objects::ObjectSet& offered, const BorrowerScan& scan,
                                     std::map<RepositoryId, WatchedUser>* watched, std::vector<ObjectId>* tips);

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_BORROWER_NEEDS_H_
