#include "storage/base/time_histogram.h"

#include <thread>
#include <vector>

#include "gtest/gtest.h"
#include "tests/runner/labels.h"

REPOTXN_LABEL("*", kThreads);

namespace repotxn::storage {
namespace {

// A time belongs to the first bucket whose bound it does not exceed.
TEST(TimeHistogram, PutsEachTimeIntoTheFirstBucketThatHoldsIt) {
  for (size_t bucket = 0; bucket < TimeCounts::kBounds; ++bucket) {
    TimeHistogram histogram;
    histogram.Add(TimeCounts::BoundOf(bucket));
    EXPECT_EQ(histogram.counts().buckets[bucket], 1) << bucket;
    histogram.Add(TimeCounts::BoundOf(bucket) + absl::Nanoseconds(1));
    EXPECT_EQ(histogram.counts().buckets[bucket + 1], 1) << bucket;
  }
}

TEST(TimeHistogram, TakesWhatIsNothingAndWhatHasNoBound) {
  TimeHistogram histogram;
  histogram.Add(absl::ZeroDuration());
  histogram.Add(absl::Nanoseconds(-5));  // of a clock that went back
  histogram.Add(absl::Hours(1));

  const TimeCounts counts = histogram.counts();
  EXPECT_EQ(counts.buckets.front(), 2);
  EXPECT_EQ(counts.buckets.back(), 1);
  EXPECT_EQ(counts.count(), 3);
  EXPECT_EQ(counts.total, absl::Hours(1));
}

TEST(TimeHistogram, LosesNothingBetweenThreads) {
  constexpr int kThreads = 4, kTimes = 10'000;
  TimeHistogram histogram;
  std::vector<std::thread> threads;
  for (int thread = 0; thread < kThreads; ++thread) {
    threads.emplace_back([&] {
      for (int n = 0; n < kTimes; ++n) histogram.Add(absl::Microseconds(1));
    });
  }
  for (std::thread& thread : threads) thread.join();

  EXPECT_EQ(histogram.counts().buckets[2], kThreads * kTimes);
  EXPECT_EQ(histogram.counts().total, kThreads * kTimes * absl::Microseconds(1));
}

}  // namespace
}  // namespace repotxn::storage
