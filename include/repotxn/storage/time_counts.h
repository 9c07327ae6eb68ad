// How long something took, counted in buckets whose bounds double. A bucket counts the times above
// the bound before it, up to and including its own: 250 ns, 500 ns, 1 us and so on to 4.194304 s.
// The last one has no bound.
//
// Value type. Thread-compatible.
#ifndef REPOTXN_STORAGE_TIME_COUNTS_H_
#define REPOTXN_STORAGE_TIME_COUNTS_H_

#include <array>
#include <cstddef>
#include <cstdint>
#include <numeric>

#include "absl/time/time.h"

namespace repotxn::storage {

// What a histogram held at a moment.
struct TimeCounts {
  static constexpr size_t kBounds = 25;
  static constexpr int64_t kFirstBoundNanoseconds = 250;

  // Upper bound of a bucket, inclusive. `bucket` < kBounds.
  static absl::Duration BoundOf(size_t bucket) {
    return absl::Nanoseconds(kFirstBoundNanoseconds << bucket);
  }
  int64_t count() const { return std::accumulate(buckets.begin(), buckets.end(), int64_t{0}); }

  std::array<int64_t, kBounds + 1> buckets = {};  // not cumulative
  absl::Duration total;
};

}  // namespace repotxn::storage

#endif  // REPOTXN_STORAGE_TIME_COUNTS_H_
