// A founder that does not share, and has outgrown the pool of its network.
#include <array>
#include <functional>
#include <random>
#include <string>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "gtest/gtest.h"
#include "services/expunge.h"
#include "tests/runner/labels.h"
#include "tests/support/prune_all.h"
#include "tests/txn/git_store.h"
#include "txn/commit/pack_jobs.h"
#include "txn/fork_network.h"
#include "txn/git_operations.h"
#include "txn/quota.h"
#include "txn/repository_objects.h"
#include "txn/staging/active_transaction.h"

REPOTXN_LABEL("*/0", kSlow);

namespace repotxn::txn {
namespace {

class OutgrownPoolTest : public ::testing::TestWithParam<ObjectFormat> {
 protected:
  using GitStore = repotxn::testing::GitStore;

  // The pool gets a short main and the branch `side`, and the founder 400 more commits.
  void SetUp() override {
    world_.git().Run(absl::StrCat(
        "git init -q -b main work --object-format=", ObjectFormatName(GetParam()), R"sh(
        commit() {
          printf 'commit refs/heads/%s\ncommitter A <a@example.org> %d +0000\ndata 0\n' $1 $2
          printf 'M 644 inline file\ndata <<END\n%d\nEND\n' $2
        }
        { commit side 999; for n in $(seq 460); do commit main $n; done; } |
          git -C work fast-import --quiet)sh"));
    ASSERT_OK(world_.Push("work", "main~420", "r", "refs/heads/main"));
    ASSERT_OK(world_.Push("work", "side", "r", "refs/side"));
    ASSERT_OK(world_.Do([&](Transaction& txn) -> absl::Status {
      REPOTXN_ASSIGN_OR_RETURN(fork_, txn.ForkRepository(id_, GitStore::Path("fork"), {}));
      pool_ = NetworkOf(txn, id_)->value_or(RepositoryId());
      return absl::OkStatus();
    }));
    ASSERT_OK(world_.Push("work", "main~20", "r", "refs/heads/main", "^main~420"));
  }

  std::string pool() const { return absl::StrCat(kNetworkPoolPrefix, pool_.ToHex()); }
  // Returns whether the repository has a bitmap afterwards.
  bool Tend(const std::string& path, const HousekeepingRun& run = {.all = true}) {
    const auto results = world_.store().RunHousekeeping(GitStore::Path(path), run).value();
    for (const TaskResult& result : results) EXPECT_OK(result.status);
    return results.back().indexes.has_bitmap;
  }
  ObjectId Oid(const std::string& revision) {
    return world_.git().Oid("git -C work rev-parse " + revision);
  }
  bool Sees(const RepositoryId& id, const std::string& revision) {
    return world_.store().Begin({}).value()->ObjectExists(id, Oid(revision)).value();
  }
  std::string Noise(int64_t bytes) {
    std::string noise(static_cast<size_t>(bytes), '\0');
    for (char& byte : noise) byte = static_cast<char>(random_.Below(256));
    return noise;
  }
  void DeleteSide() {
    ASSERT_OK(world_.Do([&](Transaction& txn) {
      return txn.UpdateRef(
          id_, {.name = refs::RefName::Literal("refs/side"), .value = refs::RefValue::Absent()});
    }));
  }
  // Gives the fork a copy of the pool's `side` without a ref to it.
  void CopySideToFork() {
    ASSERT_OK(world_.Push("work", "main~419", "fork", "refs/heads/main", "side ^main~420"));
  }
  bool ForkHoldsSide() {
    world_.Close();
    const std::string held =
        world_.git().Run("for index in " + GitStore::Directory(fork_) +
                         "/objects/pack/*.idx; do git show-index --object-format=" +
                         std::string(ObjectFormatName(GetParam())) + " <$index; done");
    world_.Open();
    return absl::StrContains(held, Oid("side").ToHex());
  }
  // The unlink replaces the fork's first two packs, which a multi-pack index names. `rewrite` has
  // to join two more, which share commits with those and with the pool.
  void UnlinkForkAnd(int packs_after, const std::function<void(Transaction&)>& rewrite) {
    const auto has_index = [this] {
      EXPECT_OK(world_.store().Checkpoint());
      return absl::StrContains(
          world_.git().Run("ls " + GitStore::Directory(fork_) + "/objects/pack"),
          "multi-pack-index");
    };
    CopySideToFork();
    ASSERT_OK(world_.Push("work", "main~419", "fork", "refs/heads/second", "side ^main~421"));
    ASSERT_OK(world_.Do([&](Transaction& txn) { return txn.WriteDerivedIndexes(fork_).status(); }));
    ASSERT_TRUE(has_index());
    ASSERT_OK(world_.Push("work", "main~418", "fork", "refs/heads/main", "^main~421"));
    ASSERT_OK(world_.Push("work", "main~417", "fork", "refs/heads/main", "^main~418"));
    ASSERT_OK(world_.Do([&](Transaction& txn) -> absl::Status {
      REPOTXN_RETURN_IF_ERROR(txn.UnlinkAlternate(fork_, pool_));
      rewrite(txn);
      EXPECT_TRUE(absl::IsFailedPrecondition(txn.MergePacks(fork_, {}).status()));
      EXPECT_TRUE(absl::IsFailedPrecondition(txn.RepackObjects(fork_, {}).status()));
      return absl::OkStatus();
    }));
    EXPECT_EQ(world_.store().PlanHousekeeping(GitStore::Path("fork"))->sizes.packs, packs_after);
    EXPECT_FALSE(has_index());
    EXPECT_FALSE(ForkHoldsSide());
    ExpectWhole();
  }
  void ExpectWhole() {
    world_.Close();
    for (const RepositoryId& id : {id_, fork_}) {
      EXPECT_EQ(world_.Fsck(id), "");
      world_.git().Run("rm -rf clone; git clone -q --mirror --no-local " + GitStore::Directory(id) +
                       " clone 2>&1");
    }
    world_.Open();
  }

  static HousekeepingRun Prune() { return {.all = true, .grace = absl::ZeroDuration()}; }
  static HousekeepingRun Routine() {
    using enum HousekeepingTask;
    return {.tasks = {kMergePacks, kRepack, kIndexes}};
  }

  GitStore world_{GetParam()};
  const RepositoryId id_ = world_.Create("r");
  RepositoryId fork_, pool_;
  repotxn::testing::SeededRandom random_{1};
};

TEST_P(OutgrownPoolTest, AMemberThatBorrowsOnlyATreeGetsItsPathFilters) {
  world_.git().Run(R"sh(cd work
    tree=$(printf "040000 tree %s\tdir\n" $(git rev-parse side^{tree}) | git mktree)
    git branch squashed $(git commit-tree -m root $tree)
    for n in $(seq 400); do
      printf 'commit refs/heads/squashed\ncommitter A <a@example.org> %d +0000\ndata 0\n' $n
      [ $n != 1 ] || echo 'from refs/heads/squashed^0'
      printf 'M 644 inline other\ndata <<END\nother %d\nEND\n' $n
    done | git fast-import --quiet)sh");
  ASSERT_OK(world_.Push("work", "squashed", "fork", "refs/heads/main", "^side^{tree}"));
  ASSERT_OK(world_.Do([&](Transaction& txn) { return txn.WriteDerivedIndexes(fork_).status(); }));
  world_.Close();
  EXPECT_THAT(world_.git().Run("GIT_TRACE2_PERF=1 git --git-dir " + GitStore::Directory(fork_) +
                               " log --oneline main -- dir 2>&1"),
              ::testing::HasSubstr("\"definitely_not\":400"));
  world_.Open();
  ExpectWhole();
}

TEST_P(OutgrownPoolTest, TheFounderGetsABitmapAndGivesNothingAway) {
  EXPECT_TRUE(Tend(pool()));
  EXPECT_TRUE(Tend("r"));
  const wal::Lsn settled = world_.store().committed_lsn();
  EXPECT_TRUE(Tend("r"));
  EXPECT_EQ(world_.store().committed_lsn(), settled);
  EXPECT_FALSE(Tend("fork"));
  EXPECT_FALSE(Sees(pool_, "main~419"));
  ExpectWhole();
}

// Each commit has three objects, and the pool has the first 40.
TEST_P(OutgrownPoolTest, AMemberNeedsAThousandObjects) {
  ASSERT_OK(world_.Push("work", "main~87", "fork", "refs/heads/main", "^main~420"));
  EXPECT_FALSE(Tend("fork"));
  ASSERT_OK(world_.Push("work", "main~86", "fork", "refs/heads/main", "^main~87"));
  EXPECT_TRUE(Tend("fork"));
  ASSERT_OK(world_.Do([&](Transaction& txn) { return txn.UnlinkAlternate(fork_, pool_); }));
  EXPECT_FALSE(Sees(fork_, "side"));
  ExpectWhole();
}

TEST_P(OutgrownPoolTest, AMemberAtMostDoubles) {
  EXPECT_TRUE(Tend("r"));
  const auto used = [&] { return ReadQuotaUsage(world_.store(), id_)->used_bytes; };
  const int64_t before = used();
  ASSERT_OK(world_.Do([&](Transaction& txn) { return SetSharing(txn, fork_, true); }));
  for (const int64_t percent : {70, 100}) {
    const std::string noise = Noise(before * percent / 100);
    refs::RefUpdate tag{.name = refs::RefName::Literal("refs/tags/noise")};
    ASSERT_OK(world_.Do([&](Transaction& txn) {
      tag.value = refs::RefValue::Object(txn.Objects(fork_).value()->WriteBlob(noise).value());
      return txn.UpdateRef(fork_, tag);
    }));
    Tend("fork");
    ASSERT_OK(world_.Do([&](Transaction& txn) { return txn.UpdateRef(id_, tag); }));
    EXPECT_EQ(Tend("r", Prune()), percent < 100);
    EXPECT_EQ(used() > before, percent < 100);
  }
  ExpectWhole();
}

TEST_P(OutgrownPoolTest, AnUnlinkKeepsTheCopiesThatTheRefHistoryReaches) {
  EXPECT_TRUE(Tend("r"));
  DeleteSide();
  EXPECT_TRUE(Tend("r", Routine()));
  ASSERT_OK(world_.Do([&](Transaction& txn) { return txn.UnlinkAlternate(id_, pool_); }));
  EXPECT_TRUE(Sees(id_, "side:file"));
  ExpectWhole();
}

TEST_P(OutgrownPoolTest, TheRestOfATransactionCannotUseWhatItsUnlinkLeaves) {
  CopySideToFork();
  ASSERT_TRUE(ForkHoldsSide());
  ASSERT_OK(world_.Do([&](Transaction& txn) -> absl::Status {
    REPOTXN_RETURN_IF_ERROR(txn.UnlinkAlternate(fork_, pool_));
    REPOTXN_ASSIGN_OR_RETURN(
        const auto child, txn.ForkRepository(fork_, GitStore::Path("child"), {.network = false}));
    for (const RepositoryId& id : {fork_, child}) {
      for (const std::string revision : {"side", "main~419"}) {
        const refs::RefUpdate update{.name = refs::RefName::Literal("refs/heads/late"),
                                     .value = refs::RefValue::Object(Oid(revision))};
        EXPECT_EQ(txn.Objects(id).value()->ReadCommit(Oid(revision)).ok(), revision != "side");
        EXPECT_EQ(txn.UpdateRef(id, update).ok(), revision != "side");
      }
    }
    return absl::OkStatus();
  }));
  EXPECT_FALSE(ForkHoldsSide());
  ExpectWhole();
}

TEST_P(OutgrownPoolTest, ACopyOfThePoolsGarbageStaysOnlyIfItIsYounger) {
  DeleteSide();
  Tend(pool());
  for (const std::string time : {"yesterday", "tomorrow"}) {
    CopySideToFork();
    ASSERT_TRUE(ForkHoldsSide());
    world_.git().Run(
        absl::StrCat("touch -d ", time, " ", GitStore::Directory(fork_), "/objects/pack/*.pack"));
    Tend("fork", {.tasks = {HousekeepingTask::kRepack}});
    EXPECT_EQ(ForkHoldsSide(), time == "tomorrow");
  }
  ExpectWhole();
}

TEST_P(OutgrownPoolTest, AnOldCopyStaysUnlessTheRefHistoryCoversTheGracePeriod) {
  DeleteSide();
  Tend(pool());
  for (const int shortfall : {0, 1}) {
    CopySideToFork();
    world_.Close();
    world_.git().Run("touch -d yesterday " + GitStore::Directory(fork_) + "/objects/pack/*.pack");
    StoreOptions options = GitStore::Options();
    options.ref_history_objects_kept = options.unreachable_grace - absl::Hours(shortfall);
    world_.Open(options);
    Tend("fork", {.tasks = {HousekeepingTask::kRepack}});
    EXPECT_EQ(ForkHoldsSide(), shortfall > 0);
  }
}

TEST_P(OutgrownPoolTest, GitWritesAgainWhatAnUnlinkLeaves) {
  CopySideToFork();
  ASSERT_OK(world_.Do([&](Transaction& txn) -> absl::Status {
    REPOTXN_RETURN_IF_ERROR(txn.UnlinkAlternate(fork_, pool_));
    GitOptions options{.stages_changes = true};
    options.input = objects::TextSource("999\n");
    return RunGit(txn, fork_, {"hash-object", "-w", "--stdin"}, options).status();
  }));
  EXPECT_TRUE(Sees(fork_, "side:file"));
  EXPECT_FALSE(Sees(fork_, "side"));
}

TEST_P(OutgrownPoolTest, AMergeAfterAnUnlinkJoinsTheOtherPacks) {
  UnlinkForkAnd(2, [&](Transaction& txn) {
    ASSERT_OK_AND_ASSIGN(const PackMerge merge, txn.MergePacks(fork_, {.all = true}));
    EXPECT_EQ(merge.packs_merged, 2);
  });
}

TEST_P(OutgrownPoolTest, ARepackAfterAnUnlinkRewritesItsCopyToo) {
  UnlinkForkAnd(1, [&](Transaction& txn) {
    ASSERT_OK_AND_ASSIGN(const Repack repack,
                         txn.RepackObjects(fork_, repotxn::testing::PruneAll()));
    EXPECT_EQ(repack.packs_after, 1);
    EXPECT_EQ(repack.borrowed, 0);
    EXPECT_EQ(repack.cruft, 0);
  });
}

TEST_P(OutgrownPoolTest, AReadingGitSeesAStagedUnlinkAndAStagedPrune) {
  DeleteSide();
  const auto git_sees = [&](Transaction& txn, const RepositoryId& id, const std::string& revision) {
    return RunGit(txn, id, {"cat-file", "-e", Oid(revision).ToHex()}, {.allows_failure = true})
               .value()
               .exit_code == 0;
  };
  ASSERT_OK_AND_ASSIGN(const auto unlinking, world_.store().Begin({}));
  EXPECT_TRUE(git_sees(*unlinking, fork_, "side"));
  ASSERT_OK(unlinking->UnlinkAlternate(fork_, pool_));
  ASSERT_OK_AND_ASSIGN(const auto pruning, world_.store().Begin({}));
  ASSERT_OK(pruning->RepackObjects(pool_, repotxn::testing::PruneAll()));
  for (Transaction* const txn : {unlinking.get(), pruning.get()}) {
    EXPECT_FALSE(git_sees(*txn, fork_, "side"));
    EXPECT_TRUE(git_sees(*txn, fork_, "main~421"));
  }
}

// The store copies the short history itself, and leaves the long one to Git.
TEST_P(OutgrownPoolTest, AConvertedForkGetsOnlyWhatItReachesOfAMixedPack) {
  for (const std::string tip : {"main~458", "main~300"}) {
    const std::string name = tip.substr(5);
    const auto fork = [&](const RepositoryId& source, const std::string& path) {
      const auto txn = world_.store().Begin({}).value();
      const RepositoryId id =
          txn->ForkRepository(source, GitStore::Path(path), {.network = false}).value();
      EXPECT_OK(txn->Commit().status);
      return id;
    };
    const RepositoryId root = world_.Create("root" + name);
    const RepositoryId middle = fork(root, "middle" + name);
    ASSERT_OK(world_.Push("work", tip, "middle" + name, "refs/heads/main", "side"));
    const RepositoryId leaf = fork(middle, "leaf" + name);
    ASSERT_TRUE(Sees(leaf, "side"));
    const RepositoryId twin = fork(middle, "twin" + name);
    for (const RepositoryId& id : {root, leaf, twin})
      ASSERT_OK(world_.Do([&](Transaction& txn) { return txn.JoinNetwork(id).status(); }));
    EXPECT_FALSE(Sees(leaf, "side"));
    world_.Close();
    EXPECT_EQ(world_.Fsck(leaf) + world_.Fsck(twin), "");
    const auto inode = [&](const RepositoryId& id) {
      return world_.git().Run("stat -c %i " + GitStore::Directory(id) + "/objects/pack/*.pack");
    };
    EXPECT_EQ(inode(leaf) == inode(twin), tip == "main~300");
    world_.Open();
  }
}

TEST_P(OutgrownPoolTest, ARepackAfterAnUnlinkKeepsTheCopiesOfALargeMember) {
  EXPECT_TRUE(Tend("r"));
  ASSERT_OK(world_.Do([&](Transaction& txn) -> absl::Status {
    REPOTXN_RETURN_IF_ERROR(txn.UnlinkAlternate(id_, pool_));
    return txn.RepackObjects(id_, {}).status();
  }));
  ExpectWhole();
}

TEST_P(OutgrownPoolTest, AnUnlinkMayBeFollowedByARepackOfThePoolButNotByAPrune) {
  CopySideToFork();
  ASSERT_OK(world_.Do(
      [&](Transaction& txn) { return txn.Objects(fork_).value()->WriteBlob("garbage").status(); }));
  const auto unlink_and_repack = [&](const RepositoryId& id, const RepackOptions& options) {
    return world_.Do([&](Transaction& txn) -> absl::Status {
      REPOTXN_RETURN_IF_ERROR(txn.UnlinkAlternate(fork_, pool_));
      return txn.RepackObjects(id, options).status();
    });
  };
  EXPECT_THAT(unlink_and_repack(fork_, {.expire_before = absl::InfiniteFuture(),
                                        .history_since = absl::InfiniteFuture()}),
              repotxn::testing::StatusIs(absl::StatusCode::kFailedPrecondition));
  ASSERT_OK(unlink_and_repack(pool_, {}));
  EXPECT_FALSE(ForkHoldsSide());
  ExpectWhole();
}

TEST_P(OutgrownPoolTest, ARefIntoThePoolDoesNotCostTheBitmap) {
  DeleteSide();
  EXPECT_TRUE(Tend("r"));
  ASSERT_OK(world_.Do([&](Transaction& txn) {
    return txn.UpdateRef(id_, {.name = refs::RefName::Literal("refs/heads/synced"),
                               .value = refs::RefValue::Object(Oid("side"))});
  }));
  EXPECT_TRUE(Tend("r", {.tasks = {HousekeepingTask::kIndexes}}));
  ExpectWhole();
}

TEST_P(OutgrownPoolTest, AKeptBitmapIsNotDueAndGoesOnlyIfItIsDamaged) {
  DeleteSide();
  EXPECT_TRUE(Tend("r"));
  // As after a squash, only the pool has the tree of the new commit.
  world_.git().Run(
      "git -C work branch squash $(git -C work -c user.name=a -c user.email=a@example.org "
      "commit-tree -m s -p main~20 side^{tree})");
  ASSERT_OK(world_.Do([&](Transaction& txn) -> absl::Status {
    REPOTXN_ASSIGN_OR_RETURN(
        const ObjectId squash,
        txn.Objects(id_).value()->Write(objects::ObjectType::kCommit,
                                        world_.git().Run("git -C work cat-file commit squash")));
    return txn.UpdateRef(id_, {.name = refs::RefName::Literal("refs/heads/main"),
                               .value = refs::RefValue::Object(squash)});
  }));
  const HousekeepingRun indexes = {.tasks = {HousekeepingTask::kIndexes}};
  EXPECT_TRUE(Tend("r", indexes));
  EXPECT_EQ(world_.store().PlanHousekeeping(GitStore::Path("r"))->sizes.packs_since_indexes, 0);
  world_.Close();
  world_.git().Run("cd " + GitStore::Directory(id_) +
                   "/objects/pack; chmod u+w *.bitmap; truncate -s -1 *.bitmap");
  world_.Open();
  EXPECT_FALSE(Tend("r", indexes));
  ExpectWhole();
}

TEST_P(OutgrownPoolTest, GarbageCountsAgainstTheRoomForCopies) {
  EXPECT_TRUE(Tend("r"));
  const int64_t used = ReadQuotaUsage(world_.store(), id_)->used_bytes;
  ASSERT_OK(world_.Do([&](Transaction& txn) { return SetQuota(txn, id_, 3 * used); }));
  EXPECT_TRUE(Tend("r"));
  ASSERT_OK(world_.Do(
      [&](Transaction& txn) { return txn.Objects(id_).value()->WriteBlob(Noise(used)).status(); }));
  EXPECT_FALSE(Tend("r"));
}

TEST_P(OutgrownPoolTest, ThePoolHasABitmapAfterAllRefsHaveLeftIt) {
  DeleteSide();
  ASSERT_OK(world_.Push("work", "main~419", "fork", "refs/heads/main", "^main~420"));
  EXPECT_TRUE(Tend(pool()));
  world_.Close();
  EXPECT_THAT(
      world_.git().Run(absl::StrCat("git -C ", GitStore::Directory(pool_),
                                    " rev-list --test-bitmap ", Oid("main~420").ToHex(), " 2>&1")),
      ::testing::HasSubstr("OK!"));
}

TEST_P(OutgrownPoolTest, CopiesGiveWayToAQuota) {
  EXPECT_TRUE(Tend("r"));
  const int64_t used = ReadQuotaUsage(world_.store(), id_)->used_bytes;
  ASSERT_OK(world_.Do([&](Transaction& txn) { return SetQuota(txn, id_, used); }));
  EXPECT_FALSE(Tend("r"));
  EXPECT_LT(ReadQuotaUsage(world_.store(), id_)->used_bytes, used);
}

TEST_P(OutgrownPoolTest, ACopyDoesNotKeepWhatAnOperatorPrunes) {
  EXPECT_TRUE(Tend("r"));
  DeleteSide();
  Tend("r", Prune());
  Tend(pool(), Prune());
  EXPECT_FALSE(Sees(id_, "side"));
  ExpectWhole();
}

TEST_P(OutgrownPoolTest, ACopyDoesNotKeepWhatAnOperatorExpunges) {
  EXPECT_TRUE(Tend("r"));
  DeleteSide();
  ASSERT_OK_AND_ASSIGN(const auto report, world_.store().expunger()->Expunge(
                                              GitStore::Path("r"), {Oid("side:file")}, {}));
  EXPECT_TRUE(report.is_gone);
  ExpectWhole();
}

TEST_P(OutgrownPoolTest, ARepackLosesIfThePoolPrunesWhatItHasCopied) {
  {
    const auto repack = world_.store().Begin({}).value();
    ActiveTransaction& active = ActiveTransaction::Of(*repack);
    PackJob job(active.stager().pack_jobs(), id_, {.whole_history_bytes_max = INT64_MAX});
    ASSERT_OK(job.AwaitTurn({}));
    active.set_job(&job);
    ASSERT_OK(repack->RepackObjects(id_, {}));
    DeleteSide();
    Tend(pool(), Prune());
    EXPECT_THAT(repack->Commit().status, repotxn::testing::StatusIs(absl::StatusCode::kAborted));
  }
  EXPECT_FALSE(Sees(id_, "side"));
  EXPECT_TRUE(Tend("r"));
  ExpectWhole();
}

TEST_P(OutgrownPoolTest, MembersStayWholeUnderAnyOrderOfUpkeep) {
  int behind = 20;
  std::array<std::function<void()>, 8> steps = {
      [&] { EXPECT_TRUE(Tend("r")); }, [&] { EXPECT_TRUE(Tend("r", Routine())); },
      [&] { Tend("r", Prune()); }, [&] { Tend("r", {.tasks = {HousekeepingTask::kIndexes}}); },
      [&] { Tend(pool(), Routine()); }, [&] { Tend(pool(), Prune()); },
      [&] {
        ASSERT_OK(world_.Push("work", absl::StrCat("main~", --behind), "r", "refs/heads/main",
                              "^main~20"));
      },
      // The fork goes back, so the pool prunes what the founder still needs.
      [&] {
        ASSERT_OK(world_.Push("work", absl::StrCat("main~", 445 - behind), "fork",
                              "refs/heads/main", "^main"));
      }};
  std::mt19937 random(static_cast<unsigned>(GetParam()));
  for (int round = 0; round < 3; ++round) {
    std::ranges::shuffle(steps, random);
    for (const auto& step : steps) step();
    ExpectWhole();
    EXPECT_FALSE(Sees(pool_, "main~419"));
  }
}

INSTANTIATE_TEST_SUITE_P(Formats, OutgrownPoolTest,
                         ::testing::Values(ObjectFormat::kSha1, ObjectFormat::kSha256));

}  // namespace
}  // namespace repotxn::txn
