#include "txn/forks/copy_boundary.h"

#include <iterator>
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
absl::StatusOr<Boundary> ReadIntactBoundary(ActiveTransaction& txn, const RepositoryId& id,
                                            ObjectFormat format) {
  auto listed = ReadBoundary(txn, id, format);
  return absl::IsDataLoss(listed.status()) ? Boundary() : listed;
}

struct VisibleParents {
  std::vector<ObjectId> ids;
  bool are_all = true;
};

// A commit that `lookup` lacks has none.
absl::StatusOr<VisibleParents> LookBehind(objects::ObjectLookup& lookup, const ObjectId& commit) {
  VisibleParents visible;
  const auto parents = lookup.CommitParents(commit);
  if (absl::IsNotFound(parents.status()) || absl::IsFailedPrecondition(parents.status()))
    return visible;
  REPOTXN_RETURN_IF_ERROR(parents.status());
  for (const ObjectId& parent : *parents) {
    REPOTXN_ASSIGN_OR_RETURN(const bool exists, lookup.Exists(parent));
    if (exists) visible.ids.push_back(parent);
    visible.are_all &= exists;
  }
  return visible;
}

}  // namespace

absl::StatusOr<CutParents> CutParents::Read(ActiveTransaction& txn, const RepositoryId& id,
                                            ObjectFormat format) {
  CutParents read;
  read.id_ = id;
  read.format_ = format;
  REPOTXN_ASSIGN_OR_RETURN(read.cuts_, ReadIntactBoundary(txn, id, format));
  return read;
}

absl::Span<const ObjectId> CutParents::HoldBack(const ObjectId& oid, objects::ObjectType type,
                                                absl::Span<const ObjectId> links) {
  if (type != objects::ObjectType::kCommit || !cuts_.contains(oid)) return links;
  // The tree is the first link of a commit.
  HoldBack(oid, links.subspan(1));
  return links.first(1);
}

void CutParents::HoldBack(const ObjectId& commit, absl::Span<const ObjectId> parents) {
  REPOTXN_DCHECK(cuts_.contains(commit));
  if (!parents.empty()) parents_[commit].assign(parents.begin(), parents.end());
}

absl::StatusOr<std::set<ObjectId>> CutParents::Needed(ActiveTransaction& txn) const {
  std::set<ObjectId> needed;
  if (cuts_.empty()) return needed;
  REPOTXN_ASSIGN_OR_RETURN(const auto borrowers,
                           LinkGraph(txn).Borrowers(id_, LinkGraph::Deleted::kInclude));
  for (const RepositoryId& borrower : borrowers) {
    // This is read even if no parent is in sight. The pool may get one meanwhile, and the borrower
    // can then drop its line.
    REPOTXN_ASSIGN_OR_RETURN(const Boundary listed, ReadIntactBoundary(txn, borrower, format_));
    std::vector<ObjectId> wanted;
    for (const auto& [commit, parents] : parents_) {
      if (!listed.contains(commit)) absl::c_copy(parents, std::back_inserter(wanted));
    }
    // A borrower that was deepened has the parents itself.
    REPOTXN_RETURN_IF_ERROR(DropObjectsOfBorrowers(txn, borrowers, borrower, &wanted));
    needed.insert(wanted.begin(), wanted.end());
  }
  return needed;
}

absl::StatusOr<CopyBoundary> FindCopyBoundary(ActiveTransaction& txn,
                                              const StagedRepository& repository) {
  REPOTXN_ASSIGN_OR_RETURN(CutParents behind,
                           CutParents::Read(txn, repository.id, repository.format()));
  CopyBoundary boundary{behind.cuts(), {}, {}};
  if (boundary.cuts.empty()) return boundary;
  REPOTXN_ASSIGN_OR_RETURN(const auto members,
                           LinkGraph(txn).Members(repository.id, LinkGraph::Deleted::kInclude));
  if (members.empty()) return boundary;
  REPOTXN_ASSIGN_OR_RETURN(const auto lookup, ObjectsOf(txn, repository));
  REPOTXN_DCHECK(lookup != nullptr);
  std::map<ObjectId, VisibleParents> all;
  for (const ObjectId& commit : boundary.cuts) {
    REPOTXN_RETURN_IF_ERROR(txn.limit().Check());
    REPOTXN_ASSIGN_OR_RETURN(all[commit], LookBehind(*lookup, commit));
    behind.HoldBack(commit, all[commit].ids);
  }
  REPOTXN_ASSIGN_OR_RETURN(const auto needed, behind.Needed(txn));
  for (auto& [commit, parents] : all) {
    const auto is_unneeded = [&](const ObjectId& oid) { return !needed.contains(oid); };
    if (std::erase_if(parents.ids, is_unneeded) == 0 && parents.are_all && !parents.ids.empty()) {
      boundary.cuts.erase(commit);
      boundary.crossings.emplace(commit, std::move(parents.ids));
    } else {
      absl::c_copy(parents.ids, std::back_inserter(boundary.roots));
    }
  }
  return boundary;
}

}  // namespace repotxn::txn
