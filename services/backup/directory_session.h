// Coordinates the processes that use a backup directory.
//
// Each command holds a file lock of its own in locks/, and names its temporary files after it.
// Pruning holds locks/gate throughout, and does not start while a backup is written or read. Those
// take their lock under the gate. Archiving shares no data with backups, and runs beside pruning.
// Not thread-safe. The file system must outlive a session.
#ifndef REPOTXN_TXN_BACKUP_DIRECTORY_SESSION_H_
#define REPOTXN_TXN_BACKUP_DIRECTORY_SESSION_H_

#include <future>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "services/backup.h"
#include "services/backup/frame_io.h"
#include "storage/file_system.h"

namespace repotxn::txn::backup {

class DirectorySession {
 public:
  enum class Purpose : uint8_t { kBackup, kRead, kArchive, kPrune };

  // kUnavailable if a conflicting command is running. Reading works without a lock if the directory
  // is read-only, full or on a file system without locks.
  static absl::StatusOr<std::unique_ptr<DirectorySession>> Begin(storage::FileSystem* fs,
                                                                 Purpose purpose);
  // Removes its lock and its temporary files.
  ~DirectorySession();

  // Creates a temporary file, which must not outlive the session. Its checksums are seeded with
  // `seed`, or else with `id`.
  absl::StatusOr<std::unique_ptr<FrameWriter>> CreateFile(FileId id,
                                                          std::optional<FileId> seed = {});
  storage::StorePath TemporaryPath(FileId id) const;
  // Gives closed temporary files their names, which must be in one directory. Durable on return.
  struct Finished {
    FileId id = 0;
    storage::StorePath path;
  };
  absl::Status Publish(const std::vector<Finished>& files);
  // The temporary files and locks of commands that were killed. For kPrune.
  absl::StatusOr<std::vector<storage::StorePath>> ListLeftovers();

  storage::FileSystem* file_system() const { return fs_; }

 private:
  explicit DirectorySession(storage::FileSystem* fs) : fs_(fs) {}
  absl::Status Lock(Purpose purpose);
  absl::StatusOr<bool> IsRunning(absl::string_view name);
  absl::Status NoteWritten(FileId id, size_t bytes);
  absl::Status AwaitSync();

  storage::FileSystem* const fs_;
  std::string name_;
  std::unique_ptr<storage::FileLock> lock_;
  std::vector<FileId> temporary_;
  std::set<FileId> unsynced_;
  size_t unsynced_bytes_ = 0;
  std::future<absl::Status> syncing_;
  absl::Status sync_status_;
};

// Makes `fs` a backup directory of `family`, durably. kFailedPrecondition if it is another's.
absl::Status ClaimDirectory(storage::FileSystem* fs, const StoreId& family);
// Only checks whether it is another's.
absl::Status CheckMayClaimDirectory(storage::FileSystem* fs, const StoreId& family);
// kFailedPrecondition unless it is empty or a backup directory.
absl::Status CheckBackupDirectory(storage::FileSystem* fs);
// The same for a path.
absl::StatusOr<std::unique_ptr<storage::FileSystem>> OpenBackupDirectory(const std::string& path);
// Whether `path`, which need not exist, is `directory` or below it. Follows symbolic links.
bool IsHostPathWithin(const std::string& path, const std::string& directory);
// A file id. It never comes from the store's seeded generator: two stores may share a directory.
FileId NewFileId();

// Logs the failure of a step that the result does not depend on.
void WarnOnFailure(absl::string_view what, const absl::Status& status);

// Reports progress and checks for cancellation.
class ProgressMeter {
 public:
  explicit ProgressMeter(const BackupControl& control) : control_(control) {}
  absl::Status Begin(std::string step, int64_t total_bytes = 0);
  absl::Status Add(int64_t bytes);

 private:
  const BackupControl& control_;
  storage::Progress progress_;
};

}  // namespace repotxn::txn::backup

#endif  // REPOTXN_TXN_BACKUP_DIRECTORY_SESSION_H_
