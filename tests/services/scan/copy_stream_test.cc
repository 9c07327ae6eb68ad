#include "services/scan/copy_stream.h"

#include <string>
#include <utility>
#include <vector>

#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "tests/support/status_matchers.h"

namespace repotxn::txn {
namespace {

using testing::IsOk;
using testing::StatusIs;

// Goal: the receiver of a copy gets the items that were sent, however the network cuts them, and nothing out of anything else.
class CopyStreamTest : public ::testing::Test {
 protected:
  static CopiedItem Item(storage::FileKind kind, absl::string_view path, std::string target = "") {
    return {kind, 0644, 12, *storage::StorePath::Parse(path), std::move(target)};
  }
  // What comes out of `bytes` in pieces of this size.
  absl::StatusOr<std::vector<CopiedItem>> Read(absl::string_view bytes, size_t piece_bytes) {
    std::vector<CopiedItem> items;
    CopyStreamReader reader = CopyStreamReader::OfItems([&items](CopiedItem item) {
      items.push_back(std::move(item));
      return absl::OkStatus();
    });
    for (size_t at = 0; at < bytes.size(); at += piece_bytes) {
      if (absl::Status fed = reader.Feed(bytes.substr(at, piece_bytes)); !fed.ok()) return fed;
    }
    if (absl::Status finished = reader.Finish(); !finished.ok()) return finished;
    return items;
  }
  static std::string Encoded(const std::vector<CopiedItem>& items) {
    std::string bytes;
    for (const CopiedItem& item : items) AppendCopiedItem(item, &bytes);
    return bytes;
  }

  const std::vector<CopiedItem> items_ = {Item(storage::FileKind::kDirectory, "repositories/@id"),
                                          Item(storage::FileKind::kRegular, "repositories/@id/HEAD"),
                                          Item(storage::FileKind::kSymlink, "repositories/a.git", "@id/aa/x.git")};
};

TEST_F(CopyStreamTest, BytesAreThoseOfTheTable) {
  EXPECT_EQ(Encoded({Item(storage::FileKind::kSymlink, "repositories/a", "b")}),
            std::string("\x03\xa4\x01\0\0\x0c\0\0\0\0\0\0\0", 13) + std::string("\x0e\0\0\0repositories/a", 18) +
                std::string("\x01\0\0\0b", 5));
  std::string row;
  AppendCopiedRow("key", "", &row);
  EXPECT_EQ(row, std::string("\x03\0\0\0key\0\0\0\0", 11));
}

TEST_F(CopyStreamTest, ItemsComeOutAsTheyWentInWhateverThePieces) {
  const std::string bytes = Encoded(items_);
  for (size_t piece = 1; piece <= bytes.size(); ++piece) {
    EXPECT_THAT(Read(bytes, piece), testing::IsOkAndHolds(items_)) << "pieces of " << piece;
  }
}

TEST_F(CopyStreamTest, RowsComeOutAsTheyWentIn) {
  std::string bytes;
  AppendCopiedRow("a", std::string(1000, 'x'), &bytes);
  AppendCopiedRow("", "", &bytes);
  std::vector<std::pair<std::string, std::string>> rows;
  CopyStreamReader reader = CopyStreamReader::OfRows([&rows](absl::string_view key, absl::string_view value) {
    rows.emplace_back(key, value);
    return absl::OkStatus();
  });
  for (const char byte : bytes) ASSERT_THAT(reader.Feed(absl::string_view(&byte, 1)), IsOk());

  EXPECT_THAT(reader.Finish(), IsOk());
  EXPECT_THAT(rows, ::testing::ElementsAre(::testing::Pair("a", std::string(1000, 'x')), ::testing::Pair("", "")));
}

TEST_F(CopyStreamTest, TellsAStreamThatWasCutOff) {
  const std::string bytes = Encoded({items_[1]});
  for (size_t length = 1; length < bytes.size(); ++length) {
    EXPECT_THAT(Read(absl::string_view(bytes).substr(0, length), length), StatusIs(absl::StatusCode::kDataLoss)) << length;
  }
}

// Nobody writes anywhere else because of what comes over a link.
TEST_F(CopyStreamTest, RefusesWhatIsNoFileOfARepository) {
  for (const absl::string_view path : {"repositories", "meta/x", "STORE"}) {
    EXPECT_THAT(Read(Encoded({Item(storage::FileKind::kRegular, path)}), 99), StatusIs(absl::StatusCode::kDataLoss)) << path;
  }
  const std::string good = Encoded({Item(storage::FileKind::kRegular, "repositories/abcd")});
  const auto with = [&good](size_t at, absl::string_view bytes) {
    std::string changed = good;
    return changed.replace(at, bytes.size(), bytes.data(), bytes.size());
  };
  EXPECT_THAT(Read(with(30, "/../"), 99), StatusIs(absl::StatusCode::kDataLoss));
  EXPECT_THAT(Read(with(0, absl::string_view("\0", 1)), 99), StatusIs(absl::StatusCode::kDataLoss));
  EXPECT_THAT(Read(with(0, "\x04"), 99), StatusIs(absl::StatusCode::kDataLoss));
  EXPECT_THAT(Read(with(2, "\x02"), 99), StatusIs(absl::StatusCode::kDataLoss));    // mode 01244
  EXPECT_THAT(Read(with(12, "\x80"), 99), StatusIs(absl::StatusCode::kDataLoss));   // size below zero
  EXPECT_THAT(Read(with(16, "\x05"), 99), StatusIs(absl::StatusCode::kDataLoss));   // a path of more than 64 MiB
}

}  // namespace
}  // namespace repotxn::txn
