// What borrowers of a repository need of objects that it would lose: private to txn/.
//
// Every object of a borrower counts, reachable or not, loose or packed, and every ref, at the transaction's snapshot. A
// borrower that is removed counts too: it may come back. Where a borrower's history is cut (`shallow`) may change, so parents
// are taken for links all the same.
//
// Externally synchronised by the owner of the transaction.
#ifndef REPOTXN_TXN_BORROWER_NEEDS_H_
#define REPOTXN_TXN_BORROWER_NEEDS_H_

#include <map>
#include <vector>

#include "absl/status/status.h"
#include "storage/base/store_path.h"
#include "storage/id128.h"
#include "storage/object_id.h"
#include "txn/staging/object_looks.h"
#include "txn/staging/object_stager.h"
#include "txn/staging/staged_changes.h"
#include "txn/staging/transaction_validator.h"
#include "txn/state/committed_state.h"

namespace repotxn::txn {

// Adds to `tips`, sorted then and each once, what `borrowers` name of the objects in
// `directories` (…/objects) and have not themselves. `watched` gets what was looked at of each.
// The caller holds the repositories of `directories`. What one of `keepers` borrows from another of them is left out too.
// `skips_staged_removals` ignores the packs that the transaction removes. The caller must then scan the staged packs that replace them.
absl::Status CollectNeedsOfBorrowers(CommittedState& committed, TransactionValidator& validator, ObjectStager& stager,
                                     StagedChanges* changes, const std::set<RepositoryId>& borrowers,
                                     ObjectFormat format, const std::vector<storage::StorePath>& directories,
                                     std::map<RepositoryId, WatchedUser>* watched, std::vector<ObjectId>* tips,
                                     const std::set<RepositoryId>& keepers = {}, bool skips_staged_removals = false);

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_BORROWER_NEEDS_H_
