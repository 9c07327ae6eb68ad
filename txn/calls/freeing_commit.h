// Tells the commits that a full disk accepts. Private to txn/. Thread-safe.
#ifndef REPOTXN_TXN_CALLS_FREEING_COMMIT_H_
#define REPOTXN_TXN_CALLS_FREEING_COMMIT_H_

#include "txn/staging/active_transaction.h"

namespace repotxn::txn {

// Whether the changes only lead to more free space: they delete, rewrite packs, or move a branch
// back to an ancestor. None of that can be repeated without end. May walk the history.
bool OnlyFreesSpace(ActiveTransaction& txn);

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_CALLS_FREEING_COMMIT_H_
