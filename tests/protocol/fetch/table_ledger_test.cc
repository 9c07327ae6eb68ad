#include "protocol/fetch/table_ledger.h"

#include <vector>

#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "protocol/fetch/git_search.h"

namespace repotxn::protocol {
namespace {

TEST(TableLedgerTest, ATableIsLoadedOnceRequestsOfOneKindHavePaidForIt) {
  using enum TableLedger::Load;
  const absl::Duration load = absl::Seconds(1), now;
  TableLedger ledger;
  EXPECT_EQ(ledger.Decide(1, absl::Milliseconds(1), now), kAtOnce);
  for (int request = 0; request < 10; ++request) {
    EXPECT_EQ(ledger.Decide(1, load, now), kNotYet);
    ledger.NoteMiss(1, load / 10, now);
  }
  EXPECT_EQ(ledger.Decide(1, load, now), kInBackground);
  EXPECT_EQ(ledger.Decide(2, load, now), kNotYet);
  ledger.NoteMiss(2, 2 * load, now);
  EXPECT_EQ(ledger.Decide(2, load, now), kAtOnce);
  EXPECT_EQ(ledger.Decide(2, load, now + absl::Hours(1)), kNotYet);
}

TEST(TableLedgerTest, AHitEarnsWhatTheLastMissCostAndEarningsFade) {
  TableLedger ledger;
  ledger.NoteMiss(1, absl::Seconds(4), absl::Minutes(5));
  ledger.NoteHit(1, absl::Minutes(15));
  EXPECT_EQ(ledger.Earnings(absl::Minutes(15)), absl::Seconds(6));
  EXPECT_EQ(ledger.Earnings(absl::Minutes(25)), absl::Seconds(3));
}

TEST(TableLedgerTest, NoTableDisplacesOnesThatEarnAsMuch) {
  using Dropped = std::optional<std::vector<size_t>>;
  const std::vector<TableStanding> loaded = {{40, absl::Seconds(9)}, {40, absl::Seconds(2)}};
  const auto choose = [&](int64_t bytes, int seconds) {
    return ChooseTablesToDrop(loaded, {bytes, absl::Seconds(seconds)}, 100);
  };
  EXPECT_EQ(choose(20, 0), Dropped(std::vector<size_t>{}));
  EXPECT_EQ(choose(40, 3), std::nullopt);
  EXPECT_EQ(choose(40, 5), Dropped(std::vector<size_t>{1}));
  EXPECT_EQ(choose(70, 12), std::nullopt);
  EXPECT_EQ(choose(70, 23), Dropped(std::vector<size_t>{1, 0}));
  EXPECT_EQ(choose(101, 1000), std::nullopt);
}

TEST(GitSearchTest, ACloneIsSearchedOnlyIfItIsMostlyUnsearched) {
  using enum txn::PackOrigin;
  const txn::PackDeltas edits{"", kJoined, 120, 7'000'000};
  EXPECT_TRUE(IsMostlyUnsearched({edits}));
  EXPECT_TRUE(IsMostlyUnsearched({edits, {"", kSearched, 200, 100'000}}));
  EXPECT_FALSE(IsMostlyUnsearched({edits, {"", kSearched, 200, 90'000'000}}));
  EXPECT_FALSE(IsMostlyUnsearched({edits, {"", kUnknown, 300'000, 9'000'000}}));
  EXPECT_FALSE(IsMostlyUnsearched({{"", kJoined, 900'000, 90'000'000}}));
  EXPECT_FALSE(IsMostlyUnsearched({{"", kSmall, 5, 600'000}}));
}

}  // namespace
}  // namespace repotxn::protocol
