// What storage/bucket.h promises, for every implementation. tests/storage/s3/with_seaweedfs runs
// the cases for S3.
#include <cstdlib>
#include <thread>
#include <vector>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "storage/bucket/bucket_file.h"
#include "storage/random.h"
#include "storage/s3.h"
#include "tests/runner/labels.h"
#include "tests/storage/bucket/bucket_helpers.h"
#include "tests/support/memory_bucket.h"
#include "tests/support/temp_directory.h"

REPOTXN_LABEL("*", kThreads);
REPOTXN_LABEL("S3Service/*", kStartedByScript);

namespace repotxn::storage::bucket_test {
namespace {

class BucketContractTest : public ::testing::TestWithParam<std::string> {
 protected:
  void SetUp() override {
    if (GetParam() == "memory") {
      bucket_ = std::make_shared<testing::MemoryBucket>();
    } else if (GetParam() == "file") {
      ASSERT_OK_AND_ASSIGN(bucket_, OpenBucket("file://" + directory_.path()));
    } else {
      const char* const endpoint = std::getenv("REPOTXN_TEST_S3_ENDPOINT");
      if (endpoint == nullptr) GTEST_SKIP() << "run this through with_seaweedfs";
      ASSERT_TRUE(absl::StartsWith(endpoint, "http://127.0.0.1:"));
      EnableS3();
      const std::string url = absl::StrCat("s3://contract/run/", NextUint64(*SystemRandom()));
      ASSERT_OK_AND_ASSIGN(bucket_, OpenBucket(url, {endpoint, absl::Minutes(1)}));
    }
  }

  testing::TempDirectory directory_;
  std::shared_ptr<Bucket> bucket_;
};

TEST_P(BucketContractTest, ReadsRanges) {
  const std::string name = "A/b@1_2-3.pack";
  for (int i = 0; i < 2; ++i) ASSERT_OK(PutBytes(*bucket_, name, "0123456789"));
  EXPECT_THAT(Read(*bucket_, name, 0, 10), IsOkAndHolds("0123456789"));
  EXPECT_THAT(Read(*bucket_, name, 3, 4), IsOkAndHolds("3456"));
  EXPECT_THAT(Read(*bucket_, name, 10, 0), IsOkAndHolds(""));
  for (const auto& [offset, size] : {std::pair(0, 11), {10, 1}, {20, 1}, {11, 0}, {0, 9 << 20}}) {
    EXPECT_THAT(Read(*bucket_, name, offset, size), StatusIs(Code::kOutOfRange)) << offset;
  }
  ASSERT_OK_AND_ASSIGN(const BucketObject object, StatObject(*bucket_, name));
  EXPECT_EQ(object.size, 10);
  EXPECT_LT(absl::AbsDuration(Clock::System()->Now() - object.modified), absl::Minutes(10));
}

TEST_P(BucketContractTest, TellsEmptyFromAbsent) {
  ASSERT_OK(PutBytes(*bucket_, "d/empty", ""));
  EXPECT_THAT(Read(*bucket_, "d/empty", 0, 0), IsOkAndHolds(""));
  EXPECT_THAT(Read(*bucket_, "d/empty", 0, 1), StatusIs(Code::kOutOfRange));
  EXPECT_THAT(StatObject(*bucket_, "d"), StatusIs(Code::kNotFound));
  EXPECT_THAT(StatObject(*bucket_, "d/em"), StatusIs(Code::kNotFound));
  for (const int size : {0, 1}) {
    ASSERT_OK(bucket_->Delete("d/empty", {}));
    EXPECT_THAT(Read(*bucket_, "d/empty", 0, size), StatusIs(Code::kNotFound));
  }
}

TEST_P(BucketContractTest, ListsByAnyPrefix) {
  for (const char* name : {"a/b/c", "a/bc", "a/d", "ab"}) ASSERT_OK(PutBytes(*bucket_, name, name));
  EXPECT_THAT(Names(*bucket_, ""), IsOkAndHolds("a/b/c a/bc a/d ab"));
  EXPECT_THAT(Names(*bucket_, "a/"), IsOkAndHolds("a/b/c a/bc a/d"));
  EXPECT_THAT(Names(*bucket_, "a/b"), IsOkAndHolds("a/b/c a/bc"));
  EXPECT_THAT(Names(*bucket_, "z/z"), IsOkAndHolds(""));
}

TEST_P(BucketContractTest, ListsManyObjectsWhileTheyAreDeleted) {
  // S3's pages have 1,000 objects.
  const int each = GetParam() == "s3" ? 255 : 10;
  std::vector<std::jthread> writers(4);
  for (size_t writer = 0; writer < writers.size(); ++writer) {
    writers[writer] = std::jthread([&, writer] {
      for (int i = 0; i < each; ++i) {
        EXPECT_OK(PutBytes(*bucket_, absl::StrCat("many/", writer, "@", i), ""));
      }
    });
  }
  writers.clear();
  int visited = 0;
  const auto remove = [&](const BucketObject& object) {
    ++visited;
    return bucket_->Delete(object.name, {});
  };
  ASSERT_OK(bucket_->List("many/", remove, {}));
  EXPECT_EQ(visited, 4 * each);
  EXPECT_THAT(Names(*bucket_, ""), IsOkAndHolds(""));
}

TEST_P(BucketContractTest, LargeObjectAppearsWhole) {
  const std::string content = Pattern((41 << 20) + 7);
  ASSERT_OK_AND_ASSIGN(const auto upload, bucket_->Put("large", {}));
  for (size_t at = 0; at < content.size(); at += 3'000'001) {
    ASSERT_OK(upload->Append(absl::string_view(content).substr(at, 3'000'001)));
  }
  ASSERT_OK(bucket_->DeleteAbandonedUploads("", Clock::System()->Now() - absl::Hours(1), {}));
  ASSERT_OK(bucket_->DeleteAbandonedUploads("other", absl::InfiniteFuture(), {}));
  EXPECT_THAT(Names(*bucket_, ""), IsOkAndHolds(""));
  ASSERT_OK(upload->Finish());
  EXPECT_THAT(upload->Append("more"), StatusIs(Code::kInvalidArgument));
  ASSERT_OK_AND_ASSIGN(const auto read, Read(*bucket_, "large", 5, std::ssize(content) - 5));
  EXPECT_TRUE(read == absl::string_view(content).substr(5));
}

TEST_P(BucketContractTest, AbandonedUploadLeavesNothing) {
  ASSERT_OK_AND_ASSIGN(auto upload, bucket_->Put("d/large", {}));
  ASSERT_OK(upload->Append(Pattern(32 << 20)));
  if (GetParam() != "memory") {
    ASSERT_OK(bucket_->DeleteAbandonedUploads("d/large", absl::InfiniteFuture(), {}));
    EXPECT_THAT(upload->Finish(), StatusIs(Code::kUnavailable));
  }
  upload.reset();
  EXPECT_THAT(Names(*bucket_, ""), IsOkAndHolds(""));
}

TEST_P(BucketContractTest, StopsForCallbacksAndCancellation) {
  ASSERT_OK(PutBytes(*bucket_, "a", "x"));
  const auto refuse = [](const auto&) { return absl::DataLossError("mine"); };
  EXPECT_EQ(bucket_->Get("a", 0, 1, refuse, {}), refuse(0));
  EXPECT_EQ(bucket_->List("", refuse, {}), refuse(0));
  CancellationSource source;
  const CancellationToken cancel = source.get_token();
  ASSERT_OK_AND_ASSIGN(const auto upload, bucket_->Put("b", cancel));
  source.request_stop();
  for (const absl::Status& status :
       {upload->Finish(), bucket_->Get("a", 0, 1, refuse, cancel),
        bucket_->List("", refuse, cancel), bucket_->Delete("a", cancel)}) {
    EXPECT_THAT(status, StatusIs(Code::kCancelled));
  }
  EXPECT_THAT(Names(*bucket_, ""), IsOkAndHolds("a"));
}

TEST_P(BucketContractTest, RefusesMalformedArguments) {
  const std::string long_part(201, 'x');
  for (const char* name :
       {"", "/a", "a/", "a//b", "../a", "a b", "a?b", "a~1", long_part.c_str()}) {
    for (const absl::Status& status : {PutBytes(*bucket_, name, ""), bucket_->Delete(name, {}),
                                       Read(*bucket_, name, 0, 1).status()}) {
      EXPECT_THAT(status, StatusIs(Code::kInvalidArgument)) << name;
    }
  }
  EXPECT_THAT(Names(*bucket_, "../"), StatusIs(Code::kInvalidArgument));
  EXPECT_THAT(Read(*bucket_, "a", -1, 1), StatusIs(Code::kInvalidArgument));
  EXPECT_THAT(Read(*bucket_, "a", 1, INT64_MAX), StatusIs(Code::kInvalidArgument));
}

INSTANTIATE_TEST_SUITE_P(Local, BucketContractTest, ::testing::Values("memory", "file"));
INSTANTIATE_TEST_SUITE_P(S3Service, BucketContractTest, ::testing::Values("s3"));

}  // namespace
}  // namespace repotxn::storage::bucket_test
