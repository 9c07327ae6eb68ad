// Makes the records of a repository agree with its files: uploads what the bucket lacks, and
// retires what the repository no longer has. Only the owner of the log can, in its current session.
//
// Thread-safe; callers hold no mutex. The arguments must outlive it.
#ifndef REPOTXN_SERVICES_CACHE_UPLOADER_H_
#define REPOTXN_SERVICES_CACHE_UPLOADER_H_

#include <atomic>
#include <cstdint>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "services/cache/cache_meter.h"
#include "services/cache/cache_peers.h"
#include "services/cache/store_bucket.h"

namespace repotxn::txn::cache {

class Uploader {
 public:
  Uploader(BucketRecords* records, StoreBucket* bucket, CacheMeter* meter, CachePeers* peers)
      : records_(records), bucket_(bucket), meter_(meter), peers_(peers) {}

  // Uploads the files that are not younger than `settled`. What was uploaded before an error
  // counts.
  absl::Status Sync(const Attachment& attachment, const RepositoryId& id, absl::Time settled,
                    const storage::CancellationToken& cancel);
  // Replaces a bad object with a new one, from any disk. kDataLoss if none has its files.
  absl::Status Replace(const Attachment& attachment, const RepositoryId& id, const Bundle& bad,
                       const storage::CancellationToken& cancel);

  int64_t uploaded_bytes() const { return uploaded_bytes_.load(); }

 private:
  struct Upload {
    Bundle bundle;
    storage::FileInfo seen{};  // Of a derived file, before it was read.
    std::string replaces{};    // The bad object.
  };

  absl::StatusOr<Bundle> UploadNew(const Attachment& attachment, const RepositoryId& id,
                                   const Holdings& holdings, const std::string& stem,
                                   const storage::CancellationToken& cancel);
  absl::Status Record(const Attachment& attachment, const RepositoryId& id,
                      const std::vector<Upload>& uploads);

  BucketRecords* const records_;
  StoreBucket* const bucket_;
  CacheMeter* const meter_;
  CachePeers* const peers_;
  std::atomic<int64_t> uploaded_bytes_{0};
};

}  // namespace repotxn::txn::cache

#endif  // REPOTXN_SERVICES_CACHE_UPLOADER_H_
