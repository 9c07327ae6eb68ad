#include "txn/staging/shallow_rules.h"

#include <algorithm>
#include <iterator>
#include <map>
#include <set>
#include <vector>

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "objects/read/object_links.h"
#include "objects/read/object_set.h"
#include "storage/base/check.h"
#include "storage/status_macros.h"
#include "txn/staging/link_graph.h"
#include "txn/staging/live_objects.h"
#include "txn/staging/transaction_internal.h"
#include "txn/staging/visible_objects.h"

namespace repotxn::txn {
namespace {

// The union over `pools` and all that they borrow from.
absl::StatusOr<Boundary> ReadBorrowedBoundary(ActiveTransaction& txn,
                                              const std::vector<RepositoryId>& pools,
                                              ObjectFormat format) {
  Boundary all;
  for (const RepositoryId& pool : pools) {
    REPOTXN_ASSIGN_OR_RETURN(const auto chain, LinkGraph(txn).Chain(pool));
    for (const RepositoryId& id : chain) {
      REPOTXN_ASSIGN_OR_RETURN(Boundary commits, ReadBoundary(txn, id, format));
      all.merge(commits);
    }
  }
  return all;
}

struct IncompleteCommits {
  Boundary absent;
  Boundary lacking_parents;
  Boundary not_commits;
  // The other commits, and their parents.
  std::map<ObjectId, std::vector<ObjectId>> whole;
};

// Makes the parents of `commits` stay until the commit, and through an unlink. An unlink copies the
// history behind them, so call this only once the change is certain to be staged.
void KeepParents(const std::map<ObjectId, std::vector<ObjectId>>& commits,
                 StagedRepository* repository) {
  for (const auto& [commit, parents] : commits)
    absl::c_copy(parents, std::back_inserter(repository->needed_objects));
}

// Examines the `commits` that are not in `except`.
absl::StatusOr<IncompleteCommits> FindIncomplete(ActiveTransaction& txn,
                                                 const StagedRepository* repository,
                                                 Boundary commits, const Boundary& except) {
  std::erase_if(commits, [&except](const ObjectId& oid) { return except.contains(oid); });
  IncompleteCommits found;
  if (commits.empty()) return found;
  REPOTXN_RETURN_IF_ERROR(LinkGraph(txn).Chain(repository->id).status());
  REPOTXN_ASSIGN_OR_RETURN(const auto lookup, ObjectsOf(txn, *repository));
  for (const ObjectId& commit : commits) {
    const auto parents =
        lookup != nullptr ? lookup->CommitParents(commit) : absl::NotFoundError("");
    if (absl::IsNotFound(parents.status()) || absl::IsFailedPrecondition(parents.status())) {
      (absl::IsNotFound(parents.status()) ? found.absent : found.not_commits).insert(commit);
      continue;
    }
    REPOTXN_RETURN_IF_ERROR(parents.status());
    for (const ObjectId& parent : *parents) {
      REPOTXN_ASSIGN_OR_RETURN(const bool exists, lookup->Exists(parent));
      if (!exists) found.lacking_parents.insert(commit);
    }
    if (!found.lacking_parents.contains(commit)) found.whole.emplace(commit, *parents);
  }
  return found;
}

absl::Status RequireNoneCut(const Boundary& cut, absl::string_view whose) {
  if (cut.empty()) return absl::OkStatus();
  return absl::FailedPreconditionError(
      absl::StrCat("the parents of shallow commit ", cut.begin()->ToHex(),
                   " are missing: expected the commit in the shallow file of ", whose));
}

// Sorted. Skips the `commits` that the repository cannot see.
absl::StatusOr<std::vector<ObjectId>> ParentsOfBoundary(ActiveTransaction& txn,
                                                        const StagedRepository& repository,
                                                        const Boundary& commits) {
  if (commits.empty()) return std::vector<ObjectId>();
  REPOTXN_ASSIGN_OR_RETURN(const auto lookup, ObjectsOf(txn, repository));
  if (lookup == nullptr) return std::vector<ObjectId>();
  std::set<ObjectId> all;
  for (const ObjectId& commit : commits) {
    const auto parents = lookup->CommitParents(commit);
    if (absl::IsNotFound(parents.status()) || absl::IsFailedPrecondition(parents.status()))
      continue;
    REPOTXN_RETURN_IF_ERROR(parents.status());
    all.insert(parents->begin(), parents->end());
  }
  return std::vector<ObjectId>(all.begin(), all.end());
}

// Checks the `commits` that `pool` lists and that are not in `own`, the member's list.
absl::Status RequireParentsHeld(ActiveTransaction& txn, const StagedRepository& member,
                                const RepositoryId& pool, const Boundary& commits,
                                const Boundary& own) {
  REPOTXN_ASSIGN_OR_RETURN(Boundary exposed, ReadBoundary(txn, pool, member.format()));
  std::erase_if(exposed,
                [&](const ObjectId& oid) { return !commits.contains(oid) || own.contains(oid); });
  REPOTXN_ASSIGN_OR_RETURN(const auto parents, ParentsOfBoundary(txn, member, exposed));
  if (parents.empty()) return absl::OkStatus();
  // A concurrent repack may give the parents up.
  AddReadsOfUses(member.id, &txn.reads());
  REPOTXN_RETURN_IF_ERROR(HoldPacksOf(txn, {member.id, pool}));
  REPOTXN_ASSIGN_OR_RETURN(const auto directories, ObjectDirectories(txn, {member.id, pool}));
  REPOTXN_ASSIGN_OR_RETURN(
      const auto held,
      objects::ObjectSet::Open(txn.fs(), directories, member.format(), PacksInTransaction(txn)));
  for (const ObjectId& parent : parents) {
    REPOTXN_ASSIGN_OR_RETURN(const bool is_held, held->Holds(parent));
    if (is_held) continue;
    return absl::FailedPreconditionError(absl::StrCat(
        "parent ", parent.ToHex(), " of a shallow commit of pool ", pool.ToHex(),
        " is only in another pool: expected the borrower to hold the parent itself, or to list the "
        "commit in its shallow file"));
  }
  return absl::OkStatus();
}

// Checks the commits that are in `before` and not in `after`.
absl::StatusOr<IncompleteCommits> CheckUnlisted(ActiveTransaction& txn,
                                                const StagedRepository* repository,
                                                const Boundary& before, const Boundary& after) {
  if (std::includes(after.begin(), after.end(), before.begin(), before.end()))
    return IncompleteCommits();
  REPOTXN_ASSIGN_OR_RETURN(IncompleteCommits unlisted,
                           FindIncomplete(txn, repository, before, after));
  REPOTXN_RETURN_IF_ERROR(RequireNoneCut(unlisted.lacking_parents, "the repository"));
  REPOTXN_ASSIGN_OR_RETURN(const auto pools, LinkGraph(txn).Pools(repository->id));
  for (const RepositoryId& pool : pools)
    REPOTXN_RETURN_IF_ERROR(RequireParentsHeld(txn, *repository, pool, before, after));
  if (unlisted.absent.empty()) return unlisted;
  // An absent commit may still arrive without parents: by a concurrent push, or in a pool that
  // lists it.
  AddReadsOfUses(repository->id, &txn.reads());
  REPOTXN_ASSIGN_OR_RETURN(const Boundary borrowed,
                           ReadBorrowedBoundary(txn, pools, repository->format()));
  std::erase_if(unlisted.absent,
                [&borrowed](const ObjectId& oid) { return !borrowed.contains(oid); });
  REPOTXN_RETURN_IF_ERROR(RequireNoneCut(unlisted.absent, "the repository"));
  return unlisted;
}

// Checks the commits that are in `after` and not in `before`.
absl::StatusOr<IncompleteCommits> CheckListed(ActiveTransaction& txn,
                                              const StagedRepository* repository,
                                              const Boundary& before, const Boundary& after) {
  REPOTXN_ASSIGN_OR_RETURN(IncompleteCommits added, FindIncomplete(txn, repository, after, before));
  if (!added.not_commits.empty()) {
    return absl::FailedPreconditionError(absl::StrCat(
        "shallow lists object ", added.not_commits.begin()->ToHex(), ": expected a commit"));
  }
  added.lacking_parents.merge(added.absent);
  if (added.lacking_parents.empty()) return added;
  REPOTXN_ASSIGN_OR_RETURN(const auto borrowers,
                           LinkGraph(txn).Borrowers(repository->id, LinkGraph::Deleted::kInclude));
  for (const RepositoryId& borrower : borrowers) {
    REPOTXN_ASSIGN_OR_RETURN(const Boundary listed,
                             ReadBoundary(txn, borrower, repository->format()));
    Boundary cut = added.lacking_parents;
    std::erase_if(cut, [&listed](const ObjectId& oid) { return listed.contains(oid); });
    REPOTXN_RETURN_IF_ERROR(RequireNoneCut(cut, absl::StrCat("borrower ", borrower.ToHex())));
  }
  return added;
}

}  // namespace

Boundary ParseBoundary(absl::string_view content, ObjectFormat format) {
  Boundary commits;
  for (absl::string_view line : absl::StrSplit(content, '\n', absl::SkipEmpty())) {
    if (const auto oid = ObjectId::FromHex(line, format); oid.ok()) commits.insert(*oid);
  }
  return commits;
}

absl::StatusOr<Boundary> ReadBoundary(ActiveTransaction& txn, const RepositoryId& id,
                                      ObjectFormat format) {
  REPOTXN_ASSIGN_OR_RETURN(const std::string content, ReadContentOrEmpty(txn, id, "shallow"));
  return ParseBoundary(content, format);
}

absl::StatusOr<Boundary> ReadCommittedBoundary(RepositoryState& repository, wal::Lsn at) {
  REPOTXN_ASSIGN_OR_RETURN(const FileState file, repository.ReadFile("shallow", at));
  return file.content != nullptr ? ParseBoundary(*file.content, repository.format()) : Boundary();
}

std::optional<Boundary> StagedBoundary(const StagedRepository& repository) {
  const auto file = repository.files.find("shallow");
  if (file == repository.files.end()) return std::nullopt;
  const auto& content = file->second.content;
  return content != nullptr ? ParseBoundary(*content, repository.format()) : Boundary();
}

absl::Status CheckShallowChange(ActiveTransaction& txn, StagedRepository* repository,
                                absl::string_view content) {
  const ObjectFormat format = repository->format();
  const Boundary after = ParseBoundary(content, format);
  REPOTXN_ASSIGN_OR_RETURN(const Boundary before, ReadBoundary(txn, repository->id, format));
  REPOTXN_ASSIGN_OR_RETURN(const IncompleteCommits unlisted,
                           CheckUnlisted(txn, repository, before, after));
  REPOTXN_ASSIGN_OR_RETURN(const IncompleteCommits listed,
                           CheckListed(txn, repository, before, after));
  KeepParents(unlisted.whole, repository);
  // A borrower may rely on these parents, so no rival may prune them. But they are only lookups,
  // because an unlink of this transaction finds out by itself whether one does.
  for (const auto& [commit, parents] : listed.whole)
    absl::c_copy(parents, std::back_inserter(repository->found_objects));
  return absl::OkStatus();
}

absl::Status CheckShallowFork(ActiveTransaction& txn, const StagedRepository& source,
                              StagedRepository* fork) {
  REPOTXN_DCHECK(source.live != nullptr && fork->alternates);
  const std::optional<Boundary> copied = StagedBoundary(source);
  if (!copied) return absl::OkStatus();
  REPOTXN_ASSIGN_OR_RETURN(const Boundary before,
                           ReadCommittedBoundary(*source.live, txn.snapshot_lsn()));
  REPOTXN_ASSIGN_OR_RETURN(const IncompleteCommits unlisted,
                           CheckUnlisted(txn, fork, before, *copied));
  KeepParents(unlisted.whole, fork);
  return absl::OkStatus();
}

absl::Status CheckShallowLink(ActiveTransaction& txn, StagedRepository* member,
                              const RepositoryId& pool) {
  REPOTXN_ASSIGN_OR_RETURN(const Boundary borrowed,
                           ReadBorrowedBoundary(txn, {pool}, member->format()));
  if (borrowed.empty()) return absl::OkStatus();
  // The member's borrowers need no check: they already account for what the member lists.
  REPOTXN_ASSIGN_OR_RETURN(const Boundary own, ReadBoundary(txn, member->id, member->format()));
  REPOTXN_ASSIGN_OR_RETURN(IncompleteCommits found, FindIncomplete(txn, member, borrowed, own));
  found.lacking_parents.merge(found.absent);
  REPOTXN_RETURN_IF_ERROR(RequireNoneCut(found.lacking_parents, "the borrower"));
  REPOTXN_RETURN_IF_ERROR(RequireParentsHeld(txn, *member, pool, borrowed, own));
  KeepParents(found.whole, member);
  return absl::OkStatus();
}

absl::Status CheckShallowPack(ActiveTransaction& txn, StagedRepository* repository) {
  const StagedObjects& pack = *repository->objects;
  // Without a directory it was indexed in this process, which accepts no missing parent.
  if (!pack.is_directory_made()) return absl::OkStatus();
  REPOTXN_ASSIGN_OR_RETURN(const objects::ShallowCommits assumed,
                           objects::ReadShallow(txn.fs(), pack.directory(), pack.format()));
  if (assumed.empty()) return absl::OkStatus();
  REPOTXN_ASSIGN_OR_RETURN(const Boundary own, ReadBoundary(txn, repository->id, pack.format()));
  REPOTXN_ASSIGN_OR_RETURN(
      const IncompleteCommits found,
      FindIncomplete(txn, repository, Boundary(assumed.begin(), assumed.end()), own));
  REPOTXN_RETURN_IF_ERROR(RequireNoneCut(found.lacking_parents, "the repository"));
  KeepParents(found.whole, repository);
  return absl::OkStatus();
}

absl::StatusOr<std::vector<ObjectId>> ParentsOfShallowCommits(ActiveTransaction& txn,
                                                              const StagedRepository& repository) {
  REPOTXN_ASSIGN_OR_RETURN(const Boundary listed,
                           ReadBorrowedBoundary(txn, {repository.id}, repository.format()));
  return ParentsOfBoundary(txn, repository, listed);
}

absl::StatusOr<std::vector<ObjectId>> ParentsOfUnlistedCommits(
    ActiveTransaction& txn, const StagedRepository& repository,
    const std::set<RepositoryId>& borrowers) {
  const ObjectFormat format = repository.format();
  REPOTXN_ASSIGN_OR_RETURN(Boundary unlisted, ReadBorrowedBoundary(txn, {repository.id}, format));
  REPOTXN_ASSIGN_OR_RETURN(Boundary listed_by_all, ReadBoundary(txn, repository.id, format));
  // A borrower that comes meanwhile may list none of them, and names nothing that would show it.
  txn.reads().links_to_pools.push_back(repository.id);
  for (const RepositoryId& borrower : borrowers) {
    txn.reads().links_to_pools.push_back(borrower);
    REPOTXN_ASSIGN_OR_RETURN(const Boundary listed, ReadBoundary(txn, borrower, format));
    std::erase_if(listed_by_all, [&](const ObjectId& oid) { return !listed.contains(oid); });
  }
  std::erase_if(unlisted, [&](const ObjectId& oid) { return listed_by_all.contains(oid); });
  return ParentsOfBoundary(txn, repository, unlisted);
}

absl::StatusOr<std::optional<std::string>> ShallowWithoutStaleLines(ActiveTransaction& txn,
                                                                    const RepositoryId& id) {
  REPOTXN_ASSIGN_OR_RETURN(const StagedRepository* const repository, txn.Touch(id));
  REPOTXN_ASSIGN_OR_RETURN(const Boundary own, ReadBoundary(txn, id, repository->format()));
  if (own.empty()) return std::nullopt;
  REPOTXN_ASSIGN_OR_RETURN(const auto pools, LinkGraph(txn).Pools(id));
  REPOTXN_ASSIGN_OR_RETURN(const Boundary borrowed,
                           ReadBorrowedBoundary(txn, pools, repository->format()));
  REPOTXN_ASSIGN_OR_RETURN(const auto lookup, ObjectsOf(txn, *repository));
  if (lookup == nullptr) return std::nullopt;
  std::string content;
  bool has_stale = false;
  for (const ObjectId& commit : own) {
    REPOTXN_ASSIGN_OR_RETURN(const bool exists, lookup->Exists(commit));
    if (exists || borrowed.contains(commit)) {
      absl::StrAppend(&content, commit.ToHex(), "\n");
    } else {
      has_stale = true;
    }
  }
  return has_stale ? std::optional(std::move(content)) : std::nullopt;
}

}  // namespace repotxn::txn
