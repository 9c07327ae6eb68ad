// A backup directory on a file system.
//
// Each command holds a file lock of its own in locks/, and names its temporary files after it.
// Pruning holds locks/gate throughout, and does not start while a backup is written or read. Those
// take their lock under the gate.
#include <cerrno>
#include <chrono>
#include <future>
#include <set>
#include <utility>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/time/clock.h"
#include "services/backup_directory/directory.h"
#include "services/backup_directory/directory_session.h"
#include "storage/base/check.h"
#include "storage/base/errno_status.h"
#include "storage/base/thread.h"
#include "storage/fs/private_modes.h"
#include "storage/fs/tree_walk.h"
#include "storage/status_macros.h"

namespace repotxn::txn::backup {
namespace {

// After this many bytes another thread starts to sync, so that the disk works during the copy and
// little is left for a checkpoint on the same file system to wait for.
constexpr size_t kWriteBehindBytes = 32 << 20;
// Others hold the gate only for a moment, unless they prune.
constexpr int kGateTriesMax = 25;
constexpr absl::Duration kGateRetryPause = absl::Milliseconds(20);

// Tells a lock that is held from a disk that fails.
bool IsLockHeld(const absl::Status& status) { return storage::ErrnoOf(status) == EWOULDBLOCK; }

absl::StatusOr<std::unique_ptr<storage::FileLock>> LockGate(storage::FileSystem* fs) {
  for (int tries = 1;; ++tries) {
    auto gate = fs->Lock(LocksDirectory() / "gate", "");
    if (!IsLockHeld(gate.status())) return gate;
    if (tries == kGateTriesMax) return DirectoryBusyError(/*is_pruned=*/true);
    absl::SleepFor(kGateRetryPause);
  }
}

class DiskSession final : public DirectorySession {
 public:
  explicit DiskSession(storage::FileSystem* fs) : fs_(fs) {}
  // Removes its lock and its temporary files.
  ~DiskSession() override;

  absl::Status Lock(Purpose purpose);

  absl::StatusOr<std::unique_ptr<FileOutput>> Create(const storage::StorePath& path) override;
  absl::Status Publish() override;
  // A file lock lasts as long as its process.
  absl::Status Confirm() override { return absl::OkStatus(); }
  absl::StatusOr<std::vector<storage::StorePath>> ListLeftovers() override;

 private:
  struct NewFile {
    FileId id = 0;  // Names it while it is temporary.
    storage::StorePath path;
  };

  class Output final : public FileOutput {
   public:
    Output(DiskSession* session, NewFile names, std::unique_ptr<storage::WritableFile> file)
        : session_(session), names_(std::move(names)), file_(std::move(file)) {}

    absl::Status Append(absl::string_view bytes) override {
      REPOTXN_RETURN_IF_ERROR(file_->Append(bytes));
      return session_->NoteWritten(names_.id, bytes.size());
    }

    absl::Status Finish() override {
      REPOTXN_RETURN_IF_ERROR(file_->Close());
      session_->finished_.push_back(names_);
      return absl::OkStatus();
    }

   private:
    DiskSession* const session_;
    const NewFile names_;
    const std::unique_ptr<storage::WritableFile> file_;
  };

  storage::StorePath TemporaryPath(FileId id) const;
  absl::StatusOr<bool> IsRunning(absl::string_view name);
  absl::Status NoteWritten(FileId id, size_t bytes);
  absl::Status AwaitSync();

  storage::FileSystem* const fs_;
  std::string name_;
  std::unique_ptr<storage::FileLock> lock_;
  std::vector<FileId> temporary_;
  std::vector<NewFile> finished_;
  std::set<FileId> unsynced_;
  size_t unsynced_bytes_ = 0;
  std::future<absl::Status> syncing_;
  absl::Status sync_status_;
};

absl::Status DiskSession::Lock(Purpose purpose) {
  REPOTXN_RETURN_IF_ERROR(
      storage::MakeDirectories(*fs_, LocksDirectory(), storage::kPrivateDirectoryMode));
  std::unique_ptr<storage::FileLock> gate;
  if (purpose != Purpose::kArchive) {
    REPOTXN_ASSIGN_OR_RETURN(gate, LockGate(fs_));
  }
  if (purpose != Purpose::kPrune) {
    name_ = NewSessionName(purpose);
    REPOTXN_ASSIGN_OR_RETURN(lock_, fs_->Lock(LocksDirectory() / name_, ""));
    return absl::OkStatus();
  }
  lock_ = std::move(gate);
  REPOTXN_ASSIGN_OR_RETURN(const auto locks, fs_->List(LocksDirectory()));
  for (const storage::DirectoryEntry& lock : locks) {
    if (ParseSessionName(lock.name) != Purpose::kBackup) continue;
    REPOTXN_ASSIGN_OR_RETURN(const bool is_running, IsRunning(lock.name));
    if (is_running) return DirectoryBusyError(/*is_pruned=*/false);
  }
  return absl::OkStatus();
}

DiskSession::~DiskSession() {
  absl::Status removed = AwaitSync();
  for (const FileId id : temporary_) removed.Update(fs_->Remove(TemporaryPath(id)));
  if (lock_ != nullptr && !name_.empty()) removed.Update(fs_->Remove(LocksDirectory() / name_));
  WarnOnFailure("temporary files stay in the backup directory until it is pruned", removed);
}

absl::StatusOr<bool> DiskSession::IsRunning(absl::string_view name) {
  REPOTXN_ASSIGN_OR_RETURN(const bool exists, storage::Exists(*fs_, LocksDirectory() / name));
  if (!exists) return false;
  const auto lock = fs_->Lock(LocksDirectory() / name, "");
  if (IsLockHeld(lock.status())) return true;
  REPOTXN_RETURN_IF_ERROR(lock.status());
  return false;
}

storage::StorePath DiskSession::TemporaryPath(FileId id) const {
  return TemporaryDirectory() / absl::StrCat(name_, ".", FileIdText(id));
}

absl::StatusOr<std::unique_ptr<FileOutput>> DiskSession::Create(const storage::StorePath& path) {
  const FileId id = NewFileId();
  if (temporary_.empty()) {
    REPOTXN_RETURN_IF_ERROR(
        storage::MakeDirectories(*fs_, TemporaryDirectory(), storage::kPrivateDirectoryMode));
  }
  temporary_.push_back(id);
  REPOTXN_ASSIGN_OR_RETURN(auto file,
                           fs_->OpenForWrite(TemporaryPath(id), storage::OpenMode::kCreateNew,
                                             storage::kPrivateFileMode));
  return std::make_unique<Output>(this, NewFile{id, path}, std::move(file));
}

absl::Status DiskSession::NoteWritten(FileId id, size_t bytes) {
  unsynced_.insert(id);
  unsynced_bytes_ += bytes;
  if (unsynced_bytes_ < kWriteBehindBytes) return absl::OkStatus();
  if (syncing_.valid() &&
      syncing_.wait_for(std::chrono::seconds(0)) == std::future_status::timeout) {
    return absl::OkStatus();
  }
  REPOTXN_RETURN_IF_ERROR(AwaitSync());
  std::vector<storage::StorePath> paths;
  for (const FileId each : std::exchange(unsynced_, {})) paths.push_back(TemporaryPath(each));
  unsynced_bytes_ = 0;
  syncing_ = storage::StartOrDefer([fs = fs_, paths] { return fs->SyncFiles(paths); });
  return absl::OkStatus();
}

absl::Status DiskSession::AwaitSync() {
  // A failed sync is reported only once, so it is final.
  if (syncing_.valid()) sync_status_.Update(syncing_.get());
  return sync_status_;
}

absl::Status DiskSession::Publish() {
  const std::vector<NewFile> files = std::exchange(finished_, {});
  if (files.empty()) return absl::OkStatus();
  std::vector<storage::StorePath> paths;
  paths.reserve(files.size());
  for (const NewFile& file : files) paths.push_back(TemporaryPath(file.id));
  REPOTXN_RETURN_IF_ERROR(AwaitSync());
  REPOTXN_RETURN_IF_ERROR(fs_->SyncFiles(paths));
  const storage::StorePath directory = files.front().path.Parent();
  REPOTXN_RETURN_IF_ERROR(
      storage::MakeDirectories(*fs_, directory, storage::kPrivateDirectoryMode));
  for (const NewFile& file : files) {
    REPOTXN_DCHECK(file.path.Parent() == directory);
    REPOTXN_RETURN_IF_ERROR(fs_->Rename(TemporaryPath(file.id), file.path));
    std::erase(temporary_, file.id);
    unsynced_.erase(file.id);
  }
  return storage::SyncWithAncestors(*fs_, directory);
}

absl::StatusOr<std::vector<storage::StorePath>> DiskSession::ListLeftovers() {
  std::vector<storage::StorePath> leftovers;
  for (const storage::StorePath& directory : {TemporaryDirectory(), LocksDirectory()}) {
    REPOTXN_ASSIGN_OR_RETURN(const auto entries, storage::ListOrEmpty(*fs_, directory));
    for (const storage::DirectoryEntry& entry : entries) {
      const std::string owner = entry.name.substr(0, entry.name.find('.'));
      if (!ParseSessionName(owner)) continue;
      REPOTXN_ASSIGN_OR_RETURN(const bool is_running, IsRunning(owner));
      if (!is_running) leftovers.push_back(directory / entry.name);
    }
  }
  return leftovers;
}

class DiskDirectory final : public Directory {
 public:
  explicit DiskDirectory(storage::FileSystem* fs) : fs_(fs) {}
  explicit DiskDirectory(std::unique_ptr<storage::FileSystem> fs)
      : fs_(fs.get()), owned_(std::move(fs)) {}

  absl::StatusOr<std::unique_ptr<DirectorySession>> Begin(
      DirectorySession::Purpose purpose) override {
    auto session = std::make_unique<DiskSession>(fs_);
    const absl::Status locked = session->Lock(purpose);
    // A reader checks all that it reads, so the lock only spares it a failure.
    const bool cannot_lock = absl::IsPermissionDenied(locked) || storage::ErrnoOf(locked) != 0;
    if (purpose != DirectorySession::Purpose::kRead || !cannot_lock) {
      REPOTXN_RETURN_IF_ERROR(locked);
    }
    return session;
  }

  absl::StatusOr<std::vector<std::string>> List(const storage::StorePath& folder,
                                                absl::string_view prefix) override {
    REPOTXN_ASSIGN_OR_RETURN(auto entries, storage::ListOrEmpty(*fs_, folder));
    std::vector<std::string> names;
    for (storage::DirectoryEntry& entry : entries) {
      if (absl::StartsWith(entry.name, prefix)) names.push_back(std::move(entry.name));
    }
    return names;
  }

  absl::Status Walk(const storage::StorePath& folder, Visitor visit) override {
    storage::TreeWalk walk(*fs_, folder, {.vanished = storage::Vanished::kMissing});
    while (walk.Next()) {
      // Only root may list it.
      if (walk.path().Name() == "lost+found") walk.Prune();
      if (walk.kind() != storage::FileKind::kDirectory) REPOTXN_RETURN_IF_ERROR(visit(walk.path()));
    }
    return walk.status();
  }

  absl::StatusOr<int64_t> SizeOf(const storage::StorePath& path) override {
    REPOTXN_ASSIGN_OR_RETURN(const storage::FileInfo info, fs_->Stat(path));
    return info.size;
  }

  absl::StatusOr<std::unique_ptr<storage::ReadableFile>> OpenForRead(
      const storage::StorePath& path) override {
    return fs_->OpenForRead(path);
  }

  absl::Status Mark(const storage::StorePath& path) override {
    REPOTXN_RETURN_IF_ERROR(
        storage::MakeDirectories(*fs_, path.Parent(), storage::kPrivateDirectoryMode));
    REPOTXN_RETURN_IF_ERROR(storage::WriteFileSynced(*fs_, path, "", storage::kPrivateFileMode));
    // The file at the top is the first one, so the directory's own name may not be durable yet.
    return path.Parent().IsRoot() ? fs_->SyncAll() : Sync(path.Parent());
  }

  absl::Status Remove(const storage::StorePath& path) override {
    return storage::RemoveTree(*fs_, path);
  }

  absl::Status RemoveIfEmpty(const storage::StorePath& folder) override {
    const absl::Status removed = fs_->RemoveDirectory(folder);
    return absl::IsFailedPrecondition(removed) ? absl::OkStatus() : removed;
  }

  absl::Status Sync(const storage::StorePath& folder) override {
    return storage::SyncWithAncestors(*fs_, folder);
  }

  absl::Status CheckHoldsBackups() override {
    REPOTXN_ASSIGN_OR_RETURN(auto entries, fs_->List(storage::StorePath()));
    std::erase_if(entries, [](const auto& entry) {
      return entry.name == "lost+found" || entry.name == LocksDirectory().text() ||
             entry.name == kPackCacheFolder;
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

 private:
  storage::FileSystem* const fs_;
  const std::unique_ptr<storage::FileSystem> owned_;
};

}  // namespace

std::unique_ptr<Directory> DirectoryOnDisk(std::unique_ptr<storage::FileSystem> fs) {
  return std::make_unique<DiskDirectory>(std::move(fs));
}

std::unique_ptr<Directory> DirectoryOnDisk(storage::FileSystem* fs) {
  return std::make_unique<DiskDirectory>(fs);
}

}  // namespace repotxn::txn::backup
