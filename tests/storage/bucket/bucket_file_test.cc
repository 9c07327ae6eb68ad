#include "storage/bucket/bucket_file.h"

#include "tests/storage/bucket/bucket_helpers.h"
#include "tests/support/memory_bucket.h"

namespace repotxn::storage::bucket_test {
namespace {

TEST(BucketFileTest, ReadsAheadOnlyWhileReadsAreSequential) {
  const auto bucket = std::make_shared<testing::MemoryBucket>();
  const std::string content = Pattern(5 << 20);
  bucket->Overwrite("a", content);
  const auto file = OpenBucketFile(bucket, "a", std::ssize(content));
  std::string piece(10'000, '\0');
  const auto read_at = [&](size_t offset) {
    return file->ReadAt(static_cast<int64_t>(offset), absl::MakeSpan(piece));
  };
  for (size_t at = 0; at < content.size(); at += piece.size()) {
    ASSERT_OK_AND_ASSIGN(const size_t size, read_at(at));
    ASSERT_TRUE(piece.substr(0, size) == content.substr(at, piece.size()));
  }
  EXPECT_EQ(read_at(content.size()).value_or(1), 0U);
  EXPECT_EQ(bucket->count(testing::MemoryBucket::Call::kGet), 4);

  bucket->Overwrite("a", content.substr(0, 100'000));
  EXPECT_OK(read_at(1));
  EXPECT_THAT(read_at(95'000), StatusIs(Code::kOutOfRange));
}

}  // namespace
}  // namespace repotxn::storage::bucket_test
