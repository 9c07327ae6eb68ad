// Moves the packs of a store that is being restored to a bucket, one repository at a time, so that
// the store need not fit on its disk. They get a new generation, and thus share nothing with the
// source.
//
// The store must be closed during each call. Nothing on the disk is synced. Errors are those of the
// disk and the bucket. Thread-compatible.
#ifndef REPOTXN_SERVICES_CACHE_OFFLOADER_H_
#define REPOTXN_SERVICES_CACHE_OFFLOADER_H_

#include <map>
#include <memory>
#include <set>
#include <string>
#include <utility>

#include "absl/status/statusor.h"
#include "storage/bucket.h"
#include "storage/file_system.h"
#include "txn/bucket_options.h"
#include "txn/format/bundle.h"
#include "wal/lsn.h"
#include "wal/operation.h"

namespace repotxn::txn::cache {

class Offloader {
 public:
  // Null if the options name no bucket.
  static absl::StatusOr<std::unique_ptr<Offloader>> Open(const BucketCacheOptions& options,
                                                         const storage::CancellationToken& cancel);
  Offloader(std::shared_ptr<storage::Bucket> bucket, Attachment attachment,
            storage::CancellationToken cancel)
      : bucket_(std::move(bucket)),
        attachment_(std::move(attachment)),
        cancel_(std::move(cancel)) {}

  // Damaged and incomplete packs stay on the disk, for the checks of the restore to find.
  absl::Status Offload(storage::FileSystem* store, const RepositoryId& id);
  // Attaches the bucket to the store, which is at `lsn`, and records the bundles that it still has.
  absl::Status Finish(storage::FileSystem* store, wal::Lsn lsn);
  // After a failed restore, deletes all that was uploaded.
  absl::Status Abandon();

 private:
  // Zero if the store has no such repository.
  absl::StatusOr<wal::PartitionId> PartitionOf(storage::FileSystem* store, const RepositoryId& id);

  const std::shared_ptr<storage::Bucket> bucket_;
  const Attachment attachment_;
  const storage::CancellationToken cancel_;
  std::set<RepositoryId> offloaded_;
  std::map<RepositoryId, wal::PartitionId> partitions_;
  // By partition and stem, the last repository that got a marker for such a pack.
  std::map<std::pair<wal::PartitionId, std::string>, RepositoryId> twins_;
};

}  // namespace repotxn::txn::cache

#endif  // REPOTXN_SERVICES_CACHE_OFFLOADER_H_
