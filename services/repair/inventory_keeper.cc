#include "services/repair/inventory_keeper.h"

#include <algorithm>
#include <memory>
#include <utility>

#include "absl/strings/str_cat.h"
#include "locks/verdict.h"
#include "objects/format/git_path.h"
#include "objects/read/object_set.h"
#include "refs/ref_backend.h"
#include "storage/base/errno_status.h"
#include "storage/fs/file_digest.h"
#include "storage/fs/tree_walk.h"
#include "storage/status_macros.h"
#include "txn/format/damage.h"
#include "txn/format/not_found.h"
#include "txn/state/file_hold.h"

namespace repotxn::txn {
namespace {

constexpr int kInventoryAttemptsMax = 50;
constexpr size_t kMissingInventoriesListedMax = 100;

absl::StatusOr<InventoryItem> ReadItem(storage::FileSystem& fs, const storage::StorePath& path,
                                       const objects::ReadPacer& pacer) {
  REPOTXN_ASSIGN_OR_RETURN(const auto file, fs.OpenForRead(path));
  REPOTXN_ASSIGN_OR_RETURN(const storage::FileDigest digest,
                           storage::ReadThrough(*file, [&pacer](absl::string_view piece) {
                             return pacer ? pacer(std::ssize(piece)) : absl::OkStatus();
                           }));
  return InventoryItem::OfDigest(digest.size, digest.sha256);
}

absl::Status AddOrdinaryFiles(storage::FileSystem& fs, const storage::StorePath& directory,
                              const refs::RefBackend& backend, RepositoryInventory* inventory) {
  storage::TreeWalk walk(fs, directory);
  while (walk.Next()) {
    const std::string& name = walk.relative();
    if (!CheckWritablePath(name).ok() || backend.Owns(name)) {
      walk.Prune();
    } else if (walk.kind() == storage::FileKind::kRegular) {
      REPOTXN_ASSIGN_OR_RETURN(InventoryItem item, ReadItem(fs, walk.path(), nullptr));
      REPOTXN_ASSIGN_OR_RETURN(const storage::FileInfo info, fs.Stat(walk.path()));
      item.is_executable = IsExecutable(info.mode);
      inventory->Set(name, item);
    }
  }
  return walk.status();
}

// The image in memory if the disk still has it, since a large one takes long to load.
absl::StatusOr<std::shared_ptr<const refs::RefImage>> IntactRefsOnDisk(storage::FileSystem& fs,
                                                                       RepositoryState* state) {
  std::shared_ptr<const refs::RefImage> image = state->disk_refs();
  if (!image->FindChangedFile(fs, state->directory(), INT64_MAX).value_or("?").empty()) {
    REPOTXN_ASSIGN_OR_RETURN(image, refs::LoadRefImage(fs, state->directory(), state->format()));
  }
  for (const auto& [name, fault] : image->faults()) {
    if (absl::IsDataLoss(fault)) return fault;
  }
  if (image->Find("HEAD").is_absent())
    return absl::DataLossError(
        "cannot accept a missing HEAD: write the file again, such as `ref: refs/heads/main`");
  return image;
}

}  // namespace

absl::Status InventoryKeeper::Establish(const RepositoryId& id, ScanDepth depth, Poll poll,
                                        const objects::ReadPacer& pacer) {
  absl::Status status = [&]() -> absl::Status {
    REPOTXN_ASSIGN_OR_RETURN(const auto state, inspector_.Open(id));
    REPOTXN_ASSIGN_OR_RETURN(const auto summary, state->SummaryOfInventory());
    return summary ? absl::OkStatus() : ScanAndLog(state.get(), depth, poll, pacer);
  }();
  const auto row = inspector_.RowOf(id);
  if (absl::IsNotFound(row.status()) || (row.ok() && row->is_removed())) status = absl::OkStatus();
  const absl::Duration now = root_->clock()->Monotonic();
  const storage::MutexLock lock(&mutex_);
  if (status.ok()) {
    missing_.erase(id);
    return status;
  }
  Missing& missing = missing_[id];
  if (row.ok()) missing.path = row->path;
  missing.reason = std::string(status.message());
  // Damage stays until somebody acts, and each attempt reads the whole repository.
  const absl::Duration patience_max =
      absl::IsDataLoss(status) ? absl::Hours(24) : absl::Minutes(10);
  missing.patience = std::clamp(2 * missing.patience, absl::Seconds(1), patience_max);
  missing.due = now + missing.patience;
  return absl::Status(status.code(), absl::StrCat("cannot take the inventory of ", missing.path,
                                                  ": ", status.message()));
}

absl::Status InventoryKeeper::CheckCanLog() {
  if (root_->writes_as_first_release()) {
    return absl::FailedPreconditionError("inventories are turned off");
  }
  // A single node keeps its level until a scan has passed.
  return pipeline_->is_replicated() ? pipeline_->RequireFormatLevel(wal::kInventoryFormatLevel)
                                    : pipeline_->refusal();
}

absl::Status InventoryKeeper::ScanAndLog(RepositoryState* state, ScanDepth depth, Poll poll,
                                         const objects::ReadPacer& pacer) {
  REPOTXN_RETURN_IF_ERROR(CheckCanLog());
  REPOTXN_ASSIGN_OR_RETURN(const FileHold hold,
                           state_->Hold({state->id()}, {.owner = HoldOwner::kUpkeep,
                                                        .download = {PackUse::kUpkeep},
                                                        .since = kCurrentFiles}));
  REPOTXN_ASSIGN_OR_RETURN(const auto damage, inspector_.Scan(state->id(), depth, pacer));
  if (!damage.empty()) {
    return absl::DataLossError(DamageLine(damage.front()));
  }
  REPOTXN_RETURN_IF_ERROR(PackLooseObjects(*state));
  REPOTXN_RETURN_IF_ERROR(poll(state->id()));
  return Log(state, std::nullopt, pacer, nullptr).status();
}

absl::Status InventoryKeeper::PackLooseObjects(const RepositoryState& state) {
  REPOTXN_ASSIGN_OR_RETURN(
      const auto loose, objects::ListLooseObjects(*root_->file_system(),
                                                  state.directory() / "objects", state.format()));
  if (loose.empty()) return absl::OkStatus();
  REPOTXN_ASSIGN_OR_RETURN(
      const auto results,
      housekeeper_->Run(state.id(), {.tasks = {HousekeepingTask::kMergePacks}}));
  return results.front().status;
}

absl::StatusOr<std::vector<FileDamage>> InventoryKeeper::Accept(
    const RepositoryId& id, Accepted what, const std::function<absl::Status()>& before_loss) {
  REPOTXN_ASSIGN_OR_RETURN(const auto state, inspector_.Open(id));
  auto differences = AcceptOpen(state, what, before_loss);
  if (!differences.ok() && !state->CheckNotPurged().ok()) return RepositoryNotFound(id);
  return differences;
}

absl::StatusOr<std::vector<FileDamage>> InventoryKeeper::AcceptOpen(
    const std::shared_ptr<RepositoryState>& state, Accepted what,
    const std::function<absl::Status()>& before_loss) {
  REPOTXN_RETURN_IF_ERROR(pipeline_->refusal());
  REPOTXN_ASSIGN_OR_RETURN(const auto before, state->Inventory());
  REPOTXN_ASSIGN_OR_RETURN(std::vector<FileDamage> differences, state->CompareWithInventory());
  if (!before) REPOTXN_RETURN_IF_ERROR(PackLooseObjects(*state));
  REPOTXN_ASSIGN_OR_RETURN(const std::vector<std::string> changed,
                           Log(state.get(), what, nullptr, before_loss));
  REPOTXN_ASSIGN_OR_RETURN(const std::vector<FileDamage> left, state->CompareWithInventory());
  std::erase_if(differences, [&](const FileDamage& one) { return std::ranges::count(left, one); });
  // The comparison reads no large file.
  for (const std::string& name : changed) {
    if (std::ranges::count(differences, name, &FileDamage::file) > 0) continue;
    differences.push_back(MakeDamage(DamageKind::kChanged, name));
  }
  return differences;
}

absl::StatusOr<std::vector<std::string>> InventoryKeeper::Log(
    RepositoryState* state, std::optional<Accepted> accepted, const objects::ReadPacer& pacer,
    const std::function<absl::Status()>& before_loss) {
  Progress progress;
  progress.before_loss = before_loss;
  absl::Status status;
  for (int attempt = 0; attempt < kInventoryAttemptsMax; ++attempt) {
    status = TryToLog(state, accepted, pacer, &progress);
    if (!absl::IsAborted(status)) break;
    // A pack can be on the disk before its entry is published, and that abort names no winner.
    const auto conflict = locks::ConflictDetailOf(status);
    pipeline_->AwaitWinner(conflict ? conflict->conflicting_lsn : pipeline_->queue()->durable_lsn(),
                           {});
  }
  REPOTXN_RETURN_IF_ERROR(status);
  return std::move(progress.changed);
}

absl::Status InventoryKeeper::TryToLog(RepositoryState* state, std::optional<Accepted> accepted,
                                       const objects::ReadPacer& pacer, Progress* progress) {
  storage::FileSystem& fs = *root_->file_system();
  std::optional<ScopedSnapshot> snapshot;
  std::optional<RepositoryInventory> old;
  RepositoryInventory inventory;
  {
    // The snapshot is taken under the latch, so that the disk cannot be ahead of it.
    const storage::MutexLock latch(state->latch());
    snapshot.emplace(state_->registry());
    REPOTXN_ASSIGN_OR_RETURN(old, state->Inventory());
    if (old && !accepted) return absl::OkStatus();
    REPOTXN_RETURN_IF_ERROR(
        applier_->materializer()->MaterializeRepository(state, snapshot->lsn()));
    REPOTXN_ASSIGN_OR_RETURN(const auto image, IntactRefsOnDisk(fs, state));
    inventory.refs = image->Digest();
    if (!old || accepted != Accepted::kRefs) {
      REPOTXN_RETURN_IF_ERROR(
          AddOrdinaryFiles(fs, state->directory(), image->backend(), &inventory));
    }
  }
  if (!old || accepted == Accepted::kEverything) {
    REPOTXN_RETURN_IF_ERROR(AddPacks(*state, snapshot->lsn(), pacer, progress, &inventory));
  } else {
    for (const auto& [name, item] : old->items()) {
      if (IsPackItem(name) || accepted == Accepted::kRefs) inventory.Set(name, item);
    }
  }
  progress->changed.clear();
  for (const auto& [name, item] : inventory.items()) {
    const InventoryItem* const before = old ? old->Find(name) : nullptr;
    if (before != nullptr && *before != item) progress->changed.push_back(name);
  }
  // Without it, Git would take the objects for SHA-1.
  if (accepted && state->format() != ObjectFormat::kSha1 && inventory.Find("config") == nullptr)
    return absl::DataLossError(
        "cannot accept a missing config in a SHA-256 repository: put the file back");
  if (progress->before_loss && (!old || inventory.LacksPacksOf(*old))) {
    // A pack that came or went after the snapshot is no loss, and the commit would abort anyway.
    REPOTXN_ASSIGN_OR_RETURN(const auto newest, state->SummaryOfInventory());
    if (newest && newest->lsn > snapshot->lsn())
      return absl::AbortedError("the repository has changed during the acceptance");
    REPOTXN_RETURN_IF_ERROR(progress->before_loss());
  }
  wal::Manifest manifest = pipeline_->NewOwnManifest();
  manifest.note.inventories.push_back({state->id(), inventory.Encode(), accepted.has_value()});
  return pipeline_->CommitOwn(manifest, snapshot->lsn()).status;
}

absl::Status InventoryKeeper::AddPacks(const RepositoryState& state, wal::Lsn at,
                                       const objects::ReadPacer& pacer, Progress* progress,
                                       RepositoryInventory* inventory) {
  // The inventory describes what the disk has now.
  state_->packs().Relist(state.id());
  REPOTXN_ASSIGN_OR_RETURN(const auto packs, state_->packs().NamesAt(state.id(), at));
  for (const std::string& pack : packs) {
    for (const objects::PathKind kind : objects::kPackFiles) {
      const std::string name = objects::PackFilePath(pack, kind);
      if (!progress->hashed.contains(name)) {
        const auto item = ReadItem(*root_->file_system(), state.directory() / name, pacer);
        // After a scan they are all there. An operator may accept a pack that has lost some.
        if (storage::HasVanished(item.status())) continue;
        REPOTXN_ASSIGN_OR_RETURN(progress->hashed[name], item);
      }
      inventory->Set(name, progress->hashed.at(name));
    }
  }
  return absl::OkStatus();
}

absl::StatusOr<std::vector<RepositoryId>> InventoryKeeper::FindMissing(bool looks_always) {
  bool had_missing = false;
  {
    const storage::MutexLock lock(&mutex_);
    had_missing = !missing_.empty();
  }
  InventoryTable* const table = state_->inventories();
  if (!table->TakeMissing() && !had_missing && !looks_always) return std::vector<RepositoryId>();
  std::map<RepositoryId, Missing> found;
  const auto look = [&](const Row& row) -> absl::Status {
    REPOTXN_ASSIGN_OR_RETURN(const auto id, RepositoryId::FromBytes(row.key.substr(2)));
    REPOTXN_ASSIGN_OR_RETURN(const RepositoryRow decoded, DecodeRepositoryRow(row.value));
    if (decoded.is_removed()) return absl::OkStatus();
    absl::Status stored = state_->metadata()->Get(InventoryKey(id)).status();
    if (!absl::IsNotFound(stored)) return stored;
    // Only an open repository can have an inventory that is not stored.
    const auto state = state_->FindState(id);
    if (state == nullptr || !state->SummaryOfInventory().value_or(std::nullopt))
      found[id].path = decoded.path;
    return absl::OkStatus();
  };
  if (absl::Status looked = state_->VisitRows("r/", std::nullopt, look); !looked.ok()) {
    table->NoteMissing();
    return looked;
  }
  std::vector<RepositoryId> due;
  const absl::Duration now = root_->clock()->Monotonic();
  // What stops all of them is asked once, and postpones none.
  const absl::Status obstacle = found.empty() || looks_always ? absl::OkStatus() : CheckCanLog();
  const storage::MutexLock lock(&mutex_);
  for (auto& [id, missing] : found) {
    if (auto earlier = missing_.extract(id)) {
      earlier.mapped().path = std::move(missing.path);
      missing = std::move(earlier.mapped());
    }
    if (!obstacle.ok()) missing.reason = std::string(obstacle.message());
    if (obstacle.ok() && (looks_always || missing.due <= now)) due.push_back(id);
  }
  missing_ = std::move(found);
  return due;
}

void InventoryKeeper::AddTo(ScrubOverview* overview) const {
  const storage::MutexLock lock(&mutex_);
  overview->repositories_without_inventory = std::ssize(missing_);
  for (const auto& [id, missing] : missing_) {
    if (overview->without_inventory.size() == kMissingInventoriesListedMax) break;
    overview->without_inventory.push_back({missing.path, missing.reason});
  }
}

}  // namespace repotxn::txn
