// How a store keeps its packs in a bucket and uses its disk as a cache (services/bucket_cache.h).
// A plain value.
#ifndef REPOTXN_TXN_BUCKET_OPTIONS_H_
#define REPOTXN_TXN_BUCKET_OPTIONS_H_

#include <cstdint>
#include <memory>
#include <string>

#include "absl/status/status.h"
#include "absl/time/time.h"

namespace repotxn::storage {
class Bucket;
}  // namespace repotxn::storage

namespace repotxn::txn {

struct BucketCacheOptions {
  // Such as "s3://NAME/PREFIX". A store that has no bucket attaches this one in the background,
  // which raises its format level to 5. Empty: the bucket that is attached, if any.
  std::string url{};
  // See storage::BucketOptions. Empty: the one that was used last.
  std::string endpoint{};
  // If set, it is used instead of opening `url`.
  std::shared_ptr<storage::Bucket> bucket{};
  // Above this many bytes of packs and indexes, this node evicts. Zero: it never does. A store
  // remembers its bucket but not this size, so give it at every opening.
  int64_t cache_bytes = 0;
  // A pack is uploaded at this age, unless the cache needs its space earlier.
  absl::Duration settle_time = absl::Minutes(5);
  // How long a pack stays in the bucket after it has left the store.
  absl::Duration grace = absl::Hours(24);
  // The pause between rounds of uploads, evictions and deletions. Zero: only calls do them.
  absl::Duration interval = absl::Seconds(1);
  // Callers that may wait for slow downloads at once. Further ones get kUnavailable, so that they
  // do not occupy all threads of a server. Positive.
  int slow_waiters_max = 32;
  // Also deletes what earlier processes have uploaded, without BucketCache::Claim(). An image of
  // the machine would do so too, at the cost of its source. A store that was moved, or that sees
  // another copy at work, still deletes nothing.
  bool claims_at_start = false;
};

// Whether the cause of an error is that a file is only in the bucket, and not on this node's disk.
bool IsEvicted(const absl::Status& status);

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_BUCKET_OPTIONS_H_
