// The time after a crash in which a store deletes no inherited object from its bucket, even for an
// expunge or under BucketCacheOptions::claims_at_start.
//
// The image of a running machine looks as if it had crashed, and its log knows the claim of its
// source (services/cache/bucket_claim.h). So its own claim has to stand in the bucket for a while,
// in which the source would answer with a new one. A row of this node lets that outlast a restart.
//
// Thread-compatible. `records` must outlive it.
#ifndef REPOTXN_SERVICES_CACHE_PROBATION_H_
#define REPOTXN_SERVICES_CACHE_PROBATION_H_

#include <optional>

#include "absl/status/status.h"
#include "absl/time/time.h"
#include "services/cache/bucket_records.h"

namespace repotxn::txn::cache {

class Probation {
 public:
  // Call it when the store is opened. If the disk fails, the probation is owed.
  Probation(BucketRecords* records, bool was_closed_cleanly);

  // Call it whenever this node's claim is known to be in the bucket. The first call starts the
  // clock. Errors here and below are those of the metadata store.
  absl::Status NoteClaim();
  // Ends it at once, because no other copy needs the bucket.
  absl::Status Waive();
  // Zero if none is owed.
  absl::Duration left() const;

 private:
  BucketRecords* const records_;
  bool is_owed_ = false;
  std::optional<absl::Duration> claimed_at_;  // By the monotonic clock.
};

}  // namespace repotxn::txn::cache

#endif  // REPOTXN_SERVICES_CACHE_PROBATION_H_
