#include "txn/apply/entry_applier.h"

#include <algorithm>
#include <functional>
#include <memory>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "objects/format/git_path.h"
#include "objects/read/graph_cache.h"
#include "storage/base/check.h"
#include "storage/base/status_payload.h"
#include "storage/fs/directory_scope.h"
#include "storage/log.h"
#include "storage/status_macros.h"
#include "txn/apply/alternates_file.h"
#include "txn/apply/payload_recovery.h"
#include "txn/apply/ref_storage_check.h"
#include "txn/apply/released_directory.h"
#include "txn/apply/short_lived_packs.h"
#include "txn/format/damage.h"
#include "txn/format/layout.h"
#include "txn/format/not_found.h"
#include "txn/history/history_table.h"
#include "txn/packs/pack_keeper.h"
#include "txn/state/file_hold.h"
#include "wal/format/note_fields.h"

namespace repotxn::txn {
namespace {

// Says where an operator has to look.
absl::Status Located(const absl::Status& status, const RepositoryId& id) {
  if (status.ok()) return status;
  absl::Status located(
      status.code(), absl::StrCat(layout::RepositoryDirectory(id).text(), ": ", status.message()));
  return storage::WithPayloadsOf(std::move(located), status);
}

// The repositories in which `note` replaces another value of a ref than this node has.
std::vector<std::shared_ptr<RepositoryState>> FindOtherOldValues(RepositoryTable& repositories,
                                                                 const wal::Note& note) {
  static_assert(wal::kNoteFields == 9, "Check any old values of refs in the new field.");
  std::vector<std::shared_ptr<RepositoryState>> found;
  for (absl::Span<const wal::RefChange> rest = note.ref_changes; !rest.empty();) {
    size_t count = 1;
    while (count < rest.size() && rest[count].id == rest.front().id) ++count;
    auto state = repositories.Find(rest.front().id);
    if (state != nullptr && !state->HasOldValuesOf(rest.first(count))) {
      found.push_back(std::move(state));
    }
    rest.remove_prefix(count);
  }
  return found;
}

}  // namespace

EntryApplier::EntryApplier(StoreRoot* root, CommittedState* state, NodeRole* role,
                           PayloadManager* payloads, HistoryTable* history, wal::Lsn applied,
                           std::function<void()> wake_background,
                           std::function<void(const RepositoryState&)> on_pack_added)
    : root_(root),
      state_(state),
      role_(role),
      payloads_(payloads),
      history_(history),
      wake_background_(std::move(wake_background)),
      on_pack_added_(std::move(on_pack_added)),
      checksums_(std::make_unique<FileChecksums>(root->file_system(), state->metadata(),
                                                 /*are_hints=*/!role->is_only_copy())),
      materializer_(std::make_unique<Materializer>(
          root->file_system(), state->repositories(), state->rows(), state->registry(),
          checksums_.get(), root->leftovers(), root->keeper())),
      alternates_(std::make_unique<AlternatesWriter>(state, materializer_.get())),
      placer_(root->file_system(), root->clock(), root->keeper(), &state->packs(),
              role->is_replica()),
      deferred_(
          std::make_unique<DeferredWork>(state->repositories(), root->clock(),
                                         std::bind_front(&EntryApplier::DoDirectoryWork, this))),
      snapshots_(root->file_system(), materializer_.get(), state->publisher(),
                 storage::NextUint64(*root->random())),
      materialized_lsn_(applied.value()),
      rows_lsn_(applied.value()) {
  root->keeper()->set_surroundings({
      .make_directory = std::bind_front(&Materializer::EnsurePackDirectory, materializer_.get()),
      .chain_of = [state](const RepositoryId& id) { return state->ChainOf(id, wal::Lsn::Max()); },
      .on_written = std::bind_front(&StorePacks::Close, &state->packs()),
  });
}

EntryApplier::~EntryApplier() = default;

absl::Status EntryApplier::ApplyRecovered(const wal::DecodedEntry& entry, RecoveryReport* report,
                                          const ShortLivedPacks* left_out) {
  if (wal::FormatLevelOf(entry.manifest) == wal::kBucketFormatLevel) root_->evictable()->Enable();
  REPOTXN_RETURN_IF_ERROR(payloads_->RestoreInlineFiles(entry));
  // What was damaged here meanwhile the others have.
  REPOTXN_RETURN_IF_ERROR(role_->FetchPayload(entry));
  REPOTXN_ASSIGN_OR_RETURN(EntryEffects effects, MakeEffectsOf(entry));
  DropPackedRefs(entry.dropped, &effects);
  DropWorkOfReleased(*state_->repositories(), &effects);
  if (!role_->is_replica()) {
    REPOTXN_RETURN_IF_ERROR(PayloadRecovery(root_->file_system(), entry.transaction_id)
                                .Repair(&effects, &state_->packs(), &report->damage));
    for (const RepositoryEffects& changed : effects.repositories) {
      if (checksums() == nullptr || changed.refs.empty()) continue;
      const auto edits_packed_refs = [](const auto& ref) {
        return ref.second.is_packed || ref.second.value.is_absent();
      };
      using Replayed = FileChecksums::Replayed;
      checksums_->NoteReplayed(
          changed.id, std::any_of(changed.refs.begin(), changed.refs.end(), edits_packed_refs)
                          ? Replayed::kPackingsOrDeletions
                          : Replayed::kUpdates);
    }
  }
  REPOTXN_ASSIGN_OR_RETURN(const auto opened, state_->OpenStatesOf(effects, entry.lsn));
  REPOTXN_RETURN_IF_ERROR(NoteLostPacks(effects, entry.lsn));
  if (left_out != nullptr) {
    for (wal::AddPack& pack : effects.packs) {
      if (!left_out->Contains(pack, entry.lsn)) continue;
      // One that the store still had takes no more room, and the refs on the disk may reach it.
      const auto index = root_->file_system()->Stat(
          layout::PackFile(pack.id, pack.name, objects::PathKind::kPackIndex));
      if (!index.ok() || index->size != pack.index.size) left_out->LeaveOut(&pack, entry.lsn);
    }
  }
  // A release needs the repository's state, which publication drops.
  const bool releases = !effects.released.empty();
  if (releases) deferred_->DoOrDefer(effects, entry.transaction_id, entry.lsn);
  REPOTXN_RETURN_IF_ERROR(state_->PublishEntry(effects, entry.lsn));
  payloads_->retention()->Note(entry);
  if (!releases) deferred_->DoOrDefer(effects, entry.transaction_id, entry.lsn);
  // The store had freed these before its next checkpoint, so they must not pile up now.
  if (!effects.derived.empty() && deferred_->empty()) payloads_->RemoveIfAllInline(entry);
  const absl::Status freed = effects.purged.empty() ? absl::OkStatus() : RemovePurgedDirectories();
  if (!freed.ok())
    storage::LogWarning(absl::StrCat("cannot free a purged repository yet: ", freed.message()));
  ++report->entries_redone;
  return absl::OkStatus();
}

absl::Status EntryApplier::RestoreLeftOut(const wal::DecodedEntry& entry,
                                          const ShortLivedPacks& left_out) {
  for (const wal::Operation& operation : entry.manifest.operations) {
    const auto* const pack = std::get_if<wal::AddPack>(&operation);
    if (pack == nullptr || !left_out.Contains(*pack, entry.lsn) ||
        state_->packs().IsRemoved(pack->id, pack->name))
      continue;
    REPOTXN_ASSIGN_OR_RETURN(const auto row, state_->RowOf(pack->id, state_->committed_lsn()));
    if (!row) continue;
    const absl::Status added =
        AddPackFiles(*pack, entry.transaction_id, entry.manifest.created_at, entry.lsn);
    // The replay has reported a payload file that is lost.
    if (!absl::IsNotFound(added)) REPOTXN_RETURN_IF_ERROR(Located(added, pack->id));
  }
  return absl::OkStatus();
}

// Applying what another node has committed: the steps of a commit behind its durability.
absl::Status EntryApplier::ApplyFollowed(const wal::DecodedEntry& entry) {
  REPOTXN_RETURN_IF_ERROR(ValidateManifest(entry.manifest));
  REPOTXN_ASSIGN_OR_RETURN(EntryEffects effects, MakeEffectsOf(entry));
  DropPackedRefs(entry.dropped, &effects);
  REPOTXN_ASSIGN_OR_RETURN(const auto opened,
                           state_->OpenStatesOf(effects, state_->committed_lsn()));
  REPOTXN_RETURN_IF_ERROR(NoteLostPacks(effects, entry.lsn));
  payloads_->retention()->Note(entry);
  // Recovery has to find a release in this node's log, or it would apply earlier entries to a
  // directory that has left.
  if (!effects.released.empty()) REPOTXN_RETURN_IF_ERROR(role_->FlushLog());
  const auto surprised = FindOtherOldValues(*state_->repositories(), entry.manifest.note);
  deferred_->DoOrDefer(effects, entry.transaction_id, entry.lsn);
  state_->publisher()->PublishFollowed({entry.lsn, entry.chain}, [&] {
    // The tables of a follower are not ahead, so every repository of the entry has been opened.
    const absl::Status published = state_->PublishEntry(effects, entry.lsn);
    REPOTXN_DCHECK(published.ok());
  });
  // The entry is committed, so it counts. The digest is now wrong, which blocks the repository.
  for (const auto& state : surprised) {
    const absl::Status compared = state->CompareWithInventory().status();
    if (compared.ok()) continue;
    storage::LogWarning(absl::StrCat("cannot compare repository ", state->id().ToHex(),
                                     " with its inventory: ", compared.message()));
  }
  // Whoever sees the new LSN may look for repositories/<path>.git next.
  if (!effects.created.empty()) wake_background_();
  return absl::OkStatus();
}

absl::Status EntryApplier::NoteLostPacks(const EntryEffects& effects, wal::Lsn lsn) {
  for (const InventoryChange& change : effects.inventories) {
    if (change.base == nullptr || !before_loss_) continue;
    const auto state = state_->repositories()->Find(change.id);
    if (state == nullptr) continue;
    REPOTXN_ASSIGN_OR_RETURN(const auto old, state->Inventory());
    if (old && old->lsn < lsn && change.base->LacksPacksOf(*old))
      REPOTXN_RETURN_IF_ERROR(before_loss_(change.id));
  }
  return absl::OkStatus();
}

absl::StatusOr<EntryEffects> EntryApplier::MakeEffectsOf(const wal::DecodedEntry& entry) {
  const auto read_content = [&](const wal::PutFile& put) {
    return PayloadRecovery(root_->file_system(), entry.transaction_id).ReadContent(put);
  };
  EntryEffects effects;
  REPOTXN_RETURN_IF_ERROR(FillEffectsToPublish(entry.manifest, read_content, &effects));
  effects.history = history_->Encode(entry.manifest);
  return effects;
}

absl::Status EntryApplier::DoDirectoryWork(const EntryEffects& effects, const TransactionId& id,
                                           wal::Lsn lsn) {
  if (materializer_->has_failed_sync())
    return absl::UnavailableError("sync of a materialized file failed");
  for (const wal::CreateRepository& created : effects.created) {
    REPOTXN_RETURN_IF_ERROR(Located(materializer_->CreateRepositoryDirectory(created), created.id));
  }
  for (const wal::AddPack& pack : effects.packs) {
    REPOTXN_RETURN_IF_ERROR(
        Located(AddPackFiles(pack, id, effects.created_at, lsn, &effects), pack.id));
  }
  if (lsn > state_->committed_lsn()) REPOTXN_RETURN_IF_ERROR(placer_.Finish(effects));
  REPOTXN_RETURN_IF_ERROR(root_->keeper()->WriteOutBeforeChanges(effects));
  // After the packs that a multi-pack-index names.
  for (const wal::ReplaceDerived& derived : effects.derived) {
    REPOTXN_RETURN_IF_ERROR(Located(materializer_->ReplaceDerived(derived, id), derived.id));
    state_->packs().open_packs()->graphs().Drop(layout::RepositoryDirectory(derived.id) /
                                                "objects");
  }
  // After the packs: what an unlinked repository borrowed is its own by now.
  REPOTXN_RETURN_IF_ERROR(DoAlternatesWork(effects, lsn));
  return DoPurgeWork(effects);
}

absl::Status EntryApplier::AddPackFiles(const wal::AddPack& pack, const TransactionId& id,
                                        absl::Time created_at, wal::Lsn lsn,
                                        const EntryEffects* effects) {
  const storage::DirectoryScope directories;
  const auto state = state_->repositories()->Find(pack.id);
  const auto payload = role_->is_replica() ? nullptr : payloads_->Of(id);
  const auto write_files = [&] {
    return materializer_->PlacePack(pack, id, created_at, payload.get());
  };
  const PackPlacer::Entry entry{id, created_at, lsn, effects, write_files};
  absl::Status placed;
  if (lsn <= state_->committed_lsn()) {
    placed = placer_.Redo(pack, entry);
  } else {
    const bool is_created = std::ranges::any_of(effects->created, [&pack](const auto& created) {
      return created.id == pack.id && !created.is_adopted();
    });
    const StorePacks::Arrival arrival = state_->packs().Announce(pack, lsn, is_created);
    if (arrival == StorePacks::Arrival::kRemoved && state != nullptr) {
      // A deletion that has begun holds the latch, and a later one sees the announcement.
      const storage::MutexLock latch(state->latch());
    }
    placed = placer_.Place(pack, entry, arrival == StorePacks::Arrival::kNew,
                           payload != nullptr ? payload->TakeClaim(pack) : nullptr);
  }
  if (state == nullptr) return placed;
  state_->packs().NotePlaced(pack, state->format());
  state->CountAddedPack();
  if (placed.ok()) on_pack_added_(*state);
  return placed;
}

absl::Status EntryApplier::DoAlternatesWork(const EntryEffects& effects, wal::Lsn lsn) {
  for (const ChangedAlternates& changed : effects.alternates) {
    // An unlink copies nothing for a ref that has moved on, but not yet on the disk. The entry is
    // durable, so a borrower that cannot be written must not hold it up.
    if (effects.has_unlink && lsn > state_->committed_lsn()) {
      if (const absl::Status written = MaterializeUsersOf(changed.id); !written.ok())
        storage::LogWarning(
            absl::StrCat("cannot write refs before an unlink: ", written.message()));
    }
    REPOTXN_RETURN_IF_ERROR(Located(alternates_->Apply(changed, lsn), changed.id));
  }
  if (effects.has_unlink) state_->NoteUnlink();
  return absl::OkStatus();
}

absl::Status EntryApplier::DoPurgeWork(const EntryEffects& effects) {
  std::vector<std::shared_ptr<RepositoryState>> leaving = effects.released_states;
  for (const auto& [id, target] : effects.released) {
    if (auto state = state_->repositories()->Find(id)) leaving.push_back(std::move(state));
  }
  for (const auto& state : leaving) {
    REPOTXN_RETURN_IF_ERROR(Located(CompleteForRelease(*root_->file_system(), *materializer_,
                                                       state.get(), state_->committed_lsn()),
                                    state->id()));
  }
  for (const RepositoryId& id : effects.purged) {
    if (const auto state = state_->repositories()->Find(id)) state->NotePurged();
    checksums_->NotePurged(id);
  }
  for (const auto& [id, target] : effects.released) {
    REPOTXN_RETURN_IF_ERROR(root_->keeper()->WriteOut({id}));
    REPOTXN_RETURN_IF_ERROR(
        materializer_->ReleaseDirectory(id, target, state_->repositories()->Find(id).get()));
  }
  for (const RepositoryId& id : effects.purged) {
    root_->keeper()->DropAllOf(id);
    if (absl::Status moved =
            materializer_->CondemnDirectory(id, state_->repositories()->Find(id).get());
        !moved.ok()) {
      // The background tries again, also after a restart.
      storage::LogError(absl::StrCat("cannot remove the directory of purged repository ",
                                     id.ToHex(), ": ", moved.message()));
    }
    has_pending_delete_.store(true);
  }
  return absl::OkStatus();
}

absl::StatusOr<std::vector<std::string>> EntryApplier::CheckFiles(const RepositoryId& id,
                                                                  bool accept) {
  REPOTXN_ASSIGN_OR_RETURN(const auto damage, CompareFiles(id, accept));
  return DamageSentences(damage);
}

absl::StatusOr<std::vector<std::string>> EntryApplier::CheckFilesOf(RepositoryState* state,
                                                                    wal::Lsn at, bool accept) {
  REPOTXN_ASSIGN_OR_RETURN(const auto damage, CompareFilesOf(state, at, accept));
  return DamageSentences(damage);
}

absl::StatusOr<std::vector<FileDamage>> EntryApplier::CompareFiles(const RepositoryId& id,
                                                                   bool accept) {
  REPOTXN_RETURN_IF_ERROR(root_->CheckNotClosed());
  const ScopedSnapshot snapshot(state_->registry());
  REPOTXN_ASSIGN_OR_RETURN(const auto row, state_->RowOf(id, snapshot.lsn()));
  if (!row) return RepositoryNotFound(id);
  if (checksums() == nullptr) return std::vector<FileDamage>();
  const std::shared_ptr<RepositoryState> state = state_->OpenState(id, *row);
  auto differences = CompareFilesOf(state.get(), snapshot.lsn(), accept);
  if (!differences.ok() && !state->CheckNotPurged().ok()) return RepositoryNotFound(id);
  return differences;
}

absl::StatusOr<std::vector<FileDamage>> EntryApplier::CompareFilesOf(RepositoryState* state,
                                                                     wal::Lsn at, bool accept) {
  const storage::MutexLock latch(state->latch());
  REPOTXN_RETURN_IF_ERROR(state->CheckNotPurged());
  absl::Status materialized;
  if (state->has_dirty() || !state->fault().ok()) {
    materialized = materializer_->MaterializeRepository(state, at);
  }
  if (!IsSettledAfter(materialized)) return materialized;
  REPOTXN_ASSIGN_OR_RETURN(
      std::vector<FileDamage> damage,
      FindRefStorageDamage(*root_->file_system(), state->directory(), state->format()));
  if (accept && !damage.empty()) {
    return absl::DataLossError(
        absl::StrCat("cannot accept the files: ", absl::StrJoin(DamageSentences(damage), "; ")));
  }
  if (damage.empty()) REPOTXN_RETURN_IF_ERROR(materialized);
  if (checksums() == nullptr) return damage;
  if (damage.empty()) return checksums_->Compare(state->id(), accept);
  // No file gets its first checksum now: without the stubs, tables pass for ordinary files.
  REPOTXN_ASSIGN_OR_RETURN(const auto differences, checksums_->Differences(state->id()));
  AddUnnamed(FileChecksums::DamageOf(differences), &damage);
  return damage;
}

Materializer::Round EntryApplier::MaterializeUpTo(wal::Lsn target, Materializer::Try which) {
  // Batches are postponed only while there is plenty of memory for their changes.
  const StoreOptions& options = root_->options();
  if (which == Materializer::Try::kWhatIsWorthIt &&
      state_->OverlayBytes() <
          std::min(options.overlay_bytes_high, options.old_versions_bytes_max) / 4) {
    which = Materializer::Try::kWhatIsDue;
  }
  Materializer::Round round =
      materializer_->MaterializeAll(target, root_->clock()->Monotonic(), which);
  if (!round.status.ok()) return round;
  const auto raise = [](std::atomic<uint64_t>& mark, wal::Lsn to) {
    uint64_t shown = mark.load();
    while (shown < to.value() && !mark.compare_exchange_weak(shown, to.value())) {
    }
  };
  raise(rows_lsn_, target);
  raise(materialized_lsn_, std::min({target, round.postponed_at, root_->keeper()->WrittenUpTo()}));
  return round;
}

absl::Status EntryApplier::MaterializeUsersOf(const RepositoryId& id) {
  if (REPOTXN_PLANT("waiting.objects_before_refs")) return absl::OkStatus();
  const ScopedSnapshot snapshot(state_->registry());
  REPOTXN_ASSIGN_OR_RETURN(std::set<RepositoryId> users, state_->BorrowersOf(id, snapshot.lsn()));
  users.insert(id);
  absl::Status status;
  for (const RepositoryId& user : users) {
    const auto state = state_->FindState(user);
    if (state != nullptr && !state->fault().ok()) continue;
    // A borrower's own copy of an object may be among them.
    if (!root_->keeper()->IsWrittenOut(user))
      status.Update(root_->keeper()->WriteOutWithPools(user));
    if (state == nullptr || !state->has_dirty()) continue;
    const storage::MutexLock latch(state->latch());
    const absl::Status written = materializer_->MaterializeRepository(state.get(), snapshot.lsn());
    if (state->CheckNotPurged().ok()) status.Update(written);
  }
  return status;
}

absl::Status EntryApplier::RemovePurgedDirectories() {
  if (!has_pending_delete_.exchange(false)) return absl::OkStatus();
  absl::Status emptied = materializer_->EmptyPendingDelete();
  if (!emptied.ok()) has_pending_delete_.store(true);
  return emptied;
}

}  // namespace repotxn::txn
