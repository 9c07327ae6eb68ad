// What every command on a backup directory needs: opening and claiming the directory, the name of
// its session, and progress. The functions are thread-safe.
#ifndef REPOTXN_TXN_BACKUP_DIRECTORY_SESSION_H_
#define REPOTXN_TXN_BACKUP_DIRECTORY_SESSION_H_

#include <memory>
#include <optional>
#include <string>

#include "absl/status/statusor.h"
#include "services/backup_directory/directory.h"
#include "services/backup_directory/frame_io.h"
#include "txn/backup.h"

namespace repotxn::txn::backup {

// A *location* is a path or the URL of a bucket. This returns the path if it is on this machine. A
// file:// URL counts as its path, so that commands exclude each other however they spell it.
std::optional<std::string> HostPathOf(const std::string& location);
// An absolute path, or a URL in its usual spelling. Errors: those of storage::OpenBucket().
absl::StatusOr<std::string> AbsoluteLocation(const std::string& location);
// Sends no request. `cancel` and `options` apply to a bucket. kNotFound if a path does not exist.
absl::StatusOr<std::unique_ptr<Directory>> OpenBackupDirectory(
    const std::string& location, const storage::CancellationToken& cancel = {},
    const storage::BucketOptions& options = {});

// Makes it a backup directory of `family`, durably. kFailedPrecondition if it is another's.
absl::Status ClaimDirectory(Directory* directory, const StoreId& family);
// Only checks whether it is another's.
absl::Status CheckMayClaimDirectory(Directory* directory, const StoreId& family);
absl::StatusOr<bool> HasFile(Directory* directory, const storage::StorePath& path);

// The name of a session's lock or lease. That of a reader is parsed as kBackup.
std::string NewSessionName(DirectorySession::Purpose purpose);
std::optional<DirectorySession::Purpose> ParseSessionName(absl::string_view name);
absl::Status DirectoryBusyError(bool is_pruned);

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
