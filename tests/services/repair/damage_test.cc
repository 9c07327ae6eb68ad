// Damage at rest and a full disk, on one node. tests/e2e/recovery/damage_sweep tries every file.
#include <cerrno>

#include "storage/base/errno_status.h"
#include "tests/runner/labels.h"
#include "tests/support/fault_file_system.h"
#include "tests/txn/world.h"
#include "txn/staging/staged_objects.h"

REPOTXN_LABEL("*", kThreads);

namespace repotxn::testing {
namespace {

class StoreDamageTest : public ::testing::Test {
 protected:
  void SetUp() override {
    options_.reserve_bytes = 1 << 20;
    options_.direct_pack_refs_min = 1;
    ASSERT_THAT(world_.OpenOn(&fault_, options_), IsOk());
    id_ = world_.Create("r");
    ASSERT_THAT(Set("main", 1), IsOk());
    ASSERT_THAT(world_.store().Checkpoint(), IsOk());
  }
  void TearDown() override { world_.Drop(); }

  absl::Status Set(const std::string& branch, int n) {
    return world_.Set(id_, Branch(branch), World::At(n)).status;
  }
  absl::Status Commit(const std::function<absl::Status(txn::Transaction&)>& body) {
    return world_.store().Run({}, body).status;
  }
  absl::Status SetPacked(int n) {
    return Commit([&](txn::Transaction& txn) {
      REPOTXN_RETURN_IF_ERROR(
          txn.UpdateRef(id_, {.name = Branch("p"), .expected = {}, .value = World::At(n)}));
      return txn.UpdateRef(id_, {.name = Branch("q"), .expected = {}, .value = World::At(n)});
    });
  }
  absl::Status AddPack() {
    return Commit([&](txn::Transaction& txn) {
      REPOTXN_ASSIGN_OR_RETURN(
          auto staging, world_.store().StageObjects(txn.id(), Path("r"), ObjectFormat::kSha1));
      REPOTXN_RETURN_IF_ERROR(dynamic_cast<txn::StagedObjects&>(*staging).StageIndexedPack(
          pack_name_, pack_, "index", "reverse"));
      return txn.AddPack(id_, staging);
    });
  }
  void Kill() { world_.CrashAndKeep({CrashSurvival::kEverything, 0, 0}); }
  storage::StorePath InRepository(absl::string_view path) {
    return txn::layout::RepositoryDirectory(id_) / path;
  }
  storage::StorePath Pack() { return txn::layout::PackFile(id_, pack_name_, ".pack"); }
  // The first file of `directory` whose name contains `part`.
  storage::StorePath Find(const storage::StorePath& directory, absl::string_view part) {
    const auto entries = world_.fs().List(directory);
    for (const storage::DirectoryEntry& entry : *entries) {
      if (absl::StrContains(entry.name, part)) return directory / entry.name;
    }
    return directory / "none";
  }
  void ExpectRefusedTwiceUnchanged(const std::string& part) {
    const std::string before = world_.fs().DumpTree();
    for (int i = 0; i < 2; ++i) {
      const absl::Status opened = world_.Open(options_);
      EXPECT_THAT(opened, StatusIs(absl::StatusCode::kDataLoss));
      EXPECT_THAT(opened.ToString(), ::testing::HasSubstr(part));
      EXPECT_EQ(world_.fs().DumpTree(), before);
    }
  }
  std::vector<std::string> Changed(bool accept = false) {
    return world_.store().CheckFiles(id_, accept).value();
  }

  const std::string pack_name_ = "pack-" + std::string(40, 'a');
  const std::string pack_ = std::string(100'000, 'P');
  World world_;
  FaultFileSystem fault_{&world_.fs()};
  txn::StoreOptions options_ = World::Options();
  RepositoryId id_;
};

TEST_F(StoreDamageTest, MissingFilesAreNamedAndNothingChanges) {
  world_.Drop();
  const storage::StorePath meta = txn::layout::Metadata();
  const storage::StorePath away = storage::StorePath::Literal("away");
  for (const storage::StorePath& path : {txn::layout::StoreFile(), meta, meta / "CURRENT",
                                         Find(meta, "MANIFEST"), Find(meta, ".sst")}) {
    ASSERT_THAT(world_.fs().Rename(path, away), IsOk());
    ExpectRefusedTwiceUnchanged(path.text());
    ASSERT_THAT(world_.fs().Rename(away, path), IsOk());
  }
  EXPECT_THAT(world_.Open(options_), IsOk());
}

TEST_F(StoreDamageTest, OnlyACleanStoreOpensWithoutItsLog) {
  const wal::Lsn last = world_.store().committed_lsn();
  world_.Drop();
  ASSERT_THAT(world_.fs().Remove(Find(txn::layout::Log(), ".seg")), IsOk());
  ExpectRefusedTwiceUnchanged("move log/");
  ASSERT_THAT(storage::RemoveTree(world_.fs(), txn::layout::Log()), IsOk());
  ASSERT_THAT(world_.Open(options_), IsOk());
  EXPECT_EQ(world_.Set(id_, Branch("main"), World::At(2)).lsn, last.Next());
  Kill();
  ASSERT_THAT(storage::RemoveTree(world_.fs(), txn::layout::Log()), IsOk());
  ExpectRefusedTwiceUnchanged("log is damaged");
}

TEST_F(StoreDamageTest, TheReserveGrowsAndStaysReleasedWithoutInodes) {
  world_.Drop();
  ASSERT_THAT(world_.fs().Remove(txn::layout::ReserveFile()), IsOk());
  world_.fs().SetFreeBytes(2 << 20);
  ASSERT_THAT(world_.OpenOn(&fault_, options_), IsOk());
  EXPECT_EQ(world_.fs().Stat(txn::layout::ReserveFile())->size, 512 << 10);
  world_.fs().SetFreeBytes(1 << 30);
  ASSERT_THAT(world_.store().RunBackgroundWork(), IsOk());
  EXPECT_EQ(world_.fs().Stat(txn::layout::ReserveFile())->size, 1 << 20);

  ASSERT_THAT(Set("needs-an-inode", 2), IsOk());
  fault_.AddRule({.operation = FileOperation::kOpenForWrite,
                  .path_prefix = "staging/",
                  .status = storage::ErrnoStatus(ENOSPC, "create"),
                  .is_sticky = true});
  EXPECT_FALSE(world_.store().RunBackgroundWork().ok());
  EXPECT_TRUE(world_.store().Metrics().disk_is_full);
  fault_.ClearRules();
  EXPECT_THAT(world_.store().RunBackgroundWork(), IsOk());
  EXPECT_THAT(world_.store().Readiness(), IsOk());
}

TEST_F(StoreDamageTest, PurgeSaysWhenFilesRemain) {
  ASSERT_THAT(Commit([&](auto& txn) { return txn.DeleteRepository(id_); }), IsOk());
  fault_.AddRule({.operation = FileOperation::kRemove,
                  .path_suffix = "/config",
                  .status = storage::ErrnoStatus(EPERM, "remove"),
                  .is_sticky = true});
  EXPECT_THAT(world_.store().PurgeRepository(id_).ToString(), ::testing::HasSubstr("files remain"));
  fault_.ClearRules();
  EXPECT_THAT(world_.store().RunBackgroundWork(), IsOk());
  EXPECT_THAT(world_.fs().List(txn::layout::PendingDelete()).value(), ::testing::IsEmpty());
}

TEST_F(StoreDamageTest, CoreSettingsThatStopGitAreRefused) {
  const auto put = [&](const std::string& rules) {
    return Commit([&](auto& txn) {
      return txn.PutFile(id_, "config", {"[core]\nwhitespace = " + rules + "\n", 0644});
    });
  };
  EXPECT_THAT(put("tab-in-indent, indent"), StatusIs(absl::StatusCode::kInvalidArgument));
  EXPECT_THAT(put("tab-in-indent,-indent-with-non-tab,tabwidth=4"), IsOk());
  EXPECT_THAT(put("\nhooksPath = ~root/hooks"), IsOk());
  EXPECT_THAT(put("\nhooksPath = ~no-such-user/hooks"),
              StatusIs(absl::StatusCode::kInvalidArgument));
}

TEST_F(StoreDamageTest, AShortManifestDoesNotRollAKilledStoreBack) {
  Kill();
  const storage::StorePath manifest = Find(txn::layout::Metadata(), "MANIFEST");
  ASSERT_OK_AND_ASSIGN(const std::string content, storage::ReadFile(world_.fs(), manifest));
  ASSERT_THAT(storage::WriteFile(world_.fs(), manifest, content.substr(0, content.size() - 1)),
              IsOk());
  ExpectRefusedTwiceUnchanged(manifest.text());
}

TEST_F(StoreDamageTest, CleanIsComparedWithTheAppliedPosition) {
  world_.Drop();
  EXPECT_EQ(world_.fs().Stat(Find(txn::layout::Metadata(), ".log"))->size, 0);
  ASSERT_THAT(world_.fs().FlipBit(txn::layout::CleanMarker(), 4, 0), IsOk());
  ExpectRefusedTwiceUnchanged("CLEAN");
}

TEST_F(StoreDamageTest, ALogThatLostItsEndIsNoTornTail) {
  const storage::StorePath segment = Find(txn::layout::Log(), ".seg");
  ASSERT_OK_AND_ASSIGN(const std::string older, storage::ReadFile(world_.fs(), segment));
  ASSERT_THAT(Set("main", 2), IsOk());
  ASSERT_THAT(world_.store().Materialize(), IsOk());
  Kill();
  ASSERT_THAT(storage::WriteFile(world_.fs(), segment, older), IsOk());
  ExpectRefusedTwiceUnchanged("log/ ends at LSN");
}

TEST_F(StoreDamageTest, DamagedPayloadDoesNotReplaceAGoodPack) {
  ASSERT_THAT(AddPack(), IsOk());
  Kill();
  const storage::StorePath payload = Find(txn::layout::Payload(), "") / "0";
  ASSERT_THAT(world_.fs().Remove(payload), IsOk());
  ASSERT_THAT(storage::WriteFile(world_.fs(), payload, "damaged"), IsOk());
  ASSERT_THAT(world_.Open(options_), IsOk());
  EXPECT_TRUE(storage::ReadFile(world_.fs(), Pack()).value() == pack_);
  EXPECT_THAT(world_.store().recovery_report().damage, ::testing::IsEmpty());

  Kill();
  ASSERT_THAT(world_.fs().FlipBit(Pack(), 5, 0), IsOk());
  ASSERT_THAT(world_.Open(options_), IsOk());
  EXPECT_THAT(world_.store().recovery_report().damage,
              ::testing::ElementsAre(::testing::HasSubstr(Pack().text())));
}

TEST_F(StoreDamageTest, APackWithNoCopyLeftDoesNotStopCheckpoints) {
  ASSERT_THAT(AddPack(), IsOk());
  Kill();
  ASSERT_THAT(world_.fs().Remove(Find(txn::layout::Payload(), "") / "0"), IsOk());
  ASSERT_THAT(world_.fs().Remove(Pack()), IsOk());
  ASSERT_THAT(world_.Open(options_), IsOk());
  EXPECT_EQ(world_.store().recovery_report().damage.size(), 1U);
  EXPECT_THAT(world_.store().Checkpoint(), IsOk());
}

TEST_F(StoreDamageTest, AFailedSyncInDirectoryWorkIsNotRetried) {
  fault_.AddRule({.operation = FileOperation::kSyncDirectory,
                  .path_prefix = "out",
                  .status = storage::ErrnoStatus(EIO, "sync")});
  world_.store().Unadopt(id_, "out/of/r.git").IgnoreError();
  ASSERT_EQ(fault_.fault_count(), 1);
  world_.store().RunBackgroundWork().IgnoreError();
  EXPECT_FALSE(world_.store().Checkpoint().ok());
  EXPECT_FALSE(world_.store().Health().ok());
}

TEST_F(StoreDamageTest, RecoveryRewritesARefThatMayBeInThePageCacheOnly) {
  ASSERT_THAT(Set("main", 2), IsOk());
  fault_.AddRule(
      {.operation = FileOperation::kSyncAll, .status = storage::ErrnoStatus(EIO, "sync")});
  EXPECT_FALSE(world_.store().Checkpoint().ok());
  world_.Drop();
  const uint64_t inode = world_.fs().Stat(InRepository("refs/heads/main"))->inode;
  ASSERT_THAT(world_.Open(options_), IsOk());
  ASSERT_THAT(world_.store().Checkpoint(), IsOk());
  EXPECT_NE(world_.fs().Stat(InRepository("refs/heads/main"))->inode, inode);
}

TEST_F(StoreDamageTest, ChangedRefsAndFilesAreReportedUntilAccepted) {
  // A repository with an inventory would not be written in between.
  world_.KeepNoInventories();
  world_.Drop();
  ASSERT_THAT(world_.Open(options_), IsOk());
  id_ = world_.Create("older");
  ASSERT_THAT(Set("main", 1), IsOk());
  ASSERT_THAT(world_.store().Checkpoint(), IsOk());
  ASSERT_THAT(SetPacked(1), IsOk());
  world_.Drop();
  ASSERT_THAT(world_.fs().Remove(InRepository("refs/heads/main")), IsOk());
  ASSERT_THAT(world_.fs().Remove(InRepository("packed-refs")), IsOk());
  ASSERT_THAT(world_.fs().FlipBit(InRepository("config"), 45, 0), IsOk());
  ASSERT_THAT(world_.Open(options_), IsOk());
  ASSERT_THAT(SetPacked(2), IsOk());
  EXPECT_THAT(Changed(), ::testing::ElementsAre("config differs from what was committed",
                                                "packed-refs differs from what was committed",
                                                "refs/heads/main is missing"));
  ASSERT_THAT(Set("main", 1), IsOk());
  EXPECT_EQ(Changed(/*accept=*/true).size(), 2U);
  ASSERT_THAT(world_.Reopen(), IsOk());
  EXPECT_THAT(Changed(), ::testing::IsEmpty());
}

TEST_F(StoreDamageTest, EmptyDirectoriesComeBack) {
  world_.Drop();
  for (const storage::StorePath& path :
       {txn::layout::Staging(), InRepository("objects/pack"), InRepository("refs/tags")}) {
    ASSERT_THAT(world_.fs().RemoveDirectory(path), IsOk());
  }
  ASSERT_THAT(world_.Open(options_), IsOk());
  EXPECT_THAT(world_.fs().Stat(InRepository("objects/pack")), IsOk());
  EXPECT_THAT(world_.fs().Stat(InRepository("refs/tags")), IsOk());
}

TEST_F(StoreDamageTest, AFailedLinkStopsOneForkNetworkUntilItIsPurged) {
  const RepositoryId pool = world_.Create("pool");
  ASSERT_THAT(Commit([&](auto& txn) { return txn.LinkAlternate(id_, pool); }), IsOk());
  fault_.AddRule({.operation = FileOperation::kLink,
                  .path_prefix = Pack().text(),
                  .status = storage::ErrnoStatus(EIO, "link"),
                  .is_sticky = true});
  EXPECT_THAT(AddPack(), IsOk());
  EXPECT_THAT(Set("main", 2), StatusIs(absl::StatusCode::kUnavailable));
  EXPECT_THAT(Commit([&](auto& txn) {
                return txn.ForkRepository(id_, Path("fork"), {.network = false}).status();
              }),
              StatusIs(absl::StatusCode::kUnavailable));
  EXPECT_TRUE(world_.Set(pool, Branch("main"), World::At(2)).committed());
  EXPECT_FALSE(world_.store().Checkpoint().ok());
  EXPECT_THAT(world_.store().RunBackgroundWork(), IsOk());
  EXPECT_THAT(world_.store().Readiness(), IsOk());

  ASSERT_THAT(Commit([&](auto& txn) { return txn.DeleteRepository(id_); }), IsOk());
  ASSERT_THAT(Commit([&](auto& txn) { return txn.DeleteRepository(pool); }), IsOk());
  EXPECT_THAT(world_.store().PurgeRepository(pool),
              StatusIs(absl::StatusCode::kFailedPrecondition));
  EXPECT_THAT(world_.store().PurgeRepository(id_), IsOk());
  EXPECT_THAT(world_.store().Checkpoint(), IsOk());
}

TEST_F(StoreDamageTest, AFullDiskTakesDeletionsOnlyUntilSpaceReturns) {
  ASSERT_THAT(AddPack(), IsOk());
  const RepositoryId other = world_.Create("other");
  EXPECT_EQ(world_.fs().Stat(txn::layout::ReserveFile())->size, 1 << 20);
  world_.fs().SetFreeBytes(0);
  EXPECT_TRUE(storage::IsOutOfSpace(world_.store().Readiness()));
  EXPECT_FALSE(world_.fs().Stat(txn::layout::ReserveFile()).ok());
  world_.fs().SetFreeBytes(1 << 20);
  EXPECT_TRUE(storage::IsOutOfSpace(world_.Set(other, Branch("main"), World::At(1)).status));
  EXPECT_TRUE(world_.store().Metrics().disk_is_full);

  EXPECT_THAT(world_.store().PurgeRepository(id_), StatusIs(absl::StatusCode::kFailedPrecondition));
  const auto reader = world_.Begin();
  EXPECT_THAT(Commit([&](auto& txn) { return txn.DeleteRepository(id_); }), IsOk());
  EXPECT_THAT(world_.store().PurgeRepository(id_), IsOk());
  EXPECT_THAT(world_.fs().DumpTree(),
              ::testing::Not(::testing::HasSubstr(absl::StrCat(" ", pack_.size(), " "))));
  EXPECT_THAT(reader->ReadFile(id_, "config"), StatusIs(absl::StatusCode::kAborted));

  world_.fs().SetFreeBytes(3 << 20);
  EXPECT_TRUE(world_.Set(other, Branch("main"), World::At(1)).committed());
  EXPECT_THAT(world_.store().Readiness(), IsOk());
  EXPECT_EQ(world_.fs().Stat(txn::layout::ReserveFile())->size, 1 << 20);
}

TEST_F(StoreDamageTest, SegmentsAreRecycledWhenNoNewOneFits) {
  fault_.AddRule({.operation = FileOperation::kAppend,
                  .path_prefix = "log/",
                  .status = storage::ErrnoStatus(ENOSPC, "write"),
                  .is_sticky = true});
  for (char c = 'a'; c <= 'z'; ++c) {
    ASSERT_THAT(Commit([&](auto& txn) {
                  return txn.PutFile(id_, "description", {std::string(50'000, c), 0644});
                }),
                IsOk());
    ASSERT_THAT(world_.store().RunBackgroundWork(), IsOk());
  }
  EXPECT_GT(fault_.fault_count(), 2);
}

}  // namespace

}  // namespace repotxn::testing
