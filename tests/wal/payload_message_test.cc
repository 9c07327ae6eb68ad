#include "wal/transfer/payload_message.h"

#include <limits>
#include <string>
#include <vector>

#include "tests/wal/wal_fixtures.h"

namespace repotxn::wal {
namespace {

// Goal: two nodes read the same out of the same bytes, and nothing out of any others.
class PayloadMessageTest : public ::testing::Test {
 protected:
  static PayloadFile File(uint32_t index, int64_t size) { return {index, size, std::string(32, 's')}; }
  const PayloadRequest request_{IdOf<TransactionId>(9), 77,
                                {{File(0, 0), 0}, {File(3, std::numeric_limits<int64_t>::max()), 12}}};
};

TEST_F(PayloadMessageTest, BytesAreThoseOfTheTable) {
  const std::string bytes = EncodePayloadRequest({IdOf<TransactionId>(9), 0x0102, {{File(5, 0x0304), 0x0203}}});

  const std::string eight = std::string(6, '\0');
  EXPECT_EQ(bytes, std::string(IdOf<TransactionId>(9).bytes()) + "\x02\x01" + eight + std::string("\x05\0\0\0", 4) +
                       "\x04\x03" + eight + std::string(32, 's') + "\x03\x02" + eight);
}

TEST_F(PayloadMessageTest, RequestsComeOutAsTheyWentIn) {
  EXPECT_THAT(DecodePayloadRequest(EncodePayloadRequest(request_)), testing::IsOkAndHolds(request_));
  const PayloadRequest empty{IdOf<TransactionId>(1), 0, {}};
  EXPECT_THAT(DecodePayloadRequest(EncodePayloadRequest(empty)), testing::IsOkAndHolds(empty));
}

TEST_F(PayloadMessageTest, ImpossibleRequestsAreRefused) {
  const std::string bytes = EncodePayloadRequest(request_);
  for (size_t length = 0; length < bytes.size(); ++length) {
    if (length == 24 || length == 24 + 52) continue;
    EXPECT_THAT(DecodePayloadRequest(View(bytes.substr(0, length))), StatusIs(absl::StatusCode::kInvalidArgument));
  }
  const std::vector<std::vector<PayloadRest>> impossible = {{{File(3, 1), 0}, {File(3, 1), 0}},
                                                            {{File(4, 1), 0}, {File(3, 1), 0}},
                                                            {{File(0, 1), 2}},
                                                            {{File(0, 1), -1}},
                                                            {{File(0, -1), 0}}};
  for (const std::vector<PayloadRest>& files : impossible) {
    EXPECT_THAT(DecodePayloadRequest(EncodePayloadRequest({request_.id, 1, files})),
                StatusIs(absl::StatusCode::kInvalidArgument));
  }
}

TEST_F(PayloadMessageTest, AnswersSpeakOfWhatWasAsked) {
  const std::vector<PayloadFile> files = {File(0, 10), File(1, 10)};
  const std::vector<int64_t> held = {kHeldWhole, 10};

  EXPECT_THAT(DecodeHeld(EncodeHeld(held), files), testing::IsOkAndHolds(held));

  for (const std::vector<int64_t>& wrong : {std::vector<int64_t>{1}, {1, 2, 3}, {0, 11}, {-2, 0}}) {
    EXPECT_THAT(DecodeHeld(EncodeHeld(wrong), files), StatusIs(absl::StatusCode::kInvalidArgument));
  }
}

}  // namespace
}  // namespace repotxn::wal
