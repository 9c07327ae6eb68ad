// Makes the records of a repository agree with its files: uploads what the bucket lacks, and
// retires what the repository no longer has. Only the owner of the log can, in its current session.
//
// Thread-safe; callers hold no mutex. The arguments must outlive it.
#ifndef REPOTXN_SERVICES_CACHE_UPLOADER_H_
#define REPOTXN_SERVICES_CACHE_UPLOADER_H_

#include <atomic>
#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "services/cache/cache_meter.h"
#include "services/cache/cache_peers.h"
#include "services/cache/store_bucket.h"
#include "services/cache/turns.h"

namespace repotxn::txn::cache {

class Uploader {
 public:
  Uploader(BucketRecords* records, StoreBucket* bucket, CacheMeter* meter, CachePeers* peers)
      : records_(records), bucket_(bucket), meter_(meter), peers_(peers) {}

  // Uploads the files that are not younger than `settled`, or shares the object of an equal pack in
  // the same partition. What was uploaded before an error counts.
  absl::Status Sync(const Attachment& attachment, const RepositoryId& id, absl::Time settled,
                    const storage::CancellationToken& cancel);
  // Replaces a bad object for all its users, from any disk. kDataLoss if none has its files.
  absl::Status Replace(const Attachment& attachment, const RepositoryId& id, const Bundle& bad,
                       const storage::CancellationToken& cancel);
  // An object that Sync() could not read back is kept, and only read again by the next call. This
  // deletes those that are not of `session`. No other call may run meanwhile.
  absl::Status DiscardUnread(absl::string_view session, const storage::CancellationToken& cancel)
      ABSL_LOCKS_EXCLUDED(mutex_);

  int64_t uploaded_bytes() const { return uploaded_bytes_.load(); }

 private:
  struct Upload {
    Bundle bundle;
    storage::FileInfo seen{};            // Of a derived file, before it was read.
    std::string replaces{};              // The bad object.
    std::optional<RepositoryId> twin{};  // Whose object it shares. Unset if the object is new.
  };

  // Raises the format level. While a member is away for that, each repository gets its own copy.
  absl::StatusOr<bool> MayShare() ABSL_LOCKS_EXCLUDED(mutex_);
  // Gives `upload` an intact object of a twin, if there is one.
  absl::Status FindShared(const RepositoryId& id, Upload* upload,
                          const storage::CancellationToken& cancel);
  absl::StatusOr<Bundle> Send(const Attachment& attachment, const RepositoryId& id,
                              const Bundle& bundle, const Source& source,
                              const storage::CancellationToken& cancel) ABSL_LOCKS_EXCLUDED(mutex_);
  absl::StatusOr<Bundle> SendFromAnyDisk(const Attachment& attachment, const RepositoryId& id,
                                         const Bundle& bundle,
                                         const storage::CancellationToken& cancel);
  absl::StatusOr<Upload> UploadNew(const Attachment& attachment, const RepositoryId& id,
                                   const Holdings& holdings, const std::string& stem,
                                   const storage::CancellationToken& cancel);
  // These two return false if a twin has retired an object before it could be shared.
  absl::StatusOr<bool> SyncStems(const Attachment& attachment, const RepositoryId& id,
                                 const Holdings& holdings, const std::set<std::string>& stems,
                                 const storage::CancellationToken& cancel);
  absl::StatusOr<bool> Record(const Attachment& attachment, const RepositoryId& id,
                              const std::vector<Upload>& uploads);

  BucketRecords* const records_;
  StoreBucket* const bucket_;
  CacheMeter* const meter_;
  CachePeers* const peers_;
  std::atomic<int64_t> uploaded_bytes_{0};
  Turns packs_;  // By stem, so that a fork finds the record of one that began just before it.
  storage::Mutex mutex_{storage::MutexRank::kLeaf};
  // By the digest of the first file, so that forks do not each leave one. No record names them.
  std::multimap<std::string, Bundle> unread_ ABSL_GUARDED_BY(mutex_);
  absl::Duration ask_level_at_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace repotxn::txn::cache

#endif  // REPOTXN_SERVICES_CACHE_UPLOADER_H_
