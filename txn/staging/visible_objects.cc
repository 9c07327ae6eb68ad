#include "txn/staging/visible_objects.h"

#include <ranges>
#include <set>
#include <utility>

#include "absl/algorithm/container.h"
#include "absl/container/inlined_vector.h"
#include "objects/error_detail.h"
#include "objects/read/object_links.h"
#include "objects/read/outer_links.h"
#include "objects/read/pack_set.h"
#include "storage/base/check.h"
#include "storage/status_macros.h"
#include "txn/commit/lost_objects.h"
#include "txn/format/layout.h"
#include "txn/format/lost_race.h"
#include "txn/packs/pack_keeper.h"
#include "txn/staging/link_graph.h"
#include "txn/staging/object_looks.h"
#include "txn/state/usability.h"

namespace repotxn::txn {
namespace {

using Lookup = std::shared_ptr<objects::ObjectLookup>;

std::vector<StagedObjects*> StagingDirectories(const StagedRepository* repository) {
  if (repository == nullptr) return {};
  std::vector<StagedObjects*> all = repository->stagings();
  if (repository->pooled_packs != nullptr) all.push_back(repository->pooled_packs.get());
  if (repository->unlink.spares != nullptr) all.push_back(repository->unlink.spares.get());
  return all;
}

Lookup WithStagedPacks(Lookup lookup, const StagedRepository* repository) {
  for (StagedObjects* staging : StagingDirectories(repository))
    lookup = staging->Lookup(std::move(lookup));
  return lookup;
}

// Goes in front of all staged packs, which cache their lookup by the one behind it.
Lookup WithPendingObjects(Lookup lookup, const StagedRepository* repository) {
  if (repository == nullptr || repository->pending_objects == nullptr) return lookup;
  return objects::ObjectLookup::WithPending(std::move(lookup), repository->pending_objects,
                                            repository->format());
}

bool IsOnDisk(const StagedChanges& changes, const RepositoryId& id) {
  const StagedRepository* const staged = changes.Find(id);
  return staged == nullptr || !staged->created;
}

storage::StorePath ObjectsPath(const RepositoryId& id) {
  return layout::RepositoryDirectory(id) / "objects";
}

// Otherwise its directory and its alternates file show just the objects that it keeps.
bool DiffersFromDisk(const StagedRepository* staged) {
  return staged != nullptr &&
         (staged->alternates || staged->created || !staged->removed_objects.empty());
}

// The committed objects of `chain`. A repository's cached lookup follows the committed links, so
// it can serve only a part of the chain in which no link or prune is staged.
absl::StatusOr<Lookup> CommittedObjects(ActiveTransaction& txn,
                                        const std::vector<RepositoryId>& chain,
                                        ObjectFormat format) {
  const auto differs = [&txn](const RepositoryId& id) { return DiffersFromDisk(txn.Find(id)); };
  Lookup lookup;
  std::vector<RepositoryId> covered;
  for (const RepositoryId& id : chain) {
    if (differs(id)) continue;
    REPOTXN_ASSIGN_OR_RETURN(std::vector<RepositoryId> part, LinkGraph(txn).Chain(id));
    if (absl::c_any_of(part, differs)) continue;
    const StagedRepository* const staged = txn.Find(id);
    REPOTXN_ASSIGN_OR_RETURN(
        const auto state,
        staged != nullptr ? staged->live : txn.committed().StateOf(id, txn.snapshot_lsn()));
    REPOTXN_ASSIGN_OR_RETURN(lookup, state->Objects());
    covered = std::move(part);
    break;
  }
  std::vector<storage::StorePath> others;
  for (const RepositoryId& id : chain) {
    if (IsOnDisk(txn.changes(), id) && !absl::c_linear_search(covered, id))
      others.push_back(ObjectsPath(id));
  }
  if (others.empty()) return lookup;
  return LookupOver(txn.committed(), others, format,
                    WithoutStagedRemovals(txn.packs().Lister(), txn.changes()), std::move(lookup));
}

using VisibleIds = absl::InlinedVector<RepositoryId, 4>;

absl::StatusOr<VisibleIds> ListVisible(const ActiveTransaction& txn,
                                       absl::Span<const RepositoryId> ids) {
  VisibleIds visible;
  const auto add = [&visible](absl::Span<const RepositoryId> more) {
    for (const RepositoryId& id : more) {
      if (!absl::c_linear_search(visible, id)) visible.push_back(id);
    }
  };
  add(ids);
  for (size_t next = 0; next < visible.size();) {
    const RepositoryId id = visible[next++];
    const StagedRepository* const staged = txn.Find(id);
    if (staged != nullptr && staged->alternates) add(*staged->alternates);
    // Lookups and Git follow the newest links.
    for (const wal::Lsn at : {txn.snapshot_lsn(), txn.committed().committed_lsn()}) {
      REPOTXN_ASSIGN_OR_RETURN(const auto pools,
                               staged != nullptr && staged->live != nullptr
                                   ? txn.committed().AlternatesOf(staged->live.get(), at)
                                   : txn.committed().AlternatesOf(id, at));
      add(pools);
      if (txn.committed().rows()->repositories_changed() <= at) break;
    }
  }
  return visible;
}

}  // namespace

absl::StatusOr<std::vector<RepositoryId>> WithVisiblePools(const ActiveTransaction& txn,
                                                           absl::Span<const RepositoryId> ids) {
  REPOTXN_ASSIGN_OR_RETURN(VisibleIds visible, ListVisible(txn, ids));
  absl::c_sort(visible);
  return std::vector(visible.begin(), visible.end());
}

std::set<RepositoryId> LendersOf(const ActiveTransaction& txn, const RepositoryId& id) {
  const auto visible = WithVisiblePools(txn, {id}).value_or(std::vector{id});
  std::set<RepositoryId> lenders(visible.begin(), visible.end());
  for (const StagedObjects* const staging : StagingDirectories(txn.Find(id))) {
    const std::vector<RepositoryId>& from = staging->links_from();
    // A pack may have been staged for another repository.
    if (absl::c_linear_search(from, id)) lenders.insert(from.begin(), from.end());
  }
  return lenders;
}

absl::Status HoldPacksOf(const ActiveTransaction& txn, absl::Span<const RepositoryId> ids,
                         PackReader reader) {
  REPOTXN_ASSIGN_OR_RETURN(const VisibleIds visible, ListVisible(txn, ids));
  txn.committed().registry()->HoldForCall(&txn.life(), visible);
  if (reader == PackReader::kGit)
    REPOTXN_RETURN_IF_ERROR(txn.committed().root().keeper()->WriteOut(visible));
  if (txn.committed().gate() == nullptr) return absl::OkStatus();
  std::map<RepositoryId, PackHold>& holds = txn.attempt().pack_holds;
  std::vector wanted(visible.begin(), visible.end());
  absl::c_sort(wanted);
  std::erase_if(wanted, [&holds](const RepositoryId& id) { return holds.contains(id); });
  if (wanted.empty()) return absl::OkStatus();
  REPOTXN_ASSIGN_OR_RETURN(
      FileHold hold, txn.committed().HoldOnly(wanted, {.owner = HoldOwner::kTransaction,
                                                       .download = {txn.pack_use(), txn.limit()},
                                                       .is_in_process = true}));
  const PackHold shared = std::move(hold).Share();
  for (const RepositoryId& id : wanted) holds.emplace(id, shared);
  // A pool may have been linked and evicted just before the hold began.
  return HoldPacksOf(txn, ids, reader);
}

absl::StatusOr<std::vector<storage::StorePath>> ObjectDirectories(
    const ActiveTransaction& txn, const std::vector<RepositoryId>& ids) {
  std::vector<storage::StorePath> directories;
  for (const RepositoryId& id : ids) {
    REPOTXN_DCHECK(!IsOnDisk(txn.changes(), id) || txn.life().Holds(id));
    if (IsOnDisk(txn.changes(), id)) directories.push_back(ObjectsPath(id));
    for (const StagedObjects* staging : StagingDirectories(txn.Find(id))) {
      REPOTXN_RETURN_IF_ERROR(staging->WritePack());
      directories.push_back(staging->directory() / "objects");
    }
  }
  return directories;
}

absl::StatusOr<std::vector<storage::StorePath>> LastingDirectories(
    const ActiveTransaction& txn, const std::vector<RepositoryId>& ids) {
  REPOTXN_ASSIGN_OR_RETURN(auto directories, ObjectDirectories(txn, ids));
  for (const auto& [id, repository] : txn.changes().repositories) {
    if (repository.unlink.spares != nullptr)
      std::erase(directories, repository.unlink.spares->directory() / "objects");
  }
  return directories;
}

absl::StatusOr<std::vector<storage::StorePath>> CommittedPoolDirectories(
    const ActiveTransaction& txn, const RepositoryId& id) {
  REPOTXN_ASSIGN_OR_RETURN(const auto chain, txn.ChainAtSnapshot(id));
  std::vector<storage::StorePath> directories;
  for (const RepositoryId& each : chain) {
    REPOTXN_DCHECK(txn.life().Holds(each));
    if (each != id) directories.push_back(ObjectsPath(each));
  }
  return directories;
}

absl::StatusOr<Lookup> ObjectsOf(ActiveTransaction& txn, const StagedRepository& repository) {
  if (repository.live != nullptr) {
    REPOTXN_RETURN_IF_ERROR(CheckUsable(txn.committed(), *repository.live,
                                        RepositoryUse::kReadObjects, txn.snapshot_lsn()));
  }
  REPOTXN_RETURN_IF_ERROR(HoldPacksOf(txn, {repository.id}, PackReader::kThisProcess));
  // An ordinary push: nothing is staged elsewhere on the chain.
  if (txn.changes().repositories.size() == 1 && !DiffersFromDisk(&repository)) {
    REPOTXN_ASSIGN_OR_RETURN(Lookup live, repository.live->Objects());
    return WithPendingObjects(WithStagedPacks(std::move(live), &repository), &repository);
  }
  REPOTXN_ASSIGN_OR_RETURN(const std::vector<RepositoryId> chain,
                           LinkGraph(txn).Chain(repository.id));
  REPOTXN_ASSIGN_OR_RETURN(Lookup lookup, CommittedObjects(txn, chain, repository.format()));
  for (const RepositoryId& id : chain) lookup = WithStagedPacks(std::move(lookup), txn.Find(id));
  for (const RepositoryId& id : chain) lookup = WithPendingObjects(std::move(lookup), txn.Find(id));
  return lookup;
}

Lookup CommittedObjectsAtSnapshot(const ActiveTransaction& txn,
                                  const std::vector<RepositoryId>& chain, ObjectFormat format) {
  std::vector<storage::StorePath> directories;
  for (const RepositoryId& id : chain) {
    if (IsOnDisk(txn.changes(), id)) directories.push_back(ObjectsPath(id));
  }
  return LookupOver(txn.committed(), directories, format, PacksInTransaction(txn));
}

Lookup LookupOver(CommittedState& committed, const std::vector<storage::StorePath>& directories,
                  ObjectFormat format, const objects::PackLister& list_packs, Lookup behind) {
  Lookup lookup = behind != nullptr ? std::move(behind)
                                    : objects::ObjectLookup::WithPending(nullptr, nullptr, format);
  // Each directory takes its set at its first question. Objects move from a member to its pool, so
  // the member has to be asked first.
  for (const storage::StorePath& directory : directories | std::views::reverse) {
    // Nothing would close the packs of a temporary directory among those of the store.
    const bool is_live = !SplitRepositoryFile(directory).name.empty();
    lookup = objects::ObjectLookup::WithQuarantine(
        std::move(lookup), committed.file_system(), directory,
        {.format = format,
         .open_packs = is_live ? committed.packs().open_packs() : nullptr,
         .list_packs = list_packs});
  }
  return lookup;
}

absl::StatusOr<std::optional<ObjectId>> FindMissingLink(storage::FileSystem& fs,
                                                        const StagedObjects& staging,
                                                        objects::ObjectLookup& lookup,
                                                        const storage::WaitLimit& limit,
                                                        const std::set<ObjectId>& more_shallow) {
  REPOTXN_RETURN_IF_ERROR(staging.WritePack());
  REPOTXN_ASSIGN_OR_RETURN(objects::ShallowCommits shallow,
                           objects::ReadShallow(fs, staging.directory(), staging.format()));
  shallow.insert(more_shallow.begin(), more_shallow.end());
  REPOTXN_ASSIGN_OR_RETURN(
      const auto pack, objects::Pack::OpenForPass(fs, staging.directory() / objects::kPackDirectory,
                                                  staging.pack_name(), staging.format()));
  std::optional<ObjectId> missing;
  const auto visit = [&](const objects::OuterLink& link) -> absl::Status {
    if (link.is_parent && shallow.contains(link.from)) return absl::OkStatus();
    REPOTXN_ASSIGN_OR_RETURN(const bool exists, lookup.Exists(link.to));
    if (exists) return absl::OkStatus();
    missing = link.to;
    return absl::CancelledError();  // ends the walk
  };
  const absl::Status walked =
      objects::VisitOuterLinks(*pack, objects::OnUnreadable::kFail, limit, visit);
  if (!missing) REPOTXN_RETURN_IF_ERROR(walked);
  return missing;
}

objects::PackLister PacksAtSnapshot(const ActiveTransaction& txn) {
  return txn.packs().Lister(txn.snapshot_lsn(), [life = &txn.life()](const RepositoryId& id) {
    REPOTXN_DCHECK(life->Holds(id));
    return life->HeldSince(id);
  });
}

std::vector<storage::StorePath> StagedPackRemovals(const StagedChanges& changes) {
  std::vector<storage::StorePath> files;
  if (REPOTXN_PLANT("check.unlink_after_removal")) return files;
  for (const auto& [id, repository] : changes.repositories) {
    const bool reads_old_packs = ReadsDroppedObjects(changes, repository);
    for (const wal::Operation& operation : repository.operations) {
      const auto* const removal = std::get_if<wal::RemovePack>(&operation);
      if (removal == nullptr) continue;
      if (!reads_old_packs || absl::c_linear_search(repository.unlink.left_packs, removal->name))
        files.push_back(layout::PackFile(id, removal->name, objects::PathKind::kPack));
    }
  }
  return files;
}

objects::PackLister WithoutStagedRemovals(objects::PackLister list_packs,
                                          const StagedChanges& changes) {
  const std::vector<storage::StorePath> files = StagedPackRemovals(changes);
  if (files.empty()) return list_packs;
  return objects::Hiding(std::move(list_packs),
                         [removed = std::set(files.begin(), files.end())](const auto& pack) {
                           return removed.contains(pack.file);
                         });
}

objects::PackLister PacksInTransaction(const ActiveTransaction& txn) {
  return WithoutStagedRemovals(PacksAtSnapshot(txn), txn.changes());
}

absl::Status CheckDirectoriesAreWhole(const ActiveTransaction& txn, const RepositoryId& id,
                                      bool has_borrowers, PackReader reader) {
  std::set<RepositoryId> ids;
  if (has_borrowers) {
    REPOTXN_ASSIGN_OR_RETURN(ids, txn.committed().BorrowersOf(id, txn.snapshot_lsn()));
  }
  REPOTXN_ASSIGN_OR_RETURN(const auto chain, txn.ChainAtSnapshot(id));
  ids.insert(chain.begin(), chain.end());
  for (const RepositoryId& each : ids) {
    // A purge drops the state from the table, and leaves it to the transactions that have it.
    const StagedRepository* const staged = txn.Find(each);
    const auto state = staged != nullptr ? staged->live : txn.committed().FindState(each);
    if (state == nullptr) continue;
    REPOTXN_RETURN_IF_ERROR(
        CheckUsable(txn.committed(), *state, RepositoryUse::kListPacks, txn.snapshot_lsn()));
  }
  return HoldPacksOf(txn, {id}, reader);
}

absl::Status CheckNoneWasPurged(const ActiveTransaction& txn,
                                absl::Span<const RepositoryId> chain) {
  for (const RepositoryId& id : chain) {
    REPOTXN_ASSIGN_OR_RETURN(const bool is_purged,
                             txn.committed().WasPurgedAfter(id, txn.snapshot_lsn()));
    if (is_purged && IsOnDisk(txn.changes(), id))
      return LostToPurge(
          "the repository or its pool left the store after the snapshot of the transaction", id);
  }
  return absl::OkStatus();
}

absl::Status CheckNotLeftToPool(ActiveTransaction& txn, const StagedRepository& repository,
                                const ObjectId& oid) {
  const auto is_relinked = [](const auto& entry) { return entry.second.alternates.has_value(); };
  if (absl::c_none_of(txn.changes().repositories, is_relinked)) return absl::OkStatus();
  REPOTXN_ASSIGN_OR_RETURN(const auto chain, LinkGraph(txn).Chain(repository.id));
  for (const RepositoryId& id : chain) {
    const auto live = txn.committed().FindState(id);
    if (live == nullptr || live->packs().objects_given_up() <= txn.first_snapshot_lsn()) continue;
    if (!oid.empty()) {
      REPOTXN_ASSIGN_OR_RETURN(const auto lookup, live->Objects());
      REPOTXN_ASSIGN_OR_RETURN(const bool is_in_pool, lookup->Exists(oid));
      if (!is_in_pool) continue;
    }
    LostRace race{locks::ConflictRule::kObjectRemoved, locks::LockKey::Objects(repository.id)};
    race.written = locks::LockKey::Objects(id);
    race.winner = live->packs().objects_given_up();
    return WithLostRace(
        absl::AbortedError("objects were left to a pool that the transaction unlinks"), race);
  }
  return absl::OkStatus();
}

absl::Status ConflictOr(ActiveTransaction& txn, const RepositoryId& id,
                        const absl::Status& status) {
  if (!absl::IsDataLoss(status) && !absl::IsNotFound(status) && !absl::IsFailedPrecondition(status))
    return status;
  REPOTXN_RETURN_IF_ERROR(CheckDirectoriesAreWhole(txn, id));
  REPOTXN_ASSIGN_OR_RETURN(const std::vector<RepositoryId> chain, LinkGraph(txn).Chain(id));
  REPOTXN_RETURN_IF_ERROR(txn.Validate());
  for (const RepositoryId& each : chain) {
    const auto state = txn.committed().FindState(each);
    if (state != nullptr &&
        state->objects_removed() > std::min(txn.snapshot_lsn(), txn.advanced_from())) {
      absl::Status aborted =
          absl::AbortedError("objects were removed after the snapshot of the transaction");
      if (const auto oid = ObjectNamedBy(status))
        aborted = objects::WithDetail(aborted, "oid", oid->ToHex());
      return LostToPrune(txn, std::move(aborted), id);
    }
  }
  if (const StagedRepository* const staged = txn.Find(id))
    REPOTXN_RETURN_IF_ERROR(
        CheckNotLeftToPool(txn, *staged, ObjectNamedBy(status).value_or(ObjectId())));
  return status;
}

absl::Status LostToPrune(ActiveTransaction& txn, absl::Status aborted, const RepositoryId& id) {
  LostRace race{locks::ConflictRule::kObjectRemoved, locks::LockKey::Objects(id)};
  for (const RepositoryId& each : LinkGraph(txn).Chain(id).value_or(std::vector{id})) {
    const auto state = txn.committed().FindState(each);
    if (state == nullptr || state->objects_removed() <= race.winner) continue;
    race.written = locks::LockKey::Objects(each);
    race.winner = state->objects_removed();
  }
  return WithLostRace(std::move(aborted), race);
}

}  // namespace repotxn::txn
