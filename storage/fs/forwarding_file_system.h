// A file system that passes every call on to another, for those that change only a few calls.
//
// `Place` turns each path into the one that the other file system gets. Errors, durability and
// thread safety are those of `base`, which must outlive it.
#ifndef REPOTXN_STORAGE_FS_FORWARDING_FILE_SYSTEM_H_
#define REPOTXN_STORAGE_FS_FORWARDING_FILE_SYSTEM_H_

#include <functional>
#include <memory>
#include <ranges>
#include <string>
#include <utility>
#include <vector>

#include "storage/file_system.h"

namespace repotxn::storage {

template <typename Place = std::identity>
class ForwardingFileSystem : public FileSystem {
 public:
  using Path = const StorePath&;
  using Readable = absl::StatusOr<std::unique_ptr<ReadableFile>>;
  using Writable = absl::StatusOr<std::unique_ptr<WritableFile>>;
  using Entries = absl::StatusOr<std::vector<DirectoryEntry>>;

  explicit ForwardingFileSystem(FileSystem* base, Place place = {})
      : base_(base), in_(std::move(place)) {}

  Readable OpenForRead(Path path) override { return base_->OpenForRead(in_(path)); }
  Readable OpenPastCache(Path path) override { return base_->OpenPastCache(in_(path)); }
  Writable OpenForWrite(Path path, OpenMode mode, uint32_t permissions) override {
    return base_->OpenForWrite(in_(path), mode, permissions);
  }
  Writable OpenLog(Path path) override { return base_->OpenLog(in_(path)); }
  absl::StatusOr<FileInfo> Stat(Path path) override { return base_->Stat(in_(path)); }
  Entries List(Path path) override { return base_->List(in_(path)); }
  absl::Status MakeDirectory(Path path, uint32_t permissions) override {
    return base_->MakeDirectory(in_(path), permissions);
  }
  absl::Status Remove(Path path) override { return base_->Remove(in_(path)); }
  absl::Status RemoveDirectory(Path path) override { return base_->RemoveDirectory(in_(path)); }
  absl::Status Rename(Path from, Path to) override { return base_->Rename(in_(from), in_(to)); }
  absl::Status Link(Path from, Path to) override { return base_->Link(in_(from), in_(to)); }
  absl::Status Symlink(absl::string_view target, Path path) override {
    return base_->Symlink(target, in_(path));
  }
  absl::StatusOr<std::string> ReadLink(Path path) override { return base_->ReadLink(in_(path)); }
  absl::Status SetModified(Path path, absl::Time time) override {
    return base_->SetModified(in_(path), time);
  }
  absl::Status SetPermissions(Path path, uint32_t permissions) override {
    return base_->SetPermissions(in_(path), permissions);
  }
  absl::Status SyncFile(Path path) override { return base_->SyncFile(in_(path)); }
  absl::Status SyncFiles(absl::Span<const StorePath> paths) override {
    return base_->SyncFiles(paths | std::views::transform(in_) | std::ranges::to<std::vector>());
  }
  absl::Status SyncDirectory(Path path) override { return base_->SyncDirectory(in_(path)); }
  absl::Status SyncAll() override { return base_->SyncAll(); }
  absl::StatusOr<std::unique_ptr<FileLock>> Lock(Path path, absl::string_view note) override {
    return base_->Lock(in_(path), note);
  }
  absl::StatusOr<int64_t> FreeBytes() override { return base_->FreeBytes(); }
  absl::StatusOr<int64_t> FreeInodes() override { return base_->FreeInodes(); }
  absl::StatusOr<std::string> AbsolutePath(Path path) override {
    return base_->AbsolutePath(in_(path));
  }
  bool LooksUnchanged(Path path, const FileInfo& seen) override {
    return base_->LooksUnchanged(in_(path), seen);
  }
  bool TryOverwrite(Path path, absl::string_view content, uint32_t permissions) override {
    return base_->TryOverwrite(in_(path), content, permissions);
  }

 private:
  FileSystem* const base_;
  const Place in_;
};

}  // namespace repotxn::storage

#endif  // REPOTXN_STORAGE_FS_FORWARDING_FILE_SYSTEM_H_
