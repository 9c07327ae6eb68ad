// Works out which of the repositories that are being adopted borrow from which.
//
// A lender must never be adopted without its borrowers, because housekeeping would prune the
// objects that only they need. So the alternates of every repository in the tree count, including
// those that are refused or are not being adopted, and a path that went stale when the tree was
// moved is matched against the tree by its last components. The survey then checks that the match
// completes the borrower's history.
//
// Thread-safe (no state).
#ifndef REPOTXN_TXN_MAINTENANCE_ADOPTION_LINKS_H_
#define REPOTXN_TXN_MAINTENANCE_ADOPTION_LINKS_H_

#include <vector>

#include "services/intake/adoptee.h"
#include "services/intake/repository_finder.h"
#include "storage/file_system.h"

namespace repotxn::txn {

// Sets the lenders of each adoptee, and refuses those that cannot move without breaking a link or
// taking another repository along. `neighbours` is the tree around them. Returns the groups that
// must be adopted together, ordered by their first members.
std::vector<std::vector<Adoptee*>> LinkAdoptees(storage::FileSystem& fs,
                                                const RepositoryTree& neighbours,
                                                std::vector<Adoptee>* adoptees);

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_MAINTENANCE_ADOPTION_LINKS_H_
