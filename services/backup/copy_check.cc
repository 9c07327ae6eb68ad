#include "services/backup/copy_check.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/strip.h"
#include "objects/format/git_path.h"
#include "objects/read/file_check.h"
#include "refs/ref_storage.h"
#include "services/scan/copy_walk.h"
#include "services/scan/damage_scan.h"
#include "storage/base/errno_status.h"
#include "storage/status_macros.h"
#include "txn/apply/ref_storage_check.h"
#include "txn/apply/set_aside.h"
#include "txn/format/layout.h"
#include "txn/state/file_hold.h"
#include "txn/state/inventory_check.h"

namespace repotxn::txn::backup {
namespace {

// Git needs the stubs of a reftable repository, which hold no refs and so are in no inventory.
absl::StatusOr<std::vector<FileDamage>> FindDamagedStubs(RepositoryInspector& inspector,
                                                         const RepositoryState& repository,
                                                         const objects::ReadPacer& pacer) {
  auto damage = FindRefStorageDamage(*inspector.state()->file_system(), repository.directory(),
                                     repository.format());
  if (damage.ok() && damage->empty()) return damage;
  // A running migration looks the same, and the scan can tell.
  damage = inspector.Scan(repository.id(), ScanDepth::kNames, pacer);
  if (damage.ok()) std::erase_if(*damage, IsMendedByRestore);
  return damage;
}

}  // namespace

absl::Status CopyCheck::Begin() {
  REPOTXN_ASSIGN_OR_RETURN(scrubbed_, ScrubRecords(state_->metadata()).LoadDamage());
  return absl::OkStatus();
}

void CopyCheck::NoteRow(absl::string_view key) {
  if (!absl::ConsumePrefix(&key, kSetAsidePrefix)) return;
  const auto id = RepositoryId::FromHex(key.substr(0, key.find('/')));
  if (id.ok()) set_aside_.insert(*id);
}

absl::Status CopyCheck::Visit(CopyView& view, const RepositoryFile& file, storage::FileKind kind) {
  if (file.id != id_) {
    REPOTXN_RETURN_IF_ERROR(Leave(view));
    if (!file.name.empty()) REPOTXN_RETURN_IF_ERROR(Enter(file.id));
  }
  name_ = file.name;
  expected_ = inventory_ ? inventory_->Find(name_) : nullptr;
  has_linked_files_ = has_linked_files_ || refs::SuggestsLinkedFiles(name_, kind);
  return absl::OkStatus();
}

absl::Status CopyCheck::Enter(const RepositoryId& id) {
  id_ = id;
  visited_.insert(id);
  REPOTXN_ASSIGN_OR_RETURN(const auto row,
                           state_->RowOf(id, ScopedSnapshot(state_->registry()).lsn()));
  if (!row) return absl::OkStatus();
  repository_ = state_->OpenState(id, *row);
  inspector_.RepairAlternates(id);
  auto inventory = repository_->Inventory();
  if (!inventory.ok()) return NoteFailure(inventory.status());
  inventory_ = *std::move(inventory);
  if (!inventory_) return absl::OkStatus();
  // A block can be out of date, if the file was put back. It must end before the copy begins.
  if (state_->inventories()->blocked().contains(id)) {
    REPOTXN_RETURN_IF_ERROR(NoteFailure(repository_->CompareWithInventory().status()));
  }
  REPOTXN_RETURN_IF_ERROR(NoteFailure(ScanIfScrubbedAsDamaged()));
  recoveries_ = repository_->recoveries();
  for (const auto& [name, item] : inventory_->items()) {
    // The rows of a repository that is set aside have files that its directory lacks.
    if (IsPackItem(name) || !set_aside_.contains(id)) uncopied_.insert(uncopied_.end(), name);
  }
  return absl::OkStatus();
}

absl::StatusOr<bool> CopyCheck::NoteCopied(int64_t size, absl::string_view sha256) {
  if (expected_ != nullptr) {
    const bool is_intact = !CompareItem(*expected_, {.size = size, .sha256 = std::string(sha256)});
    if (is_intact) uncopied_.erase(name_);
    return is_intact;
  }
  const objects::GitPath file = objects::ClassifyPath(name_);
  if (!file.format || !absl::c_linear_search(objects::kPackFiles, file.kind)) return true;
  // The next backup may share this file, even if no inventory names it yet.
  absl::Status checked = objects::VerifyObjectFile(*state_->file_system(),
                                                   layout::RepositoryDirectory(id_) / name_, name_);
  if (checked.ok() || storage::HasVanished(checked) || IsEvicted(checked)) return true;
  if (!absl::IsDataLoss(checked)) return checked;
  if (!inventory_) damaged_.emplace(id_, name_);
  return false;
}

void CopyCheck::NoteShared(int64_t size) {
  if (expected_ != nullptr && !CompareItem(*expected_, {.size = size})) uncopied_.erase(name_);
}

absl::Status CopyCheck::Leave(CopyView& view) {
  absl::Status checked;
  if (inventory_) {
    auto damage = repository_->CompareWithInventory();
    if (damage.ok() && damage->empty() && has_linked_files_)
      damage = FindDamagedStubs(inspector_, *repository_, pacer_);
    checked = damage.status();
    if (damage.ok() && !damage->empty()) damaged_.emplace(id_, damage->front().file);
    // The comparison cannot see what a repair replaced after it was copied.
    if (repository_->recoveries() != recoveries_) damaged_.emplace(id_, "");
  } else if (repository_ != nullptr && has_linked_files_) {
    checked = view.CheckLinkedFiles(id_, repository_->format());
  }
  REPOTXN_RETURN_IF_ERROR(NoteFailure(checked));
  if (!uncopied_.empty()) suspects_[id_] = std::exchange(uncopied_, {});
  id_ = RepositoryId();
  repository_.reset();
  expected_ = nullptr;
  inventory_.reset();
  has_linked_files_ = false;
  return absl::OkStatus();
}

// The scrubber's record may be out of date, but only the scan that made it can tell. What it says
// about the bucket or other nodes does not matter, since the copy is compared with the inventory.
absl::Status CopyCheck::ScanIfScrubbedAsDamaged() {
  const auto found = scrubbed_.find(id_);
  if (found == scrubbed_.end()) return absl::OkStatus();
  // A backup does not wait for `git fsck`, so its findings stand.
  if (std::ranges::count(found->second, DamageKind::kFailsFsck, &FileDamage::kind) > 0)
    return absl::OkStatus();
  REPOTXN_ASSIGN_OR_RETURN(const auto damage, inspector_.Scan(id_, ScanDepth::kChecksums, pacer_));
  if (absl::c_all_of(damage, IsMendedByRestore)) scrubbed_.erase(found);
  return absl::OkStatus();
}

// Finish() forgets a repository that was purged meanwhile.
absl::Status CopyCheck::NoteFailure(const absl::Status& status) {
  const bool is_purged = !status.ok() && !repository_->CheckNotPurged().ok();
  // A node that is behind its own disk cannot confirm a difference, and is still worth a backup.
  const bool is_doubt = absl::IsDataLoss(status) || absl::IsUnavailable(status);
  if (!is_purged && !is_doubt && !storage::HasVanished(status)) return status;
  damaged_.emplace(id_, "");
  return absl::OkStatus();
}

absl::Status CopyCheck::EndWalk(CopyView& view) {
  REPOTXN_RETURN_IF_ERROR(Leave(view));
  return VisitCopiedRows(*state_->metadata(), "r/", [this](absl::string_view key, auto) {
    REPOTXN_ASSIGN_OR_RETURN(const RepositoryId id, RepositoryId::FromBytes(key.substr(2)));
    if (!visited_.contains(id)) suspects_[id] = {""};
    return absl::OkStatus();
  });
}

void CopyCheck::NoteEntry(const wal::Manifest& manifest) {
  if (suspects_.empty()) return;
  for (const wal::Operation& operation : manifest.operations) {
    const auto* const created = std::get_if<wal::CreateRepository>(&operation);
    if (created != nullptr) suspects_.erase(created->id);
  }
  for (const InventoryChange& change : InventoryChanges(manifest)) {
    const auto suspect = suspects_.find(change.id);
    if (suspect == suspects_.end()) continue;
    for (const auto& [name, item] : change.items) suspect->second.erase(name);
  }
}

absl::Status CopyCheck::Finish(BackupInfo* info) {
  for (const auto& [id, names] : suspects_) {
    if (!names.empty()) damaged_.emplace(id, *names.begin());
  }
  for (const auto& [id, files] : scrubbed_) damaged_.emplace(id, "");
  const ScopedSnapshot snapshot(state_->registry());
  for (const auto& [id, name] : damaged_) {
    REPOTXN_ASSIGN_OR_RETURN(const auto row, state_->RowOf(id, snapshot.lsn()));
    if (!row) continue;
    info->damaged_repositories.push_back(id);
    if (!info->damaged_source.empty()) continue;
    info->damaged_source = layout::RepositoryDirectory(id).text();
    if (!name.empty() && name != kWholeDirectory) absl::StrAppend(&info->damaged_source, "/", name);
  }
  return absl::OkStatus();
}

}  // namespace repotxn::txn::backup
