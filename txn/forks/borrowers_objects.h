// Tells what the borrowers of a repository would still have if it lost its pools. The repository
// must not copy such an object for them, because it would then serve it. Private to txn/. Not
// thread-safe.
#ifndef REPOTXN_TXN_FORKS_BORROWERS_OBJECTS_H_
#define REPOTXN_TXN_FORKS_BORROWERS_OBJECTS_H_

#include <set>
#include <vector>

#include "absl/status/status.h"
#include "txn/staging/active_transaction.h"

namespace repotxn::txn {

// Holds the packs of one borrower. Borrowers are held one at a time, because together they may
// exceed the disk. With a bucket the snapshot may advance.
absl::StatusOr<FileHold> HoldBorrower(ActiveTransaction& txn, const RepositoryId& id);

// Removes from `objects` those that `user` has itself, or borrows from one of `borrowers`, as the
// transaction leaves their packs and links. Does nothing unless `user` is among `borrowers`.
// Declares the packs and links that it relies on as read. With a bucket the snapshot may advance.
absl::Status DropObjectsOfBorrowers(ActiveTransaction& txn, const std::set<RepositoryId>& borrowers,
                                    const RepositoryId& user, std::vector<ObjectId>* objects);

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_FORKS_BORROWERS_OBJECTS_H_
