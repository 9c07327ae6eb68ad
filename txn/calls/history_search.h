// Ancestry and merge bases, by one rule: near commits are walked in this process, and Git, which
// has the commit-graph, is asked about the others. Use them inside TransactionParts::WithView().
// Private to txn/.
#ifndef REPOTXN_TXN_CALLS_HISTORY_SEARCH_H_
#define REPOTXN_TXN_CALLS_HISTORY_SEARCH_H_

#include <vector>

#include "txn/calls/transaction_parts.h"

namespace repotxn::txn {

// Reading this many commits takes about as long as starting Git.
inline constexpr size_t kNearCommitsMax = 512;

// RepositoryObjects::IsAncestor().
absl::StatusOr<bool> SearchAncestor(const TransactionParts& parts, const RepositoryId& id,
                                    ObjectView& view, const ObjectId& ancestor,
                                    const ObjectId& descendant);

// MergeBase() of two commits.
absl::StatusOr<std::vector<ObjectId>> SearchMergeBases(const TransactionParts& parts,
                                                       const RepositoryId& id, ObjectView& view,
                                                       const ObjectId& one, const ObjectId& other);

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_CALLS_HISTORY_SEARCH_H_
