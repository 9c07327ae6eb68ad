// Reads single bytes of the bucket's objects, so that this node learns without a client when reads
// begin to fail and when they work again. A listing shows neither.
//
// Thread-safe; callers hold no mutex. The arguments must outlive it.
#ifndef REPOTXN_SERVICES_CACHE_READ_PROBE_H_
#define REPOTXN_SERVICES_CACHE_READ_PROBE_H_

#include <optional>
#include <string>

#include "absl/status/statusor.h"
#include "services/cache/cache_peers.h"
#include "services/cache/store_bucket.h"

namespace repotxn::txn::cache {

class ReadProbe {
 public:
  ReadProbe(BucketRecords* records, StoreBucket* bucket, CachePeers* peers)
      : records_(records), bucket_(bucket), peers_(peers) {}

  // Fails while the bucket has an outage. The background `is_paced`: it retries refused objects
  // only in some rounds, and now and then tries another object.
  absl::Status RunRound(bool is_paced, const storage::CancellationToken& cancel);

 private:
  // Goes round the uploaded bundles. Nothing if there are none.
  absl::StatusOr<std::optional<Bundle>> NextBundle() ABSL_LOCKS_EXCLUDED(mutex_);
  absl::Status ReadNext(const storage::CancellationToken& cancel);
  absl::Status RetryRefused(const storage::CancellationToken& cancel);

  BucketRecords* const records_;
  StoreBucket* const bucket_;
  CachePeers* const peers_;
  storage::Mutex mutex_{storage::MutexRank::kLeaf};
  std::string last_row_ ABSL_GUARDED_BY(mutex_);
  // By the monotonic clock.
  absl::Duration retried_at_ ABSL_GUARDED_BY(mutex_) = records_->root().clock()->Monotonic();
  absl::Duration sampled_at_ ABSL_GUARDED_BY(mutex_) = records_->root().clock()->Monotonic();
};

}  // namespace repotxn::txn::cache

#endif  // REPOTXN_SERVICES_CACHE_READ_PROBE_H_
