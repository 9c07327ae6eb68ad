#include "services/replica/arriving_repository.h"

#include <algorithm>
#include <utility>

#include "objects/format/git_path.h"
#include "objects/read/file_check.h"
#include "refs/ref_storage.h"
#include "services/scan/damage_scan.h"
#include "storage/status_macros.h"
#include "txn/apply/alternates_file.h"
#include "txn/apply/ref_storage_check.h"
#include "txn/format/layout.h"
#include "txn/packs/evictable_file_system.h"
#include "txn/state/inventory_check.h"

namespace repotxn::txn {
namespace {

absl::Status MalformedTree() { return absl::DataLossError("copy of a repository is malformed"); }

}  // namespace

ArrivingRepository::ArrivingRepository(storage::FileSystem* fs, const ExpectedRepository* expected,
                                       storage::StorePath directory)
    : fs_(fs), expected_(*expected), directory_(std::move(directory)) {}

absl::Status ArrivingRepository::Begin() { return fs_->MakeDirectory(directory_); }

absl::Status ArrivingRepository::TakeItem(const CopiedItem& item) {
  REPOTXN_RETURN_IF_ERROR(CloseFile());
  RepositoryFile file = SplitRepositoryFile(item.path);
  if (file.id != expected_.id || file.name.empty()) return MalformedTree();
  const storage::StorePath path = directory_ / file.name;
  if (item.kind == storage::FileKind::kDirectory) {
    directories_.insert(std::move(file.name));
    return fs_->MakeDirectory(path, item.mode);
  }
  if (item.kind != storage::FileKind::kRegular) {
    // An inventory says nothing about links.
    has_doubt_ = true;
    return absl::OkStatus();
  }
  REPOTXN_ASSIGN_OR_RETURN(file_,
                           fs_->OpenForWrite(path, storage::OpenMode::kCreateNew, item.mode));
  name_ = std::move(file.name);
  mode_ = item.mode;
  item_ = expected_.inventory.Find(name_);
  if (item_ != nullptr) digest_.emplace();
  return absl::OkStatus();
}

absl::Status ArrivingRepository::TakeData(absl::string_view bytes) {
  if (file_ == nullptr) return MalformedTree();
  if (item_ != nullptr) digest_->Update(bytes);
  return file_->Append(bytes);
}

absl::Status ArrivingRepository::DropItem() {
  if (std::exchange(file_, nullptr) == nullptr) return MalformedTree();
  return fs_->Remove(directory_ / name_);
}

absl::Status ArrivingRepository::CloseFile() {
  if (file_ == nullptr) return absl::OkStatus();
  REPOTXN_RETURN_IF_ERROR(std::exchange(file_, nullptr)->Close());
  ++files_;
  if (item_ != nullptr) {
    // A hook that became executable is no damage of the source, but it must not spread.
    const bool has_gained_mode = !IsPackItem(name_) && IsExecutable(mode_) && !item_->is_executable;
    if (!CompareItem(*item_, {.mode = mode_, .sha256 = digest_->Finish()}) && !has_gained_mode)
      intact_.push_back(name_);
  } else if (objects::IsObjectFile(name_) && !objects::LooseObjectOfFile(name_)) {
    unchecked_.push_back(name_);
  } else if (name_ != kAlternatesFile && !refs::MayBeRefStorage(name_)) {
    has_doubt_ = true;
  }
  return absl::OkStatus();
}

absl::StatusOr<bool> ArrivingRepository::IsSound(wal::Lsn newest) {
  const auto evicted =
      static_cast<size_t>(std::ranges::count_if(expected_.evicted, [this](const std::string& name) {
        return expected_.inventory.Find(name) != nullptr;
      }));
  if (has_doubt_ || !directories_.contains("refs") ||
      !directories_.contains(std::string(objects::kPackDirectory)) ||
      intact_.size() + expected_.present.size() + evicted != expected_.inventory.items().size()) {
    return false;
  }
  for (const std::string& name : unchecked_) {
    absl::Status verified = VerifyRepositoryFile(*fs_, directory_ / name, name);
    if (verified.ok()) continue;
    if (IndicatesDamage(verified)) return false;
    return verified;
  }
  const auto image = refs::LoadRefImage(*fs_, directory_, expected_.format);
  if (!image.ok() && !IndicatesDamage(image.status())) return image.status();
  if (!image.ok() || !(*image)->faults().empty() || (*image)->Find("HEAD").is_absent())
    return false;
  if (newest <= expected_.inventory.lsn && !CompareRefs(**image, {expected_.inventory}).empty())
    return false;
  const auto of_stubs = FindRefStorageDamage(*fs_, directory_, expected_.format);
  if (!of_stubs.ok() && !IndicatesDamage(of_stubs.status())) return of_stubs.status();
  if (!of_stubs.ok() || !of_stubs->empty()) return false;
  return ListsPools(*fs_, directory_, expected_.id, expected_.pools);
}

absl::StatusOr<bool> ArrivingRepository::Install(wal::Lsn newest) {
  REPOTXN_RETURN_IF_ERROR(CloseFile());
  REPOTXN_ASSIGN_OR_RETURN(const bool is_sound, IsSound(newest));
  if (!is_sound) return false;
  const storage::StorePath own = layout::RepositoryDirectory(expected_.id);
  for (const std::string& name : expected_.present) {
    REPOTXN_RETURN_IF_ERROR(fs_->Link(own / name, directory_ / name));
  }
  for (const Bundle& bundle : expected_.uploaded)
    REPOTXN_RETURN_IF_ERROR(WriteMarker(*fs_, directory_, bundle));
  // Most repositories are new, and all but the first find their parent.
  if (fs_->Rename(directory_, own).ok()) return true;
  REPOTXN_RETURN_IF_ERROR(storage::RemoveTree(*fs_, own));
  REPOTXN_RETURN_IF_ERROR(storage::MakeDirectories(*fs_, own.Parent()));
  REPOTXN_RETURN_IF_ERROR(fs_->Rename(directory_, own));
  return true;
}

absl::Status ArrivingRepository::Salvage() {
  file_ = nullptr;
  const storage::StorePath own = layout::RepositoryDirectory(expected_.id);
  for (const std::string& name : intact_) {
    if (!IsPackItem(name)) continue;
    REPOTXN_RETURN_IF_ERROR(storage::MakeDirectories(*fs_, own / objects::kPackDirectory));
    REPOTXN_RETURN_IF_ERROR(fs_->Rename(directory_ / name, own / name));
  }
  return storage::RemoveTree(*fs_, directory_);
}

}  // namespace repotxn::txn
