#include "services/scan/repository_inspector.h"

#include <algorithm>
#include <map>
#include <set>
#include <utility>

#include "absl/algorithm/container.h"
#include "absl/cleanup/cleanup.h"
#include "absl/strings/str_cat.h"
#include "objects/write/closure_check.h"
#include "refs/ref_reader.h"
#include "storage/status_macros.h"
#include "txn/apply/alternates_file.h"
#include "txn/apply/ref_storage_check.h"
#include "txn/format/damage.h"
#include "txn/format/layout.h"
#include "txn/format/not_found.h"
#include "txn/state/file_hold.h"
#include "txn/state/inventory_check.h"

namespace repotxn::txn {
namespace {

constexpr int kScanAttemptsMax = 100;
constexpr absl::Duration kScanWaitStep = absl::Milliseconds(100);

absl::Status Relinked() { return absl::AbortedError("alternates have changed during the scan"); }

absl::StatusOr<RefListing> ListingAt(RepositoryState& state, wal::Lsn at) {
  std::map<std::string, refs::RefValue> all;
  REPOTXN_ASSIGN_OR_RETURN(all["HEAD"], state.ReadRef(refs::RefName::Head(), at));
  REPOTXN_ASSIGN_OR_RETURN(auto named, state.ListRefs("", at));
  for (refs::NamedRef& ref : named)
    all.emplace_hint(all.end(), ref.name.text(), std::move(ref.value));
  return ListLikeGit(all);
}

// Whether `git fsck` would have nothing to say about the refs of a copy with intact objects.
bool AreTipsUnremarkable(storage::FileSystem* fs, const storage::StorePath& copy,
                         ObjectFormat format, const RefListing& listing) {
  std::vector<objects::Tip> tips;
  for (const auto& [name, value] : listing) {
    if (name == "HEAD" && value.starts_with("ref: refs/heads/")) continue;
    const auto oid = ObjectId::FromHex(value, format);
    if (name == "HEAD" || !oid.ok()) return false;
    tips.push_back({name, *oid});
  }
  const auto lookup = objects::ObjectLookup::Open(fs, copy / "objects", {.format = format});
  const auto faults = lookup.ok() ? objects::CheckTips(**lookup, tips) : lookup.status();
  return faults.ok() && faults->empty();
}

// A ref or an object that cannot be read is for the other checks.
bool IsHeadNoCommit(RepositoryState& state, wal::Lsn at) {
  const auto head = refs::ResolveSymbolic(
      refs::RefName::Head(), [&](const refs::RefName& name) { return state.ReadRef(name, at); });
  if (!head.ok() || !head->value.is_object() || head->name.IsBranch()) return false;
  const auto lookup = state.Objects();
  if (!lookup.ok()) return false;
  ObjectId oid = head->value.oid();
  // A clone peels the tag that a symbolic HEAD names, but not HEAD itself.
  if (const auto peeled = (*lookup)->Peel(oid); peeled.ok() && !head->name.IsHead())
    oid = peeled->oid;
  constexpr auto kCommit = objects::ObjectType::kCommit;
  return (*lookup)->Type(oid).value_or(kCommit) != kCommit;
}

}  // namespace

absl::StatusOr<RepositoryRow> RepositoryInspector::RowOf(const RepositoryId& id) {
  REPOTXN_ASSIGN_OR_RETURN(auto row, state_->RowOf(id, ScopedSnapshot(state_->registry()).lsn()));
  if (!row) return RepositoryNotFound(id);
  return *std::move(row);
}

absl::StatusOr<std::vector<RepositoryId>> RepositoryInspector::AlternatesOf(
    const RepositoryId& id) {
  return state_->AlternatesOf(id, ScopedSnapshot(state_->registry()).lsn());
}

absl::StatusOr<std::optional<RepositoryId>> RepositoryInspector::NextAfter(const RepositoryId& id) {
  const ScopedSnapshot snapshot(state_->registry());
  REPOTXN_ASSIGN_OR_RETURN(const auto rows,
                           state_->rows()->Scan("r/", RepositoryKey(id), snapshot.lsn(), 1));
  if (rows.empty()) return std::nullopt;
  REPOTXN_ASSIGN_OR_RETURN(const auto next, RepositoryId::FromBytes(rows.front().key.substr(2)));
  return next;
}

absl::StatusOr<std::shared_ptr<RepositoryState>> RepositoryInspector::Open(const RepositoryId& id) {
  REPOTXN_ASSIGN_OR_RETURN(const RepositoryRow row, RowOf(id));
  return state_->OpenState(id, row);
}

int RepositoryInspector::RepairAlternates(const RepositoryId& id) {
  return applier_->alternates()->Repair(id);
}

bool RepositoryInspector::IsRemoved(const RepositoryId& id, absl::string_view file) const {
  const std::string pack = objects::PackOfFile(file);
  return !pack.empty() && state_->packs().IsRemoved(id, pack);
}

absl::StatusOr<std::vector<FileDamage>> RepositoryInspector::Scan(const RepositoryId& id,
                                                                  ScanDepth depth,
                                                                  const objects::ReadPacer& pacer,
                                                                  GitCheck* git) {
  const auto at_full_speed = [](int64_t) { return absl::OkStatus(); };
  if (!pacer) return Scan(id, depth, at_full_speed, git);
  GitCheck unused;
  // A pass over all repositories must not fill the memory with their refs.
  const absl::Cleanup close = [&, was_in_use = state_->repositories()->IsOpen(id) &&
                                               !state_->repositories()->FindClosed(id)] {
    if (!was_in_use) state_->repositories()->CloseIfIdle(id);
  };
  REPOTXN_ASSIGN_OR_RETURN(const auto state, Open(id));
  Damage corrupt;
  if (depth >= ScanDepth::kChecksums) {
    REPOTXN_ASSIGN_OR_RETURN(corrupt, FindCorruptFiles(state.get(), pacer));
  }
  for (int attempt = 0; attempt < kScanAttemptsMax; ++attempt) {
    REPOTXN_RETURN_IF_ERROR(pacer(0));
    REPOTXN_ASSIGN_OR_RETURN(const bool is_orphaned, IsOrphaned(id));
    if (is_orphaned) {
      if (git != nullptr) {
        git->notes.push_back(
            {kWholeDirectory, "not checked: its pool has left the store or is too far away"});
      }
      REPOTXN_ASSIGN_OR_RETURN(const Damage by_inventory, state->CompareWithInventory());
      AddUnnamed(by_inventory, &corrupt);
      return corrupt;
    }
    Damage damage = corrupt;
    absl::Status status = AddDamageByNames(state.get(), pacer, &damage);
    if (status.ok() && depth == ScanDepth::kFsck) {
      status = AddDamageByGit(state.get(), pacer, git != nullptr ? git : &unused, &damage);
    }
    REPOTXN_RETURN_IF_ERROR(RowOf(id).status());
    if (status.ok()) return damage;
    if (status != Relinked()) return status;
  }
  return absl::AbortedError(
      absl::StrCat("cannot scan repository ", id.ToHex(), ": its alternates keep changing"));
}

absl::StatusOr<std::vector<FileDamage>> RepositoryInspector::CompareWithRecords(
    RepositoryState* state, const objects::ReadPacer& pacer) {
  REPOTXN_ASSIGN_OR_RETURN(Damage damage, state->CompareWithInventory());
  // One that is set aside may be between two ref formats.
  if (damage.empty() && state->fault().ok()) {
    REPOTXN_ASSIGN_OR_RETURN(damage,
                             FindRefStorageDamage(*fs_, state->directory(), state->format()));
  }
  if (!damage.empty()) return damage;
  REPOTXN_ASSIGN_OR_RETURN(damage, FindCorruptFiles(state, pacer));
  // Files that the inventory does not name are derived or left over.
  REPOTXN_ASSIGN_OR_RETURN(const auto inventory, state->Inventory());
  std::erase_if(damage, [&](const FileDamage& one) {
    return inventory && inventory->Find(one.file) == nullptr;
  });
  const ScopedSnapshot snapshot(state_->registry());
  REPOTXN_ASSIGN_OR_RETURN(const auto pools, state_->AlternatesOf(state->id(), snapshot.lsn()));
  if (!pools.empty())
    REPOTXN_RETURN_IF_ERROR(CheckAlternates(state->id(), snapshot.lsn(), &damage));
  return damage;
}

absl::StatusOr<std::vector<FileDamage>> RepositoryInspector::FindCorruptFiles(
    RepositoryState* state, const objects::ReadPacer& pacer) {
  REPOTXN_ASSIGN_OR_RETURN(const auto inventory, state->Inventory());
  const auto is_live = [&](absl::string_view pack) {
    return !state_->packs().IsRemoved(state->id(), pack);
  };
  // The scan of names reports a directory that cannot be listed, and files that are missing.
  const auto names = ListRepositoryFiles(*fs_, state->directory(), is_live);
  if (IndicatesDamage(names.status())) return Damage();
  REPOTXN_RETURN_IF_ERROR(names.status());
  // The list leaves out ordinary files whose names look temporary.
  std::set<std::string> all(names->begin(), names->end());
  if (inventory) {
    for (const auto& [name, item] : inventory->items()) all.insert(name);
  }
  // No error of the pacer may pass for one of the file.
  absl::Status paced;
  const objects::ReadPacer pace = [&](int64_t bytes) { return paced = pacer(bytes); };
  Damage damage;
  std::vector<Suspect> suspects;
  for (const std::string& name : all) {
    const storage::StorePath path = state->directory() / name;
    const InventoryItem* const item = inventory ? inventory->Find(name) : nullptr;
    absl::Status status;
    uint64_t inode = 0;
    std::optional<DamageKind> kind;
    if (item == nullptr && objects::IsObjectFile(name)) {
      status = objects::VerifyObjectFile(*fs_, path, name, pace);
    } else if (item != nullptr && (IsPackItem(name) || item->size > kComparedContentBytesMax)) {
      inode = fs_->Stat(path).value_or(storage::FileInfo()).inode;
      const absl::StatusOr<std::string> digest = Sha256OfFile(*fs_, path, pace);
      status = digest.status();
      if (digest.ok()) kind = CompareItem(*item, {.sha256 = *digest});
    }
    REPOTXN_RETURN_IF_ERROR(paced);
    if (kind) suspects.push_back({MakeDamage(*kind, name), *item, inode});
    if (status.ok() || absl::IsNotFound(status) || IsEvicted(status)) continue;
    if (!IndicatesDamage(status)) return status;
    // An object file is complete when it gets its name, so its own checksum needs no confirmation.
    const FileDamage one = {name, std::string(status.message())};
    item == nullptr ? damage.push_back(one) : suspects.push_back({one, *item, inode});
  }
  REPOTXN_ASSIGN_OR_RETURN(const Damage corrupt, Confirm(state, std::move(suspects), pacer));
  state->NoteCorruptItems(corrupt);
  damage.insert(damage.begin(), corrupt.begin(), corrupt.end());
  return damage;
}

absl::StatusOr<std::vector<FileDamage>> RepositoryInspector::Confirm(
    RepositoryState* state, std::vector<Suspect> suspects, const objects::ReadPacer& pacer) {
  Damage corrupt;
  if (suspects.empty()) return corrupt;
  // A pack can be on disk before its entry is published, and an ordinary file long after.
  REPOTXN_RETURN_IF_ERROR(AwaitDirectoryWork(pacer));
  REPOTXN_RETURN_IF_ERROR(
      ReadLatched(state, [&](wal::Lsn, const absl::Status& materialized, PackFilter) {
        const bool lags = !materialized.ok() && state->has_dirty();
        std::erase_if(suspects, [&](const Suspect& one) {
          const auto info = fs_->Stat(state->directory() / one.damage.file);
          return (info.ok() && info->inode != one.inode) || (lags && !IsPackItem(one.damage.file));
        });
        return absl::OkStatus();
      }));
  REPOTXN_ASSIGN_OR_RETURN(const auto inventory, state->Inventory());
  for (const Suspect& one : suspects) {
    const InventoryItem* const item = inventory->Find(one.damage.file);
    if (item != nullptr && *item == one.item) corrupt.push_back(one.damage);
  }
  return corrupt;
}

absl::Status RepositoryInspector::AddDamageByNames(RepositoryState* state,
                                                   const objects::ReadPacer& pacer,
                                                   Damage* damage) {
  const absl::StatusOr<Damage> by_inventory = state->CompareWithInventory();
  const ScopedSnapshot snapshot(state_->registry());
  REPOTXN_ASSIGN_OR_RETURN(Damage structural, CheckStructure(state));
  REPOTXN_RETURN_IF_ERROR(CheckAlternates(state->id(), snapshot.lsn(), &structural));
  if (!structural.empty()) {
    REPOTXN_RETURN_IF_ERROR(CheckNotRelinked(state->id(), snapshot.lsn(), pacer));
    // Once the loss of a pack is accepted, its indexes are mere leftovers.
    REPOTXN_ASSIGN_OR_RETURN(const auto inventory, state->Inventory());
    std::erase_if(structural, [&](const FileDamage& one) {
      const std::string pack = objects::PackOfFile(one.file);
      const std::string file = objects::PackFilePath(pack, objects::PathKind::kPack);
      return inventory && !pack.empty() && inventory->Find(file) == nullptr &&
             absl::IsNotFound(fs_->Stat(state->directory() / file).status());
    });
  }
  // What is wrong with a file says more than that it differs.
  AddUnnamed(structural, damage);
  if (by_inventory.ok()) AddUnnamed(*by_inventory, damage);
  // A file that cannot be read makes the comparison fail, and is then the better answer.
  return structural.empty() ? by_inventory.status() : absl::OkStatus();
}

absl::StatusOr<std::vector<FileDamage>> RepositoryInspector::CheckStructure(
    RepositoryState* state) {
  const RepositoryId& id = state->id();
  FileChecksums* const checksums = applier_->checksums();
  const auto is_kept = [&](absl::string_view pack) { return !state_->packs().IsRemoved(id, pack); };
  auto damage = FindStructuralDamage(*fs_, state->directory(), state->format(), is_kept);
  REPOTXN_RETURN_IF_ERROR(damage.status());
  if (damage->empty()) {
    if (checksums == nullptr) return damage;
    const auto differences = checksums->Differences(id);
    if (differences.ok() && differences->empty()) return damage;
  }
  REPOTXN_RETURN_IF_ERROR(
      ReadLatched(state, [&](wal::Lsn, const absl::Status& materialized, PackFilter is_live) {
        damage = FindStructuralDamage(*fs_, state->directory(), state->format(), is_live,
                                      IsSettledAfter(materialized));
        if (!damage.ok() || checksums == nullptr) return damage.status();
        // A batch that failed half way leaves files without their checksums.
        if (!IsSettledAfter(materialized)) return absl::OkStatus();
        return AddChangedFiles(id, &*damage);
      }));
  // Refs are written before a pack that waits in memory, so they can be ahead of one that is owed.
  if (applier_->deferred()->empty()) return damage;
  const auto owes = [this](const RepositoryId& each) {
    return applier_->deferred()->Concerns(each);
  };
  if (std::ranges::any_of(state_->ChainOf(id, wal::Lsn::Max()).value_or(std::vector{id}), owes)) {
    std::erase_if(*damage,
                  [](const FileDamage& one) { return one.kind == DamageKind::kMissingObject; });
  }
  return damage;
}

absl::Status RepositoryInspector::CheckAlternates(const RepositoryId& id, wal::Lsn at,
                                                  Damage* damage) {
  if (applier_->deferred()->Concerns(id)) return absl::OkStatus();
  REPOTXN_ASSIGN_OR_RETURN(const auto pools, state_->AlternatesOf(id, at));
  const auto is_right = ListsPools(*fs_, layout::RepositoryDirectory(id), id, pools);
  if (!is_right.ok() && !IndicatesDamage(is_right.status())) return is_right.status();
  if (!is_right.value_or(false))
    AddUnnamed({MakeDamage(DamageKind::kWrongAlternates, kAlternatesFile)}, damage);
  return absl::OkStatus();
}

absl::Status RepositoryInspector::AddChangedFiles(const RepositoryId& id, Damage* damage) {
  const auto differences = applier_->checksums()->Differences(id);
  if (!differences.ok()) return damage->empty() ? differences.status() : absl::OkStatus();
  AddUnnamed(FileChecksums::DamageOf(*differences), damage);
  if (differences->empty() || !damage->empty()) return absl::OkStatus();
  // Files from an adoption or an older version get their first checksums.
  return applier_->checksums()->Compare(id, /*accept=*/false).status();
}

absl::Status RepositoryInspector::AddDamageByGit(RepositoryState* state,
                                                 const objects::ReadPacer& pacer, GitCheck* git,
                                                 Damage* damage) {
  const PackUse use = git->skips_evicted ? PackUse::kIfCached : PackUse::kUpkeep;
  const auto packs = state_->Hold(
      {state->id()}, {.owner = HoldOwner::kUpkeep, .download = {use}, .since = kCurrentFiles});
  git->was_evicted = git->skips_evicted && IsEvicted(packs.status());
  if (git->was_evicted) return absl::OkStatus();
  REPOTXN_RETURN_IF_ERROR(packs.status());
  ScanCopy copy = NewCopy();
  REPOTXN_ASSIGN_OR_RETURN(const std::string directory, fs_->AbsolutePath(copy.directory()));
  const bool is_damaged = !damage->empty();
  std::optional<ScopedSnapshot> snapshot;
  absl::Status settled, copied;
  {
    // The snapshot is taken under the latch, so that the disk cannot be ahead of it.
    const storage::MutexLock latch(state->latch());
    snapshot.emplace(state_->registry());
    settled = MaterializeIfDirty(state, snapshot->lsn());
    copied = copy.LinkPlainFiles(state->id());
  }
  REPOTXN_ASSIGN_OR_RETURN(const auto chain, state_->ChainOf(state->id(), snapshot->lsn()));
  std::vector<std::string> own_files;
  bool are_pools_intact = git->intact != nullptr && chain.size() > 1;
  for (const RepositoryId& id : chain) {
    copied.Update(copy.LinkObjects(id, state->format(), snapshot->lsn(), pacer));
    if (id == state->id()) {
      own_files = copy.object_files();
    } else {
      are_pools_intact = are_pools_intact && git->intact->contains(id);
    }
  }
  const absl::StatusOr<RefListing> listing =
      settled.ok() ? ListingAt(*state, snapshot->lsn()) : settled;
  REPOTXN_RETURN_IF_ERROR(CheckNotRelinked(state->id(), snapshot->lsn(), pacer));
  git->is_head_no_commit = IsHeadNoCommit(*state, snapshot->lsn());
  snapshot.reset();

  // Known damage explains why the store cannot list the refs. Git can still tell which objects are
  // lost, unless it cannot read the refs either.
  if (is_damaged) {
    const auto of_refs = FindRefStorageDamage(*fs_, copy.directory(), state->format());
    if (IndicatesDamage(copied) || IndicatesDamage(of_refs.status())) return absl::OkStatus();
    if (of_refs.ok() && !of_refs->empty()) return absl::OkStatus();
  } else {
    REPOTXN_RETURN_IF_ERROR(listing.status());
  }
  // Only a pool that was linked after the gate can be evicted.
  if (IsEvicted(copied)) return Relinked();
  REPOTXN_RETURN_IF_ERROR(copied);
  REPOTXN_ASSIGN_OR_RETURN(const auto* backend, refs::RefBackend::Detect(*fs_, copy.directory()));
  if (absl::Status able = RequireGitFor(backend->format()); !able.ok()) {
    if (!is_damaged) return able;
    git->notes.push_back({kWholeDirectory, absl::StrCat("not checked by Git: ", able.message())});
    return absl::OkStatus();
  }
  // `git fsck` would read the pools again. It still decides whenever anything is unusual.
  const auto is_pack = [](const std::string& file) { return !objects::PackOfFile(file).empty(); };
  if (are_pools_intact && !is_damaged && absl::c_all_of(own_files, is_pack) &&
      AreTipsUnremarkable(fs_, copy.directory(), state->format(), *listing)) {
    REPOTXN_ASSIGN_OR_RETURN(git->has_run,
                             AreOwnObjectsAndRefsIntact(directory, own_files, *listing, pacer));
    git->refs_compared = std::ssize(*listing);
    if (git->has_run) return absl::OkStatus();
  }
  const auto found = CheckWithGit(directory, listing.ok() ? &*listing : nullptr, pacer, git);
  // A damaged file can make Git crash or ask for any amount of memory, and must still be reported.
  if (is_damaged && absl::IsResourceExhausted(found.status())) {
    git->notes.push_back({kWholeDirectory, std::string(found.status().message())});
    return absl::OkStatus();
  }
  REPOTXN_RETURN_IF_ERROR(found.status());
  damage->insert(damage->end(), found->begin(), found->end());
  return absl::OkStatus();
}

absl::Status RepositoryInspector::AwaitDirectoryWork(const objects::ReadPacer& pacer) {
  const wal::Lsn started = applier_->deferred()->newest_started();
  storage::Clock* const clock = storage::Clock::System();
  while (true) {
    const storage::WaitLimit limit{.clock = clock, .deadline = clock->Now() + kScanWaitStep};
    const bool is_published = state_->publisher()->AwaitCommitted(started, limit);
    REPOTXN_RETURN_IF_ERROR(pacer(0));
    if (is_published) return absl::OkStatus();
    if (limit.Check().ok())
      return absl::UnavailableError("cannot examine the store: its log has stopped");
  }
}

absl::Status RepositoryInspector::CheckNotRelinked(const RepositoryId& id, wal::Lsn at,
                                                   const objects::ReadPacer& pacer) {
  REPOTXN_RETURN_IF_ERROR(AwaitDirectoryWork(pacer));
  REPOTXN_ASSIGN_OR_RETURN(const auto chain, state_->ChainOf(id, at));
  for (const RepositoryId& one : chain) {
    if (state_->rows()->ChangedSince(AlternatesKey(one), at) ||
        (state_->rows()->ChangedSince(RepositoryKey(one), at) &&
         absl::IsNotFound(RowOf(one).status()))) {
      return Relinked();
    }
  }
  return absl::OkStatus();
}

absl::StatusOr<bool> RepositoryInspector::IsOrphaned(const RepositoryId& id) {
  REPOTXN_ASSIGN_OR_RETURN(const RepositoryRow row, RowOf(id));
  if (!row.is_removed()) return false;
  REPOTXN_ASSIGN_OR_RETURN(const auto chain,
                           state_->ChainOf(id, ScopedSnapshot(state_->registry()).lsn()));
  const auto has_left = [&](const RepositoryId& one) {
    return absl::IsNotFound(RowOf(one).status());
  };
  if (absl::c_any_of(chain, has_left)) return true;
  // Links that were added after the deletion may have made the chain too long, or a circle.
  const auto lookup = objects::ObjectLookup::Open(fs_, layout::RepositoryDirectory(id) / "objects",
                                                  {.format = row.format});
  return chain.size() > 1 && absl::IsFailedPrecondition(lookup.status());
}

absl::StatusOr<Inventory> RepositoryInspector::QuickInventory(const RepositoryId& id) {
  const auto is_live = [&](absl::string_view pack) { return !state_->packs().IsRemoved(id, pack); };
  // A follower that lags may not know the repository yet. Its inventory is empty in either format.
  const ObjectFormat format = RowOf(id).value_or(RepositoryRow()).format;
  return TakeInventory(*fs_, layout::RepositoryDirectory(id), format, is_live);
}

absl::StatusOr<RepositoryInspector::ExactInventory> RepositoryInspector::TakeExactInventory(
    RepositoryState* state) {
  ExactInventory inventory;
  REPOTXN_RETURN_IF_ERROR(ReadLatched(
      state,
      [&](wal::Lsn lsn, const absl::Status& materialized, PackFilter is_live) -> absl::Status {
        inventory.lsn = lsn;
        inventory.materialized = materialized;
        REPOTXN_ASSIGN_OR_RETURN(inventory.files,
                                 TakeInventory(*fs_, state->directory(), state->format(), is_live));
        return absl::OkStatus();
      }));
  return inventory;
}

absl::Status RepositoryInspector::MaterializeIfDirty(RepositoryState* state, wal::Lsn at) {
  return state->has_dirty() ? materializer()->MaterializeRepository(state, at) : state->fault();
}

absl::Status RepositoryInspector::ReadLatched(RepositoryState* state, Reader read) {
  const storage::MutexLock latch(state->latch());
  if (!state->CheckNotPurged().ok()) return RepositoryNotFound(state->id());
  const ScopedSnapshot snapshot(state_->registry());
  const absl::Status materialized = MaterializeIfDirty(state, snapshot.lsn());
  // A commit links the files of a new pack one by one, without the latch.
  return read(snapshot.lsn(), materialized, [&](absl::string_view pack) {
    return !state_->packs().IsRemoved(state->id(), pack) &&
           state_->packs().HadPackAt(state->id(), pack, snapshot.lsn());
  });
}

}  // namespace repotxn::txn
