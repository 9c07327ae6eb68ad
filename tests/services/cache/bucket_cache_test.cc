#include <array>
#include <cstdint>
#include <memory>
#include <string>
#include <thread>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "storage/base/check.h"
#include "storage/bucket/long_command.h"
#include "tests/runner/labels.h"
#include "tests/services/cache/cached_store.h"
#include "tests/support/notification.h"
#include "tests/support/sampling.h"
#include "txn/activity.h"
#include "txn/backup.h"
#include "txn/format/layout.h"

REPOTXN_LABEL("BucketCacheTest.*", kThreads);

namespace repotxn::testing {
namespace {

using ::testing::Contains;
using ::testing::HasSubstr;
using ::testing::IsEmpty;
using ::testing::SizeIs;

class BucketCacheTest : public ::testing::Test {
 protected:
  void SetUp() override {
    ASSERT_OK(world_.Open(options_));
    id_ = AddTaggedBlob(store(), "a", "one");
    AddTaggedBlob(store(), "a", "two");
  }

  txn::Store& store() { return world_.store(); }
  txn::BucketCache& cache() { return *store().cache(); }
  void Reopen() {
    ASSERT_OK(store().Close());
    world_.Drop();
    ASSERT_OK(world_.Open(options_));
  }
  // Retires, and deletes once a checkpoint has passed that.
  static absl::Status Collect(txn::Store& of) {
    absl::Status status = of.cache()->RunRound();
    status.Update(of.Checkpoint());
    status.Update(of.cache()->RunRound());
    return status;
  }
  std::string Cached() {
    std::string names;
    for (const char* path : {"a", "b", "c"})
      names += cache().IsCached(Path(path)).value() ? path : "";
    return names;
  }

  absl::Status ReadAfterACopyHasMerged() {
    options_.bucket.claims_at_start = true;
    UploadAndEvict(store(), "a");
    World copy(2);
    copy.owned_fs() = world_.fs().CrashClone({CrashSurvival::kNothing});
    EXPECT_OK(copy.Open(options_));
    world_.clock().Advance(absl::Minutes(1));
    EXPECT_OK(cache().RunRound());
    MergeAllPacks(copy.store(), id_);
    copy_failure_ = Collect(copy.store());
    return ReadTaggedBlob(store(), "a", "one");
  }

  // The image is taken within a session, so its log knows the store's claim. Its clock runs ahead,
  // which makes its packs due as early as an expunge would.
  absl::Status ReadAfterAnImageHasRestarted() {
    options_.bucket.claims_at_start = true;
    options_.bucket.grace = absl::Hours(24);
    Reopen();
    UploadAndEvict(store(), "a");
    World image(2);
    image.owned_fs() = world_.fs().CrashClone({CrashSurvival::kNothing});
    EXPECT_OK(image.Open(options_));
    MergeAllPacks(image.store(), id_);
    EXPECT_OK(Collect(image.store()));
    EXPECT_OK(image.store().Close());
    image.Drop();
    image.clock().Advance(absl::Hours(25));
    EXPECT_OK(image.Open(options_));
    EXPECT_OK(Collect(image.store()));

    EXPECT_THAT(Collect(store()).ToString(), HasSubstr("another copy"));
    image.clock().Advance(absl::Minutes(16));
    EXPECT_THAT(Collect(image.store()).ToString(), HasSubstr("another copy"));
    return ReadTaggedBlob(store(), "a", "one");
  }

  absl::Status UploadToABucketThatDamages() {
    EXPECT_OK(cache().Attach());
    bucket_->SetAfterHook([this](BucketCall call, absl::string_view name) {
      if (call == BucketCall::kPut && absl::StrContains(name, "pack-"))
        FlipLastByte(*bucket_, name);
      return absl::OkStatus();
    });
    return cache().Upload({}).status();
  }

  const std::shared_ptr<MemoryBucket> bucket_ = std::make_shared<MemoryBucket>();
  txn::StoreOptions options_ = WithBucket(World::Options(), bucket_);
  World world_;
  RepositoryId id_;
  absl::Status copy_failure_;
};

TEST_F(BucketCacheTest, EvictsOnlyWhatIsUploadedAndBringsItBack) {
  ASSERT_OK(cache().Attach());
  const int64_t bytes = store().Inventory(Path("a"))->pack_bytes;
  EXPECT_EQ(cache().Status().backlog_bytes, bytes);
  EXPECT_EQ(cache().Evict(Path("a")).value(), 0);
  EXPECT_EQ(cache().Upload({}).value(), bytes);
  EXPECT_EQ(cache().Evict(Path("a")).value(), bytes);
  EXPECT_THAT(world_.fs().List(txn::layout::RepositoryDirectory(id_) / "objects/pack").value(),
              SizeIs(2));
  Reopen();
  EXPECT_EQ(cache().Status().cached_bytes, 0);
  EXPECT_OK(ReadTaggedBlob(store(), "a", "one"));
  EXPECT_EQ(cache().Status().cached_bytes, bytes);
  EXPECT_EQ(cache().Status().downloaded_bytes, bytes);
}

TEST_F(BucketCacheTest, WarnsWhileTheBacklogExceedsTheCache) {
  options_.bucket.cache_bytes = 1;
  Reopen();
  const auto warning = Contains(::testing::Field(&txn::HealthReason::code, "cache_overfull"));
  EXPECT_THAT(txn::CheckHealth(store()), warning);
  ASSERT_OK(cache().Upload({}));
  EXPECT_THAT(txn::CheckHealth(store()), ::testing::Not(warning));
}

TEST_F(BucketCacheTest, WaitsUntilAPackHasSettled) {
  options_.bucket.settle_time = absl::Minutes(5);
  Reopen();
  ASSERT_OK(cache().RunRound());
  EXPECT_THAT(BundlesIn(*bucket_), IsEmpty());
  world_.clock().Advance(absl::Minutes(6));
  ASSERT_OK(cache().RunRound());
  EXPECT_THAT(BundlesIn(*bucket_), SizeIs(2));
}

TEST_F(BucketCacheTest, EvictsTheLeastRecentlyUsedThatNobodyHolds) {
  for (const char* path : {"b", "c"}) {
    for (const char* text : {"one", "two"}) AddTaggedBlob(store(), path, text);
  }
  options_.bucket.cache_bytes = 2 * store().Inventory(Path("a"))->pack_bytes;
  Reopen();
  for (const char* path : {"b", "a", "c"}) ASSERT_OK(ReadTaggedBlob(store(), path, "one"));
  ASSERT_OK(cache().RunRound());
  EXPECT_EQ(Cached(), "ac");

  const auto held = store().KeepFilesOf(Path("a")).value();
  EXPECT_THAT(cache().Evict(Path("a")), StatusIs(absl::StatusCode::kAborted));
  ASSERT_OK(ReadTaggedBlob(store(), "c", "one"));
  const std::string wanted = store().Begin({}).value()->OpenRepository(Path("b"))->ToHex();
  bucket_->SetHook([&](BucketCall call, absl::string_view name) {
    EXPECT_FALSE(call == BucketCall::kGet && absl::StrContains(name, wanted) &&
                 cache().IsCached(Path("c")).value())
        << "no room was made first";
    return absl::OkStatus();
  });
  ASSERT_OK(ReadTaggedBlob(store(), "b", "one"));
  EXPECT_EQ(Cached(), "ab");
}

TEST_F(BucketCacheTest, AnOutageConcernsOnlyEvictedObjects) {
  AddTaggedBlob(store(), "b", "one");
  UploadAndEvict(store(), "a");
  bucket_->SetHook(BucketIsDown);
  AddTaggedBlob(store(), "b", "two");
  EXPECT_FALSE(cache().Evict(Path("b")).ok());
  EXPECT_OK(ReadTaggedBlob(store(), "b", "one"));
  EXPECT_THAT(store().Begin({}).value()->ListRefs(id_, "").value(), SizeIs(2));
  const absl::Status refused = ReadTaggedBlob(store(), "a", "one");
  EXPECT_THAT(refused, StatusIs(absl::StatusCode::kUnavailable));
  EXPECT_TRUE(txn::IsEvicted(refused));
  EXPECT_THAT(cache().Status().problems, Contains(HasSubstr("connection refused")));
  EXPECT_FALSE(store().Scrub({}).ok());
  EXPECT_EQ(store().ScrubStatus().repositories_damaged, 0);
  EXPECT_OK(store().Readiness());

  bucket_->SetHook(nullptr);
  EXPECT_OK(ReadTaggedBlob(store(), "a", "one"));
  EXPECT_THAT(cache().Status().problems, IsEmpty());
}

TEST_F(BucketCacheTest, SimultaneousReadersShareADownloadThatOutlastsItsCaller) {
  UploadAndEvict(store(), "a");
  options_.background_thread = true;
  options_.bucket.interval = absl::ZeroDuration();
  Reopen();
  const int64_t before = bucket_->count(BucketCall::kGet);
  storage::CancellationSource first;
  Notification go;
  bucket_->SetHook([&](BucketCall, absl::string_view) {
    first.request_stop();
    go.WaitForNotification();
    return absl::OkStatus();
  });
  EXPECT_THAT(cache().Hold(Path("a"), absl::InfiniteFuture(), {first.get_token()}),
              StatusIs(absl::StatusCode::kCancelled));
  {
    std::array<std::jthread, 4> readers;
    for (auto& reader : readers)
      reader = std::jthread([this] { EXPECT_OK(ReadTaggedBlob(store(), "a", "two")); });
    while (cache().Status().waiting < 4) std::this_thread::yield();
    go.Notify();
  }
  EXPECT_EQ(bucket_->count(BucketCall::kGet) - before, 2);
}

TEST_F(BucketCacheTest, DeletesAfterTheGracePeriodAndTheLastReader) {
  options_.bucket.grace = absl::Hours(1);
  Reopen();
  ASSERT_OK(cache().Upload({}));
  auto reader = store().KeepFiles().value();
  MergeAllPacks(store(), id_);
  ASSERT_OK(Collect(store()));
  world_.clock().Advance(absl::Hours(2));
  ASSERT_OK(Collect(store()));
  EXPECT_THAT(BundlesIn(*bucket_), SizeIs(3));
  reader.reset();
  ASSERT_OK(Collect(store()));
  EXPECT_THAT(BundlesIn(*bucket_), SizeIs(1));

  ASSERT_OK(
      store().Run({}, [&](txn::Transaction& txn) { return txn.DeleteRepository(id_); }).status);
  ASSERT_OK(store().PurgeRepository(id_));
  // Only the sweep can find it after a restart.
  Reopen();
  ASSERT_OK(cache().Claim());
  world_.clock().Advance(absl::Hours(2));
  ASSERT_OK(Collect(store()));
  EXPECT_THAT(BundlesIn(*bucket_), SizeIs(1));
  world_.clock().Advance(absl::Hours(2));
  ASSERT_OK(Collect(store()));
  EXPECT_THAT(bucket_->objects(), SizeIs(1));
}

TEST(BucketFaultTest, LosesNothingAndLeavesNoGarbageWhicheverRequestFails) {
  for (const bool is_reply_lost : {false, true}) {
    for (int failing = 0, calls = 1; failing < calls; failing += SweepStride()) {
      SCOPED_TRACE(absl::StrCat("request ", failing, is_reply_lost ? " took effect" : ""));
      const auto bucket = std::make_shared<MemoryBucket>();
      World world;
      ASSERT_OK(world.Open(WithBucket(World::Options(), bucket, 1)));
      txn::Store& store = world.store();
      ASSERT_OK(store.cache()->Attach());
      calls = 0;
      int errors = 0;
      const auto hook = [&](BucketCall call, absl::string_view name) {
        return calls++ == failing ? BucketIsDown(call, name) : absl::OkStatus();
      };
      is_reply_lost ? bucket->SetAfterHook(hook) : bucket->SetHook(hook);
      const auto round = [&] {
        world.clock().Advance(absl::Minutes(1));
        errors += store.cache()->RunRound().ok() ? 0 : 1;
        EXPECT_OK(store.RunBackgroundWork());
        EXPECT_OK(store.Checkpoint());
      };
      const RepositoryId id = AddTaggedBlob(store, "a", "one");
      AddTaggedBlob(store, "a", "two");
      round();
      errors += ReadTaggedBlob(store, "a", "one").ok() ? 0 : 1;
      MergeAllPacks(store, id);
      round();
      round();
      bucket->SetHook(nullptr);
      bucket->SetAfterHook(nullptr);
      round();
      round();
      EXPECT_LE(errors, 1);
      EXPECT_THAT(bucket->objects(), SizeIs(2));
      EXPECT_FALSE(store.cache()->IsCached(Path("a")).value());
      ASSERT_OK(ReadTaggedBlob(store, "a", "one"));
    }
  }
}

TEST_F(BucketCacheTest, RecordsNoUploadThatDoesNotReadBack) {
  EXPECT_THAT(UploadToABucketThatDamages(), StatusIs(absl::StatusCode::kUnavailable));
  EXPECT_EQ(cache().Evict(Path("a")).value(), 0);
}

TEST_F(BucketCacheTest, ADamagedUploadIsMissedWhenItIsNotReadBack) {
  const PlantedBug bug("cache.unverified_upload");
  EXPECT_OK(UploadToABucketThatDamages());
}

TEST_F(BucketCacheTest, ADamagedUploadIsMissedWhenDigestsAreIgnored) {
  const PlantedBug bug("cache.unchecked_bytes");
  EXPECT_OK(UploadToABucketThatDamages());
}

TEST_F(BucketCacheTest, KeepsTheLastCopyAndUploadsItAgain) {
  ASSERT_OK(cache().Upload({}));
  FlipLastByte(*bucket_, BundlesIn(*bucket_)[0]);
  ASSERT_OK(bucket_->Delete(BundlesIn(*bucket_)[1], {}));
  EXPECT_FALSE(cache().Evict(Path("a")).ok());
  EXPECT_TRUE(cache().IsCached(Path("a")).value());
  EXPECT_THAT(store().Scrub({.repair = false})->damaged, SizeIs(1));
  const txn::ScrubReport report = store().Scrub({}).value();
  EXPECT_EQ(report.files_repaired, 2);
  EXPECT_THAT(report.damaged, IsEmpty());
  UploadAndEvict(store(), "a");
  EXPECT_OK(ReadTaggedBlob(store(), "a", "one"));
}

TEST_F(BucketCacheTest, RepairsTheDiskFromTheBucket) {
  const storage::StorePath packs = txn::layout::RepositoryDirectory(id_) / "objects/pack";
  ASSERT_OK(cache().Upload({}));
  // First packs and indexes, then markers.
  for (int round = 0; round < 2; ++round) {
    const auto entries = world_.fs().List(packs).value();
    for (const auto& entry : entries) ASSERT_OK(world_.fs().Remove(packs / entry.name));
    for (size_t i = 0; i < entries.size() / 2; ++i)
      ASSERT_OK(storage::WriteFile(world_.fs(), packs / entries[i].name, "damaged"));
    EXPECT_THAT(store().Scrub({})->damaged, IsEmpty());
    for (const char* text : {"one", "two"}) EXPECT_OK(ReadTaggedBlob(store(), "a", text));
    UploadAndEvict(store(), "a");
  }
}

TEST_F(BucketCacheTest, TellsAWrongBucketFromALostObject) {
  UploadAndEvict(store(), "a");
  const auto wrong = std::make_shared<MemoryBucket>();
  options_.bucket.bucket = wrong;
  Reopen();
  EXPECT_THAT(ReadTaggedBlob(store(), "a", "one"), StatusIs(absl::StatusCode::kUnavailable));
  AddTaggedBlob(store(), "b", "one");
  EXPECT_THAT(cache().Upload({}), StatusIs(absl::StatusCode::kFailedPrecondition));
  EXPECT_THAT(wrong->objects(), IsEmpty());

  for (const auto& [name, bytes] : bucket_->objects()) wrong->Overwrite(name, bytes);
  FlipLastByte(*wrong, BundlesIn(*wrong)[0]);
  EXPECT_THAT(ReadTaggedBlob(store(), "a", "one"), StatusIs(absl::StatusCode::kDataLoss));
  EXPECT_THAT(store().Scrub({})->damaged, SizeIs(1));
  FlipLastByte(*wrong, BundlesIn(*wrong)[0]);
  EXPECT_OK(ReadTaggedBlob(store(), "a", "one"));
  EXPECT_THAT(store().Scrub({})->damaged, IsEmpty());
}

TEST_F(BucketCacheTest, RemembersALossThatAReaderHasMet) {
  UploadAndEvict(store(), "a");
  FlipLastByte(*bucket_, BundlesIn(*bucket_)[0]);
  EXPECT_THAT(ReadTaggedBlob(store(), "a", "one"), StatusIs(absl::StatusCode::kDataLoss));
  ASSERT_OK(cache().RunRound());
  Reopen();
  EXPECT_THAT(store().ScrubStatus().damaged, SizeIs(1));
  FlipLastByte(*bucket_, BundlesIn(*bucket_)[0]);
  ASSERT_OK(store().Scrub({}));
  EXPECT_THAT(store().ScrubStatus().damaged, IsEmpty());
}

TEST_F(BucketCacheTest, AReaderMayUseTheHeadroomOfTheLogButADetachmentMayNot) {
  UploadAndEvict(store(), "a");
  world_.fs().SetFreeBytes(options_.segment_bytes + options_.reserve_bytes);
  EXPECT_THAT(cache().Detach({}).ToString(), HasSubstr("the evicted packs need"));
  EXPECT_EQ(cache().Status().downloaded_bytes, 0);
  EXPECT_OK(ReadTaggedBlob(store(), "a", "one"));
}

TEST_F(BucketCacheTest, AnImageOfTheDiskDeletesNothingThatTheStoreNeeds) {
  EXPECT_OK(ReadAfterACopyHasMerged());
  EXPECT_THAT(copy_failure_.ToString(), HasSubstr("another copy"));
  EXPECT_THAT(Collect(store()), StatusIs(absl::StatusCode::kFailedPrecondition));
  ASSERT_OK(cache().Claim());
  world_.clock().Advance(absl::Minutes(1));
  EXPECT_OK(Collect(store()));
  EXPECT_THAT(bucket_->objects(), SizeIs(3));
}

TEST_F(BucketCacheTest, AnImageOfAStoppedStoreDeletesOnlyItsOwnUploads) {
  UploadAndEvict(store(), "a");
  ASSERT_OK(cache().Claim());
  ASSERT_OK(store().Close());
  world_.Drop();
  const auto needed = BundlesIn(*bucket_);
  World image(2);
  image.owned_fs() = world_.fs().CrashClone({CrashSurvival::kNothing});
  ASSERT_OK(image.Open(options_));
  for (const char* text : {"three", "four"}) {
    AddTaggedBlob(image.store(), "a", text);
    ASSERT_OK(image.store().cache()->Upload({}));
    MergeAllPacks(image.store(), id_);
    image.clock().Advance(absl::Hours(48));
    ASSERT_OK(Collect(image.store()));
  }
  EXPECT_THAT(BundlesIn(*bucket_), ::testing::AllOf(SizeIs(3), ::testing::IsSupersetOf(needed)));
  ASSERT_OK(world_.Open(options_));
  EXPECT_OK(ReadTaggedBlob(store(), "a", "one"));
}

TEST_F(BucketCacheTest, ShowsWhatWaitsForAClaim) {
  const int64_t inherited = cache().Upload({}).value();
  // The sweep finds this one, as it would a later upload of an image's source.
  bucket_->Overwrite(absl::StrCat(cache().Status().prefix, id_.ToHex(), "/other-1-pack"), "12345");
  options_.bucket.cache_bytes = inherited;
  Reopen();
  MergeAllPacks(store(), id_);
  world_.clock().Advance(absl::Minutes(1));
  ASSERT_OK(Collect(store()));
  const auto warning = Contains(::testing::Field(&txn::HealthReason::code, "bucket_unclaimed"));
  EXPECT_EQ(cache().Status().unclaimed_bytes, inherited + 5);
  EXPECT_THAT(txn::CheckHealth(store()), warning);
  EXPECT_THAT(BundlesIn(*bucket_), SizeIs(4));

  ASSERT_OK(cache().Claim());
  ASSERT_OK(Collect(store()));
  EXPECT_THAT(txn::CheckHealth(store()), ::testing::Not(warning));
  EXPECT_THAT(BundlesIn(*bucket_), SizeIs(1));
}

TEST_F(BucketCacheTest, EvictsNothingThatTheBucketOnlyLists) {
  ASSERT_OK(cache().Upload({}));
  bucket_->SetHook(RefusesReads(""));
  EXPECT_THAT(cache().Evict(Path("a")), StatusIs(absl::StatusCode::kUnavailable));
  EXPECT_THAT(store().Scrub({})->damaged, SizeIs(1));
  EXPECT_EQ(cache().Status().evicted_bytes, 0);
  EXPECT_THAT(BundlesIn(*bucket_), SizeIs(2));

  // A single refused object is replaced from the disk.
  bucket_->SetHook(RefusesReads(BundlesIn(*bucket_)[0]));
  world_.clock().Advance(absl::Minutes(2));
  EXPECT_EQ(store().Scrub({})->files_repaired, 1);
  EXPECT_THAT(cache().Status().problems, IsEmpty());
  UploadAndEvict(store(), "a");
  EXPECT_OK(ReadTaggedBlob(store(), "a", "one"));
}

TEST_F(BucketCacheTest, ARefusedObjectIsAFindingOfItsRepositoryUntilItIsReturned) {
  UploadAndEvict(store(), "a");
  bucket_->SetHook(RefusesReads(BundlesIn(*bucket_)[0]));
  EXPECT_THAT(ReadTaggedBlob(store(), "a", "one"), StatusIs(absl::StatusCode::kUnavailable));
  EXPECT_TRUE(cache().Status().is_reachable);
  ASSERT_OK(cache().RunRound());
  EXPECT_THAT(cache().Status().problems, Contains(HasSubstr("an object of a is unreadable")));
  EXPECT_EQ(store().ScrubStatus().damaged.at(0).damage.at(0).kind,
            txn::DamageKind::kCopyUnreadable);

  bucket_->SetHook(nullptr);
  ASSERT_OK(Collect(store()));
  EXPECT_THAT(cache().Status().problems, IsEmpty());
  EXPECT_THAT(store().ScrubStatus().damaged, IsEmpty());
}

TEST_F(BucketCacheTest, ThrottledReadsAndRefusedCredentialsAreOutages) {
  UploadAndEvict(store(), "a");
  const MemoryBucket::Hook faults[] = {
      [](BucketCall, absl::string_view) { return absl::PermissionDeniedError("unknown key"); },
      [](BucketCall call, absl::string_view) {
        return call == BucketCall::kGet ? absl::UnavailableError("slow down") : absl::OkStatus();
      }};
  for (const MemoryBucket::Hook& fault : faults) {
    bucket_->SetHook(fault);
    EXPECT_FALSE(ReadTaggedBlob(store(), "a", "one").ok());
    EXPECT_FALSE(cache().RunRound().ok());
    EXPECT_FALSE(cache().Status().is_reachable);
    EXPECT_THAT(store().ScrubStatus().damaged, IsEmpty());
    bucket_->SetHook(nullptr);
    EXPECT_OK(cache().RunRound());
    EXPECT_THAT(cache().Status().problems, IsEmpty());
  }
}

TEST_F(BucketCacheTest, RecordsTheNewTimeOfAnIntactObjectOnce) {
  ASSERT_OK(cache().Upload({}));
  const std::string object = BundlesIn(*bucket_)[0];
  bucket_->Overwrite(object, bucket_->objects().at(object));
  const wal::Lsn before = store().committed_lsn();
  for (int round = 0; round < 2; ++round) {
    EXPECT_THAT(store().Scrub({})->damaged, IsEmpty());
    EXPECT_EQ(store().committed_lsn(), before.Next());
    Reopen();
  }
}

TEST_F(BucketCacheTest, ACopyIsMissedWhenClaimsAreIgnored) {
  const PlantedBug bug("cache.ignore_claims");
  EXPECT_THAT(ReadAfterACopyHasMerged(), StatusIs(absl::StatusCode::kDataLoss));
}

TEST_F(BucketCacheTest, AnImageOfARunningStoreWaitsForItsAnswer) {
  EXPECT_OK(ReadAfterAnImageHasRestarted());
}

TEST_F(BucketCacheTest, AnImageIsMissedWhenThereIsNoProbation) {
  const PlantedBug bug("cache.no_probation");
  EXPECT_THAT(ReadAfterAnImageHasRestarted(), StatusIs(absl::StatusCode::kDataLoss));
}

TEST_F(BucketCacheTest, AClaimAtTheStartWaitsAQuarterOfAnHourAfterACrash) {
  options_.bucket.claims_at_start = true;
  options_.bucket.grace = absl::Hours(1);
  Reopen();
  for (const bool claims : {false, true}) {
    AddTaggedBlob(store(), "a", claims ? "four" : "three");
    ASSERT_OK(cache().Upload({}));
    MergeAllPacks(store(), id_);
    ASSERT_OK(Collect(store()));
    const size_t before = BundlesIn(*bucket_).size();
    ASSERT_GT(before, 1);
    world_.CrashAndKeep({CrashSurvival::kNothing});
    world_.clock().Advance(absl::Hours(2));
    ASSERT_OK(world_.Open(options_));
    ASSERT_OK(Collect(store()));
    world_.clock().Advance(absl::Minutes(14));
    ASSERT_OK(Collect(store()));
    EXPECT_THAT(BundlesIn(*bucket_), SizeIs(before));
    EXPECT_THAT(cache().Status().problems, IsEmpty());

    if (claims) {
      ASSERT_OK(cache().Claim());
    } else {
      world_.clock().Advance(absl::Minutes(1));
    }
    ASSERT_OK(Collect(store()));
    EXPECT_THAT(bucket_->objects(), SizeIs(2));
  }
}

TEST_F(BucketCacheTest, ABackupStreamsEvictedPacksOnceAndNeedsNoBucket) {
  UploadAndEvict(store(), "a");
  MemoryFileSystem backups;
  EXPECT_EQ(store().backups()->Create(&backups, {}).value().damaged_source, "");
  EXPECT_EQ(cache().Status().cached_bytes, 0);
  bucket_->SetHook(BucketIsDown);
  EXPECT_OK(store().backups()->Create(&backups, {}));
  EXPECT_THAT(store().backups()->Create(&backups, {.full = true}),
              StatusIs(absl::StatusCode::kUnavailable));

  World restored(2);
  ASSERT_OK(txn::RestoreBackup(&backups, &restored.fs(), {}));
  ASSERT_OK(restored.Open());
  EXPECT_EQ(restored.store().cache()->Status().state, txn::CacheStatus::State::kNone);
  EXPECT_OK(ReadTaggedBlob(restored.store(), "a", "one"));
}

TEST_F(BucketCacheTest, ARestoredStoreWithTheSameBucketLeavesItsSourceAlone) {
  UploadAndEvict(store(), "a");
  MemoryFileSystem backups;
  ASSERT_OK(store().backups()->Create(&backups, {}));
  for (const bool offloads : {false, true}) {
    World restored(offloads ? 2 : 3);
    ASSERT_OK(
        txn::RestoreBackup(&backups, &restored.fs(),
                           {.bucket = offloads ? options_.bucket : txn::BucketCacheOptions()}));
    ASSERT_OK(restored.Open(options_));
    EXPECT_EQ(restored.store().cache()->IsCached(Path("a")).value(), !offloads);
    ASSERT_OK(restored.store().cache()->Claim());
    EXPECT_OK(Collect(restored.store()));
    MergeAllPacks(restored.store(), id_);
    EXPECT_OK(Collect(restored.store()));
    EXPECT_OK(ReadTaggedBlob(restored.store(), "a", "two"));
  }
  EXPECT_THAT(BundlesIn(*bucket_), SizeIs(4));
  EXPECT_OK(ReadTaggedBlob(store(), "a", "one"));
}

TEST_F(BucketCacheTest, AnUploadAndADetachmentWaitOutAnOutageOnceTheBucketHasWorked) {
  AddTaggedBlob(store(), "b", "three");
  options_.background_thread = true;
  options_.bucket.interval = absl::ZeroDuration();
  Reopen();
  std::atomic<int> patient = 0, hasty = 0;
  bucket_->SetHook([&](BucketCall, absl::string_view) {
    ++(storage::LongCommand::IsPatient() ? patient : hasty);
    storage::LongCommand::NoteRequest(/*was_answered=*/true);
    return absl::OkStatus();
  });

  EXPECT_OK(cache().Upload({}));
  EXPECT_TRUE(hasty > 0 && patient > 0);
  for (const char* path : {"a", "b"}) UploadAndEvict(store(), path);
  patient = hasty = 0;
  EXPECT_OK(cache().Detach({}));
  EXPECT_TRUE(hasty > 0 && patient > 0);
  bucket_->SetHook(nullptr);
}

TEST_F(BucketCacheTest, DetachesForGoodOrNotAtAll) {
  using State = txn::CacheStatus::State;
  UploadAndEvict(store(), "a");
  bucket_->SetHook(BucketIsDown);
  EXPECT_FALSE(cache().Detach({}).ok());
  EXPECT_EQ(cache().Status().state, State::kAttached);
  bucket_->SetHook(nullptr);
  ASSERT_OK(cache().Detach({}));
  bucket_->SetHook(BucketIsDown);
  options_.bucket.cache_bytes = 1;
  World after(2);
  after.owned_fs() = world_.fs().CrashClone({CrashSurvival::kNothing});
  ASSERT_OK(after.Open(options_));
  EXPECT_OK(after.store().cache()->RunRound());
  EXPECT_EQ(after.store().cache()->Status().state, State::kDetached);
  EXPECT_THAT(after.fs().List(txn::layout::RepositoryDirectory(id_) / "objects/pack").value(),
              SizeIs(6));
  EXPECT_OK(ReadTaggedBlob(after.store(), "a", "one"));

  bucket_->SetHook(nullptr);
  ASSERT_OK(after.store().cache()->Attach());
  UploadAndEvict(after.store(), "a");
  EXPECT_THAT(BundlesIn(*bucket_), SizeIs(4));
}

TEST_F(BucketCacheTest, ConsumersSeeNoRecordAsAKey) {
  ASSERT_OK(store().CreateConsumer("c", {}));
  ASSERT_OK(cache().Upload({}));
  const auto entries = store().NextEntries("c", {}).value();
  ASSERT_FALSE(entries.empty());
  for (const txn::ConsumedEntry& entry : entries) EXPECT_THAT(entry.key_changes, IsEmpty());
}

}  // namespace

}  // namespace repotxn::testing
