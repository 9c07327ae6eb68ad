#include <memory>
#include <set>
#include <string>
#include <thread>
#include <vector>

#include "storage/base/check.h"
#include "tests/runner/labels.h"
#include "tests/services/cache/cached_store.h"
#include "txn/backup.h"
#include "txn/state/stored_level.h"

REPOTXN_LABEL("*", kThreads);

namespace repotxn::testing {
namespace {

using ::testing::IsEmpty;
using ::testing::SizeIs;

// The repositories a, b and c have links to one pack, and their pool is empty.
class SharedObjectsTest : public ::testing::Test {
 protected:
  static constexpr const char* kForks[] = {"a", "b", "c"};

  void SetUp() override {
    options_.bucket.claims_at_start = true;
    ASSERT_OK(world_.Open(options_));
    CreateInNetwork(store(), "a");
    AddTaggedBlob(store(), "a", "one");
    for (const char* path : {"b", "c"}) ForkAtPath(store(), "a", path);
  }

  txn::Store& store() { return world_.store(); }
  txn::BucketCache& cache() { return *store().cache(); }
  void Reopen() {
    ASSERT_OK(store().Close());
    world_.Drop();
    ASSERT_OK(world_.Open(options_));
  }
  void EvictAll() {
    for (const char* path : kForks) UploadAndEvict(store(), path);
  }
  void Collect() {
    for (int round = 0; round < 2; ++round) {
      world_.clock().Advance(absl::Minutes(1));
      EXPECT_OK(store().Checkpoint());
      EXPECT_OK(cache().RunRound());
    }
  }
  storage::StorePath PackOf(const std::string& path) {
    const auto packs = txn::layout::RepositoryDirectory(IdAtPath(store(), path)) / "objects/pack";
    const std::string name = world_.fs().List(packs)->at(0).name;
    return packs / (name.substr(0, name.find('.')) + ".pack");
  }
  absl::Status ReadAfterTheOthersArePurged() {
    EvictAll();
    PurgeAtPath(store(), "a");
    Collect();
    // Only the sweep finds this one.
    PurgeAtPath(store(), "b");
    Reopen();
    Collect();
    return ReadTaggedBlob(store(), "c", "one");
  }

  const std::shared_ptr<MemoryBucket> bucket_ = std::make_shared<MemoryBucket>();
  txn::StoreOptions options_ = WithBucket(World::Options(), bucket_);
  World world_;
};

// Without the compact format, the level shows whether an object is shared.
class SharingLevelTest : public SharedObjectsTest {
 protected:
  SharingLevelTest() { world_.TakeNoCompactFormat(); }
};

TEST_F(SharingLevelTest, StoresAPackOnceInTheBucketAndOnTheDisk) {
  options_.background_thread = true;
  options_.bucket.interval = absl::ZeroDuration();
  Reopen();
  EvictAll();
  EXPECT_THAT(BundlesIn(*bucket_), SizeIs(1));
  EXPECT_EQ(txn::ReadStoredLevel(world_.fs()).value(), wal::kSharingFormatLevel);
  Reopen();
  {
    std::vector<std::jthread> readers;
    readers.reserve(std::size(kForks));
    for (const char* path : kForks)
      readers.emplace_back([this, path] { EXPECT_OK(ReadTaggedBlob(store(), path, "one")); });
  }
  EXPECT_EQ(cache().Status().downloaded_bytes, store().Inventory(Path("a"))->pack_bytes);
  EXPECT_EQ(world_.fs().Stat(PackOf("a"))->link_count, 3);
}

TEST_F(SharingLevelTest, SharesNothingBetweenPartitionsAndKeepsTheLevel) {
  for (const char* path : {"b", "c"}) PurgeAtPath(store(), path);
  AddTaggedBlob(store(), "other", "one");
  ASSERT_OK(cache().Upload({}));
  EXPECT_THAT(BundlesIn(*bucket_), SizeIs(2));
  EXPECT_EQ(txn::ReadStoredLevel(world_.fs()).value(), wal::kBucketFormatLevel);
}

TEST_F(SharedObjectsTest, TheObjectGoesWithItsLastUser) {
  EXPECT_OK(ReadAfterTheOthersArePurged());
  PurgeAtPath(store(), "c");
  Collect();
  EXPECT_THAT(BundlesIn(*bucket_), IsEmpty());
}

TEST_F(SharedObjectsTest, AForkIsMissedWhenHoldersAreIgnored) {
  const PlantedBug bug("cache.delete_shared");
  EXPECT_THAT(ReadAfterTheOthersArePurged(), StatusIs(absl::StatusCode::kDataLoss));
}

TEST_F(SharedObjectsTest, OneForksDiskRepairsTheObjectForAll) {
  for (const char* path : {"a", "b"}) UploadAndEvict(store(), path);
  FlipLastByte(*bucket_, BundlesIn(*bucket_).at(0));
  EXPECT_THAT(store().Scrub({})->damaged, IsEmpty());
  PurgeAtPath(store(), "c");
  Collect();
  EXPECT_THAT(BundlesIn(*bucket_), SizeIs(1));
  for (const char* path : {"a", "b"}) {
    EXPECT_OK(ReadTaggedBlob(store(), path, "one"));
    UploadAndEvict(store(), path);
  }
}

TEST_F(SharedObjectsTest, LinksNoDamagedFile) {
  UploadAndEvict(store(), "a");
  std::string bytes = storage::ReadFile(world_.fs(), PackOf("b")).value();
  bytes.back() ^= 1;
  for (const char* path : {"b", "c"}) {
    ASSERT_OK(world_.fs().Remove(PackOf(path)));
    ASSERT_OK(storage::WriteFile(world_.fs(), PackOf(path), bytes));
  }
  EXPECT_OK(ReadTaggedBlob(store(), "a", "one"));
  EXPECT_EQ(world_.fs().Stat(PackOf("a"))->link_count, 1);
  EXPECT_THAT(store().Scrub({})->damaged, IsEmpty());
  EXPECT_EQ(world_.fs().Stat(PackOf("a"))->link_count, 3);
}

TEST_F(SharedObjectsTest, ARestoreIntoABucketSharesToo) {
  EvictAll();
  MemoryFileSystem backups;
  ASSERT_OK(store().backups()->Create(&backups, {}));
  world_.Drop();
  world_.owned_fs() = std::make_unique<MemoryFileSystem>();
  ASSERT_OK(txn::RestoreBackup(&backups, &world_.fs(), {.bucket = options_.bucket}));
  EXPECT_THAT(BundlesIn(*bucket_), SizeIs(2));
  ASSERT_OK(world_.Open(options_));
  EXPECT_OK(ReadAfterTheOthersArePurged());
}

TEST_F(SharingLevelTest, ARestoreThatSharesRaisesTheLevelOfItsBackup) {
  MemoryFileSystem backups, restored;
  ASSERT_OK(store().backups()->Create(&backups, {}));
  ASSERT_OK(txn::RestoreBackup(&backups, &restored, {.bucket = options_.bucket}));
  EXPECT_EQ(txn::ReadStoredLevel(restored).value(), wal::kSharingFormatLevel);
}

TEST_F(SharedObjectsTest, DetachesToOneCopy) {
  EvictAll();
  ASSERT_OK(cache().Detach({}));
  EXPECT_EQ(world_.fs().Stat(PackOf("a"))->link_count, 3);
}

TEST_F(SharedObjectsTest, SendsAPackOnceWhileItCannotBeReadBack) {
  std::set<std::string> sent;
  absl::Status refusal;
  bucket_->SetHook([&](BucketCall call, absl::string_view name) {
    if (call == BucketCall::kPut && absl::StrContains(name, "pack-")) sent.emplace(name);
    return call == BucketCall::kGet ? refusal : absl::OkStatus();
  });
  for (const auto code : {absl::StatusCode::kPermissionDenied, absl::StatusCode::kUnavailable}) {
    refusal = {code, "no"};
    EXPECT_FALSE(cache().RunRound().ok());
  }
  EXPECT_THAT(sent, SizeIs(1));
  // A later session cannot record that object.
  world_.clock().Advance(absl::Minutes(1));
  EXPECT_FALSE(cache().RunRound().ok());
  bucket_->SetHook(nullptr);
  EXPECT_OK(cache().RunRound());
  EXPECT_THAT(BundlesIn(*bucket_), SizeIs(1));
  EXPECT_EQ(cache().Status().backlog_bytes, 0);
}

// A bucket whose keys may do all but list unfinished uploads.
struct BucketWithoutUploadList final : storage::Bucket {
  using Cancel = const storage::CancellationToken&;
  std::string url() const override { return memory.url(); }
  absl::StatusOr<std::unique_ptr<storage::BucketUpload>> Put(absl::string_view name,
                                                             Cancel cancel) override {
    return memory.Put(name, cancel);
  }
  absl::Status Get(absl::string_view name, int64_t offset, int64_t size, Sink sink,
                   Cancel cancel) override {
    return memory.Get(name, offset, size, sink, cancel);
  }
  absl::Status List(absl::string_view prefix, Visitor visit, Cancel cancel) override {
    return memory.List(prefix, visit, cancel);
  }
  absl::Status Delete(absl::string_view name, Cancel cancel) override {
    return memory.Delete(name, cancel);
  }
  absl::Status DeleteAbandonedUploads(absl::string_view /*prefix*/, absl::Time /*before*/,
                                      Cancel /*cancel*/) override {
    return absl::PermissionDeniedError("no");
  }
  MemoryBucket memory;
};

TEST_F(SharedObjectsTest, ASweepCountsThoughUnfinishedUploadsCannotBeListed) {
  options_.bucket.bucket = std::make_shared<BucketWithoutUploadList>();
  Reopen();
  ASSERT_OK(cache().RunRound());
  world_.clock().Advance(absl::Minutes(1));
  EXPECT_THAT(cache().RunRound(), StatusIs(absl::StatusCode::kPermissionDenied));
  const wal::Lsn swept = store().committed_lsn();
  EXPECT_THAT(cache().RunRound(), StatusIs(absl::StatusCode::kPermissionDenied));
  EXPECT_EQ(store().committed_lsn(), swept);
}

}  // namespace
}  // namespace repotxn::testing
