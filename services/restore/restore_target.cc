#include "services/restore/restore_target.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "storage/fs/forwarding_file_system.h"
#include "storage/fs/private_modes.h"
#include "storage/os/lock_holders.h"
#include "storage/status_macros.h"
#include "txn/format/layout.h"

namespace repotxn::txn::backup {
namespace {

using storage::StorePath;

StorePath WorkDirectory() { return StorePath::Literal("unfinished-restore"); }

// What is moved up before STORE.
std::vector<StorePath> MovedParts() {
  return {layout::Repositories(), layout::Metadata(),      layout::Log(),
          layout::Payload(),      layout::Staging(),       layout::Snapshots(),
          layout::LostFound(),    layout::PendingDelete(), layout::CleanMarker()};
}

}  // namespace

std::unique_ptr<storage::FileSystem> FileSystemBelow(storage::FileSystem* fs, StorePath directory) {
  auto below = [root = std::move(directory)](const StorePath& path) {
    if (path.IsRoot()) return root;
    absl::StatusOr<StorePath> child = root.Child(path.text());
    // A path that gets too long becomes one whose parent does not exist, so that the call fails.
    return child.ok() ? *std::move(child) : root / "STORE/path-too-long";
  };
  return std::make_unique<storage::ForwardingFileSystem<decltype(below)>>(fs, below);
}

RestoreTarget::RestoreTarget(storage::FileSystem* fs)
    : fs_(fs), work_(FileSystemBelow(fs, WorkDirectory())) {}

absl::Status RestoreTarget::Check() {
  REPOTXN_ASSIGN_OR_RETURN(const auto entries, fs_->List(StorePath()));
  REPOTXN_ASSIGN_OR_RETURN(const bool is_unfinished, storage::Exists(*fs_, WorkDirectory()));
  std::vector<StorePath> allowed = is_unfinished ? MovedParts() : std::vector<StorePath>();
  allowed.insert(allowed.end(),
                 {WorkDirectory(), layout::LockFile(), StorePath::Literal("lost+found")});
  for (const storage::DirectoryEntry& entry : entries) {
    const auto is_entry = [&entry](const StorePath& path) { return path.text() == entry.name; };
    if (std::any_of(allowed.begin(), allowed.end(), is_entry)) continue;
    return absl::AlreadyExistsError(
        absl::StrCat("the target is not empty (it has ", entry.name,
                     "); a restore needs an empty or missing directory and overwrites nothing"));
  }
  return absl::OkStatus();
}

absl::Status RestoreTarget::Begin() {
  REPOTXN_RETURN_IF_ERROR(Check());
  // First, because a server would take a directory with only LOCK in it for an empty one.
  REPOTXN_RETURN_IF_ERROR(
      storage::MakeDirectories(*fs_, WorkDirectory(), storage::kPrivateDirectoryMode));
  REPOTXN_RETURN_IF_ERROR(fs_->SyncDirectory(StorePath()));
  REPOTXN_ASSIGN_OR_RETURN(
      auto lock, fs_->Lock(layout::LockFile(), absl::StrCat(storage::CurrentProcessId(), "\n")));
  // The previous holder of the lock may have made a store.
  REPOTXN_RETURN_IF_ERROR(Check());
  lock_ = std::move(lock);
  return Clear();
}

absl::Status RestoreTarget::Clear() {
  for (const StorePath& part : MovedParts()) {
    REPOTXN_RETURN_IF_ERROR(storage::RemoveTree(*fs_, part));
  }
  REPOTXN_ASSIGN_OR_RETURN(const auto entries, fs_->List(WorkDirectory()));
  for (const storage::DirectoryEntry& entry : entries) {
    REPOTXN_RETURN_IF_ERROR(storage::RemoveTree(*fs_, WorkDirectory() / entry.name));
  }
  return fs_->SyncDirectory(StorePath());
}

absl::Status RestoreTarget::Finish() {
  for (const StorePath& part : MovedParts()) {
    const StorePath built = WorkDirectory() / part.text();
    // The target may be open to every account.
    if (part != layout::CleanMarker())
      REPOTXN_RETURN_IF_ERROR(fs_->SetPermissions(built, storage::kPrivateDirectoryMode));
    REPOTXN_RETURN_IF_ERROR(fs_->Rename(built, part));
  }
  REPOTXN_RETURN_IF_ERROR(fs_->SyncAll());
  const StorePath store_file = layout::StoreFile();
  REPOTXN_RETURN_IF_ERROR(fs_->Rename(WorkDirectory() / store_file.text(), store_file));
  REPOTXN_RETURN_IF_ERROR(fs_->SyncDirectory(StorePath()));
  REPOTXN_RETURN_IF_ERROR(storage::RemoveTree(*fs_, WorkDirectory()));
  return fs_->SyncDirectory(StorePath());
}

absl::Status RestoreTarget::Abandon() {
  if (lock_ == nullptr) return absl::OkStatus();
  REPOTXN_ASSIGN_OR_RETURN(const bool is_store, storage::Exists(*fs_, layout::StoreFile()));
  if (is_store) return absl::OkStatus();
  REPOTXN_RETURN_IF_ERROR(Clear());
  REPOTXN_RETURN_IF_ERROR(fs_->Remove(layout::LockFile()));
  return fs_->RemoveDirectory(WorkDirectory());
}

}  // namespace repotxn::txn::backup
