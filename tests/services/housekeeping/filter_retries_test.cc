#include "services/housekeeping/filter_retries.h"

#include "gtest/gtest.h"

namespace repotxn::txn {
namespace {

TEST(FilterRetriesTest, WaitsLongerAndAsksForFewerUntilARunLeavesNoneOut) {
  FilterRetries retries;
  absl::Duration now;
  for (const int minutes : {1, 2, 4, 8, 16, 32, 64, 128, 256, 512, 1024, 1440, 1440}) {
    EXPECT_TRUE(retries.TermsAt(now, /*is_background=*/true).completes);
    EXPECT_EQ(retries.TermsAt(now, true).divisor, std::min(minutes * minutes, 1024));
    retries.NoteRun(now, true, /*missing=*/7);
    // A run for new packs neither tries again nor counts as a try.
    const absl::Duration early = now + absl::Minutes(minutes) - absl::Seconds(1);
    EXPECT_FALSE(retries.TermsAt(early, true).completes);
    EXPECT_TRUE(retries.TermsAt(early, false).completes);
    retries.NoteRun(early, true, 7);
    now += absl::Minutes(minutes);
    EXPECT_EQ(retries.rests_until(), now);
    EXPECT_TRUE(retries.are_missing());
  }
  retries.NoteRun(now, true, 0);
  EXPECT_FALSE(retries.are_missing());
  EXPECT_EQ(retries.TermsAt(now, true).divisor, 1);
}

}  // namespace
}  // namespace repotxn::txn
