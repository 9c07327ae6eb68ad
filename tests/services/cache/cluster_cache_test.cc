#include <memory>
#include <string>

#include "storage/base/check.h"
#include "tests/runner/labels.h"
#include "tests/services/cache/cached_store.h"
#include "tests/txn/replicas.h"
#include "txn/state/stored_level.h"

REPOTXN_LABEL("*", kThreads);

namespace repotxn::testing {
namespace {

using ::testing::IsEmpty;
using ::testing::SizeIs;

class ClusterCacheTest : public ::testing::Test {
 protected:
  void SetUp() override {
    for (size_t node = 0; node < 3; ++node) ASSERT_OK(nodes_.Open(node, options_));
    Prepare();
    ASSERT_OK(nodes_.replica(0).Found(nodes_.names()));
    ASSERT_OK(nodes_.replica(0).TakeOver());
    id_ = AddTaggedBlob(store(0), "a", "one");
    AddTaggedBlob(store(0), "a", "two");
    ASSERT_OK(cache(0).Upload({}));
    ASSERT_OK(nodes_.FollowAll());
  }

  virtual void Prepare() {}

  txn::Store& store(size_t node) { return nodes_.world(node).store(); }
  txn::BucketCache& cache(size_t node) { return *store(node).cache(); }
  void Evict(size_t node) { EXPECT_GT(cache(node).Evict(Path("a")).value(), 0); }
  void Collect(size_t owner, std::initializer_list<size_t> following) {
    EXPECT_OK(cache(owner).RunRound());
    for (const size_t node : following) {
      EXPECT_OK(nodes_.Follow(node));
      EXPECT_OK(store(node).Checkpoint());
    }
    EXPECT_OK(cache(owner).RunRound());
  }

  absl::Status ReadOnANodeThatLagsBehindAMerge() {
    Evict(2);
    MergeAllPacks(store(0), id_);
    Collect(0, {0, 1});
    return ReadTaggedBlob(store(2), "a", "one");
  }

  // While node 0 reads an upload back, node 1 takes the log, sweeps the bucket, and gives it back.
  absl::Status UploadAcrossASweep() {
    AddTaggedBlob(store(0), "b", "one");
    bucket_->SetAfterHook([this](BucketCall call, absl::string_view) {
      if (call != BucketCall::kGet) return absl::OkStatus();
      bucket_->SetAfterHook(nullptr);
      EXPECT_OK(nodes_.replica(0).HandOver(nodes_.names()[1]));
      nodes_.Crash(1);
      txn::StoreOptions patient = options_;
      patient.bucket.settle_time = absl::Hours(1);
      EXPECT_OK(nodes_.Open(1, patient));
      EXPECT_OK(nodes_.replica(1).TakeOver());
      EXPECT_OK(cache(1).Claim());
      nodes_.world(1).clock().Advance(absl::Minutes(1));
      Collect(1, {0, 1, 2});
      EXPECT_THAT(BundlesIn(*bucket_), SizeIs(2));
      return nodes_.replica(0).TakeOver();
    });
    return cache(0).Upload({}).status();
  }

  const std::shared_ptr<MemoryBucket> bucket_ = std::make_shared<MemoryBucket>();
  const txn::StoreOptions options_ = WithBucket(World::Options(), bucket_);
  Replicas nodes_{3};
  RepositoryId id_;
};

TEST_F(ClusterCacheTest, NodesWithDifferentCachesAgreeAndDownloadNothing) {
  Evict(1);
  for (size_t node = 0; node < 3; ++node) {
    const txn::ScrubReport report = store(node).Scrub({}).value();
    EXPECT_THAT(report.damaged, IsEmpty());
    EXPECT_EQ(report.files_repaired, 0);
  }
  EXPECT_FALSE(nodes_.replica(0).Compare(nodes_.names()).value().difference);
  EXPECT_EQ(cache(1).Status().cached_bytes, 0);
}

TEST(ClusterWithoutBucketTest, RunsNoCacheAtTheLevelOfItsJournalUntilOneIsAttached) {
  Replicas nodes(3);
  ASSERT_OK(nodes.Found());
  const auto expect_in_use = [&](bool is_in_use) {
    ASSERT_OK(nodes.Follow(1));
    EXPECT_EQ(nodes.world(1).store().cache()->is_in_use(), is_in_use);
    // The entries are first only in the node's log, and then in its rows.
    for (const bool checkpoints : {false, true}) {
      ASSERT_OK(checkpoints ? nodes.world(1).store().Checkpoint()
                            : nodes.replica(1).log()->WriteWaiting());
      nodes.Crash(1);
      ASSERT_OK(nodes.Open(1));
      EXPECT_EQ(nodes.world(1).store().cache()->is_in_use(), is_in_use);
    }
  };
  AddTaggedBlob(nodes.world(0).store(), "a", "one");
  ASSERT_EQ(txn::ReadStoredLevel(nodes.world(1).fs()).value(), wal::kCompactFormatLevel);
  expect_in_use(false);

  nodes.Crash(0);
  ASSERT_OK(nodes.Open(0, WithBucket(World::Options(), std::make_shared<MemoryBucket>())));
  ASSERT_OK(nodes.replica(0).TakeOver());
  ASSERT_OK(nodes.world(0).store().cache()->Upload({}));

  expect_in_use(true);
}

class MixedClusterCacheTest : public ClusterCacheTest {
 protected:
  // The cluster has the level of inventories, and its last node keeps it from that of sharing.
  void Prepare() override {
    for (size_t node = 0; node < 3; ++node) {
      nodes_.world(node).Drop();
      ASSERT_OK(txn::RaiseStoredLevel(nodes_.world(node).fs(), wal::kInventoryFormatLevel));
      ASSERT_OK(nodes_.Open(node, options_));
    }
    nodes_.LetRead(2, wal::kBucketFormatLevel);
  }
};

TEST_F(MixedClusterCacheTest, ForksShareAnObjectOnlyOnceEveryNodeReadsThat) {
  CreateInNetwork(store(0), "up");
  AddTaggedBlob(store(0), "up", "one");
  for (const wal::FormatLevel level : {wal::kBucketFormatLevel, wal::kSharingFormatLevel}) {
    nodes_.LetRead(2, level);
    const std::string fork = absl::StrCat("fork", level);
    ForkAtPath(store(0), "up", fork);
    nodes_.world(0).clock().Advance(absl::Minutes(1));
    ASSERT_OK(cache(0).Upload({}));
    ASSERT_OK(nodes_.FollowAll());
    EXPECT_THAT(BundlesIn(*bucket_), SizeIs(4));
    for (size_t node = 0; node < 3; ++node)
      EXPECT_EQ(txn::ReadStoredLevel(nodes_.world(node).fs()).value(), level);
    EXPECT_GT(cache(2).Evict(Path(fork)).value(), 0);
  }
  for (const char* path : {"up", "fork5"}) PurgeAtPath(store(0), path);
  Collect(0, {0, 1, 2});
  EXPECT_THAT(BundlesIn(*bucket_), SizeIs(3));
  EXPECT_OK(ReadTaggedBlob(store(2), "fork6", "one"));
}

TEST_F(ClusterCacheTest, KeepsWhatALaggingNodeNames) {
  EXPECT_OK(ReadOnANodeThatLagsBehindAMerge());
  EXPECT_THAT(BundlesIn(*bucket_), SizeIs(3));
  Collect(0, {2});
  EXPECT_THAT(BundlesIn(*bucket_), SizeIs(1));
}

TEST_F(ClusterCacheTest, ALaggingNodeIsMissedWhenItIsNotAsked) {
  const PlantedBug bug("cache.delete_unasked");
  // The other nodes have not unlinked the packs yet.
  EXPECT_OK(ReadOnANodeThatLagsBehindAMerge());
  EXPECT_THAT(BundlesIn(*bucket_), SizeIs(1));
}

TEST_F(ClusterCacheTest, DoesNotRecordALateUpload) {
  EXPECT_THAT(UploadAcrossASweep(), StatusIs(absl::StatusCode::kAborted));
  UploadAndEvict(store(0), "b");
  EXPECT_OK(ReadTaggedBlob(store(0), "b", "one"));
}

TEST_F(ClusterCacheTest, ALateUploadIsMissedWhenSessionsAreIgnored) {
  const PlantedBug bug("cache.late_upload");
  EXPECT_OK(UploadAcrossASweep());
}

TEST_F(ClusterCacheTest, AFormerOwnerSweepsNothing) {
  ASSERT_OK(nodes_.replica(1).TakeOver());
  AddTaggedBlob(store(1), "b", "one");
  UploadAndEvict(store(1), "b");
  nodes_.world(0).clock().Advance(absl::Hours(48));
  EXPECT_FALSE(cache(0).RunRound().ok());
  EXPECT_THAT(BundlesIn(*bucket_), SizeIs(3));
  EXPECT_OK(cache(1).RunRound());
}

TEST_F(ClusterCacheTest, ACopyInAnotherSequencerDeletesNothingUntilItClaimsTheBucket) {
  MergeAllPacks(store(0), id_);
  nodes_.engine().Move();
  ASSERT_OK(nodes_.FollowAll());
  ASSERT_OK(nodes_.replica(1).TakeOver());
  EXPECT_THAT(cache(1).RunRound().ToString(), ::testing::HasSubstr("copied or moved"));
  ASSERT_OK(nodes_.FollowAll());
  for (size_t node = 0; node < 3; ++node) ASSERT_OK(store(node).Checkpoint());
  EXPECT_FALSE(cache(1).RunRound().ok());
  EXPECT_THAT(BundlesIn(*bucket_), SizeIs(3));

  ASSERT_OK(cache(1).Claim());
  Collect(1, {0, 1, 2});
  EXPECT_THAT(BundlesIn(*bucket_), SizeIs(1));
}

TEST_F(ClusterCacheTest, AClaimOutlastsARollingRestartButNotAFullOne) {
  ASSERT_OK(cache(0).Claim());
  for (size_t node = 0; node < 3; ++node) {
    nodes_.Crash(node);
    ASSERT_OK(nodes_.Open(node, options_));
    ASSERT_OK(nodes_.Follow(node));
    EXPECT_FALSE(cache(node).Status().is_claimed);
    ASSERT_OK(cache((node + 1) % 3).RunRound());
  }
  ASSERT_OK(nodes_.replica(2).TakeOver());
  MergeAllPacks(store(2), id_);
  Collect(2, {0, 1, 2});
  EXPECT_THAT(BundlesIn(*bucket_), SizeIs(1));

  for (size_t node = 0; node < 3; ++node) nodes_.Crash(node);
  for (size_t node = 0; node < 3; ++node) ASSERT_OK(nodes_.Open(node, options_));
  ASSERT_OK(nodes_.replica(2).TakeOver());
  AddTaggedBlob(store(2), "a", "three");
  MergeAllPacks(store(2), id_);
  Collect(2, {0, 1, 2});
  EXPECT_THAT(BundlesIn(*bucket_), SizeIs(2));
}

TEST_F(ClusterCacheTest, TakesARefusedObjectFromAnotherDisk) {
  Evict(1);
  bucket_->SetHook(RefusesReads(""));
  EXPECT_OK(ReadTaggedBlob(store(1), "a", "one"));
  EXPECT_THAT(cache(1).Status().problems, SizeIs(1));
}

TEST_F(ClusterCacheTest, TakesALostObjectFromAnyDisk) {
  Evict(0);
  Evict(1);
  for (const std::string& name : BundlesIn(*bucket_)) ASSERT_OK(bucket_->Delete(name, {}));
  EXPECT_OK(ReadTaggedBlob(store(1), "a", "one"));
  // The reader has told the owner.
  ASSERT_OK(cache(0).RunRound());
  EXPECT_THAT(BundlesIn(*bucket_), SizeIs(2));
  EXPECT_EQ(cache(0).Status().cached_bytes, 0);
  ASSERT_OK(nodes_.FollowAll());
  Evict(1);
  Evict(2);
  EXPECT_OK(ReadTaggedBlob(store(0), "a", "two"));
}

TEST_F(ClusterCacheTest, ACopyTakesNoUploadedPack) {
  Evict(1);
  AddTaggedBlob(store(0), "a", "three");
  ASSERT_OK(nodes_.FollowAll());
  for (const size_t source : {size_t{0}, size_t{1}}) {
    const size_t node = nodes_.Grow();
    // The second copy repairs a directory, and so compares it file by file.
    for (int copy = 0; copy < 2; ++copy) {
      bucket_->SetHook(BucketIsDown);
      ASSERT_OK(nodes_.Copy(node, source));
      bucket_->SetHook(nullptr);
      ASSERT_OK(nodes_.Open(node, options_));
      ASSERT_OK(nodes_.Follow(node));
      EXPECT_EQ(cache(node).Status().cached_bytes, cache(0).Status().backlog_bytes);
      for (const char* text : {"one", "three"}) EXPECT_OK(ReadTaggedBlob(store(node), "a", text));
      Evict(node);
      ASSERT_OK(store(node).Checkpoint());
      nodes_.Crash(node);
    }
  }
}

TEST_F(ClusterCacheTest, DetachesOnlyWhenEveryNodeHasEverything) {
  for (size_t node = 0; node < 3; ++node) Evict(node);
  nodes_.Crash(2);
  EXPECT_THAT(cache(0).Detach({}), StatusIs(absl::StatusCode::kUnavailable));
  ASSERT_OK(nodes_.Open(2, options_));
  ASSERT_OK(cache(0).Detach({}));
  bucket_->SetHook(BucketIsDown);
  for (size_t node = 0; node < 3; ++node) EXPECT_OK(ReadTaggedBlob(store(node), "a", "one"));
}

TEST_F(ClusterCacheTest, AReaderThatMissedTheDetachmentGetsItsPacksFromTheMembers) {
  const size_t reader = nodes_.Grow();
  ASSERT_OK(nodes_.Copy(reader, 0));
  ASSERT_OK(nodes_.replica(0).log()->HoldLogFor(Node(reader), std::nullopt));
  ASSERT_OK(cache(0).Detach({}));
  bucket_->SetHook(BucketIsDown);
  ASSERT_OK(nodes_.Open(reader, options_));
  EXPECT_FALSE(ReadTaggedBlob(store(reader), "a", "one").ok());
  ASSERT_OK(nodes_.Follow(reader));
  EXPECT_THAT(cache(reader).Status().problems, SizeIs(1));

  ASSERT_OK(cache(reader).RunRound());

  EXPECT_THAT(cache(reader).Status().problems, IsEmpty());
  for (size_t node = 0; node < 3; ++node) nodes_.Crash(node);
  EXPECT_OK(ReadTaggedBlob(store(reader), "a", "one"));
}

}  // namespace

}  // namespace repotxn::testing
