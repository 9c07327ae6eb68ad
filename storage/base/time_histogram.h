// Counts how long something took, in buckets whose bounds double.
//
// For what happens too often to be written down one by one. A bucket counts the times above the bound before it, up to and
// including its own: 250 ns, 500 ns, 1 us and so on to 4.194304 s; the last one has no bound.
//
// Add() costs two relaxed atomic additions: no lock, no allocation, no system call. What is read beside it may have one of
// the two already and lack the other.
//
// Thread-safe.
#ifndef REPOTXN_STORAGE_TIME_HISTOGRAM_H_
#define REPOTXN_STORAGE_TIME_HISTOGRAM_H_

#include <algorithm>
#include <array>
#include <atomic>
#include <bit>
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
  static absl::Duration BoundOf(size_t bucket) { return absl::Nanoseconds(kFirstBoundNanoseconds << bucket); }
  int64_t count() const { return std::accumulate(buckets.begin(), buckets.end(), int64_t{0}); }

  std::array<int64_t, kBounds + 1> buckets = {};  // not cumulative
  absl::Duration total;
};

class TimeHistogram {
 public:
  // A negative time counts as none.
  void Add(absl::Duration time) {
    const int64_t nanoseconds = std::max<int64_t>(absl::ToInt64Nanoseconds(time), 0);
    buckets_[BucketOf(nanoseconds)].fetch_add(1, std::memory_order_relaxed);
    total_nanoseconds_.fetch_add(nanoseconds, std::memory_order_relaxed);
  }
  TimeCounts counts() const {
    TimeCounts counts;
    for (size_t i = 0; i < buckets_.size(); ++i) counts.buckets[i] = buckets_[i].load(std::memory_order_relaxed);
    counts.total = absl::Nanoseconds(total_nanoseconds_.load(std::memory_order_relaxed));
    return counts;
  }

 private:
  static size_t BucketOf(int64_t nanoseconds) {
    if (nanoseconds == 0) return 0;
    const auto beyond = static_cast<uint64_t>((nanoseconds - 1) / TimeCounts::kFirstBoundNanoseconds);
    return std::min(static_cast<size_t>(std::bit_width(beyond)), TimeCounts::kBounds);
  }

  std::array<std::atomic<int64_t>, TimeCounts::kBounds + 1> buckets_ = {};
  std::atomic<int64_t> total_nanoseconds_{0};
};

}  // namespace repotxn::storage

#endif  // REPOTXN_STORAGE_TIME_HISTOGRAM_H_
