#include "txn/apply/directory_writer.h"

#include <memory>

#include "absl/strings/str_cat.h"
#include "storage/base/errno_status.h"
#include "storage/log.h"
#include "storage/status_macros.h"
#include "txn/format/layout.h"

namespace repotxn::txn {
namespace {

constexpr int kObstaclesMax = 16;
constexpr size_t kLostFoundReportsMax = 10'000;  // the rest is only logged

// Whether a failed rename or mkdir means that something else stands in the way.
bool IsObstructed(const absl::Status& status) {
  return absl::IsFailedPrecondition(status) || absl::IsAlreadyExists(status) ||
         absl::IsInvalidArgument(status);
}

}  // namespace

storage::StorePath DirectoryWriter::TemporaryPath() {
  return layout::Staging() / absl::StrCat("materialize-", NextNumber());
}

absl::Status DirectoryWriter::ClearObstacle(const storage::StorePath& path) {
  const auto info = fs_->Stat(path);
  if (absl::IsNotFound(info.status())) return absl::OkStatus();
  REPOTXN_RETURN_IF_ERROR(info.status());
  if (info->kind == storage::FileKind::kDirectory) {
    if (absl::Status removed = fs_->RemoveDirectory(path); !IsObstructed(removed)) return removed;
  }
  REPOTXN_RETURN_IF_ERROR(storage::MakeDirectories(*fs_, layout::LostFound()));
  while (true) {
    const storage::StorePath kept =
        layout::LostFound() /
        absl::StrCat(path.Name().empty() ? "root" : path.Name(), ".", NextNumber());
    const auto there = storage::Exists(*fs_, kept);
    if (!there.ok()) return there.status();
    if (*there) continue;
    REPOTXN_RETURN_IF_ERROR(fs_->Rename(path, kept));
    const std::string report = absl::StrCat(path.text(), " -> ", kept.text());
    storage::LogWarning(absl::StrCat("moved an unknown file out of the way: ", report));
    const storage::MutexLock lock(&mutex_);
    if (lost_found_.size() < kLostFoundReportsMax) lost_found_.push_back(report);
    return absl::OkStatus();
  }
}

absl::Status DirectoryWriter::EnsureDirectory(const storage::StorePath& root,
                                              const storage::StorePath& directory) {
  for (int i = 0; i < kObstaclesMax; ++i) {
    absl::Status made = storage::MakeDirectories(*fs_, directory);
    if (made.ok() || !IsObstructed(made)) return made;
    // Find the component that is no directory.
    storage::StorePath at = directory;
    while (!(at == root) && !at.IsRoot()) {
      const auto info = fs_->Stat(at);
      if (info.ok() && info->kind != storage::FileKind::kDirectory) {
        REPOTXN_RETURN_IF_ERROR(ClearObstacle(at));
        break;
      }
      at = at.Parent();
    }
    if (at == root || at.IsRoot()) return made;
  }
  return absl::UnavailableError(
      "cannot create the directory: too many conflicting files on its path");
}

absl::Status DirectoryWriter::MoveInto(const storage::StorePath& root,
                                       const storage::StorePath& from,
                                       const storage::StorePath& target) {
  absl::Status moved = fs_->Rename(from, target);
  if (moved.ok()) return moved;
  REPOTXN_RETURN_IF_ERROR(EnsureDirectory(root, target.Parent()));
  moved = fs_->Rename(from, target);
  if (moved.ok() || !IsObstructed(moved)) return moved;
  REPOTXN_RETURN_IF_ERROR(ClearObstacle(target));
  return fs_->Rename(from, target);
}

absl::Status DirectoryWriter::MoveTemporaryInto(const storage::StorePath& root,
                                                const storage::StorePath& temporary,
                                                const storage::StorePath& target) {
  return RemoveOnFailure(temporary, MoveInto(root, temporary, target));
}

absl::Status DirectoryWriter::RemoveOnFailure(const storage::StorePath& temporary,
                                              absl::Status status) {
  if (!status.ok()) RemoveTemporary(*fs_, temporary, leftovers_);
  return status;
}

absl::Status DirectoryWriter::ReplaceFile(const storage::StorePath& root,
                                          const storage::StorePath& target,
                                          absl::string_view content, uint32_t permissions) {
  const storage::StorePath temporary = TemporaryPath();
  REPOTXN_RETURN_IF_ERROR(
      RemoveOnFailure(temporary, storage::WriteFile(*fs_, temporary, content, permissions)));
  return MoveTemporaryInto(root, temporary, target);
}

absl::Status DirectoryWriter::ReplaceFileSynced(const storage::StorePath& root,
                                                const storage::StorePath& target,
                                                absl::string_view content, uint32_t permissions) {
  const storage::StorePath temporary = TemporaryPath();
  auto opened = fs_->OpenForWrite(temporary, storage::OpenMode::kCreateTruncate, permissions);
  REPOTXN_RETURN_IF_ERROR(RemoveOnFailure(temporary, opened.status()));
  const std::unique_ptr<storage::WritableFile> file = *std::move(opened);
  REPOTXN_RETURN_IF_ERROR(RemoveOnFailure(temporary, file->Append(content)));
  if (absl::Status synced = file->Sync(); !synced.ok()) {
    // A full disk is not a failed one: the file is abandoned and written again.
    if (!absl::IsResourceExhausted(synced)) has_failed_sync_.store(true, std::memory_order_relaxed);
    return RemoveOnFailure(temporary, synced);
  }
  REPOTXN_RETURN_IF_ERROR(RemoveOnFailure(temporary, file->Close()));
  return MoveTemporaryInto(root, temporary, target);
}

absl::Status DirectoryWriter::NoteSync(absl::Status synced) {
  if (storage::IsFailedSync(synced)) has_failed_sync_.store(true, std::memory_order_relaxed);
  return synced;
}

absl::Status DirectoryWriter::RemoveFile(const storage::StorePath& stop,
                                         const storage::StorePath& target) {
  const auto info = fs_->Stat(target);
  // A directory at the name of a removed file is no obstacle: what belongs in it was written by a
  // later entry. ENOTDIR: a parent is a file, so the target is absent.
  if (info.ok() && info->kind == storage::FileKind::kDirectory) {
    IgnoreBecause(fs_->RemoveDirectory(target), "a directory that is not empty stays");
    return absl::OkStatus();
  }
  if (absl::IsFailedPrecondition(info.status())) return absl::OkStatus();
  return storage::RemoveEmptyParents(*fs_, target, stop);
}

std::vector<std::string> DirectoryWriter::lost_found() const {
  const storage::MutexLock lock(&mutex_);
  return lost_found_;
}

}  // namespace repotxn::txn
