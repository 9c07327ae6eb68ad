// Counts how long something took, in buckets whose bounds double.
//
// For what happens too often to be written down one by one.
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

#include "absl/time/time.h"
#include "storage/time_counts.h"

namespace repotxn::storage {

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
