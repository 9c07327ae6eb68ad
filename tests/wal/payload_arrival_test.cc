// Goal: arrivals of one transaction that meet, from several senders or from one that comes again, never make one file
// of two streams.
#include "wal/transfer/payload_arrival.h"

#include <memory>
#include <string>
#include <vector>

#include "storage/base/checksum.h"
#include "tests/wal/wal_fixtures.h"

namespace repotxn::wal {
namespace {

using testing::IsOkAndHolds;
using ::testing::ElementsAre;

class PayloadArrivalTest : public ::testing::Test {
 protected:
  void SetUp() override { ASSERT_OK(store_.Initialize()); }

  static PayloadFile Describe(uint32_t index, const std::string& content) {
    return {index, static_cast<int64_t>(content.size()), storage::Sha256(content)};
  }
  std::unique_ptr<PayloadArrival> Begin(const std::string& source, int64_t offset = 0) {
    auto arrival = arrivals_.Begin(id_, source);
    EXPECT_OK(arrival->Expect({{file_, offset}}));
    return arrival;
  }

  MemoryFileSystem fs_;
  PayloadStore store_{&fs_};
  PayloadArrivals arrivals_{&fs_, &store_};
  const TransactionId id_ = IdOf<TransactionId>(3);
  const PayloadFile file_ = Describe(0, "0123456789");
};

TEST_F(PayloadArrivalTest, FetchBesideAStagingDisturbsNeither) {
  const auto staged = Begin("a");
  const auto fetched = Begin("");

  ASSERT_OK(staged->Take("01234"));
  ASSERT_OK(fetched->Take("0123456"));
  ASSERT_OK(staged->Take("56789"));
  ASSERT_OK(staged->Finish());
  EXPECT_OK(store_.Read(id_, file_));
  ASSERT_OK(fetched->Take("789"));
  ASSERT_OK(fetched->Finish());

  EXPECT_OK(store_.Read(id_, file_));
}

TEST_F(PayloadArrivalTest, SenderThatComesAgainTakesItsPartOver) {
  const auto given_up = Begin("a");
  ASSERT_OK(given_up->Take("01234"));

  const auto again = arrivals_.Begin(id_, "a");
  EXPECT_THAT(again->Held(std::vector<PayloadFile>{file_}), IsOkAndHolds(ElementsAre(5)));
  ASSERT_OK(again->Expect({{file_, 5}}));
  EXPECT_THAT(given_up->Take("xxxxx"), StatusIs(absl::StatusCode::kAborted));
  ASSERT_OK(again->Take("56789"));
  EXPECT_THAT(given_up->Finish(), testing::StatusIs(absl::StatusCode::kAborted));
  ASSERT_OK(again->Finish());

  EXPECT_THAT(again->Held(std::vector<PayloadFile>{file_}), IsOkAndHolds(ElementsAre(kHeldWhole)));
  EXPECT_OK(store_.Read(id_, file_));
}

TEST_F(PayloadArrivalTest, RemovedTransactionTakesNothingMore) {
  const auto arrival = Begin("a");
  ASSERT_OK(arrival->Take("01234"));

  ASSERT_OK(arrivals_.Remove(id_));

  EXPECT_THAT(arrival->Take("56789"), StatusIs(absl::StatusCode::kAborted));
  EXPECT_THAT(store_.List(), IsOkAndHolds(::testing::IsEmpty()));
}

TEST_F(PayloadArrivalTest, StreamOfAnotherLengthIsNoFile) {
  const auto too_long = Begin("a");
  EXPECT_THAT(too_long->Take("0123456789+"), StatusIs(absl::StatusCode::kDataLoss));
  ASSERT_OK(store_.Remove(id_));

  const auto too_short = Begin("a");
  ASSERT_OK(too_short->Take("012345678"));
  EXPECT_THAT(too_short->Finish(), StatusIs(absl::StatusCode::kDataLoss));

  EXPECT_THAT(store_.Read(id_, file_), StatusIs(absl::StatusCode::kNotFound));
}

TEST_F(PayloadArrivalTest, PartThatIsGoneOrShorterBeginsAnew) {
  const auto of_nothing = Begin("a", 4);
  EXPECT_THAT(of_nothing->Take("456789"), StatusIs(absl::StatusCode::kDataLoss));
  ASSERT_OK(of_nothing->Take("01"));

  const auto ahead = Begin("a", 4);
  EXPECT_THAT(ahead->Take("456789"), StatusIs(absl::StatusCode::kDataLoss));
  EXPECT_THAT(ahead->missing(), ElementsAre(PayloadRest{file_, 0}));
  ASSERT_OK(ahead->Take("0123456789"));
  ASSERT_OK(ahead->Finish());

  EXPECT_OK(store_.Read(id_, file_));
}

// Files that are linked into repositories; and a crash between that and the name leaves a part that can still be
// written.
TEST_F(PayloadArrivalTest, WholeFilesCannotBeWritten) {
  const auto arrival = Begin("a");
  ASSERT_OK(arrival->Take("0123456789"));
  ASSERT_OK(arrival->Finish());

  ASSERT_OK_AND_ASSIGN(const storage::FileInfo info, fs_.Stat(store_.path(id_, 0)));
  EXPECT_EQ(info.mode, 0444u);
}

}  // namespace
}  // namespace repotxn::wal
