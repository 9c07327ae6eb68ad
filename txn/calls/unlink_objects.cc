#include "txn/calls/unlink_objects.h"

#include <map>
#include <set>
#include <utility>

#include "absl/algorithm/container.h"
#include "absl/cleanup/cleanup.h"
#include "objects/format/git_path.h"
#include "objects/read/alternates.h"
#include "objects/read/object_set.h"
#include "objects/read/pack_links.h"
#include "objects/read/pack_list.h"
#include "objects/repack/borrowed_objects.h"
#include "objects/repack/unused_copies.h"
#include "storage/base/check.h"
#include "storage/status_macros.h"
#include "txn/forks/borrower_needs.h"
#include "txn/forks/borrowers_objects.h"
#include "txn/forks/network_staging.h"
#include "txn/history/history_roots.h"
#include "txn/staging/delta_records.h"
#include "txn/staging/link_graph.h"
#include "txn/staging/live_objects.h"
#include "txn/staging/long_step.h"
#include "txn/staging/object_stager.h"
#include "txn/staging/shallow_rules.h"
#include "txn/staging/transaction_internal.h"
#include "txn/staging/transaction_validator.h"
#include "txn/staging/visible_objects.h"
#include "txn/staging/written_packs.h"
#include "txn/state/committed_state.h"

namespace repotxn::txn {
namespace {

absl::Status AddThoseIn(const objects::ObjectSet& set, absl::Span<const ObjectId> ids,
                        std::set<ObjectId>* held) {
  for (const ObjectId& oid : ids) {
    REPOTXN_ASSIGN_OR_RETURN(const bool is_held, set.Holds(oid));
    if (is_held) held->insert(oid);
  }
  return absl::OkStatus();
}

// Its borrowers reach a pool through the member, and lose the pool with it.
absl::StatusOr<std::set<RepositoryId>> UsersOfMember(CommittedState& committed,
                                                     StagedChanges* changes,
                                                     const RepositoryId& member) {
  REPOTXN_ASSIGN_OR_RETURN(
      auto users, LinkGraph(committed, changes).Borrowers(member, LinkGraph::Deleted::kInclude));
  users.insert(member);
  return users;
}

// Adds the objects of `lost` that the packs in the directory of `staging` name.
absl::Status AddLinksOfPacks(storage::FileSystem& fs, const StagedObjects& staging,
                             ObjectFormat format, const objects::ObjectSet& lost,
                             std::set<ObjectId>* named) {
  const storage::StorePath packs = staging.directory() / objects::kPackDirectory;
  REPOTXN_ASSIGN_OR_RETURN(
      const auto names, objects::ListPackNames(fs, packs, [](absl::string_view) { return false; }));
  const auto add = [&](const ObjectId&, objects::ObjectType, absl::Span<const ObjectId> links) {
    return AddThoseIn(lost, links, named);
  };
  for (const std::string& name : names) {
    REPOTXN_RETURN_IF_ERROR(
        objects::VisitPackLinks(fs, packs, name, format, objects::ShallowCommits(), add));
  }
  return absl::OkStatus();
}

// Adds the objects of `lost` that the staged refs and packs of `user` name, or that it must keep.
absl::Status AddStagedUses(storage::FileSystem& fs, const StagedRepository& user,
                           const objects::ObjectSet& lost, std::set<ObjectId>* uses) {
  if (REPOTXN_PLANT("check.unlink_staged_uses")) return absl::OkStatus();
  const auto add = [&](absl::Span<const ObjectId> ids) { return AddThoseIn(lost, ids, uses); };
  if (REPOTXN_PLANT("check.unlink_lookups")) REPOTXN_RETURN_IF_ERROR(add(user.found_objects));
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
  // The repositories from which it took these packs may no longer be among the users.
  return user.pooled_packs == nullptr
             ? absl::OkStatus()
             : AddLinksOfPacks(fs, *user.pooled_packs, user.format(), lost, uses);
}

// The same for each of `users`, who are `member` and its borrowers.
absl::Status AddStagedUsesOfAll(CommittedState& committed, TransactionValidator& validator,
                                StagedChanges* changes, const RepositoryId& member,
                                const std::set<RepositoryId>& users, const objects::ObjectSet& lost,
                                std::set<ObjectId>* uses) {
  std::set<RepositoryId> borrowers = users;
  borrowers.erase(member);
  for (const RepositoryId& user : users) {
    const StagedRepository* const staged = changes->Find(user);
    if (staged == nullptr) continue;
    std::set<ObjectId> named;
    REPOTXN_RETURN_IF_ERROR(AddStagedUses(*committed.file_system(), *staged, lost, &named));
    std::vector<ObjectId> needed(named.begin(), named.end());
    REPOTXN_RETURN_IF_ERROR(
        DropObjectsOfBorrowers(committed, validator, changes, borrowers, user, &needed));
    uses->insert(needed.begin(), needed.end());
  }
  return absl::OkStatus();
}

// The objects, beyond those that its committed objects name, from which the copy starts. `found`
// gets those that were only looked up.
absl::StatusOr<std::vector<ObjectId>> UnlinkRoots(CommittedState& committed,
                                                  TransactionValidator& validator,
                                                  ObjectStager& stager, StagedChanges* changes,
                                                  const StagedRepository& member,
                                                  const RepositoryId& pool,
                                                  std::set<ObjectId>* found) {
  storage::FileSystem& fs = *committed.file_system();
  LinkGraph graph(committed, changes);
  REPOTXN_ASSIGN_OR_RETURN(auto users, UsersOfMember(committed, changes, member.id));
  REPOTXN_ASSIGN_OR_RETURN(const std::vector<RepositoryId> chain, graph.Chain(pool));
  REPOTXN_ASSIGN_OR_RETURN(const auto directories, ObjectDirectories(*changes, chain));
  REPOTXN_ASSIGN_OR_RETURN(const auto lost,
                           objects::ObjectSet::Open(fs, directories, member.format(),
                                                    RemovedAtSnapshot(committed, *changes)));
  std::set<ObjectId> staged_uses;
  for (const RepositoryId& user : users) {
    // A ref or a pack that is committed after the snapshot may name more.
    if (!REPOTXN_PLANT("check.unlink_concurrent_uses")) AddReadsOfUses(user, &changes->reads);
    const StagedRepository* const staged = changes->Find(user);
    if (staged == nullptr) continue;
    REPOTXN_RETURN_IF_ERROR(AddThoseIn(*lost, staged->found_objects, found));
    // What an earlier unlink has set aside must stay whole, and may rely on this link.
    if (staged->spare_objects != nullptr) {
      REPOTXN_RETURN_IF_ERROR(
          AddLinksOfPacks(fs, *staged->spare_objects, staged->format(), *lost, found));
    }
  }
  REPOTXN_RETURN_IF_ERROR(
      AddStagedUsesOfAll(committed, validator, changes, member.id, users, *lost, &staged_uses));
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
                                                  member.format(), directories, &unused, &roots,
                                                  users, /*skips_staged_removals=*/true));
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

// What a member must not take out of its network.
absl::StatusOr<objects::UnusedCopies> CopiesToLeave(
    CommittedState& committed, TransactionValidator& validator, const HistoryTable& history,
    StagedChanges* changes, const StagedRepository& member, const RepositoryId& pool,
    const objects::BorrowedObjects& request) {
  storage::FileSystem& fs = *committed.file_system();
  REPOTXN_ASSIGN_OR_RETURN(const bool is_network, IsPoolOfNetwork(committed, *changes, pool));
  // A transaction rewrites the packs of a repository only once.
  if (!is_network || member.removes_packs()) return objects::UnusedCopies();
  for (const RepositoryId& id : {member.id, pool}) {
    // A walk of a cut history does not meet all that is in use.
    REPOTXN_ASSIGN_OR_RETURN(const auto cut, ReadContentOrEmpty(committed, changes, id, "shallow"));
    if (!cut.empty() || member.files.contains("shallow")) return objects::UnusedCopies();
  }
  REPOTXN_ASSIGN_OR_RETURN(auto packs, ListPacksAt(committed, *member.live, changes->snapshot_lsn));
  // A pack that the transaction adds again stays.
  for (const StagedObjects* staging : member.stagings()) std::erase(packs, staging->pack_name());
  REPOTXN_ASSIGN_OR_RETURN(const auto users, UsersOfMember(committed, changes, member.id));
  REPOTXN_ASSIGN_OR_RETURN(
      const std::vector<ObjectId> remembered,
      HistoryRoots(history, users, history.ObjectsKeptSince(absl::InfiniteDuration()), {}));
  REPOTXN_ASSIGN_OR_RETURN(const auto directories, ObjectDirectories(*changes, {pool}));
  REPOTXN_ASSIGN_OR_RETURN(const auto pooled,
                           objects::ObjectSet::Open(fs, directories, member.format(),
                                                    RemovedAtSnapshot(committed, *changes)));
  return validator.RunLongStep(changes, [&] {
    return objects::FindUnusedCopies(fs, request, packs, *pooled, remembered,
                                     PackingOptions(committed, member.format(), changes->limit));
  });
}

// A directory in which Git reads all that the member sees, including staged packs and pools that no
// alternates file names yet.
absl::StatusOr<std::shared_ptr<StagedObjects>> StageForCopy(CommittedState& committed,
                                                            ObjectStager& stager,
                                                            StagedChanges* changes,
                                                            const StagedRepository& member) {
  REPOTXN_ASSIGN_OR_RETURN(
      auto staged, stager.StageObjectsToWalk(changes->id, member.live, changes->snapshot_lsn));
  REPOTXN_ASSIGN_OR_RETURN(const auto chain, LinkGraph(committed, changes).Chain(member.id));
  REPOTXN_ASSIGN_OR_RETURN(const auto directories, ObjectDirectories(*changes, chain));
  const storage::StorePath own = staged->directory() / "objects";
  REPOTXN_RETURN_IF_ERROR(storage::WriteFile(*committed.file_system(), own / "info/alternates",
                                             objects::FormatAlternates(own, directories)));
  return staged;
}

// Packs what `tips` reach outside the directories `kept`, without a look at the member's own
// objects.
absl::StatusOr<objects::PackedObjects> PackReached(storage::FileSystem& fs,
                                                   const StagedObjects& into,
                                                   const std::set<ObjectId>& tips,
                                                   std::vector<storage::StorePath> kept,
                                                   const objects::ObjectPackingOptions& options) {
  REPOTXN_ASSIGN_OR_RETURN(
      const auto stored, objects::ObjectSet::Open(fs, kept, options.format, options.is_condemned));
  objects::BorrowedObjects request{into.directory(),
                                   into.directory() / "objects",
                                   {},
                                   {tips.begin(), tips.end()},
                                   std::move(kept)};
  std::set<ObjectId> held;
  REPOTXN_RETURN_IF_ERROR(AddThoseIn(*stored, request.tips, &held));
  return held == tips ? objects::PackedObjects()
                      : objects::PackBorrowedObjects(fs, request, options);
}

objects::ObjectPackingOptions OptionsForCopy(CommittedState& committed,
                                             const StagedChanges& changes, ObjectFormat format) {
  auto options = PackingOptions(committed, format, changes.limit);
  // A pack that an earlier call has given to the pool is no longer the member's own.
  options.is_condemned = OrStagedRemoval(options.is_condemned, changes);
  return options;
}

absl::StatusOr<std::unique_ptr<objects::ObjectSet>> OpenSpares(storage::FileSystem& fs,
                                                               const StagedRepository& member) {
  return objects::ObjectSet::Open(fs, {member.spare_objects->directory() / "objects"},
                                  member.format());
}

absl::Status StageUsedSparesOf(CommittedState& committed, TransactionValidator& validator,
                               ObjectStager& stager, StagedChanges* changes,
                               StagedRepository* member) {
  storage::FileSystem& fs = *committed.file_system();
  REPOTXN_RETURN_IF_ERROR(PackAllPendingObjects(stager, changes));
  REPOTXN_ASSIGN_OR_RETURN(const auto spares, OpenSpares(fs, *member));
  REPOTXN_ASSIGN_OR_RETURN(const auto users, UsersOfMember(committed, changes, member->id));
  std::set<ObjectId> used;
  REPOTXN_RETURN_IF_ERROR(
      AddStagedUsesOfAll(committed, validator, changes, member->id, users, *spares, &used));
  if (used.empty()) return absl::OkStatus();
  REPOTXN_RETURN_IF_ERROR(HoldPacksOf(committed, *changes, {member->id}));
  REPOTXN_ASSIGN_OR_RETURN(const auto chain,
                           KeptChain(committed, changes, member->id, RepositoryId()));
  REPOTXN_ASSIGN_OR_RETURN(auto kept, LastingDirectories(*changes, chain));
  REPOTXN_ASSIGN_OR_RETURN(auto staged, StageForCopy(committed, stager, changes, *member));
  REPOTXN_ASSIGN_OR_RETURN(const auto packed,
                           PackReached(fs, *staged, used, std::move(kept),
                                       OptionsForCopy(committed, *changes, member->format())));
  return StagePacked(packed, std::move(staged), PackOrigin::kUnknown, member);
}

}  // namespace

absl::Status StageUsedSpares(CommittedState& committed, TransactionValidator& validator,
                             ObjectStager& stager, StagedChanges* changes) {
  for (auto& [id, member] : changes->repositories) {
    if (member.spare_objects == nullptr) continue;
    REPOTXN_RETURN_IF_ERROR(
        ConflictOr(committed, validator, changes, id,
                   StageUsedSparesOf(committed, validator, stager, changes, &member)));
  }
  return absl::OkStatus();
}

absl::Status SettleSpares(CommittedState& committed, TransactionValidator& validator,
                          ObjectStager& stager, StagedChanges* changes) {
  REPOTXN_RETURN_IF_ERROR(StageUsedSpares(committed, validator, stager, changes));
  for (auto& [id, member] : changes->repositories) {
    if (member.spare_objects == nullptr) continue;
    REPOTXN_ASSIGN_OR_RETURN(const auto spares, OpenSpares(*committed.file_system(), member));
    REPOTXN_ASSIGN_OR_RETURN(const auto users, UsersOfMember(committed, changes, id));
    for (auto& [user, staged] : changes->repositories) {
      if (!users.contains(user)) continue;
      std::set<ObjectId> dropped;
      REPOTXN_RETURN_IF_ERROR(AddThoseIn(*spares, staged.found_objects, &dropped));
      std::erase_if(staged.found_objects,
                    [&](const ObjectId& oid) { return dropped.contains(oid); });
    }
    member.spare_objects = nullptr;
  }
  return absl::OkStatus();
}

absl::Status StageBorrowedObjects(CommittedState& committed, TransactionValidator& validator,
                                  ObjectStager& stager, const HistoryTable& history,
                                  StagedChanges* changes, StagedRepository* member,
                                  const RepositoryId& pool) {
  storage::FileSystem& fs = *committed.file_system();
  REPOTXN_RETURN_IF_ERROR(PackAllPendingObjects(stager, changes));
  objects::BorrowedObjects request;
  std::set<ObjectId> found;
  REPOTXN_ASSIGN_OR_RETURN(
      request.tips, UnlinkRoots(committed, validator, stager, changes, *member, pool, &found));
  REPOTXN_ASSIGN_OR_RETURN(const std::vector<RepositoryId> kept,
                           KeptChain(committed, changes, member->id, pool));
  REPOTXN_ASSIGN_OR_RETURN(request.kept, LastingDirectories(*changes, kept));
  request.objects = member->live->directory() / "objects";
  REPOTXN_ASSIGN_OR_RETURN(auto staged, StageForCopy(committed, stager, changes, *member));
  request.snapshot = staged->directory();

  // The copy keeps the stored deltas. Without a record, only a full repack searches it.
  const auto lent = DeltasOfChain(committed, pool, changes->snapshot_lsn);
  const PackOrigin origin =
      lent.ok() && NeedSearchWhenCopied(*lent) ? PackOrigin::kJoined : PackOrigin::kUnknown;

  // The packs that are left behind count as the pool's, so whatever is needed of them is copied.
  REPOTXN_ASSIGN_OR_RETURN(
      const objects::UnusedCopies left,
      CopiesToLeave(committed, validator, history, changes, *member, pool, request));
  request.tips.insert(request.tips.end(), left.others.begin(), left.others.end());
  // The remaining pools do not know that the member gives those objects up. A concurrent prune or a
  // later unlink there would take them away, so the copy must not rely on these pools.
  if (kept.size() > 1 && !REPOTXN_PLANT("check.unlink_other_pools")) {
    request.never_borrowed.insert(left.others.begin(), left.others.end());
    request.never_borrowed.insert(left.copies.begin(), left.copies.end());
  }
  auto options = OptionsForCopy(committed, *changes, member->format());
  options.is_condemned = [&, is_removed = options.is_condemned](const storage::StorePath& file) {
    return is_removed(file) ||
           (file.IsWithin(request.objects) &&
            left.packs.contains(std::string(objects::ClassifyInPacks(file.Name()).pack)));
  };
  const auto copy = [&] { return objects::PackBorrowedObjects(fs, request, options); };
  REPOTXN_ASSIGN_OR_RETURN(const auto packed, validator.RunLongStep(changes, copy));
  std::shared_ptr<StagedObjects> spares;
  if (!found.empty()) {
    REPOTXN_ASSIGN_OR_RETURN(spares, StageForCopy(committed, stager, changes, *member));
    request.kept.push_back(request.snapshot / "objects");
    const auto set_aside = [&] { return PackReached(fs, *spares, found, request.kept, options); };
    REPOTXN_ASSIGN_OR_RETURN(const auto spared, validator.RunLongStep(changes, set_aside));
    if (spared.pack_name.empty()) spares = nullptr;
  }
  std::vector<std::string> removed(left.packs.begin(), left.packs.end());
  std::erase(removed, packed.pack_name);
  absl::Cleanup undo = [member, before = member->operations] { member->operations = before; };
  REPOTXN_RETURN_IF_ERROR(LeavePacksToPool(committed, changes, removed, member));
  REPOTXN_RETURN_IF_ERROR(
      validator.RunLongStep(changes, [&] { return StagePacked(packed, staged, origin, member); }));
  std::move(undo).Cancel();
  member->left_packs = std::move(removed);
  if (!packed.pack_name.empty()) member->unlink_copy = std::move(staged);
  member->spare_objects = std::move(spares);
  return absl::OkStatus();
}

}  // namespace repotxn::txn
