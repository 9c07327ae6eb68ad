#include "wal/replicated/log_comparison.h"

#include <string>
#include <vector>

#include "tests/wal/wal_fixtures.h"

namespace repotxn::wal {
namespace {

// Goal: two logs that differ anywhere are never called equal, and the first entry that differs is named.
class LogComparisonTest : public ::testing::Test {
 protected:
  // Entries in (behind, end]; from `differs` on they are another log's.
  ComparedLog Log(const std::string& name, uint64_t behind, uint64_t end, uint64_t differs = UINT64_MAX) {
    const auto chain = [differs](Lsn lsn) {
      ChainChecksum at;
      at.bytes[0] = static_cast<uint8_t>(lsn.value());
      at.bytes[1] = lsn.value() >= differs ? 1 : 0;
      return at;
    };
    return {name, {Lsn(behind), chain(Lsn(behind))}, {Lsn(end), chain(Lsn(end))}, [this, chain, behind, end](Lsn lsn) {
              ++reads_;
              EXPECT_GT(lsn.value(), behind);
              EXPECT_LT(lsn.value(), end);
              return absl::StatusOr<ChainChecksum>(chain(lsn));
            }};
  }
  int reads_ = 0;
};

TEST_F(LogComparisonTest, TakesLogsForEqualThatAreWhereTheyOverlap) {
  EXPECT_THAT(CompareLogs({Log("a", 0, 100), Log("b", 40, 90), Log("c", 100, 120)}), testing::IsOk());
  EXPECT_LE(reads_, 3);
}

TEST_F(LogComparisonTest, TakesLogsThatCannotBeComparedForDivergedUnlessAThirdLinksThem) {
  EXPECT_THAT(CompareLogs({Log("a", 0, 10), Log("b", 11, 20)}), StatusIs(absl::StatusCode::kDataLoss));
  EXPECT_THAT(CompareLogs({Log("a", 0, 10), Log("b", 11, 20), Log("c", 5, 15)}), testing::IsOk());
}

TEST_F(LogComparisonTest, NamesTheFirstEntryThatDiffers) {
  for (uint64_t differs = 41; differs <= 90; ++differs) {
    const absl::Status compared = CompareLogs({Log("a", 0, 100), Log("b", 40, 90, differs)});
    EXPECT_THAT(compared, StatusIs(absl::StatusCode::kDataLoss));
    EXPECT_EQ(compared.message(), absl::StrCat("a and b hold different entries at LSN ", differs));
  }
  EXPECT_LE(reads_, 50 * 16);
  EXPECT_EQ(CompareLogs({Log("a", 0, 100), Log("b", 40, 90, 7)}).message(),
            "a and b hold different entries at LSN 40 or before it");
}

}  // namespace
}  // namespace repotxn::wal
