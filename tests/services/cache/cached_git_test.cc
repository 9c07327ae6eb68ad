#include <algorithm>
#include <memory>
#include <string>
#include <thread>
#include <vector>

#include "absl/strings/match.h"
#include "services/expunge.h"
#include "storage/posix_file_system.h"
#include "tests/runner/labels.h"
#include "tests/services/cache/cached_store.h"
#include "tests/txn/repack_world.h"
#include "txn/rebuild_catalogue.h"

REPOTXN_LABEL("*", kThreads);
REPOTXN_LABEL("*/0", kNoSanitizer);

namespace repotxn::testing {
namespace {

using ::testing::HasSubstr;
using ::testing::IsEmpty;
using ::testing::SizeIs;

class CachedGitTest : public RepackWorld {
 protected:
  CachedGitTest() {
    world_.Close();
    world_.Open(options_);
  }
  txn::BucketCache& cache() { return *store().cache(); }
  txn::ExpungeReport Expunge(const std::string& path) {
    return store()
        .expunger()
        ->Expunge(Path(path), {git().Oid("git -C work rev-parse main:d4/f")},
                  {.wait = absl::ZeroDuration()})
        .value();
  }
  bool BucketHas(const ObjectId& oid) {
    return std::ranges::any_of(bucket_->objects(), [&](const auto& object) {
      return absl::StrContains(object.second, oid.bytes());
    });
  }

  const std::shared_ptr<MemoryBucket> bucket_ = std::make_shared<MemoryBucket>();
  const txn::StoreOptions options_ = WithBucket(GitStore::Options(), bucket_);
};

TEST_P(CachedGitTest, UpkeepDownloadsNothingButAPruneOnRequestDoes) {
  LeaveBehind();
  const RepositoryId fork = Fork(id_, "fork");
  Push(6, "refs/heads/own", 4, "fork");
  UploadAndEvict(store(), "fork");
  EXPECT_THAT(store().Verify({})->findings, IsEmpty());
  EXPECT_THAT(store().Scrub({})->damaged, IsEmpty());
  EXPECT_OK(store().RunHousekeeping());
  EXPECT_EQ(cache().Status().downloaded_bytes, 0);

  // Only the fork's pack tells that it needs what the source no longer reaches.
  EXPECT_TRUE(Exists(0));
  EXPECT_OK(store().RunHousekeeping());
  EXPECT_FALSE(cache().IsCached(Path("fork")).value());
  bucket_->SetHook(BucketIsDown);
  EXPECT_TRUE(txn::IsEvicted(TryRepack(id_).status()));
  bucket_->SetHook(nullptr);
  EXPECT_EQ(RepackNow().removed, 0);
  ExpectSoundAtRest({fork});
}

TEST_P(CachedGitTest, APruneHoldsOneBorrowerAtATime) {
  world_.Close();
  world_.Open(WithBucket(GitStore::Options(), bucket_, /*cache_bytes=*/1));
  LeaveBehind();
  const std::vector<std::string> forks = {"a", "b", "c"};
  for (const std::string& fork : forks) {
    Fork(id_, fork);
    AddTaggedBlob(store(), fork, fork);
    UploadAndEvict(store(), fork);
  }
  const auto cached_forks = [&] {
    return std::ranges::count_if(
        forks, [&](const auto& fork) { return cache().IsCached(Path(fork)).value(); });
  };

  const auto prune = StageRepack(id_);
  EXPECT_EQ(cached_forks(), 1);
  // The commit has to look at each of them again.
  for (const std::string& fork : forks) AddTaggedBlob(store(), fork, "later");
  for (const std::string& fork : forks) UploadAndEvict(store(), fork);
  ASSERT_OK(prune->Commit().status);

  EXPECT_EQ(cached_forks(), 1);
  EXPECT_FALSE(Exists(4));
  for (const std::string& fork : forks) EXPECT_OK(ReadTaggedBlob(store(), fork, fork));
}

TEST_P(CachedGitTest, EvictsLargeDerivedFilesAndKeepsTheirTimes) {
  git().Run(
      "cd work; { for i in $(seq 3000); do printf 'commit refs/heads/long\\ncommitter A "
      "<a@example.org> %s +0000\\ndata 0\\n' $i; done; } | git fast-import --quiet");
  ASSERT_OK(world_.Push("work", "long", "r", "refs/heads/long"));
  const std::string list = "cd " + GitStore::Directory(id_) +
                           "; find objects -type f ! -name '*.evicted' -printf '%p %s %T@\\n'";
  for (int round = 0; round < 2; ++round) {
    ASSERT_OK(store().RunHousekeeping(Path("r"), {.all = true}));
    ASSERT_OK(store().RunBackgroundWork());
    const std::string before = git().Run(list + " | sort");
    UploadAndEvict(store(), "r");
    EXPECT_EQ(git().Run(list + " | awk '$2 >= 65536'"), "");
    EXPECT_THAT(store().Scrub({})->damaged, IsEmpty());
    EXPECT_THAT(store().ReadSnapshot(Path("r")).value()->GitSettings(), IsEmpty());
    EXPECT_EQ(git().Run(list + " | sort"), before);
    Push(3 + round, "refs/heads/main", 2 + round);
  }
  ExpectSoundAtRest();
}

TEST_P(CachedGitTest, AnExpungeReachesTheBucketInSpiteOfTheGracePeriod) {
  world_.Close();
  txn::StoreOptions options = options_;
  options.bucket.grace = absl::Hours(24);
  world_.Open(options);
  LeaveBehind();
  const RepositoryId other = world_.Create("other");
  Push(4, "refs/heads/main", -1, "other");
  ASSERT_OK(SetRef(other, "refs/heads/main", refs::RefValue::Absent()));
  // Uploads whose replies are lost leave objects without a record.
  bucket_->SetAfterHook([](BucketCall call, absl::string_view name) {
    return absl::StrContains(name, "pack-") ? BucketIsDown(call, name) : absl::OkStatus();
  });
  ASSERT_FALSE(cache().Upload({}).ok());
  bucket_->SetAfterHook(nullptr);
  for (const char* path : {"r", "other"}) UploadAndEvict(store(), path);
  const ObjectId secret = git().Oid("git -C work rev-parse main:d4/f");

  const txn::ExpungeReport report = Expunge("r");
  ASSERT_THAT(report.holders, SizeIs(1));
  EXPECT_EQ(report.holders[0].name, "other");
  EXPECT_FALSE(cache().IsCached(Path("other")).value());
  bucket_->SetHook([](BucketCall call, absl::string_view name) {
    return call == BucketCall::kDelete ? BucketIsDown(call, name) : absl::OkStatus();
  });
  EXPECT_FALSE(Expunge("other").is_gone);
  EXPECT_TRUE(BucketHas(secret));
  bucket_->SetHook(nullptr);
  EXPECT_TRUE(Expunge("other").is_gone);
  EXPECT_FALSE(BucketHas(secret));
}

TEST_P(CachedGitTest, UploadsGoOnWhileAnExpungeReadsIndexes) {
  const RepositoryId other = world_.Create("other");
  Push(1, "refs/heads/main", -1, "other");
  UploadAndEvict(store(), "other");
  LeaveBehind();
  int64_t uploaded = 0;
  bucket_->SetHook([&](BucketCall call, absl::string_view name) {
    if (call == BucketCall::kGet && absl::StrContains(name, other.ToHex()))
      std::jthread([&] { uploaded += cache().Upload({}).value(); }).join();
    return absl::OkStatus();
  });
  const ObjectId secret = git().Oid("git -C work rev-parse main:d4/f");
  EXPECT_OK(store().expunger()->Expunge(Path("r"), {secret}, {.dry_run = true}));
  bucket_->SetHook(nullptr);
  EXPECT_GT(uploaded, 0);
}

TEST_P(CachedGitTest, AnExpungeAfterACrashSaysWhatItWaitsFor) {
  LeaveBehind();
  ASSERT_OK(cache().Upload({}));
  const ObjectId secret = git().Oid("git -C work rev-parse main:d4/f");
  world_.Close();
  git().Run("rm store/CLEAN");
  txn::StoreOptions options = options_;
  options.bucket.grace = absl::Hours(24);
  options.bucket.claims_at_start = true;
  world_.Open(options);
  const auto dry_run = [&] {
    return store().expunger()->Expunge(Path("r"), {secret}, {.dry_run = true}).value();
  };
  const auto has_remedy = ::testing::Contains(
      ::testing::Field(&txn::ExpungeHolder::detail, HasSubstr("run `bucket claim`")));

  EXPECT_THAT(dry_run().warnings, ::testing::Contains(HasSubstr("run `bucket claim`")));
  EXPECT_THAT(Expunge("r").holders, has_remedy);
  EXPECT_THAT(dry_run().holders, has_remedy);
  EXPECT_TRUE(BucketHas(secret));
  ASSERT_OK(cache().Claim());
  EXPECT_TRUE(Expunge("r").is_gone);
  EXPECT_FALSE(BucketHas(secret));
}

// No local state tells the boot of an image from this restart.
TEST_P(CachedGitTest, AnExpungeDeletesNoInheritedPackWithoutAClaim) {
  Push(3, "refs/heads/topic", 2);
  ASSERT_OK(cache().Upload({}));
  world_.Close();
  world_.Open(options_);
  Push(4, "refs/heads/topic", 3);
  ASSERT_OK(cache().Upload({}));
  DeleteRef("refs/heads/topic");
  const auto expunge = [&] {
    return store().expunger()->Expunge(Path("r"), {Oid(4)}, {.wait = absl::ZeroDuration()}).value();
  };

  // Only the first run sees the commit, and deletes the one pack that has it.
  for (int run = 0; run < 2; ++run) {
    EXPECT_THAT(expunge().holders, ::testing::ElementsAre(::testing::Field(
                                       &txn::ExpungeHolder::detail, HasSubstr("`bucket claim`"))));
    EXPECT_FALSE(BucketHas(Oid(4)));
    EXPECT_TRUE(BucketHas(Oid(3)));
    world_.Close();
    world_.Open(options_);
  }

  ASSERT_OK(cache().Claim());
  EXPECT_TRUE(expunge().is_gone);
  EXPECT_FALSE(BucketHas(Oid(3)));
}

TEST_P(CachedGitTest, ACopiedDirectoryDeletesNothingUntilItClaimsTheBucket) {
  UploadAndEvict(store(), "r");
  world_.Close();
  git().Run("mv store original; cp -a original store");
  txn::StoreOptions options = options_;
  options.bucket.claims_at_start = true;
  world_.Open(options);
  EXPECT_THAT(cache().RunRound().ToString(), HasSubstr("copied or moved"));
  EXPECT_TRUE(Exists(0));
  ASSERT_OK(cache().Claim());
  EXPECT_OK(cache().RunRound());
}

TEST_P(CachedGitTest, EvictedPacksSurviveTheLossOfTheCatalogue) {
  UploadAndEvict(store(), "r");
  const std::string old = BundlesIn(*bucket_).at(0);
  world_.Close();
  git().Run("rm -r store/meta");
  const auto fs = storage::OpenPosixFileSystem(git().path() + "/store").value();
  ASSERT_OK(txn::RebuildCatalogue({fs.get()}, GitStore::Options()));
  world_.Open(GitStore::Options());
  EXPECT_THAT(cache().Status().problems, ::testing::Contains(HasSubstr("name it with --bucket")));
  EXPECT_THAT(store().Verify({})->findings, ::testing::Not(IsEmpty()));
  EXPECT_FALSE(store().Scrub({}).ok());
  world_.Close();
  world_.Open(options_);
  EXPECT_FALSE(cache().Upload({}).ok());
  ASSERT_OK(store().EstablishInventories());
  UploadAndEvict(store(), "r");
  ASSERT_OK(bucket_->Delete(old, {}));
  EXPECT_TRUE(Exists(2));
  ExpectSoundAtRest();
}

TEST_P(CachedGitTest, TheLossOfAnObjectCanBeAccepted) {
  ASSERT_OK(cache().Upload({}));
  const std::string first = BundlesIn(*bucket_).at(0);
  LeaveBehind();
  UploadAndEvict(store(), "r");
  std::vector<std::string> later = BundlesIn(*bucket_);
  std::erase(later, first);
  ASSERT_OK(bucket_->Delete(later.at(0), {}));
  EXPECT_THAT(store().Verify({})->findings, SizeIs(1));
  ASSERT_OK(cache().RunRound());
  EXPECT_THAT(store().ScrubStatus().damaged, SizeIs(1));
  const txn::VerifyOptions accept{.repository = Path("r"), .accept_objects = true};
  EXPECT_THAT(store().Verify(accept)->findings, IsEmpty());
  EXPECT_THAT(store().ScrubStatus().damaged, IsEmpty());
  EXPECT_TRUE(Exists(2));
  EXPECT_FALSE(Exists(4));
}

TEST_P(CachedGitTest, ARefusedObjectCannotBeGivenUp) {
  UploadAndEvict(store(), "r");
  bucket_->SetHook(RefusesReads(""));
  EXPECT_THAT(store().Verify({})->findings, SizeIs(1));
  const txn::VerifyOptions accept{.repository = Path("r"), .accept_objects = true};
  EXPECT_THAT(store().Verify(accept)->findings.at(0).text, HasSubstr("is unreadable"));
  EXPECT_THAT(store().AcceptDamage(id_, txn::Accepted::kEverything),
              StatusIs(absl::StatusCode::kFailedPrecondition));
  bucket_->SetHook(nullptr);
  EXPECT_THAT(store().Verify({})->findings, IsEmpty());
  EXPECT_TRUE(Exists(2));
}

TEST_P(CachedGitTest, ARepositoryLeavesTheStoreWithItsPacks) {
  UploadAndEvict(store(), "r");
  ASSERT_OK(store().Unadopt(id_, "gone.git"));
  EXPECT_THAT(git().Run("cd store/gone.git; git fsck --no-progress; git count-objects -v"),
              HasSubstr("\ngarbage: 0"));
}

INSTANTIATE_TEST_SUITE_P(Hashes, CachedGitTest,
                         ::testing::Values(ObjectFormat::kSha1, ObjectFormat::kSha256));

}  // namespace

}  // namespace repotxn::testing
