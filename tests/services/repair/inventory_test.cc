// On one node, the inventory follows the log, and blocks a repository whose disk disagrees with it.
#include "txn/format/inventory.h"

#include "storage/base/client_message.h"
#include "tests/runner/labels.h"
#include "tests/support/current_git.h"
#include "tests/txn/git_store.h"
#include "tests/txn/reftable_harm.h"
#include "txn/backup.h"
#include "txn/state/inventory_table.h"
#include "txn/state/stored_level.h"

REPOTXN_LABEL("*/[Ss]ha1", kSlow | kNoSanitizer);
REPOTXN_LABEL("*/sha1", kSlow | kNoSanitizer);

namespace repotxn::testing {
namespace {

using ::testing::IsEmpty;

::testing::AssertionResult IsBlockedBy(const absl::Status& status, absl::string_view words) {
  if (absl::IsDataLoss(status) && absl::StrContains(status.message(), words))
    return ::testing::AssertionSuccess();
  return ::testing::AssertionFailure() << status;
}

class InventoryTest : public ::testing::Test {
 protected:
  void SetUp() override {
    ASSERT_OK(world_.Open());
    id_ = world_.Create("r");
    ASSERT_OK(world_.Set(id_, Branch("main"), World::At(1)).status);
    ASSERT_OK(Put("hooks/pre-receive", "exit 1\n"));
    ASSERT_OK(world_.Reopen());
  }

  txn::Store& store() { return world_.store(); }
  RepositoryOnDisk disk() { return {world_.fs(), id_}; }
  txn::InventorySummary Summary() { return store().Inventory(Path("r")).value(); }
  absl::Status Put(const std::string& path, const std::string& content) {
    return store()
        .Run({}, [&](txn::Transaction& txn) { return txn.PutFile(id_, path, {content}); })
        .status;
  }
  absl::Status ReadMain() { return world_.Begin()->ReadRef(id_, Branch("main")).status(); }
  absl::Status Write() { return world_.Set(id_, Branch("other"), World::At(3)).status; }
  // Edits the rows of the closed store, and opens it again.
  void EditRows(const storage::MetadataBatch& batch) {
    ASSERT_OK(store().Close());
    world_.Drop();
    ASSERT_OK_AND_ASSIGN(const auto metadata,
                         storage::MetadataStore::Open(&world_.fs(), txn::layout::Metadata()));
    ASSERT_OK(metadata->Write(batch, storage::MetadataSync::kSynced));
    ASSERT_OK(metadata->Close());
    ASSERT_OK(world_.Open());
  }

  World world_;
  RepositoryId id_;
};

// Without the compact format, the level shows whether an inventory was logged.
class InventoryLevelTest : public InventoryTest {
 protected:
  InventoryLevelTest() { world_.TakeNoCompactFormat(); }
};

TEST_F(InventoryLevelTest, CountsWhatTheLogSaysAndNeedsNoNewFormatLevel) {
  const int64_t config_bytes = std::ssize(disk().Read("config"));
  EXPECT_EQ(Summary(),
            (txn::InventorySummary{store().committed_lsn(), 2, 0, 0, 2, config_bytes + 7}));

  ASSERT_OK(world_.Set(id_, Branch("main"), refs::RefValue::Absent()).status);
  ASSERT_OK(Put("hooks/pre-receive", ""));

  EXPECT_EQ(Summary(), (txn::InventorySummary{store().committed_lsn(), 1, 0, 0, 2, config_bytes}));
  EXPECT_THAT(txn::ReadStoredLevel(world_.fs()), IsOkAndHolds(wal::kBaseFormatLevel));
}

TEST_F(InventoryTest, BlocksARepositoryWhoseHookIsNoLongerExecutable) {
  const auto put = [&](txn::Transaction& txn) {
    return txn.PutFile(id_, "hooks/update", {"exit 1\n", 0755});
  };
  ASSERT_OK(store().Run({}, put).status);
  ASSERT_OK(store().Checkpoint());
  ASSERT_OK(
      world_.fs().SetPermissions(txn::layout::RepositoryDirectory(id_) / "hooks/update", 0644));
  ASSERT_OK(world_.Reopen());

  EXPECT_TRUE(IsBlockedBy(Write(), "hooks/update: is no longer executable"));

  ASSERT_OK(store().CheckFiles(id_, /*accept=*/true));
  EXPECT_OK(Write());
}

TEST_F(InventoryTest, NoticesTheModeOfAHookWhileTheRepositoryIsInUse) {
  const auto put = [&](txn::Transaction& txn) {
    return txn.PutFile(id_, "hooks/update", {"exit 1\n", 0755});
  };
  ASSERT_OK(store().Run({}, put).status);
  ASSERT_OK(world_.Reopen());
  const auto user = world_.Begin();
  ASSERT_OK(user->ReadFile(id_, "hooks/update"));
  ASSERT_OK(
      world_.fs().SetPermissions(txn::layout::RepositoryDirectory(id_) / "hooks/update", 0644));

  EXPECT_TRUE(IsBlockedBy(world_.Begin()->ReadFile(id_, "hooks/update").status(),
                          "hooks/update: is no longer executable"));
}

TEST_F(InventoryTest, ATornRefFileThatTheReplayRepairsIsNoDamage) {
  ASSERT_OK(world_.Set(id_, Branch("main"), World::At(2)).status);
  world_.CrashAndKeep({CrashSurvival::kEverything});
  disk().Write("refs/heads/main", "");
  std::vector<std::string> warnings;
  storage::SetLogLevel(storage::LogLevel::kWarning);
  storage::SetLogSink(
      [&](storage::LogLevel, absl::string_view text) { warnings.emplace_back(text); });
  EXPECT_OK(world_.Open());
  EXPECT_OK(store().Materialize());
  storage::SetLogSink(nullptr);

  EXPECT_THAT(warnings, ::testing::ElementsAre(::testing::HasSubstr("not been closed cleanly")));
  EXPECT_EQ(World::Name(world_.Read(id_, Branch("main"))), "c2");
}

TEST_F(InventoryTest, ReplaySkipsWhatARowAheadOfTheCheckpointContains) {
  ASSERT_OK(world_.Set(id_, Branch("main"), World::At(2)).status);
  ASSERT_OK(store().RunBackgroundWork());  // It stores the row, so that the repository can close.
  ASSERT_OK(Write());
  const txn::InventorySummary before = Summary();

  world_.CrashAndKeep({CrashSurvival::kEverything});
  ASSERT_OK(world_.Open());

  EXPECT_EQ(store().recovery_report().entries_redone, 2u);
  EXPECT_EQ(Summary(), before);
  EXPECT_EQ(world_.Refs(id_),
            "HEAD ref: refs/heads/main\nrefs/heads/main c2\nrefs/heads/other c3\n");
}

TEST_F(InventoryTest, AnOlderRefFileBlocksReadsAndWritesUntilTheRightOneIsBack) {
  const std::string older = disk().Read("refs/heads/main");
  ASSERT_OK(world_.Set(id_, Branch("main"), World::At(2)).status);
  ASSERT_OK(world_.Reopen());
  const std::string right = disk().Read("refs/heads/main");
  disk().Write("refs/heads/main", older);

  EXPECT_TRUE(IsBlockedBy(ReadMain(), "refs/heads/main: differs"));
  EXPECT_TRUE(IsBlockedBy(Write(), "scrub run"));
  EXPECT_TRUE(IsBlockedBy(Put("description", "x"), "refs/heads/main"));
  EXPECT_EQ(store().ScrubStatus().repositories_damaged, 1);

  disk().Write("refs/heads/main", right);
  EXPECT_EQ(ScrubFindings(store()), "");
  EXPECT_EQ(world_.Read(id_, Branch("main")), World::At(2));
  EXPECT_OK(Write());
  EXPECT_EQ(store().ScrubStatus().repositories_damaged, 0);
}

TEST_F(InventoryTest, FilesThatVanishFromAnOpenRepositoryAreNotMissedSilently) {
  ASSERT_OK(ReadMain());
  const auto reader = world_.Begin();
  ASSERT_OK(reader->ReadRef(id_, Branch("main")));

  disk().Remove("hooks/pre-receive");
  EXPECT_THAT(reader->ListDirectory(id_, "hooks"),
              IsOkAndHolds(::testing::ElementsAre("pre-receive")));
  EXPECT_TRUE(IsBlockedBy(reader->ReadFile(id_, "hooks/pre-receive").status(), "is missing"));
}

TEST_F(InventoryTest, AFileThatWasReadBeforeShowsEveryCommitAndItsDamage) {
  const auto read = [this](txn::Transaction& txn) {
    const auto file = txn.ReadFile(id_, "hooks/pre-receive");
    return file.ok() ? file->content : file.status().ToString();
  };
  ASSERT_OK(ReadMain());
  auto old = world_.Begin();
  ASSERT_EQ(read(*old), "exit 1\n");

  ASSERT_OK(Put("hooks/pre-receive", "exit 2\n"));
  ASSERT_OK(store().RunBackgroundWork());
  EXPECT_EQ(read(*world_.Begin()), "exit 2\n");
  EXPECT_EQ(read(*old), "exit 1\n");
  old.reset();
  ASSERT_OK(store().RunBackgroundWork());
  EXPECT_EQ(read(*world_.Begin()), "exit 2\n");

  disk().Write("hooks/pre-receive", "true\n");
  EXPECT_THAT(read(*world_.Begin()), ::testing::HasSubstr("hooks/pre-receive: differs"));
}

TEST_F(InventoryTest, AFileThatItDoesNotNameIsNoDamage) {
  disk().Write("hooks/by-hand", "exit 0\n");

  EXPECT_OK(Write());
  EXPECT_EQ(ScrubFindings(store()), "");
}

TEST_F(InventoryTest, ABlockedRepositoryCanBeDeletedUndeletedAndPurged) {
  disk().Remove("config");
  disk().Remove("refs/heads/main");
  ASSERT_FALSE(ReadMain().ok());
  const auto remove = [this](txn::Transaction& txn) { return txn.DeleteRepository(id_); };
  const auto bring_back = [this](txn::Transaction& txn) {
    return txn.UndeleteRepository(id_, Path("s"));
  };

  EXPECT_OK(store().Run({}, remove).status);
  EXPECT_OK(store().Run({}, bring_back).status);
  EXPECT_OK(store().Run({}, remove).status);
  EXPECT_OK(store().PurgeRepository(id_));

  EXPECT_EQ(store().ScrubStatus().repositories_damaged, 0);
}

TEST_F(InventoryLevelTest, AcceptingAbortsWritersThatSawTheOldStateAndIsDurable) {
  const auto writer = world_.Begin();
  ASSERT_OK(writer->UpdateRef(id_, {.name = Branch("main"), .value = World::At(2)}));
  disk().Remove("refs/heads/main");

  ASSERT_OK_AND_ASSIGN(const auto accepted,
                       store().AcceptDamage(id_, txn::Accepted::kRefsAndFiles));

  EXPECT_THAT(accepted,
              ::testing::ElementsAre(txn::FileDamage{"refs/heads/main", "file is missing"}));
  EXPECT_THAT(writer->Commit().status, StatusIs(absl::StatusCode::kAborted));
  EXPECT_OK(Write());
  EXPECT_THAT(txn::ReadStoredLevel(world_.fs()), IsOkAndHolds(wal::kInventoryFormatLevel));
}

TEST_F(InventoryTest, RowsThatAnEarlierReleaseHasLeftBehindAreDropped) {
  storage::MetadataBatch batch;
  batch.Put(txn::kInventoryPrefix, "1");
  EditRows(batch);
  disk().Write("refs/heads/main", World::At(4).ToString() + "\n");

  EXPECT_THAT(store().Inventory(Path("r")), StatusIs(absl::StatusCode::kFailedPrecondition));
  EXPECT_EQ(world_.Read(id_, Branch("main")), World::At(4));
}

TEST_F(InventoryTest, AMigrationKeepsItAndAShortenedListIsNoticed) {
  const CurrentGit git;
  if (!git.ok()) GTEST_SKIP() << CurrentGit::kMissing;
  ASSERT_OK(MigrateTo(store(), id_, RefFormat::kReftable));
  ASSERT_OK(AddManyBranches(store(), id_, World::At(0)));
  ASSERT_OK(world_.Reopen());
  ASSERT_OK(Write());
  ASSERT_OK(world_.Reopen());

  disk().DropLastListedTable();

  EXPECT_TRUE(IsBlockedBy(ReadMain(), kTableListFile));
}

class FirstInventoryTest : public ::testing::TestWithParam<ObjectFormat> {
 protected:
  // A repository with two packs, as a store without inventories leaves it.
  void SetUp() override {
    store_.Close();
    store_.OpenAsFirstRelease();
    id_ = store_.Create("r");
    store_.git().Run(absl::StrCat("git init -q --object-format=", ObjectFormatName(GetParam()),
                                  " w && cd w && git commit -q --allow-empty -m one && "
                                  "git commit -q --allow-empty -m two"));
    ASSERT_OK(store_.Push("w", "HEAD~", "r", "refs/heads/main"));
    oldest_ = store_.git().Run(
        absl::StrCat("printf %s ", GitStore::Directory(id_), "/objects/pack/*.pack"));
    ASSERT_OK(store_.Push("w", "HEAD", "r", "refs/heads/main", "^HEAD~"));
    store_.Close();
    store_.Open();
  }
  void LoseOldestPack() {
    store_.Close();
    store_.git().Run(absl::StrCat("rm -f ", oldest_.substr(0, oldest_.size() - 4), "*"));
    store_.Open();
  }

  GitStore store_{GetParam()};
  RepositoryId id_;
  std::string oldest_;
};

TEST_P(FirstInventoryTest, OnlyNamedObjectsArePrunedBeforeIt) {
  const ObjectId first = store_.git().Oid("git -C w rev-parse HEAD~");
  const ObjectId second = store_.git().Oid("git -C w rev-parse HEAD");
  ASSERT_OK(store_.Do([&](txn::Transaction& txn) {
    return txn.UpdateRef(id_, {.name = Branch("main"), .value = refs::RefValue::Absent()});
  }));
  const auto prune = [&](txn::RepackOptions options) -> absl::StatusOr<int64_t> {
    options.expire_before = options.history_since.emplace(absl::InfiniteFuture());
    txn::Repack repack;
    REPOTXN_RETURN_IF_ERROR(store_.Do([&](txn::Transaction& txn) -> absl::Status {
      REPOTXN_ASSIGN_OR_RETURN(repack, txn.RepackObjects(id_, options));
      return absl::OkStatus();
    }));
    return repack.removed;
  };
  const auto has = [&](const ObjectId& oid) {
    return store_.store().Begin({}).value()->ObjectExists(id_, oid).value();
  };

  EXPECT_THAT(prune({}), IsOkAndHolds(0));
  EXPECT_THAT(prune({.honors_prune_expire = false}),
              StatusIs(absl::StatusCode::kFailedPrecondition));
  EXPECT_THAT(prune({.expire_now = {second}}), IsOkAndHolds(1));
  EXPECT_TRUE(has(first));

  ASSERT_OK(store_.store().EstablishInventories());
  ASSERT_OK(prune({}));
  EXPECT_FALSE(has(first));
}

TEST_P(FirstInventoryTest, ADamagedLenderIsNamedToTheHostAlone) {
  ASSERT_OK(store_.store().EstablishInventories());
  ASSERT_OK(store_.Do([&](txn::Transaction& txn) {
    return txn.ForkRepository(id_, Path("fork"), {.network = false}).status();
  }));
  LoseOldestPack();
  const absl::Status blocked = store_.store().ReadSnapshot(Path("fork")).status();
  for (const absl::Status& status :
       {blocked, storage::Rewrapped(blocked.code(), "so: ", blocked)}) {
    EXPECT_THAT(std::string(status.message()), ::testing::HasSubstr("borrowed from r,"));
    EXPECT_THAT(storage::ClientMessage(status),
                ::testing::HasSubstr("borrowed from another repository,"));
  }
}

TEST_P(FirstInventoryTest, ForksCountAsDamagedUntilAnAcceptedLossIsMadeGood) {
  ASSERT_OK(store_.store().EstablishInventories());
  ASSERT_OK(store_.Do([&](txn::Transaction& txn) {
    return txn.ForkRepository(id_, Path("fork"), {.network = false}).status();
  }));
  LoseOldestPack();
  EXPECT_TRUE(IsBlockedBy(store_.store().ReadSnapshot(Path("fork")).status(), "borrowed from r,"));
  const std::string backups = store_.git().path() + "/backups";
  const auto damaged_in_backup = [&] {
    EXPECT_FALSE(store_.store().backups()->Create(backups, {}).ok());
    return store_.store().ScrubStatus().repositories_damaged;
  };

  ASSERT_OK(store_.store().AcceptDamage(id_, txn::Accepted::kEverything));

  // The tips exist, so only Git's check finds the hole.
  EXPECT_EQ(damaged_in_backup(), 2);
  ASSERT_OK(store_.store().Scrub({}));
  EXPECT_EQ(damaged_in_backup(), 2);
  ASSERT_OK(store_.Push("w", "HEAD", "r", "refs/heads/b"));
  ASSERT_OK(store_.store().Scrub({}));
  EXPECT_EQ(store_.store().ScrubStatus().repositories_damaged, 0);
  EXPECT_OK(store_.store().backups()->Create(backups, {}));
}

TEST(Sha256InventoryTest, AcceptsNoMissingConfig) {
  GitStore world(ObjectFormat::kSha256);
  const RepositoryId id = world.Create("r");
  world.Close();
  world.git().Run(absl::StrCat("rm ", GitStore::Directory(id), "/config"));
  world.Open();

  EXPECT_TRUE(IsBlockedBy(world.store().CheckFiles(id, /*accept=*/true).status(), "config"));
  EXPECT_TRUE(IsBlockedBy(world.store().ReadSnapshot(Path("r")).status(), "config"));
}

TEST_P(FirstInventoryTest, NamesAMissingDirectoryAsDamage) {
  ASSERT_OK(store_.store().EstablishInventories());
  store_.Close();
  store_.git().Run("rm -r " + GitStore::Directory(id_));
  store_.Open();

  EXPECT_TRUE(IsBlockedBy(store_.store().ReadSnapshot(Path("r")).status(), "is damaged"));
}

TEST_P(FirstInventoryTest, IsLoggedOnceAndThenNamesALostPack) {
  ASSERT_OK(store_.store().EstablishInventories());
  ASSERT_OK(store_.store().EstablishInventories());
  ASSERT_OK_AND_ASSIGN(const auto summary, store_.store().Inventory(Path("r")));
  EXPECT_EQ(summary.lsn, wal::Lsn(4));
  EXPECT_EQ(summary.packs, 2);
  EXPECT_EQ(
      absl::StrCat(summary.pack_bytes, "\n"),
      store_.git().Run(absl::StrCat("cat ", GitStore::Directory(id_), "/objects/pack/* | wc -c")));

  LoseOldestPack();

  EXPECT_TRUE(
      IsBlockedBy(store_.Push("w", "HEAD", "r", "refs/heads/b", "^HEAD~"), "--accept-objects"));
  ASSERT_OK(store_.store().CheckFiles(id_, /*accept=*/true));
  EXPECT_FALSE(store_.store().ReadSnapshot(Path("r")).ok());
  ASSERT_OK(store_.store().AcceptDamage(id_, txn::Accepted::kEverything));
  EXPECT_OK(store_.Push("w", "HEAD", "r", "refs/heads/b"));
}

TEST_P(FirstInventoryTest, KeepsGitFromARefThatVanishesWhileTheRepositoryIsOpen) {
  ASSERT_OK(store_.store().EstablishInventories());
  ASSERT_OK(store_.store().CheckFiles(id_));

  store_.git().Run(absl::StrCat("rm ", GitStore::Directory(id_), "/refs/heads/main"));

  EXPECT_TRUE(IsBlockedBy(store_.store().ReadSnapshot(Path("r")).status(), "refs/heads/main"));
}

TEST_P(FirstInventoryTest, NamesTheLostPackOfAPoolToItsFork) {
  ASSERT_OK(store_.store().EstablishInventories());
  ASSERT_OK(store_.Do([this](txn::Transaction& txn) {
    return txn.ForkRepository(id_, Path("fork"), {.network = false}).status();
  }));

  LoseOldestPack();

  EXPECT_TRUE(IsBlockedBy(store_.store().ReadSnapshot(Path("fork")).status(),
                          id_.ToHex() + ".git/objects/pack/"));
}

TEST_P(FirstInventoryTest, IsNotLoggedForARepositoryThatHasLostHistory) {
  LoseOldestPack();

  EXPECT_THAT(store_.store().EstablishInventories(), StatusIs(absl::StatusCode::kDataLoss));

  const txn::ScrubOverview overview = store_.store().ScrubStatus();
  ASSERT_EQ(overview.repositories_without_inventory, 1);
  EXPECT_EQ(overview.without_inventory.at(0).path, "r");
  EXPECT_THAT(overview.without_inventory.at(0).reason, ::testing::Not(IsEmpty()));
  EXPECT_EQ(store_.store().committed_lsn(), wal::Lsn(3));
}

INSTANTIATE_TEST_SUITE_P(BothFormats, FirstInventoryTest,
                         ::testing::Values(ObjectFormat::kSha1, ObjectFormat::kSha256),
                         [](const auto& each) {
                           return std::string(ObjectFormatName(each.param));
                         });

}  // namespace
}  // namespace repotxn::testing
