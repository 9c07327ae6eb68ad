// The bucket of a store: the one in its options, or else the one that is attached. It is opened at
// first use, and remembers whether it answers and which objects it refuses. For those, Get()
// returns a RefusedObjectError(). Thread-safe. `records` must outlive it.
#ifndef REPOTXN_SERVICES_CACHE_STORE_BUCKET_H_
#define REPOTXN_SERVICES_CACHE_STORE_BUCKET_H_

#include <atomic>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <utility>

#include "absl/status/statusor.h"
#include "services/bucket_cache.h"
#include "services/cache/bucket_records.h"
#include "services/cache/bundle_transfer.h"
#include "storage/bucket.h"

namespace repotxn::txn::cache {

// How the message of a refused Get() begins, so that it can follow the name of the object.
inline constexpr absl::string_view kIsUnreadable = "is unreadable: ";

class StoreBucket final : public storage::Bucket {
 public:
  explicit StoreBucket(BucketRecords* records) : records_(records) {}

  bool is_configured() const;
  // Whether the store has given the bucket up, so that it may be gone.
  bool IsDetached() const;
  // The failure of the last read, if that says that no read works and the store needs the bucket.
  absl::Status outage() const ABSL_LOCKS_EXCLUDED(mutex_);
  // The same if the background will notice its end, so that callers need not retry. Otherwise OK.
  absl::Status probed_outage() const {
    return records_->has_rounds() ? outage() : absl::OkStatus();
  }
  // The object whose read has failed, if any. Only a read ends such an outage.
  std::string object_of_outage() const ABSL_LOCKS_EXCLUDED(mutex_);
  // Up to `count` objects that were refused. Calls go round all of them.
  std::set<std::string> NextRefused(size_t count) ABSL_LOCKS_EXCLUDED(mutex_);
  // The failed reads of this object no longer matter.
  void Forget(const std::string& object) ABSL_LOCKS_EXCLUDED(mutex_);
  // The sessions that have claims.
  absl::StatusOr<std::set<std::string>> ListClaims(const Attachment& attachment,
                                                   const storage::CancellationToken& cancel);
  // kFailedPrecondition if the store has no claim here. It always has one in its own bucket, so
  // missing objects then mean a wrong URL or endpoint, and no loss.
  absl::Status CheckIsOurs(const storage::CancellationToken& cancel);
  // The objects whose origin is a repository, by name.
  using Listing = std::map<std::string, storage::BucketObject>;
  absl::StatusOr<Listing> ListOf(const Attachment& attachment, const RepositoryId& id,
                                 const storage::CancellationToken& cancel);
  struct Proof {
    bool reads_all = false;
    std::function<absl::Status(int64_t)> pacer{};
    // Called if the object has a new time, which this node cannot record.
    std::function<void()> tell_owner{};
  };
  // Proves by a read that the bucket has `bundle`. One byte will do if its listing, which `listed`
  // may have, agrees with the record. Otherwise all is checked, and a new time recorded. See
  // IsFaultOfObject() for errors.
  absl::Status Prove(const RepositoryId& id, const Bundle& bundle, const Listing& listed,
                     const Proof& proof, const storage::CancellationToken& cancel);
  void AddTo(CacheStatus* status) const;

  std::string url() const override;
  absl::StatusOr<std::unique_ptr<storage::BucketUpload>> Put(
      absl::string_view name, const storage::CancellationToken& cancel) override;
  absl::Status Get(absl::string_view name, int64_t offset, int64_t size, Sink sink,
                   const storage::CancellationToken& cancel) override;
  absl::Status List(absl::string_view prefix, Visitor visit,
                    const storage::CancellationToken& cancel) override;
  absl::Status Delete(absl::string_view name, const storage::CancellationToken& cancel) override;
  absl::Status DeleteAbandonedUploads(absl::string_view prefix, absl::Time before,
                                      const storage::CancellationToken& cancel) override;

 private:
  absl::StatusOr<std::shared_ptr<storage::Bucket>> Open() const ABSL_LOCKS_EXCLUDED(mutex_);
  // `object` is empty for a listing.
  absl::Status NoteRead(absl::Status status, const std::string& object) ABSL_LOCKS_EXCLUDED(mutex_);

  BucketRecords* const records_;
  std::atomic<int64_t> calls_{0}, errors_{0};
  mutable storage::Mutex mutex_{storage::MutexRank::kLeaf};
  // By URL and endpoint. None is closed before the store, since an upload may still use it.
  mutable std::map<std::pair<std::string, std::string>, std::shared_ptr<storage::Bucket>> opened_
      ABSL_GUARDED_BY(mutex_);
  absl::Status outage_ ABSL_GUARDED_BY(mutex_);
  std::string object_of_outage_ ABSL_GUARDED_BY(mutex_);
  // The reasons by object. One is empty once the bucket has answered otherwise.
  std::map<std::string, std::string> refused_ ABSL_GUARDED_BY(mutex_);
  std::string last_retried_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace repotxn::txn::cache

#endif  // REPOTXN_SERVICES_CACHE_STORE_BUCKET_H_
