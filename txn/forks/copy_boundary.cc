#include "txn/forks/copy_boundary.h"

#include <iterator>
#include <map>
#include <set>
#include <utility>

#include "absl/algorithm/container.h"
#include "storage/base/check.h"
#include "storage/status_macros.h"
#include "txn/forks/borrowers_objects.h"
#include "txn/staging/link_graph.h"
#include "txn/staging/visible_objects.h"

namespace repotxn::txn {
namespace {

// A damaged file counts as empty, which can only make the copy larger.
absl::StatusOr<Boundary> ReadIntactBoundary(CommittedState& committed, StagedChanges* changes,
                                            const RepositoryId& id, ObjectFormat format) {
  auto listed = ReadBoundary(committed, changes, id, format);
  return absl::IsDataLoss(listed.status()) ? Boundary() : listed;
}

// The commit with those of its parents that `lookup` has. An absent commit has none.
absl::StatusOr<CopyBoundary::Crossing> LookBehind(objects::ObjectLookup& lookup,
                                                  const ObjectId& commit) {
  CopyBoundary::Crossing crossing{commit, {}};
  const auto parents = lookup.CommitParents(commit);
  if (absl::IsNotFound(parents.status()) || absl::IsFailedPrecondition(parents.status()))
    return crossing;
  REPOTXN_RETURN_IF_ERROR(parents.status());
  for (const ObjectId& parent : *parents) {
    REPOTXN_ASSIGN_OR_RETURN(const bool exists, lookup.Exists(parent));
    if (exists) crossing.parents.push_back(parent);
    crossing.is_whole &= exists;
  }
  return crossing;
}

}  // namespace

absl::StatusOr<CopyBoundary> FindCopyBoundary(CommittedState& committed,
                                              TransactionValidator& validator,
                                              StagedChanges* changes,
                                              const StagedRepository& repository) {
  const ObjectFormat format = repository.format();
  CopyBoundary boundary;
  REPOTXN_ASSIGN_OR_RETURN(boundary.cuts, ReadBoundary(committed, changes, repository.id, format));
  if (boundary.cuts.empty()) return boundary;
  REPOTXN_ASSIGN_OR_RETURN(
      const auto borrowers,
      LinkGraph(committed, changes).Borrowers(repository.id, LinkGraph::Deleted::kInclude));
  REPOTXN_ASSIGN_OR_RETURN(const auto lookup, ObjectsOf(committed, changes, repository));
  REPOTXN_DCHECK(lookup != nullptr);

  std::map<ObjectId, CopyBoundary::Crossing> unlisted;
  std::set<ObjectId> needed;
  for (const RepositoryId& borrower : borrowers) {
    REPOTXN_ASSIGN_OR_RETURN(const Boundary listed,
                             ReadIntactBoundary(committed, changes, borrower, format));
    std::vector<ObjectId> parents;
    for (const ObjectId& commit : boundary.cuts) {
      if (listed.contains(commit)) continue;
      if (!unlisted.contains(commit)) {
        REPOTXN_ASSIGN_OR_RETURN(unlisted[commit], LookBehind(*lookup, commit));
      }
      absl::c_copy(unlisted[commit].parents, std::back_inserter(parents));
    }
    // A borrower that was deepened has the parents itself.
    REPOTXN_RETURN_IF_ERROR(
        DropObjectsOfBorrowers(committed, validator, changes, borrowers, borrower, &parents));
    needed.insert(parents.begin(), parents.end());
  }
  for (auto& [commit, crossing] : unlisted) {
    std::erase_if(crossing.parents, [&](const ObjectId& oid) { return !needed.contains(oid); });
    if (crossing.parents.empty()) continue;
    boundary.cuts.erase(commit);
    boundary.crossings.push_back(std::move(crossing));
  }
  return boundary;
}

absl::StatusOr<Boundary> CommonBoundary(CommittedState& committed, StagedChanges* changes,
                                        const RepositoryId& id, ObjectFormat format) {
  REPOTXN_ASSIGN_OR_RETURN(Boundary common, ReadIntactBoundary(committed, changes, id, format));
  if (common.empty()) return common;
  REPOTXN_ASSIGN_OR_RETURN(
      const auto borrowers,
      LinkGraph(committed, changes).Borrowers(id, LinkGraph::Deleted::kInclude));
  for (const RepositoryId& borrower : borrowers) {
    REPOTXN_ASSIGN_OR_RETURN(const Boundary listed,
                             ReadIntactBoundary(committed, changes, borrower, format));
    std::erase_if(common, [&](const ObjectId& oid) { return !listed.contains(oid); });
  }
  return common;
}

}  // namespace repotxn::txn
