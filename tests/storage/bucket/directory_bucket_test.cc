#include "storage/bucket/directory_bucket.h"

#include <filesystem>

#include "storage/bucket/bucket_file.h"
#include "tests/storage/bucket/bucket_helpers.h"
#include "tests/support/fault_file_system.h"
#include "tests/support/memory_file_system.h"
#include "tests/support/temp_directory.h"

namespace repotxn::storage::bucket_test {
namespace {

TEST(DirectoryBucketTest, ObjectIsWholeOrAbsentAfterACrash) {
  testing::MemoryFileSystem fs;
  const std::string content = Pattern(2000);
  const auto after_crash = [&](const testing::CrashOptions& options) {
    return Read(*NewDirectoryBucket(fs.CrashClone(options).get()), "a/b/c", 0, 2000);
  };
  fs.SetMutationHook([&](int64_t, absl::string_view, const StorePath&) {
    for (uint64_t seed = 0; seed < 20; ++seed) {
      const auto read = after_crash({testing::CrashSurvival::kRandom, seed});
      EXPECT_TRUE(read.ok() ? *read == content : absl::IsNotFound(read.status()));
    }
  });
  ASSERT_OK(PutBytes(*NewDirectoryBucket(&fs), "a/b/c", content));
  EXPECT_OK(after_crash({}));
  ASSERT_OK(NewDirectoryBucket(&fs)->Delete("a/b/c", {}));
  EXPECT_THAT(after_crash({}), StatusIs(Code::kNotFound));
  EXPECT_TRUE(fs.List({})->empty());
}

TEST(DirectoryBucketTest, PutOutlivesTheRemovalOfItsDirectory) {
  testing::MemoryFileSystem fs;
  ASSERT_OK(PutBytes(*NewDirectoryBucket(&fs), "a/old", ""));
  fs.SetMutationHook([&](int64_t, absl::string_view operation, const StorePath&) {
    if (operation != "create") return;
    EXPECT_OK(NewDirectoryBucket(&fs)->Delete("a/old", {}));
  });
  ASSERT_OK(PutBytes(*NewDirectoryBucket(&fs), "a/new", ""));
  EXPECT_THAT(Names(*NewDirectoryBucket(&fs), ""), IsOkAndHolds("a/new"));
}

TEST(DirectoryBucketTest, FailedWriteIsNeverPublished) {
  testing::MemoryFileSystem memory;
  testing::FaultFileSystem fs(&memory);
  fs.AddRule({.operation = testing::FileOperation::kAppend,
              .status = absl::ResourceExhaustedError("full")});
  const auto bucket = NewDirectoryBucket(&fs);
  ASSERT_OK_AND_ASSIGN(auto upload, bucket->Put("a/b", {}));
  EXPECT_THAT(upload->Append("x"), StatusIs(Code::kResourceExhausted));
  EXPECT_THAT(upload->Finish(), StatusIs(Code::kResourceExhausted));
  upload.reset();
  EXPECT_TRUE(fs.List({})->empty());
}

TEST(DirectoryBucketTest, MissingRootIsNotAnEmptyBucket) {
  const testing::TempDirectory directory;
  const std::string root = directory.path() + "/disk";
  ASSERT_OK_AND_ASSIGN(const auto bucket, OpenBucket("file://" + root + "/"));
  EXPECT_EQ(bucket->url(), "file://" + root);
  std::filesystem::create_directory(root);
  ASSERT_OK(PutBytes(*bucket, "a", "x"));
  std::filesystem::remove_all(root);
  for (const absl::Status& status :
       {PutBytes(*bucket, "a", "x"), bucket->Delete("a", {}), Read(*bucket, "a", 0, 1).status(),
        Names(*bucket, "").status()}) {
    EXPECT_THAT(status, StatusIs(Code::kFailedPrecondition));
  }
}

TEST(DirectoryBucketTest, NeedsAnAbsoluteFileUrl) {
  for (const char* url : {"", "/a", "./s3://a", "://a", "file://", "file://a"}) {
    EXPECT_THAT(OpenBucket(url), StatusIs(Code::kInvalidArgument)) << url;
  }
  EXPECT_THAT(OpenBucket("gs://a"), StatusIs(Code::kUnimplemented));
}

}  // namespace
}  // namespace repotxn::storage::bucket_test
