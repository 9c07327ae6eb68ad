#include "txn/staging/unlink_objects.h"

#include <map>
#include <set>
#include <utility>

#include "absl/algorithm/container.h"
#include "objects/read/alternates.h"
#include "objects/read/object_set.h"
#include "objects/read/pack_links.h"
#include "objects/read/pack_list.h"
#include "objects/repack/borrowed_objects.h"
#include "storage/base/check.h"
#include "storage/status_macros.h"
#include "txn/staging/borrower_needs.h"
#include "txn/staging/delta_records.h"
#include "txn/staging/link_graph.h"
#include "txn/staging/live_objects.h"
#include "txn/staging/long_step.h"
#include "txn/staging/object_stager.h"
#include "txn/staging/shallow_rules.h"
#include "txn/staging/transaction_validator.h"
#include "txn/staging/visible_objects.h"
#include "txn/staging/written_packs.h"
#include "txn/state/committed_state.h"

namespace repotxn::txn {
namespace {

// Adds the objects of `lost` that the staged refs, packs and lookups of `user` name.
absl::Status AddStagedUses(storage::FileSystem& fs, const StagedRepository& user,
                           const objects::ObjectSet& lost, std::set<ObjectId>* uses) {
  if (REPOTXN_PLANT("check.unlink_staged_uses")) return absl::OkStatus();
  const auto add = [&](absl::Span<const ObjectId> ids) -> absl::Status {
    for (const ObjectId& oid : ids) {
      REPOTXN_ASSIGN_OR_RETURN(const bool is_lost, lost.Holds(oid));
      if (is_lost) uses->insert(oid);
    }
    return absl::OkStatus();
  };
  const std::vector<ObjectId> tips = user.refs.NewObjects();
  REPOTXN_RETURN_IF_ERROR(add(tips));
  REPOTXN_RETURN_IF_ERROR(add(user.needed_objects));
  for (const StagedObjects* staging : user.stagings()) {
    REPOTXN_RETURN_IF_ERROR(staging->WritePack());
    REPOTXN_RETURN_IF_ERROR(
        objects::VisitPackLinks(fs, staging->directory() / objects::kPackDirectory,
                                staging->pack_name(), user.format(), objects::ShallowCommits(),
                                [&](const ObjectId&, objects::ObjectType,
                                    absl::Span<const ObjectId> links) { return add(links); }));
  }
  return absl::OkStatus();
}

// The objects, beyond those that its committed objects name, from which the copy starts.
absl::StatusOr<std::vector<ObjectId>> UnlinkRoots(CommittedState& committed,
                                                  TransactionValidator& validator,
                                                  ObjectStager& stager, StagedChanges* changes,
                                                  const StagedRepository& member,
                                                  const RepositoryId& pool) {
  storage::FileSystem& fs = *committed.file_system();
  LinkGraph graph(committed, changes);
  // Its borrowers reach the pool through it, and lose the pool too.
  REPOTXN_ASSIGN_OR_RETURN(std::set<RepositoryId> users,
                           graph.Borrowers(member.id, LinkGraph::Deleted::kInclude));
  users.insert(member.id);
  REPOTXN_ASSIGN_OR_RETURN(const std::vector<RepositoryId> chain, graph.Chain(pool));
  REPOTXN_ASSIGN_OR_RETURN(const auto directories, ObjectDirectories(*changes, chain));
  REPOTXN_ASSIGN_OR_RETURN(const auto lost,
                           objects::ObjectSet::Open(fs, directories, member.format(),
                                                    RemovedAtSnapshot(committed, *changes)));
  std::set<ObjectId> staged_uses;
  for (const RepositoryId& user : users) {
    // A ref or a pack that is committed after the snapshot may name more.
    if (!REPOTXN_PLANT("check.unlink_concurrent_uses")) AddReadsOfUses(user, &changes->reads);
    if (const StagedRepository* const staged = changes->Find(user))
      REPOTXN_RETURN_IF_ERROR(AddStagedUses(fs, *staged, *lost, &staged_uses));
  }
  REPOTXN_ASSIGN_OR_RETURN(std::vector<ObjectId> roots,
                           AllTips(member.live.get(), changes->snapshot_lsn));
  roots.insert(roots.end(), staged_uses.begin(), staged_uses.end());
  // The copy stops at the member's shallow commits, but a borrower need not list them.
  REPOTXN_ASSIGN_OR_RETURN(const auto parents, ParentsOfShallowCommits(committed, changes, member));
  for (const ObjectId& parent : parents) {
    REPOTXN_ASSIGN_OR_RETURN(const bool is_lost, lost->Holds(parent));
    if (is_lost) roots.push_back(parent);
  }
  users.erase(member.id);
  std::map<RepositoryId, WatchedUser> unused;
  REPOTXN_RETURN_IF_ERROR(CollectNeedsOfBorrowers(committed, validator, stager, changes, users,
                                                  member.format(), directories, &unused, &roots));
  return roots;
}

// The repositories whose objects need not be copied: the member and what it keeps borrowing from.
absl::StatusOr<std::vector<RepositoryId>> KeptChain(CommittedState& committed,
                                                    StagedChanges* changes,
                                                    const RepositoryId& member,
                                                    const RepositoryId& pool) {
  absl::Status failure;
  const std::vector<RepositoryId> committed_chain =
      committed.ChainOf(member, changes->snapshot_lsn, &failure);
  REPOTXN_RETURN_IF_ERROR(failure);
  LinkGraph graph(committed, changes);
  REPOTXN_ASSIGN_OR_RETURN(const std::vector<RepositoryId> pools, graph.Pools(member));
  std::vector<RepositoryId> kept = {member};
  for (const RepositoryId& other : pools) {
    if (other == pool) continue;
    REPOTXN_ASSIGN_OR_RETURN(const std::vector<RepositoryId> chain, graph.Chain(other));
    for (const RepositoryId& id : chain) {
      // A pool whose link is only staged can still prune without regard to this member.
      if (absl::c_linear_search(committed_chain, id) && !absl::c_linear_search(kept, id))
        kept.push_back(id);
    }
  }
  return kept;
}

}  // namespace

absl::Status StageBorrowedObjects(CommittedState& committed, TransactionValidator& validator,
                                  ObjectStager& stager, StagedChanges* changes,
                                  StagedRepository* member, const RepositoryId& pool) {
  storage::FileSystem& fs = *committed.file_system();
  REPOTXN_RETURN_IF_ERROR(PackAllPendingObjects(stager, changes));
  objects::BorrowedObjects request;
  REPOTXN_ASSIGN_OR_RETURN(request.tips,
                           UnlinkRoots(committed, validator, stager, changes, *member, pool));
  REPOTXN_ASSIGN_OR_RETURN(const std::vector<RepositoryId> kept,
                           KeptChain(committed, changes, member->id, pool));
  REPOTXN_ASSIGN_OR_RETURN(request.kept, ObjectDirectories(*changes, kept));
  request.objects = member->live->directory() / "objects";
  REPOTXN_ASSIGN_OR_RETURN(
      auto staged, stager.StageObjectsToWalk(changes->id, member->live, changes->snapshot_lsn));
  request.snapshot = staged->directory();

  // Git has to read staged packs, and pools that no alternates file on disk names yet.
  REPOTXN_ASSIGN_OR_RETURN(const std::vector<RepositoryId> chain,
                           LinkGraph(committed, changes).Chain(member->id));
  REPOTXN_ASSIGN_OR_RETURN(const auto directories, ObjectDirectories(*changes, chain));
  const storage::StorePath own = request.snapshot / "objects";
  REPOTXN_RETURN_IF_ERROR(
      storage::WriteFile(fs, own / "info/alternates", objects::FormatAlternates(own, directories)));

  // The copy keeps the stored deltas. Without a record, only a full repack searches it.
  const auto lent = DeltasOfChain(committed, pool, changes->snapshot_lsn);
  const PackOrigin origin =
      lent.ok() && NeedSearchWhenCopied(*lent) ? PackOrigin::kJoined : PackOrigin::kUnknown;
  return validator.RunLongStep(changes, [&]() -> absl::Status {
    REPOTXN_ASSIGN_OR_RETURN(
        const objects::PackedObjects packed,
        objects::PackBorrowedObjects(fs, request,
                                     PackingOptions(committed, member->format(), changes->limit)));
    return StagePacked(packed, std::move(staged), origin, member);
  });
}

}  // namespace repotxn::txn
