// Bounds the rate at which background rounds rewrite the bulk of a repository's refs. Times are
// monotonic.
//
// Externally synchronised by the owner's mutex.
#ifndef REPOTXN_TXN_STATE_BATCH_PACING_H_
#define REPOTXN_TXN_STATE_BATCH_PACING_H_

#include <cstddef>

#include "absl/time/time.h"

namespace repotxn::txn {

class BatchPacing {
 public:
  // A smaller bulk is rewritten without delay.
  static bool IsLarge(size_t bulk_bytes) { return bulk_bytes >= size_t{1} << 20; }
  // Whether the changes are too few to justify a rewrite during the delay.
  static bool AreFew(size_t changed_refs, size_t bulk_refs) { return changed_refs * 8 < bulk_refs; }

  void NoteLargeWrite(size_t bytes, absl::Duration now) {
    next_batch_ = now + absl::Seconds(static_cast<double>(bytes) / kBulkBytesPerSecond);
  }
  bool IsDelayed(absl::Duration now) const { return now < next_batch_; }

 private:
  static constexpr double kBulkBytesPerSecond = 16 << 20;

  absl::Duration next_batch_ = -absl::InfiniteDuration();
};

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_STATE_BATCH_PACING_H_
