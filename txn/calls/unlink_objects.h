// Copies the objects that a repository must own before it stops borrowing. Private to txn/.
#ifndef REPOTXN_TXN_UNLINK_OBJECTS_H_
#define REPOTXN_TXN_UNLINK_OBJECTS_H_

#include "absl/status/status.h"
#include "txn/staging/active_transaction.h"

namespace repotxn::txn {

// Stages a pack for `member` with every object that it or its borrowers use, in committed or staged
// state, and would lose without the link to `pool`. Runs Git. Stages nothing on error.
//
// If `pool` is that of a network, this also removes the member's copies of its objects, unless they
// are in use or the ref history leads to them.
absl::Status StageBorrowedObjects(ActiveTransaction& txn, StagedRepository* member,
                                  const RepositoryId& pool);

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_UNLINK_OBJECTS_H_
