#include "services/restore/restore_target.h"

#include <algorithm>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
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

// Shows a directory as a root.
class WorkFileSystem final : public storage::FileSystem {
 public:
  WorkFileSystem(storage::FileSystem* base, StorePath root) : base_(base), root_(std::move(root)) {}

  absl::StatusOr<std::unique_ptr<storage::ReadableFile>> OpenForRead(
      const StorePath& path) override {
    return base_->OpenForRead(In(path));
  }
  absl::StatusOr<std::unique_ptr<storage::ReadableFile>> OpenPastCache(
      const StorePath& path) override {
    return base_->OpenPastCache(In(path));
  }
  absl::StatusOr<std::unique_ptr<storage::WritableFile>> OpenForWrite(
      const StorePath& path, storage::OpenMode mode, uint32_t permissions) override {
    return base_->OpenForWrite(In(path), mode, permissions);
  }
  absl::StatusOr<storage::FileInfo> Stat(const StorePath& path) override {
    return base_->Stat(In(path));
  }
  absl::StatusOr<std::vector<storage::DirectoryEntry>> List(const StorePath& path) override {
    return base_->List(In(path));
  }
  absl::Status MakeDirectory(const StorePath& path, uint32_t permissions) override {
    return base_->MakeDirectory(In(path), permissions);
  }
  absl::Status Remove(const StorePath& path) override { return base_->Remove(In(path)); }
  absl::Status RemoveDirectory(const StorePath& path) override {
    return base_->RemoveDirectory(In(path));
  }
  absl::Status Rename(const StorePath& from, const StorePath& to) override {
    return base_->Rename(In(from), In(to));
  }
  absl::Status Link(const StorePath& from, const StorePath& to) override {
    return base_->Link(In(from), In(to));
  }
  absl::Status Symlink(absl::string_view target, const StorePath& path) override {
    return base_->Symlink(target, In(path));
  }
  absl::StatusOr<std::string> ReadLink(const StorePath& path) override {
    return base_->ReadLink(In(path));
  }
  absl::Status SetModified(const StorePath& path, absl::Time time) override {
    return base_->SetModified(In(path), time);
  }
  absl::Status SetPermissions(const StorePath& path, uint32_t permissions) override {
    return base_->SetPermissions(In(path), permissions);
  }
  absl::Status SyncFile(const StorePath& path) override { return base_->SyncFile(In(path)); }
  absl::Status SyncDirectory(const StorePath& path) override {
    return base_->SyncDirectory(In(path));
  }
  absl::Status SyncAll() override { return base_->SyncAll(); }
  absl::StatusOr<std::unique_ptr<storage::FileLock>> Lock(const StorePath& path,
                                                          absl::string_view note) override {
    return base_->Lock(In(path), note);
  }
  absl::StatusOr<int64_t> FreeBytes() override { return base_->FreeBytes(); }
  absl::StatusOr<std::string> AbsolutePath(const StorePath& path) override {
    return base_->AbsolutePath(In(path));
  }

 private:
  // A path that gets too long becomes one whose parent does not exist, so that the call fails.
  StorePath In(const StorePath& path) const {
    if (path.IsRoot()) return root_;
    absl::StatusOr<StorePath> below = root_.Child(path.text());
    return below.ok() ? *std::move(below) : root_ / "STORE/path-too-long";
  }

  storage::FileSystem* const base_;
  const StorePath root_;
};

}  // namespace

std::unique_ptr<storage::FileSystem> FileSystemBelow(storage::FileSystem* fs, StorePath directory) {
  return std::make_unique<WorkFileSystem>(fs, std::move(directory));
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
