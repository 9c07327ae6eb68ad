// The place that holds a backup directory: a file system or a bucket. Both have the same files
// (services/backup_directory/backup_format.h), and all other code reaches them through these two
// classes.
//
// A Directory serves one command, or one round of the archive. It is thread-safe, and must outlive
// its files and sessions, which are not.
#ifndef REPOTXN_SERVICES_BACKUP_DIRECTORY_H_
#define REPOTXN_SERVICES_BACKUP_DIRECTORY_H_

#include <cstdint>
#include <memory>
#include <string>
#include <vector>

#include "absl/functional/function_ref.h"
#include "absl/status/statusor.h"
#include "storage/bucket.h"
#include "storage/file_system.h"

namespace repotxn::txn::backup {

// A new file. It is discarded unless Finish() succeeds.
using FileOutput = storage::BucketUpload;

// Coordinates the processes that use a directory. Pruning excludes other pruning, backups and
// readers. Archiving shares no data with backups, and runs beside pruning.
class DirectorySession {
 public:
  enum class Purpose : uint8_t { kBackup, kRead, kArchive, kPrune };

  virtual ~DirectorySession() = default;

  // The file appears whole or not at all, between its Finish() and the end of the next Publish().
  // It must not outlive the session.
  virtual absl::StatusOr<std::unique_ptr<FileOutput>> Create(const storage::StorePath& path) = 0;
  // Makes the finished files durable. They must be in one folder.
  virtual absl::Status Publish() = 0;
  // OK if there has been no outage, and every command that the session excludes either ended before
  // it or will see all that it has done so far. kUnavailable if it has lost its lease.
  virtual absl::Status Confirm() = 0;

  // For kPrune: the temporary files and locks of commands that were killed.
  virtual absl::StatusOr<std::vector<storage::StorePath>> ListLeftovers() = 0;
  // For kPrune: frees what such commands have left that is not a file.
  virtual absl::Status DropUnfinished() { return absl::OkStatus(); }
};

class Directory {
 public:
  using Visitor = absl::FunctionRef<absl::Status(const storage::StorePath& file)>;

  virtual ~Directory() = default;

  // kUnavailable if a conflicting command is running. Reading works without a lock if the directory
  // is read-only, full or on a file system without locks.
  virtual absl::StatusOr<std::unique_ptr<DirectorySession>> Begin(
      DirectorySession::Purpose purpose) = 0;

  // The sorted names in `folder` that begin with `prefix`. A missing folder is empty.
  virtual absl::StatusOr<std::vector<std::string>> List(const storage::StorePath& folder,
                                                        absl::string_view prefix) = 0;
  // Visits the files at any depth below `folder`, in no particular order.
  virtual absl::Status Walk(const storage::StorePath& folder, Visitor visit) = 0;
  // These two return kNotFound for a missing file. A bucket answers from an earlier listing if it
  // can.
  virtual absl::StatusOr<int64_t> SizeOf(const storage::StorePath& path) = 0;
  virtual absl::StatusOr<std::unique_ptr<storage::ReadableFile>> OpenForRead(
      const storage::StorePath& path) = 0;

  // Creates an empty file, durably.
  virtual absl::Status Mark(const storage::StorePath& path) = 0;
  // A missing file is no error.
  virtual absl::Status Remove(const storage::StorePath& path) = 0;
  virtual absl::Status RemoveIfEmpty(const storage::StorePath& /*folder*/) {
    return absl::OkStatus();
  }
  // Makes the names in `folder` and in its ancestors durable.
  virtual absl::Status Sync(const storage::StorePath& /*folder*/) { return absl::OkStatus(); }

  // kFailedPrecondition if it evidently holds something other than backups.
  virtual absl::Status CheckHoldsBackups() { return absl::OkStatus(); }
  // Whether each call is a request, and sessions hold leases instead of locks.
  virtual bool is_bucket() const { return false; }
  // The first failed read that says nothing about the file. Readers take a file that they cannot
  // read for damaged, so from then on every call fails with this error and nothing can be marked or
  // removed. Check it before reporting a verdict.
  virtual absl::Status outage() const { return absl::OkStatus(); }
};

std::unique_ptr<Directory> DirectoryOnDisk(std::unique_ptr<storage::FileSystem> fs);
// `fs` must outlive the result.
std::unique_ptr<Directory> DirectoryOnDisk(storage::FileSystem* fs);
std::unique_ptr<Directory> DirectoryInBucket(std::shared_ptr<storage::Bucket> bucket,
                                             storage::CancellationToken cancel);

}  // namespace repotxn::txn::backup

#endif  // REPOTXN_SERVICES_BACKUP_DIRECTORY_H_
