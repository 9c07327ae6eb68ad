#include "services/backup/directory_session.h"

#include <cerrno>
#include <chrono>
#include <utility>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/strip.h"
#include "absl/time/clock.h"
#include "storage/base/errno_status.h"
#include "storage/fs/tree_walk.h"
#include "storage/log.h"
#include "storage/os/host_paths.h"
#include "storage/posix_file_system.h"
#include "storage/random.h"
#include "storage/status_macros.h"
#include "txn/format/layout.h"

namespace repotxn::txn::backup {
namespace {

constexpr absl::string_view kBackupLockPrefix = "backup-";
constexpr absl::string_view kArchiveLockPrefix = "archive-";
// After this many bytes another thread starts to sync, so that the disk works during the copy and
// little is left for a checkpoint on the same file system to wait for.
constexpr size_t kWriteBehindBytes = 32 << 20;
// Others hold the gate only for a moment, unless they prune.
constexpr int kGateTriesMax = 25;
constexpr absl::Duration kGateRetryPause = absl::Milliseconds(20);

bool IsSessionName(absl::string_view name) {
  return (absl::ConsumePrefix(&name, kBackupLockPrefix) ||
          absl::ConsumePrefix(&name, kArchiveLockPrefix)) &&
         ParseFileId(name).has_value();
}

// Tells a lock that is held from a disk that fails.
bool IsLockHeld(const absl::Status& status) {
  return storage::ErrnoOf(status) == EWOULDBLOCK || absl::StartsWith(status.message(), "locked by");
}

absl::StatusOr<std::unique_ptr<storage::FileLock>> LockGate(storage::FileSystem* fs) {
  for (int tries = 1;; ++tries) {
    auto gate = fs->Lock(LocksDirectory() / "gate", "");
    if (!IsLockHeld(gate.status())) return gate;
    if (tries == kGateTriesMax) {
      return absl::UnavailableError("the backup directory is being pruned; try again later");
    }
    absl::SleepFor(kGateRetryPause);
  }
}

// Returns whether the directory has the file `own`.
absl::StatusOr<bool> CheckNoOtherFamily(storage::FileSystem* fs, const std::string& own) {
  REPOTXN_ASSIGN_OR_RETURN(const auto entries, fs->List(storage::StorePath()));
  bool has_own = false;
  for (const storage::DirectoryEntry& entry : entries) {
    absl::string_view id = entry.name;
    if (entry.name == own) {
      has_own = true;
    } else if (entry.name == layout::StoreFile().text()) {
      return absl::FailedPreconditionError("the backup directory is a store");
    } else if (absl::ConsumePrefix(&id, kFamilyFilePrefix) && StoreId::FromHex(id).ok()) {
      return absl::FailedPreconditionError(absl::StrCat(
          "the directory holds backups of another store (", id,
          "). If this store replaces a lost one, stop the server and restore that one with "
          "`repotxn backup restore DIR TARGET`; otherwise use a separate directory"));
    }
  }
  return has_own;
}

}  // namespace

absl::StatusOr<std::unique_ptr<DirectorySession>> DirectorySession::Begin(storage::FileSystem* fs,
                                                                          Purpose purpose) {
  std::unique_ptr<DirectorySession> session(new DirectorySession(fs));
  const absl::Status locked = session->Lock(purpose);
  // A reader checks all that it reads, so the lock only spares it a failure.
  const bool cannot_lock = absl::IsPermissionDenied(locked) || storage::ErrnoOf(locked) != 0;
  if (purpose != Purpose::kRead || !cannot_lock) REPOTXN_RETURN_IF_ERROR(locked);
  return session;
}

absl::Status DirectorySession::Lock(Purpose purpose) {
  REPOTXN_RETURN_IF_ERROR(storage::MakeDirectories(*fs_, LocksDirectory()));
  std::unique_ptr<storage::FileLock> gate;
  if (purpose != Purpose::kArchive) {
    REPOTXN_ASSIGN_OR_RETURN(gate, LockGate(fs_));
  }
  if (purpose != Purpose::kPrune) {
    name_ = absl::StrCat(gate == nullptr ? kArchiveLockPrefix : kBackupLockPrefix,
                         FileIdText(NewFileId()));
    REPOTXN_ASSIGN_OR_RETURN(lock_, fs_->Lock(LocksDirectory() / name_, ""));
    return absl::OkStatus();
  }
  lock_ = std::move(gate);
  REPOTXN_ASSIGN_OR_RETURN(const auto locks, fs_->List(LocksDirectory()));
  for (const storage::DirectoryEntry& lock : locks) {
    if (!IsSessionName(lock.name) || !absl::StartsWith(lock.name, kBackupLockPrefix)) continue;
    REPOTXN_ASSIGN_OR_RETURN(const bool is_running, IsRunning(lock.name));
    if (is_running) {
      return absl::UnavailableError(
          "a backup in this directory is being written, verified or restored; try again later");
    }
  }
  return absl::OkStatus();
}

DirectorySession::~DirectorySession() {
  absl::Status removed = AwaitSync();
  for (const FileId id : temporary_) removed.Update(fs_->Remove(TemporaryPath(id)));
  if (lock_ != nullptr && !name_.empty()) removed.Update(fs_->Remove(LocksDirectory() / name_));
  WarnOnFailure("temporary files stay in the backup directory until it is pruned", removed);
}

absl::StatusOr<bool> DirectorySession::IsRunning(absl::string_view name) {
  REPOTXN_ASSIGN_OR_RETURN(const bool exists, storage::Exists(*fs_, LocksDirectory() / name));
  if (!exists) return false;
  const auto lock = fs_->Lock(LocksDirectory() / name, "");
  if (IsLockHeld(lock.status())) return true;
  REPOTXN_RETURN_IF_ERROR(lock.status());
  return false;
}

storage::StorePath DirectorySession::TemporaryPath(FileId id) const {
  return TemporaryDirectory() / absl::StrCat(name_, ".", FileIdText(id));
}

absl::StatusOr<std::unique_ptr<FrameWriter>> DirectorySession::CreateFile(
    FileId id, std::optional<FileId> seed) {
  if (temporary_.empty()) {
    REPOTXN_RETURN_IF_ERROR(storage::MakeDirectories(*fs_, TemporaryDirectory()));
  }
  temporary_.push_back(id);
  REPOTXN_ASSIGN_OR_RETURN(auto file,
                           fs_->OpenForWrite(TemporaryPath(id), storage::OpenMode::kCreateNew));
  return std::make_unique<FrameWriter>(std::move(file), seed.value_or(id),
                                       [this, id](size_t bytes) { return NoteWritten(id, bytes); });
}

absl::Status DirectorySession::NoteWritten(FileId id, size_t bytes) {
  unsynced_.insert(id);
  unsynced_bytes_ += bytes;
  if (unsynced_bytes_ < kWriteBehindBytes) return absl::OkStatus();
  if (syncing_.valid() && syncing_.wait_for(std::chrono::seconds(0)) != std::future_status::ready) {
    return absl::OkStatus();
  }
  REPOTXN_RETURN_IF_ERROR(AwaitSync());
  std::vector<storage::StorePath> paths;
  for (const FileId each : std::exchange(unsynced_, {})) paths.push_back(TemporaryPath(each));
  unsynced_bytes_ = 0;
  syncing_ = std::async(std::launch::async, [fs = fs_, paths] { return fs->SyncFiles(paths); });
  return absl::OkStatus();
}

absl::Status DirectorySession::AwaitSync() {
  // A failed sync is reported only once, so it is final.
  if (syncing_.valid()) sync_status_.Update(syncing_.get());
  return sync_status_;
}

absl::Status DirectorySession::Publish(const std::vector<Finished>& files) {
  if (files.empty()) return absl::OkStatus();
  std::vector<storage::StorePath> paths;
  paths.reserve(files.size());
  for (const Finished& file : files) paths.push_back(TemporaryPath(file.id));
  REPOTXN_RETURN_IF_ERROR(AwaitSync());
  REPOTXN_RETURN_IF_ERROR(fs_->SyncFiles(paths));
  storage::StorePath directory = files.front().path.Parent();
  REPOTXN_RETURN_IF_ERROR(storage::MakeDirectories(*fs_, directory));
  for (const Finished& file : files) {
    REPOTXN_RETURN_IF_ERROR(fs_->Rename(TemporaryPath(file.id), file.path));
    std::erase(temporary_, file.id);
    unsynced_.erase(file.id);
  }
  // Whoever created the parents may have died before syncing them.
  for (; !directory.IsRoot(); directory = directory.Parent()) {
    REPOTXN_RETURN_IF_ERROR(fs_->SyncDirectory(directory));
  }
  return fs_->SyncDirectory(directory);
}

absl::StatusOr<std::vector<storage::StorePath>> DirectorySession::ListLeftovers() {
  std::vector<storage::StorePath> leftovers;
  for (const storage::StorePath& directory : {TemporaryDirectory(), LocksDirectory()}) {
    REPOTXN_ASSIGN_OR_RETURN(const auto entries, storage::ListOrEmpty(*fs_, directory));
    for (const storage::DirectoryEntry& entry : entries) {
      const std::string owner = entry.name.substr(0, entry.name.find('.'));
      if (!IsSessionName(owner)) continue;
      REPOTXN_ASSIGN_OR_RETURN(const bool is_running, IsRunning(owner));
      if (!is_running) leftovers.push_back(directory / entry.name);
    }
  }
  return leftovers;
}

absl::Status ClaimDirectory(storage::FileSystem* fs, const StoreId& family) {
  const std::string own = absl::StrCat(kFamilyFilePrefix, family.ToHex());
  REPOTXN_ASSIGN_OR_RETURN(const bool is_claimed, CheckNoOtherFamily(fs, own));
  if (is_claimed) return absl::OkStatus();
  const storage::StorePath path = storage::StorePath() / own;
  REPOTXN_RETURN_IF_ERROR(storage::WriteFile(*fs, path, ""));
  // Of two stores that claim it at once, at least one sees the other.
  absl::Status status = CheckNoOtherFamily(fs, own).status();
  if (absl::IsFailedPrecondition(status)) status.Update(fs->Remove(path));
  // Also makes the directory's own name durable.
  return status.ok() ? fs->SyncAll() : status;
}

absl::Status CheckMayClaimDirectory(storage::FileSystem* fs, const StoreId& family) {
  return CheckNoOtherFamily(fs, absl::StrCat(kFamilyFilePrefix, family.ToHex())).status();
}

absl::Status CheckBackupDirectory(storage::FileSystem* fs) {
  REPOTXN_ASSIGN_OR_RETURN(auto entries, fs->List(storage::StorePath()));
  std::erase_if(entries, [](const auto& entry) {
    return entry.name == "lost+found" || entry.name == LocksDirectory().text();
  });
  for (const storage::DirectoryEntry& entry : entries) {
    if (absl::StartsWith(entry.name, kFamilyFilePrefix) ||
        entry.name == BackupsDirectory().text() || entry.name == ArchiveDirectory().text()) {
      return absl::OkStatus();
    }
  }
  if (entries.empty()) return absl::OkStatus();
  return absl::FailedPreconditionError("not a backup directory: it has no backups/ or archive/");
}

absl::StatusOr<std::unique_ptr<storage::FileSystem>> OpenBackupDirectory(const std::string& path) {
  auto fs = storage::OpenPosixShare(path);
  if (!absl::IsNotFound(fs.status())) return fs;
  return absl::NotFoundError(absl::StrCat("backup directory ", path, " does not exist"));
}

bool IsHostPathWithin(const std::string& path, const std::string& directory) {
  // Finds the nearest ancestor that exists, and climbs from its real path.
  std::string at = absl::StartsWith(path, "/") ? path : "./" + path;
  bool is_real = false;
  while (!at.empty()) {
    if (!is_real) {
      const auto fs = storage::OpenPosixFileSystem(at);
      is_real = fs.ok();
      if (is_real) at = (*fs)->AbsolutePath(storage::StorePath()).value_or(at);
    }
    if (is_real && storage::IsSameHostFile(at, directory)) return true;
    const size_t slash = at.rfind('/');
    at.resize(slash == std::string::npos ? 0 : slash);
  }
  return false;
}

FileId NewFileId() { return storage::NextUint64(*storage::SystemRandom()) | 1; }

void WarnOnFailure(absl::string_view what, const absl::Status& status) {
  if (!status.ok()) storage::LogWarning(absl::StrCat(what, ": ", status.message()));
}

absl::Status ProgressMeter::Begin(std::string step, int64_t total_bytes) {
  progress_ = {std::move(step), 0, total_bytes, storage::Progress::Unit::kBytes};
  return Add(0);
}

absl::Status ProgressMeter::Add(int64_t bytes) {
  progress_.done += bytes;
  if (progress_.done > progress_.total) progress_.total = 0;
  storage::ReportProgress(control_.progress, progress_);
  return control_.cancellation.stop_requested() ? absl::CancelledError("cancelled")
                                                : absl::OkStatus();
}

}  // namespace repotxn::txn::backup
