#include "txn/staging/link_graph.h"

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"
#include "objects/read/alternates.h"
#include "storage/base/check.h"
#include "storage/status_macros.h"

namespace repotxn::txn {

struct LinkGraph::Walk {
  const RepositoryId& changed;
  const std::vector<RepositoryId>& changed_pools;
  std::vector<RepositoryId> path = {};
  std::set<RepositoryId> reached = {};
  int steps = 0;
};

absl::StatusOr<std::vector<RepositoryId>> PeekPools(const ActiveTransaction& txn,
                                                    const RepositoryId& id) {
  const StagedRepository* const staged = txn.Find(id);
  if (staged == nullptr) return txn.committed().AlternatesOf(id, txn.snapshot_lsn());
  if (staged->alternates) return *staged->alternates;
  if (staged->created) return std::vector<RepositoryId>();
  // An open repository remembers that it has no pool, which spares each read of an object a row.
  return txn.committed().AlternatesOf(staged->live.get(), txn.snapshot_lsn());
}

absl::StatusOr<std::vector<RepositoryId>> LinkGraph::Pools(const RepositoryId& id) {
  const StagedRepository* const staged = txn_.Find(id);
  const bool is_staged = staged != nullptr && (staged->alternates || staged->created);
  if (!is_staged && txn_.changes().alternates_read.insert(id).second)
    txn_.reads().files.push_back({id, "objects/info/alternates"});
  return PeekPools(txn_, id);
}

absl::StatusOr<std::vector<RepositoryId>> LinkGraph::Chain(const RepositoryId& id) {
  return locks::WalkChain(id, [this](const RepositoryId& each) { return Pools(each); });
}

absl::StatusOr<std::set<RepositoryId>> LinkGraph::Members(const RepositoryId& pool,
                                                          Deleted deleted) {
  txn_.reads().links_to_pools.push_back(pool);
  REPOTXN_ASSIGN_OR_RETURN(const std::vector<LinkRow> links,
                           txn_.committed().LinksTo(pool, txn_.snapshot_lsn()));
  std::set<RepositoryId> members;
  for (const LinkRow& link : links) {
    // A deleted repository is among the staged ones only if this transaction undeletes it.
    if (deleted == Deleted::kInclude || !link.member_is_removed ||
        txn_.Find(link.member) != nullptr)
      members.insert(link.member);
  }
  for (const auto& [id, staged] : txn_.changes().repositories) {
    if ((staged.is_removed && deleted == Deleted::kExclude) ||
        (staged.alternates && !absl::c_linear_search(*staged.alternates, pool))) {
      members.erase(id);
    } else if (staged.alternates) {
      members.insert(id);
    }
  }
  return members;
}

absl::StatusOr<std::set<RepositoryId>> LinkGraph::Borrowers(const RepositoryId& pool,
                                                            Deleted deleted) {
  std::set<RepositoryId> borrowers;
  std::vector<RepositoryId> queue = {pool};
  for (size_t i = 0; i < queue.size(); ++i) {
    REPOTXN_ASSIGN_OR_RETURN(const std::set<RepositoryId> members, Members(queue[i], deleted));
    for (const RepositoryId& member : members) {
      if (borrowers.insert(member).second) queue.push_back(member);
    }
  }
  return borrowers;
}

absl::Status LinkGraph::CheckLimits(const RepositoryId& id,
                                    const std::vector<RepositoryId>& pools) {
  if (REPOTXN_PLANT("check.chain_limits")) return absl::OkStatus();
  Walk own{id, pools};
  REPOTXN_RETURN_IF_ERROR(Descend(id, &own));
  REPOTXN_ASSIGN_OR_RETURN(const std::set<RepositoryId> borrowers,
                           Borrowers(id, Deleted::kExclude));
  for (const RepositoryId& borrower : borrowers) {
    Walk walk{id, pools};
    REPOTXN_RETURN_IF_ERROR(Descend(borrower, &walk));
  }
  return absl::OkStatus();
}

absl::Status LinkGraph::CheckNewBorrower(const RepositoryId& pool) {
  const RepositoryId unborn;
  const std::vector<RepositoryId> pools = {pool};
  Walk walk{unborn, pools};
  return Descend(unborn, &walk);
}

absl::Status LinkGraph::Descend(const RepositoryId& id, Walk* walk) {
  if (absl::c_linear_search(walk->path, id))
    return absl::FailedPreconditionError("repository would borrow from itself");
  if (std::ssize(walk->path) > objects::kAlternatesDepthMax) {
    return absl::FailedPreconditionError(
        absl::StrCat("chain of alternates would be too deep: expected at most ",
                     objects::kAlternatesDepthMax, " links"));
  }
  std::vector<RepositoryId> pools = walk->changed_pools;
  if (id != walk->changed) {
    REPOTXN_ASSIGN_OR_RETURN(pools, Pools(id));
  }
  walk->path.push_back(id);
  for (const RepositoryId& pool : pools) {
    walk->reached.insert(pool);
    if (std::ssize(walk->reached) > objects::kAlternatesCountMax ||
        ++walk->steps > objects::kAlternatesPathsMax) {
      return absl::FailedPreconditionError(
          absl::StrCat("repository would have too many alternates: expected at most ",
                       objects::kAlternatesCountMax, ", reached by at most ",
                       objects::kAlternatesPathsMax, " paths"));
    }
    REPOTXN_RETURN_IF_ERROR(Descend(pool, walk));
  }
  walk->path.pop_back();
  return absl::OkStatus();
}

}  // namespace repotxn::txn
