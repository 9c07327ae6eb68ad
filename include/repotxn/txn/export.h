// Copies a repository out of a store while it serves.
//
// OpenExport() gives a repository stream. ExportDirectory turns
// it into a plain bare repository, possibly on another machine; Imports::Import() takes it as well.
// The stream has the refs and files at one LSN and exactly the objects that the refs and HEAD
// reach, borrowed ones included. Keys, the ref history and the read-only switch are not part of it.
//
// Both need Git and a real disk. The functions are thread-safe, the objects thread-compatible.
#ifndef REPOTXN_TXN_EXPORT_H_
#define REPOTXN_TXN_EXPORT_H_

#include <memory>
#include <string>

#include "../storage/progress.h"
#include "../storage/wait_limit.h"
#include "../txn/object_staging.h"
#include "../txn/repository_path.h"
#include "../wal/lsn.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"

namespace repotxn::txn {

class Store;

struct ExportOptions {
  storage::ProgressCallback progress{};
  storage::CancellationToken cancellation{};
  // Exports what this cluster node has. Otherwise it first catches up, which needs etcd.
  bool allows_stale_reads = false;
};

// Keeps the repository's packs on disk while it lives. Must not outlive its Store.
class RepositoryExport {
 public:
  virtual ~RepositoryExport() = default;
  virtual wal::Lsn lsn() const = 0;
  // The stream, which can be read once. Must not outlive this object. Its errors: kDataLoss for a
  // damaged repository, kCancelled, and those of the disk.
  virtual ByteSource source() = 0;
};

// Errors: those of Store::ReadSnapshot().
absl::StatusOr<std::unique_ptr<RepositoryExport>> OpenExport(Store& store,
                                                             const RepositoryPath& path,
                                                             const ExportOptions& options);

// Writes a repository stream to a directory, trusting nothing in it. The files are collected in
// `.NAME.exporting` beside the directory. Destroying the object removes that; after a crash the
// next export to the same directory does.
class ExportDirectory {
 public:
  // `directory` is absolute. Missing parents are created.
  //
  // Errors: kAlreadyExists unless it is missing or an empty directory; kUnavailable if another
  // export is writing it; those of the disk.
  static absl::StatusOr<std::unique_ptr<ExportDirectory>> Create(const std::string& directory,
                                                                 const ExportOptions& options);
  virtual ~ExportDirectory() = default;

  // Takes the next bytes. kInvalidArgument for a malformed stream.
  virtual absl::Status Write(absl::string_view bytes) = 0;
  // Hashes the objects, checks that the refs have their whole history, syncs, and renames the
  // repository into place. It is durable when this returns OK.
  //
  // Errors: kInvalidArgument for a stream that is incomplete, or has other object files than the
  // one pack of OpenExport(); kDataLoss; kCancelled; those of the disk.
  virtual absl::Status Finish() = 0;
  // After Finish(): whether the copy has no objects, because no ref points to one.
  virtual bool is_empty() const = 0;
};

// OpenExport() into an ExportDirectory. Returns the LSN that the copy shows.
absl::StatusOr<wal::Lsn> ExportRepository(Store& store, const RepositoryPath& path,
                                          const std::string& directory,
                                          const ExportOptions& options);

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_EXPORT_H_
