#include "cluster/base/timeouts.h"

#include "gtest/gtest.h"

namespace repotxn::cluster {
namespace {

TEST(TimeoutsTest, CoverTheirRoundTripsAtEveryLease) {
  for (const int seconds : {1, 3, 30, 300}) {
    const Timeouts timeouts(absl::Seconds(seconds));
    const absl::Duration latency = absl::Seconds(seconds) / 3;

    // A ping that times out must count as silence, or a dead connection would be kept.
    EXPECT_GE(timeouts.Stretch(kRoundTripTimeout), timeouts.round_trip()) << seconds;
    EXPECT_GT(timeouts.round_trip(), latency) << seconds;
    EXPECT_GE(timeouts.Stretch(absl::Seconds(5)), timeouts.connect()) << seconds;
    EXPECT_EQ(timeouts.Stretch(absl::Milliseconds(300)), absl::Milliseconds(300)) << seconds;
    EXPECT_EQ(timeouts.TakeOver(absl::ZeroDuration()), absl::Seconds(2)) << seconds;
    // etcd's election takes up to 2 s, and its new leader adds a second to the lease.
    EXPECT_GE(timeouts.FailOver(latency), absl::Seconds(3 + seconds) + timeouts.TakeOver(latency));
  }
  EXPECT_EQ(Timeouts(kDefaultLease).Stretch(absl::Seconds(2)), absl::Seconds(2));
  EXPECT_EQ(Timeouts(absl::Seconds(30)).Stretch(absl::Seconds(2)), absl::Seconds(20));
}

}  // namespace
}  // namespace repotxn::cluster
