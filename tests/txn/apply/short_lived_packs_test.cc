// A replay leaves out the small packs that later entries remove, and loses none of their objects.
// It makes no copies of those that forks share.
#include <string>
#include <vector>

#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "tests/runner/labels.h"
#include "tests/txn/crash_sweep.h"
#include "txn/backup.h"
#include "txn/repository_objects.h"

REPOTXN_LABEL("ShortLivedPacksSweep.*", kSlow | kNoSanitizer);
REPOTXN_LABEL("SharedPacksReplaySweep.*", kSlow | kNoSanitizer);

namespace repotxn::testing {
namespace short_lived_packs_test {

txn::StoreOptions ArchivingOptions() {
  txn::StoreOptions options = SmallOptions();
  options.small_pack_bytes_max = txn::StoreOptions().small_pack_bytes_max;
  options.archive_directory = "/dev/null/archive";  // The tests give a file system in its place.
  return options;
}

// Reads the blob of every tag, and returns how many tags each repository has.
absl::StatusOr<std::string> CountBlobs(txn::Store& store) {
  std::string text;
  REPOTXN_ASSIGN_OR_RETURN(const auto txn, store.Begin({}));
  REPOTXN_ASSIGN_OR_RETURN(const auto repositories, store.ListRepositories("", "", 10));
  for (const txn::RepositoryInfo& info : repositories) {
    REPOTXN_ASSIGN_OR_RETURN(const auto tags, txn->ListRefs(info.id, "refs/tags/"));
    REPOTXN_ASSIGN_OR_RETURN(txn::RepositoryObjects* const objects, txn->Objects(info.id));
    for (const auto& tag : tags)
      REPOTXN_RETURN_IF_ERROR(objects->ReadBlob(tag.second.oid()).status());
    absl::StrAppend(&text, info.path, "=", tags.size(), " ");
  }
  return text;
}

class ShortLivedPacksTest : public ::testing::Test {
 protected:
  void SetUp() override {
    ASSERT_OK(world_.Open(ArchivingOptions()));
    world_.store().backups()->SetArchiveFileSystem(&backups_);
    Do([this](txn::Transaction& txn) -> absl::Status {
      REPOTXN_ASSIGN_OR_RETURN(
          id_, txn.CreateRepository(Path("r"), {.ref_format = World::ChosenRefFormat()}));
      return absl::OkStatus();
    });
    ASSERT_OK(world_.store().backups()->Create(&backups_, {}));
  }

  void Do(absl::FunctionRef<absl::Status(txn::Transaction&)> body) {
    ASSERT_OK(world_.store().Run({}, body).status);
  }
  // Each call makes a pack that fits into its entry.
  void AddBlob(uint64_t number, size_t bytes = 20) {
    std::string content(bytes, '\0');
    SeededRandom(number).Fill(content.data(), content.size());
    Do([&](txn::Transaction& txn) -> absl::Status {
      REPOTXN_ASSIGN_OR_RETURN(txn::RepositoryObjects* const objects, txn.Objects(id_));
      REPOTXN_ASSIGN_OR_RETURN(const ObjectId blob, objects->WriteBlob(content));
      return txn.UpdateRef(id_, {.name = Ref(absl::StrCat("refs/tags/", number)),
                                 .value = refs::RefValue::Object(blob)});
    });
  }
  void MergeAndDelete() {
    Do([this](txn::Transaction& txn) { return txn.MergePacks(id_, {.all = true}).status(); });
    for (int round = 0; round < 2; ++round) ASSERT_OK(world_.store().RunBackgroundWork());
  }
  std::vector<storage::StorePath> Packs() {
    EXPECT_OK(world_.store().KeepFiles());
    const storage::StorePath directory = txn::layout::RepositoryDirectory(id_) / "objects/pack";
    std::vector<storage::StorePath> packs;
    for (const auto& entry :
         world_.fs().List(directory).value_or(std::vector<storage::DirectoryEntry>())) {
      if (entry.name.ends_with(".pack")) packs.push_back(directory / entry.name);
    }
    return packs;
  }
  // Returns how many packs the replay has written.
  int CrashAndCountWrites() {
    world_.CrashAndKeep({CrashSurvival::kEverything});
    int written = 0;
    world_.fs().SetMutationHook(
        [&](int64_t, absl::string_view call, const storage::StorePath& path) {
          if (call == "rename" && path.text().ends_with(".pack")) ++written;
        });
    EXPECT_OK(world_.Open(ArchivingOptions()));
    world_.fs().SetMutationHook({});
    return written;
  }

  MemoryFileSystem backups_;
  World world_;
  RepositoryId id_;
};

TEST_F(ShortLivedPacksTest, OnlyPacksThatLastAreWrittenAgain) {
  for (uint64_t number = 1; number <= 11; ++number) {
    AddBlob(number);
    if (number % 5 == 0) MergeAndDelete();
  }
  const std::vector<storage::StorePath> before = Packs();
  ASSERT_EQ(before.size(), 2U);
  EXPECT_EQ(CrashAndCountWrites(), 2);
  EXPECT_EQ(Packs(), before);
  EXPECT_THAT(CountBlobs(world_.store()), IsOkAndHolds("r=11 "));
}

TEST_F(ShortLivedPacksTest, TheyComeBackIfTheirReplacementIsDamaged) {
  for (uint64_t number = 1; number <= 4; ++number) AddBlob(number, 2000);
  std::vector<storage::StorePath> expected = Packs();
  MergeAndDelete();
  ASSERT_EQ(Packs().size(), 1U);
  expected.push_back(Packs()[0]);
  ASSERT_OK(world_.fs().FlipBit(expected.back(), 100, 0));

  EXPECT_EQ(CrashAndCountWrites(), 4);

  EXPECT_EQ(world_.store().recovery_report().damage.size(), 1U);
  ASSERT_OK(world_.store().RunBackgroundWork());
  EXPECT_THAT(Packs(), ::testing::UnorderedElementsAreArray(expected));
}

class SharedPacksReplayTest : public ShortLivedPacksTest {
 protected:
  void ForkTwice(bool has_checkpoint) {
    Do([this](txn::Transaction& txn) { return txn.JoinNetwork(id_).status(); });
    AddBlob(1, 2000);
    if (has_checkpoint) {
      ASSERT_OK(world_.store().Checkpoint());
    }
    for (const char* path : {"a", "b"}) {
      Do([&](txn::Transaction& txn) { return txn.ForkRepository(id_, Path(path), {}).status(); });
    }
    pack_ = Packs().at(0);
    ASSERT_EQ(world_.fs().Stat(pack_)->link_count, 3);
  }
  void ExpectShared(World& world) {
    EXPECT_THAT(CountBlobs(world.store()), IsOkAndHolds("a=1 b=1 r=1 "));
    EXPECT_EQ(world.fs().Stat(pack_)->link_count, 3);
  }

  storage::StorePath pack_;
};

TEST_F(SharedPacksReplayTest, ALinkToAnOlderPackIsSyncedAndKept) {
  ForkTwice(/*has_checkpoint=*/true);
  world_.CrashAndKeep({CrashSurvival::kEverything});
  int syncs = 0;
  world_.fs().SetMutationHook([&](int64_t, absl::string_view call, const storage::StorePath& path) {
    if (call == "sync" && path.Name() == pack_.Name()) ++syncs;
  });
  ASSERT_OK(world_.Open(ArchivingOptions()));
  world_.fs().SetMutationHook({});
  EXPECT_EQ(syncs, 1);
  ExpectShared(world_);
}

TEST_F(SharedPacksReplayTest, ATornPackIsWrittenOnce) {
  ForkTwice(/*has_checkpoint=*/false);
  ASSERT_OK(world_.fs().FlipBit(pack_, 100, 0));
  world_.CrashAndKeep({CrashSurvival::kEverything});
  ASSERT_OK(world_.Open(ArchivingOptions()));
  ExpectShared(world_);
}

using SharedPacksReplaySweep = SharedPacksReplayTest;

TEST_F(SharedPacksReplaySweep, ASecondCrashLosesNothing) {
  ForkTwice(/*has_checkpoint=*/false);
  for (const CrashSurvival survival :
       {CrashSurvival::kNothing, CrashSurvival::kEverything, CrashSurvival::kRandom}) {
    World first(6);
    first.owned_fs() = world_.fs().CrashClone({survival, 5});
    CrashSweep sweep(&first.fs(), /*stride=*/5);
    sweep.Record([&] { ASSERT_OK(first.Open(ArchivingOptions())); });
    ExpectShared(first);
    for (CrashSweep::Image& image : sweep.Sample()) {
      SCOPED_TRACE(image.when);
      World second(7);
      second.owned_fs() = std::move(image.fs);
      ASSERT_OK(second.Open(ArchivingOptions()));
      EXPECT_THAT(CountBlobs(second.store()), IsOkAndHolds("a=1 b=1 r=1 "));
      EXPECT_OK(CheckScrubFindsNothing(second.store()));
    }
  }
}

class ShortLivedPacksSweep : public ShortLivedPacksTest {
 protected:
  static constexpr char kAllBlobs[] = "fork=3 r=3 ";

  static absl::StatusOr<std::string> Restored(MemoryFileSystem* directory,
                                              const txn::RestoreOptions& options) {
    World restored;
    REPOTXN_RETURN_IF_ERROR(txn::RestoreBackup(directory, &restored.fs(), options).status());
    REPOTXN_RETURN_IF_ERROR(restored.Open(SmallOptions()));
    return CountBlobs(restored.store());
  }

  // The archive has none of the entries yet, so it needs the packs that were merged away.
  void ExpectWhole(CrashSweep::Image& image) {
    SCOPED_TRACE(image.when);
    const auto directory = backups_.CrashClone({CrashSurvival::kEverything});
    World world(7);
    world.owned_fs() = std::move(image.fs);
    ASSERT_OK(world.Open(ArchivingOptions()));
    EXPECT_THAT(world.store().recovery_report().damage, ::testing::IsEmpty());
    EXPECT_THAT(CountBlobs(world.store()), IsOkAndHolds(kAllBlobs));
    world.store().backups()->SetArchiveFileSystem(directory.get());
    ASSERT_OK(world.store().backups()->ArchiveNow());
    txn::RestoreOptions before_the_merge;
    before_the_merge.lsn = forked_;
    EXPECT_THAT(Restored(directory.get(), before_the_merge), IsOkAndHolds(kAllBlobs));
    ASSERT_OK(world.store().backups()->Create(directory.get(), {}));
    EXPECT_THAT(Restored(directory.get(), {}), IsOkAndHolds(kAllBlobs));
    EXPECT_OK(CheckScrubFindsNothing(world.store()));
  }

  // Returns the crashes during the merge of packs that a fork needs.
  std::vector<CrashSweep::Image> ForkAndMerge(bool is_network) {
    // The next round of the archive is not due while the clock stands.
    EXPECT_OK(world_.store().RunBackgroundWork());
    // A later fork of a network links the packs of its source, instead of borrowing them.
    if (is_network) Do([this](txn::Transaction& txn) { return txn.JoinNetwork(id_).status(); });
    for (uint64_t number = 1; number <= 3; ++number) AddBlob(number);
    Do([&](txn::Transaction& txn) {
      return txn.ForkRepository(id_, Path("fork"), {.network = is_network}).status();
    });
    forked_ = world_.store().committed_lsn();
    CrashSweep sweep(&world_.fs(), /*stride=*/7);
    sweep.Record([this] { MergeAndDelete(); });
    EXPECT_EQ(Packs().size(), 1U);
    return std::move(sweep.Sample());
  }

  void SweepMergeAndReplay(bool is_network) {
    for (CrashSweep::Image& image : ForkAndMerge(is_network)) ExpectWhole(image);
    const auto earlier = backups_.CrashClone({CrashSurvival::kEverything});
    world_.store().backups()->SetArchiveFileSystem(earlier.get());
    world_.CrashAndKeep({CrashSurvival::kRandom, 5});
    CrashSweep second(&world_.fs(), /*stride=*/7);
    second.Record([this] { ASSERT_OK(world_.Open(ArchivingOptions())); });
    EXPECT_GT(second.images().size(), 20U);
    for (CrashSweep::Image& image : second.Sample()) ExpectWhole(image);
  }

  wal::Lsn forked_;
};

TEST_F(ShortLivedPacksSweep, AForkThatBorrowsThem) { SweepMergeAndReplay(/*is_network=*/false); }
TEST_F(ShortLivedPacksSweep, AForkThatLinksThem) { SweepMergeAndReplay(/*is_network=*/true); }

}  // namespace short_lived_packs_test
}  // namespace repotxn::testing
