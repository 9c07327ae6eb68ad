// A large pack index keeps the pages that were searched, up to its bound, and answers alike beyond.
#include <algorithm>
#include <memory>
#include <string>

#include "objects/format/pack_index.h"
#include "objects/format/page_table.h"
#include "storage/base/big_endian.h"
#include "storage/fs/bytes_file.h"
#include "tests/support/status_matchers.h"

namespace repotxn::objects {
namespace {

constexpr uint32_t kPagedRows = 9 << 18;
constexpr uint32_t kPagedStep = UINT32_MAX / kPagedRows;

// The id of a row begins with a multiple of its number, and its offset is that number.
std::string LargeIndex() {
  std::string index = "\377tOc";
  AppendBigEndian32(2, &index);
  for (uint64_t end = 1 << 24; end <= uint64_t{1} << 32; end += 1 << 24) {
    const uint64_t rows = (end + kPagedStep - 1) / kPagedStep;
    AppendBigEndian32(static_cast<uint32_t>(std::min<uint64_t>(rows, kPagedRows)), &index);
  }
  const size_t start = index.size();
  index.resize(start + size_t{40} * kPagedRows + 64);
  char* const ids = &index[start];
  char* const offsets = ids + size_t{36} * kPagedRows;
  for (size_t row = 0; row < kPagedRows; ++row) {
    for (size_t byte = 0; byte < 4; ++byte) {
      ids[32 * row + byte] = static_cast<char>(row * kPagedStep >> (24 - 8 * byte));
      offsets[4 * row + byte] = static_cast<char>(row >> (24 - 8 * byte));
    }
  }
  return index;
}

TEST(PagedIndexTest, KeepsWhatWasSearchedUpToItsBound) {
  ASSERT_OK_AND_ASSIGN(const auto index,
                       PackIndex::FromFile(std::make_unique<storage::BytesFile>(LargeIndex()),
                                           "large", ObjectFormat::kSha256));
  const auto account = std::make_shared<std::atomic<int64_t>>(0);
  index->pages()->ChargeTo(account);
  for (uint32_t row = 0; row < kPagedRows; row += 211) {
    std::string id;
    AppendBigEndian32(row * kPagedStep, &id);
    id.resize(32);
    ASSERT_EQ(index->Find(*ObjectId::FromBytes(id)).value(), int64_t{row});
    id.back() = 1;
    ASSERT_EQ(index->Find(*ObjectId::FromBytes(id)).value(), std::nullopt);
    ASSERT_TRUE(row > 0 || *account < 32 << 10);
  }
  EXPECT_GE(*account, PackIndex::kPagedBytesMax);
  EXPECT_LT(*account, PackIndex::kPagedBytesMax + 8192);
  index->pages()->ChargeTo(nullptr);
  EXPECT_EQ(*account, 0);
}

}  // namespace
}  // namespace repotxn::objects
