// Finds what repositories use of the alternates that they are about to lose. Private to txn/. Not
// thread-safe.
#ifndef REPOTXN_TXN_FORKS_USED_OBJECTS_H_
#define REPOTXN_TXN_FORKS_USED_OBJECTS_H_

#include <set>

#include "absl/status/statusor.h"
#include "txn/forks/copy_boundary.h"
#include "txn/forks/linked_objects.h"
#include "txn/history/history_table.h"

namespace repotxn::txn {

// The committed objects of `request.from` that `request.except` lack, and that the committed refs,
// objects or ref history of `users` lead to. Those of them that are `borrowers` do not lead to what
// they have among themselves. A null `history` adds nothing. The walk ends at `boundary`.
// The snapshot may advance. kDataLoss: one is damaged.
absl::StatusOr<UsedObjects> FindUsedObjects(ActiveTransaction& txn, const HistoryTable* history,
                                            const std::set<RepositoryId>& users,
                                            const std::set<RepositoryId>& borrowers,
                                            const CopyBoundary& boundary,
                                            const LinkedObjects& request, ObjectFormat format);

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_FORKS_USED_OBJECTS_H_
