#include "txn/rebuild_catalogue.h"

#include <algorithm>
#include <iterator>
#include <sstream>

#include "server/cli/verbs/commands.h"
#include "tests/txn/crash_sweep.h"
#include "tests/txn/git_store.h"
#include "txn/fork_network.h"
#include "txn/read_only.h"

namespace repotxn::testing {
namespace {

class RebuildCatalogueTest : public ::testing::Test {
 protected:
  void SetUp() override {
    ASSERT_THAT(world_.Open(), IsOk());
    a_ = world_.Create("g/a");
    b_ = world_.Create("b");
    Do([&](auto& txn) {
      return txn.CreateRepository(Path("g/h/wide"), {.format = ObjectFormat::kSha256}).status();
    });
    Do([&](auto& txn) {
      return txn.ForkRepository(a_, Path("fork"), {.network = false}).status();
    });
    old_ = world_.Set(a_, Branch("main"), World::At(1));
    ASSERT_THAT(world_.Reopen(), IsOk());  // drops the log so far
  }
  void Do(absl::FunctionRef<absl::Status(txn::Transaction&)> body) {
    ASSERT_THAT(world_.store().Run({}, body).status, IsOk());
  }
  // Changes on both sides of a checkpoint, which removes the payload of the large file.
  void Work() {
    Do([&](auto& txn) { return txn.PutFile(a_, "large", {"small", 0644}); });
    Do([&](auto& txn) { return txn.PutFile(a_, "large", {std::string(66'000, 'x'), 0644}); });
    Do([&](auto& txn) { return txn.PutKey(txn::KeySpace::OfRepository(a_), "k", "v"); });
    ASSERT_THAT(world_.store().Checkpoint(), IsOk());
    Do([&](auto& txn) { return txn.MoveRepository(b_, Path("moved/b")); });
    Do([&](auto& txn) {
      return txn.ForkRepository(a_, Path("b/below"), {.network = false}).status();
    });
    recent_ = world_.Set(a_, Branch("main"), World::At(2));
  }
  void CrashAndLoseMeta(const CrashOptions& crash = {CrashSurvival::kEverything, 0, 0}) {
    world_.CrashAndKeep(crash);
    ASSERT_THAT(world_.fs().Remove(txn::layout::Metadata() / "CURRENT"), IsOk());
    ASSERT_THAT(world_.fs().SyncAll(), IsOk());
  }
  absl::StatusOr<txn::RebuildReport> Rebuild() {
    return txn::RebuildCatalogue({&world_.fs(), &world_.clock(), &world_.random()},
                                 World::Options());
  }
  void RebuildAndOpen() {
    ASSERT_THAT(Rebuild(), IsOk());
    ASSERT_THAT(world_.Open(), IsOk());
    EXPECT_TRUE(world_.store().Reconcile({})->found.empty());
  }
  std::vector<std::string> DeletedPaths() {
    std::vector<std::string> paths;
    const auto rows = world_.store().ListDeletedRepositories().value();
    std::ranges::transform(rows, std::back_inserter(paths), &txn::RepositoryInfo::path);
    return paths;
  }

  World world_;
  RepositoryId a_, b_;
  txn::CommitResult old_, recent_;
};

TEST_F(RebuildCatalogueTest, BringsBackEveryAcknowledgedChange) {
  Work();
  const std::string expected = Visible(world_);
  std::vector<std::unique_ptr<MemoryFileSystem>> disks;
  for (const CrashOptions& crash : CrashKinds()) disks.push_back(world_.fs().CrashClone(crash));
  ASSERT_THAT(world_.store().Close(), IsOk());
  disks.push_back(world_.fs().CrashClone(CrashKinds()[0]));
  for (auto& disk : disks) {
    world_.Drop();
    world_.owned_fs() = std::move(disk);
    ASSERT_THAT(storage::RemoveTree(world_.fs(), txn::layout::Metadata()), IsOk());
    ASSERT_NO_FATAL_FAILURE(RebuildAndOpen());
    txn::Store& store = world_.store();
    EXPECT_EQ(Visible(world_), expected);
    EXPECT_EQ(store.ListRepositories("g/h/", "", 1)->at(0).format, ObjectFormat::kSha256);
    EXPECT_EQ(store.ListRepositories("fork", "", 1)->at(0).partition,
              world_.Begin()->Describe(a_)->partition);
    EXPECT_EQ(store.OutcomeOf(recent_.transaction_id).lsn, recent_.lsn);
    EXPECT_EQ(store.OutcomeOf(old_.transaction_id).outcome, txn::CommitOutcome::kUnknown);
    EXPECT_EQ(store.OutcomeOfRequest("old", world_.clock().Now()).outcome,
              txn::CommitOutcome::kUnknown);
    EXPECT_EQ(world_.Set(a_, Branch("main"), World::At(3)).lsn, recent_.lsn.Next());
  }
}

TEST_F(RebuildCatalogueTest, WarnsOfABucketThatTheLogCannotRuleOut) {
  CrashAndLoseMeta();
  ASSERT_OK_AND_ASSIGN(const txn::RebuildReport report, Rebuild());
  EXPECT_THAT(report.notes, ::testing::Contains(::testing::HasSubstr("records of the bucket")));
}

TEST_F(RebuildCatalogueTest, CanBeInterrupted) {
  Work();
  const std::string expected = Visible(world_);
  CrashAndLoseMeta({CrashSurvival::kNothing, 0, 0});
  std::mutex mutex;
  std::vector<std::unique_ptr<MemoryFileSystem>> disks;
  world_.fs().SetMutationHook(
      [&](int64_t index, absl::string_view, const storage::StorePath& path) {
        if (index % 8 != 0 && !path.IsRoot() && path != txn::layout::Metadata()) return;
        const std::lock_guard<std::mutex> lock(mutex);
        disks.push_back(
            world_.fs().CrashClone({CrashSurvival::kRandom, static_cast<uint64_t>(index), 0}));
      });
  ASSERT_THAT(Rebuild(), IsOk());
  ASSERT_GT(disks.size(), 10u);
  for (auto& disk : disks) {
    world_.Drop();
    world_.owned_fs() = std::move(disk);
    const absl::Status again = Rebuild().status();
    ASSERT_TRUE(again.ok() || (&disk == &disks.back() && absl::IsFailedPrecondition(again)))
        << again;
    ASSERT_THAT(world_.Open(), IsOk());
    EXPECT_EQ(Visible(world_), expected);
    EXPECT_THAT(world_.fs().Stat(txn::layout::LostFound() / "catalogue-1"), IsOk());
  }
}

TEST_F(RebuildCatalogueTest, DoesNotReplayOverAnEntryWhoseManifestIsGone) {
  ASSERT_TRUE(world_.Set(a_, Branch("main"), World::At(2)).committed());
  Do([&](txn::Transaction& txn) -> absl::Status {
    for (int n = 0; n < 5; ++n)
      REPOTXN_RETURN_IF_ERROR(txn.PutFile(a_, absl::StrCat(n), {std::string(60'000, 'x'), 0644}));
    return txn.UpdateRef(a_, {.name = Branch("main"), .value = World::At(3)});
  });
  ASSERT_THAT(world_.store().Checkpoint(), IsOk());
  CrashAndLoseMeta();
  ASSERT_NO_FATAL_FAILURE(RebuildAndOpen());
  EXPECT_EQ(World::Name(world_.Read(a_, Branch("main"))), "c3");
}

TEST_F(RebuildCatalogueTest, NeitherServesNorPurgesWhatItCannotName) {
  const RepositoryId fork = *world_.Begin()->OpenRepository(Path("fork"));
  Do([&](auto& txn) { return txn.DeleteRepository(fork); });
  ASSERT_THAT(world_.Reopen(), IsOk());
  for (const RepositoryId& id : {a_, b_}) Do([&](auto& txn) { return txn.DeleteRepository(id); });
  CrashAndLoseMeta();
  ASSERT_NO_FATAL_FAILURE(RebuildAndOpen());
  const std::string unnamed = "recovered/" + fork.ToHex();
  EXPECT_THAT(DeletedPaths(), ::testing::UnorderedElementsAre("b", "g/a", unnamed));
  EXPECT_EQ(world_.store().ListRepositories("", "", 10)->size(), 1u);

  world_.clock().Advance(2 * World::Options().undelete_retention);
  ASSERT_THAT(world_.store().RunBackgroundWork(), IsOk());
  ASSERT_THAT(world_.Reopen(), IsOk());
  EXPECT_THAT(DeletedPaths(), ::testing::ElementsAre("g/a", unnamed));

  Do([&](auto& txn) { return txn.UndeleteRepository(a_, Path("a")); });
  Do([&](auto& txn) { return txn.UndeleteRepository(fork, Path("named")); });
  EXPECT_THAT(DeletedPaths(), ::testing::IsEmpty());
  EXPECT_TRUE(world_.Set(fork, Branch("main"), World::At(2)).committed());
}

TEST_F(RebuildCatalogueTest, PurgingWhatItCannotNameFreesItsPool) {
  const RepositoryId fork = *world_.Begin()->OpenRepository(Path("fork"));
  Do([&](auto& txn) { return txn.DeleteRepository(fork); });
  ASSERT_THAT(world_.Reopen(), IsOk());
  CrashAndLoseMeta();
  ASSERT_NO_FATAL_FAILURE(RebuildAndOpen());
  Do([&](auto& txn) { return txn.DeleteRepository(a_); });
  world_.clock().Advance(2 * World::Options().undelete_retention);
  ASSERT_OK(world_.store().RunBackgroundWork());
  ASSERT_EQ(DeletedPaths().size(), 2u);

  ASSERT_OK(world_.store().PurgeRepository(fork));
  ASSERT_OK(world_.store().RunBackgroundWork());

  EXPECT_THAT(DeletedPaths(), ::testing::IsEmpty());
}

TEST_F(RebuildCatalogueTest, AsksForTheNameOfWhatALiveRepositoryBorrowsFrom) {
  CrashAndLoseMeta();
  ASSERT_OK(world_.fs().Remove(txn::layout::RepositoryLink("g/a")));
  const std::string target = txn::layout::RepositoryLinkTarget("NAME", a_);

  const absl::Status refused = Rebuild().status();

  EXPECT_THAT(refused, StatusIs(absl::StatusCode::kFailedPrecondition));
  EXPECT_THAT(refused.ToString(), ::testing::HasSubstr("ln -s " + target + " repositories/NAME"));
  ASSERT_OK(world_.fs().Symlink(target, txn::layout::RepositoryLink("source")));
  ASSERT_NO_FATAL_FAILURE(RebuildAndOpen());
  EXPECT_THAT(world_.Begin()->OpenRepository(Path("source")), IsOkAndHolds(a_));
}

TEST_F(RebuildCatalogueTest, TakesNoPathThatEndsInItsIdForALostOne) {
  Do([&](auto& txn) { return txn.CreateRepository(Path("founder"), {}).status(); });
  Do([&](auto& txn) { return txn.JoinNetwork(*txn.OpenRepository(Path("founder"))).status(); });
  Do([&](auto& txn) { return txn.MoveRepository(b_, Path("by-id/" + b_.ToHex())); });
  CrashAndLoseMeta();
  ASSERT_OK_AND_ASSIGN(const txn::RebuildReport report, Rebuild());
  EXPECT_THAT(report.notes, ::testing::Contains(::testing::StartsWith("unnamed: ")).Times(0));
}

TEST_F(RebuildCatalogueTest, TellsAPoolWithoutItsSymlinkFromAReadOnlyRepository) {
  Do([&](auto& txn) { return txn.CreateRepository(Path("founder"), {}).status(); });
  Do([&](auto& txn) { return txn.JoinNetwork(*txn.OpenRepository(Path("founder"))).status(); });
  Do([&](auto& txn) { return txn::SetReadOnly(txn, b_, true); });
  const auto list = [&](absl::string_view prefix) {
    std::vector<std::string> paths;
    const auto rows = world_.store().ListRepositories(prefix, "", 10).value();
    std::ranges::transform(rows, std::back_inserter(paths), &txn::RepositoryInfo::path);
    return paths;
  };
  const std::string pool = list(txn::kNetworkPoolPrefix).at(0);
  ASSERT_OK(world_.Reopen());
  CrashAndLoseMeta();
  ASSERT_OK(world_.fs().Remove(txn::layout::RepositoryLink(pool)));
  ASSERT_OK(world_.fs().Remove(txn::layout::RepositoryLink("b")));

  ASSERT_NO_FATAL_FAILURE(RebuildAndOpen());
  ASSERT_OK(world_.store().RunBackgroundWork());

  EXPECT_THAT(list(txn::kNetworkPoolPrefix), ::testing::ElementsAre(pool));
  EXPECT_THAT(DeletedPaths(), ::testing::ElementsAre("recovered/" + b_.ToHex()));
}

TEST_F(RebuildCatalogueTest, KeepsTheUpdatesOfARepositoryWithDamagedRefs) {
  ASSERT_TRUE(world_.Set(b_, Branch("main"), World::At(5)).committed());
  CrashAndLoseMeta();
  const storage::StorePath packed = txn::layout::RepositoryDirectory(b_) / "packed-refs";
  ASSERT_THAT(storage::WriteFile(world_.fs(), packed, "garbage"), IsOk());
  ASSERT_OK_AND_ASSIGN(const txn::RebuildReport report, Rebuild());
  EXPECT_THAT(report.notes, ::testing::Contains(::testing::StartsWith("damaged: ")));
  ASSERT_THAT(world_.fs().Remove(packed), IsOk());
  ASSERT_THAT(world_.Open(), IsOk());
  EXPECT_EQ(World::Name(world_.Read(b_, Branch("main"))), "c5");
}

TEST_F(RebuildCatalogueTest, RefusesWithoutChangingAnything) {
  const auto expect_refusal = [&](absl::StatusCode code) {
    const std::string before = world_.fs().DumpTree();
    EXPECT_THAT(Rebuild(), StatusIs(code));
    EXPECT_TRUE(world_.fs().DumpTree() == before);
  };
  Work();
  expect_refusal(absl::StatusCode::kUnavailable);
  world_.CrashAndKeep({CrashSurvival::kEverything, 0, 0});
  expect_refusal(absl::StatusCode::kFailedPrecondition);
  CrashAndLoseMeta();
  ASSERT_THAT(storage::WriteFile(world_.fs(), txn::layout::CleanMarker(), "lsn 1000\n"), IsOk());
  expect_refusal(absl::StatusCode::kDataLoss);
  ASSERT_THAT(storage::WriteFile(world_.fs(), txn::layout::NodeFile(), "n1\n"), IsOk());
  expect_refusal(absl::StatusCode::kFailedPrecondition);
}

TEST(RebuildCatalogueCommandTest, VerifyPassesAfterAdoptionsPushesAndARepack) {
  GitStore world;
  GitSandbox& git = world.git();
  git.Run(
      "git init -q -b main work && cd work\n"
      "for n in 1 2 3; do seq ${n}00000 ${n}50000 > $n; git add .; git commit -qm $n; done\n"
      "git clone -q --bare --no-local . ../store/repositories/in.git");
  ASSERT_THAT(world.store().Adopt("repositories/in.git", Path("adopted"), {}), IsOk());
  const RepositoryId id = world.Create("r"), released = world.Create("released");
  ASSERT_THAT(world.Push("work", "main~2", "released", "refs/heads/main"), IsOk());
  ASSERT_THAT(world.Push("work", "main~2", "r", "refs/heads/main"), IsOk());
  ASSERT_THAT(world.store().Unadopt(released, "out.git"), IsOk());
  ASSERT_THAT(world.Push("work", "main~1", "r", "refs/heads/main", "^main~2"), IsOk());
  ASSERT_THAT(world.store().RunHousekeeping(Path("r"), {.all = true}), IsOk());
  ASSERT_THAT(world.Push("work", "main", "r", "refs/heads/main", "^main~1"), IsOk());
  // As after a power failure: the links to the packs were not synced.
  git.Run("cp -a store killed && rm killed/meta/CURRENT killed/" +
          txn::layout::RepositoryDirectory(id).text() + "/objects/pack/*");
  git.Run("find killed/repositories killed/pending-delete -type d -empty -delete");
  std::ostringstream out;
  const auto run = [&](const std::string& verb) {
    return cli::Main({"--store", git.path() + "/killed", verb}, out, out);
  };

  ASSERT_EQ(run("rebuild-catalogue"), cli::ExitCode::kOk) << out.str();
  EXPECT_THAT(out.str(), ::testing::HasSubstr("2 repositories, 0 deleted\nlost: consumers"));
  EXPECT_THAT(out.str(), ::testing::Not(::testing::HasSubstr("bucket")));
  EXPECT_EQ(git.Oid("git -C killed/repositories/r.git rev-parse main"),
            git.Oid("git -C work rev-parse main"));
  git.Run("diff -r store/out.git killed/out.git && rm -rf killed/out.git");
  EXPECT_EQ(run("verify"), cli::ExitCode::kOk) << out.str();
  EXPECT_EQ(run("rebuild-catalogue"), cli::ExitCode::kRefused);
}

}  // namespace
}  // namespace repotxn::testing
