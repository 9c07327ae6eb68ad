// The graph of alternates as one transaction sees it: its snapshot plus what it has staged.
// Private to txn/.
//
// Every edge that a method looks at is declared as read, so any decision made from the answers is
// validated at commit. Errors are those of the metadata store. Not thread-safe.
#ifndef REPOTXN_TXN_LINK_GRAPH_H_
#define REPOTXN_TXN_LINK_GRAPH_H_

#include <set>
#include <vector>

#include "absl/status/statusor.h"
#include "locks/derivation.h"
#include "storage/id128.h"
#include "txn/staging/active_transaction.h"

namespace repotxn::txn {

// LinkGraph::Pools() without the declared read.
absl::StatusOr<std::vector<RepositoryId>> PeekPools(const ActiveTransaction& txn,
                                                    const RepositoryId& id);

class LinkGraph {
 public:
  enum class Deleted : bool { kExclude, kInclude };

  // `txn` must outlive it.
  explicit LinkGraph(ActiveTransaction& txn) : txn_(txn) {}

  // What `id` borrows from directly, in the order of its alternates file.
  absl::StatusOr<std::vector<RepositoryId>> Pools(const RepositoryId& id);
  // `id` and all that it borrows from, nearest first.
  absl::StatusOr<std::vector<RepositoryId>> Chain(const RepositoryId& id);
  // The repositories that borrow from `pool` directly, and at any distance.
  absl::StatusOr<std::set<RepositoryId>> Members(const RepositoryId& pool, Deleted deleted);
  absl::StatusOr<std::set<RepositoryId>> Borrowers(const RepositoryId& pool, Deleted deleted);

  // Checks that `id` and its live borrowers can still be opened if `id` borrows from `pools`.
  // kFailedPrecondition: a cycle, or a limit of objects/read/alternates.h is exceeded.
  absl::Status CheckLimits(const RepositoryId& id, const std::vector<RepositoryId>& pools);
  // The same for a new repository that borrows from `pool`.
  absl::Status CheckNewBorrower(const RepositoryId& pool);

 private:
  struct Walk;
  absl::Status Descend(const RepositoryId& id, Walk* walk);

  ActiveTransaction& txn_;
};

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_LINK_GRAPH_H_
