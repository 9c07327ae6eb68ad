// Ordinary operations must not destroy data or make a repository unreadable to stock Git.
#include <string>

#include "objects/config/config_rules.h"
#include "objects/write/repository_skeleton.h"
#include "storage/base/errno_status.h"
#include "tests/txn/repack_world.h"
#include "tests/txn/replicas.h"
#include "txn/capture.h"
#include "txn/staging/staged_objects.h"
#include "txn/write_snapshot.h"

namespace repotxn::txn {
namespace {

using absl::StatusCode;
using repotxn::testing::Branch;
using repotxn::testing::CrashSurvival;
using repotxn::testing::FaultFileSystem;
using repotxn::testing::FileOperation;
using repotxn::testing::GitStore;
using repotxn::testing::IsOk;
using repotxn::testing::StatusIs;
using repotxn::testing::World;

class DataSafetyTest : public repotxn::testing::RepackWorld {
 protected:
  void SetUp() override {
    disk_ = *storage::OpenPosixFileSystem(git().path() + "/store");
    Restart();
  }
  void TearDown() override { world_.Close(); }
  void Restart() {
    world_.Close();
    world_.OpenOn(disk_.get(), &clock_);
  }
  absl::Status Put(const RepositoryId& id, const std::string& path, const std::string& content,
                   uint32_t mode = 0644) {
    return world_.Do([&](Transaction& txn) { return txn.PutFile(id, path, {content, mode}); });
  }
  absl::Status Remove(const RepositoryId& id, const std::string& path) {
    return world_.Do([&](Transaction& txn) { return txn.RemoveFile(id, path); });
  }
  void WaitDays(int days) { clock_.Advance(absl::Hours(24 * days)); }
  void RepackWithGrace(const RepositoryId& id) {
    EXPECT_THAT(TryRepack(id, clock_.Now() - absl::Hours(14 * 24)), IsOk());
  }
  // Points refs/heads/back at c4, whose cruft time is older than the grace period.
  void ReviveOldCruft() {
    LeaveBehind();
    RepackWithGrace(id_);
    ASSERT_THAT(SetRef(id_, "refs/heads/back", refs::RefValue::Object(Oid(4))), IsOk());
    WaitDays(20);
  }
  void HousekeepAfterDays(int days) {
    WaitDays(days);
    ASSERT_THAT(store().RunHousekeeping(), IsOk());
  }
  std::string Config(const std::string& more) {
    return objects::SkeletonConfig(GetParam()) + more + "\n";
  }

  repotxn::testing::ScriptedClock clock_{absl::Now()};
  std::unique_ptr<storage::FileSystem> disk_;
};
INSTANTIATE_TEST_SUITE_P(Sha256, DataSafetyTest, ::testing::Values(ObjectFormat::kSha256));

TEST_P(DataSafetyTest, AcceptsAConfigurationExactlyIfGitCanReadTheRepositoryWithIt) {
  git().Run("cp -a " + GitStore::Directory(id_) + " oracle");
  for (const char* more : {"[receive",
                           "[a\"b\"]",
                           "[a \"b\"]c",
                           "\f",
                           "[core]bare=maybe",
                           "[core \"x\"]bare=maybe",
                           "[core]bare=x\nbare=true",
                           "[core]bare=true \"\"",
                           "[core]filemode=0x1k",
                           "[core]compression=9",
                           "[core]compression=10",
                           "[core]abbrev=3",
                           "[core]abbrev=AUTO",
                           "[core]bigFileThreshold=-1",
                           "[core]bigFileThreshold=8g",
                           "[core]editor",
                           "[core]editor=",
                           "[core]repositoryformatversion=0",
                           "[core]repositoryformatversion=2",
                           "[extensions]unknown=1",
                           "[extensions]objectformat=sha1",
                           "[extensions]preciousObjects",
                           "[pack]depth=8g",
                           "[pack]threads=-1",
                           "[push]default=Simple",
                           "[uploadpack]hideRefs",
                           "[color \"advice\"]hint=bold red",
                           "[color \"advice\"]hint=loud"}) {
    git().Write("oracle/config", Config(more));
    std::string output;
    const bool is_readable = git().TryRun(
                                 "git upload-pack --advertise-refs oracle && echo main | git -C "
                                 "oracle pack-objects --revs --stdout",
                                 &output) == 0;
    EXPECT_EQ(Put(id_, "config", Config(more)).code(),
              is_readable ? StatusCode::kOk : StatusCode::kInvalidArgument)
        << more;
  }
}

TEST_P(DataSafetyTest, RefusesFilesAndDirectoriesThatBreakGit) {
  const wal::Lsn before = store().committed_lsn();
  for (const std::string path :
       {"commondir", ".git", "shallow", "info/grafts", "index", "config.worktree"}) {
    SCOPED_TRACE(path);
    EXPECT_THAT(Put(id_, path, "[x\n"), StatusIs(StatusCode::kInvalidArgument));
    EXPECT_FALSE(Put(id_, path + "/below", "").ok());
    EXPECT_THAT(world_.Do([&](Transaction& txn) { return txn.MakeDirectory(id_, path); }),
                StatusIs(StatusCode::kFailedPrecondition));
  }
  EXPECT_THAT(Put(id_, "config", Config("[include]path=config")),
              StatusIs(StatusCode::kInvalidArgument));
  EXPECT_THAT(Put(id_, "config", Config(""), 0200), StatusIs(StatusCode::kInvalidArgument));
  EXPECT_THAT(Put(id_, "shallow", git().Run("git -C work rev-parse main:d0")),
              StatusIs(StatusCode::kFailedPrecondition));
  EXPECT_THAT(Remove(id_, "config"), StatusIs(StatusCode::kFailedPrecondition));
  EXPECT_EQ(store().committed_lsn(), before);
}

TEST_P(DataSafetyTest, NoChangeExposesTheMissingParentsOfAShallowCommit) {
  const RepositoryId pool = world_.Create("pool");
  const std::string boundary = commits_[7] + "\n";
  const auto refused = StatusIs(StatusCode::kFailedPrecondition);
  git().Run("git clone -q --depth=1 file://$PWD/work part");
  ASSERT_THAT(Put(pool, "shallow", boundary), IsOk());
  ASSERT_THAT(store().Materialize(), IsOk());
  // The pack is indexed under the file that is still on disk.
  ASSERT_THAT(Remove(pool, "shallow"), IsOk());
  EXPECT_THAT(world_.Push("part", "main", "pool", "refs/heads/main"), refused);
  ASSERT_THAT(Put(pool, "shallow", boundary), IsOk());
  ASSERT_THAT(world_.Push("part", "main", "pool", "refs/heads/main"), IsOk());
  EXPECT_THAT(Remove(pool, "shallow"), refused);

  const auto link = [&](Transaction& txn) { return txn.LinkAlternate(id_, pool); };
  EXPECT_THAT(world_.Do(link), refused);
  ASSERT_THAT(Put(id_, "shallow", boundary), IsOk());
  ASSERT_THAT(world_.Do(link), IsOk());
  EXPECT_THAT(Put(id_, "shallow", ""), refused);
  EXPECT_THAT(Put(pool, "shallow", boundary + commits_[5] + "\n"), refused);
  ExpectSoundAtRest({pool});
}

TEST_P(DataSafetyTest, AWriteInPlaceReachesTheRepositoryOnlyThroughACapture) {
  ASSERT_THAT(Put(id_, "description", "old\n"), IsOk());
  ASSERT_OK_AND_ASSIGN(const auto txn, store().Begin({}));
  ASSERT_OK_AND_ASSIGN(WriteSnapshot* const snapshot, txn->OpenWriteSnapshot({id_}, {}));
  const std::string enter = "cd " + snapshot->absolute_path(id_) + " && ";
  EXPECT_EQ(git().Run(enter + "find . -type f -links +1"), "");
  git().Run(enter + "echo new >description && echo x >commondir");
  EXPECT_EQ(git().Read(GitStore::Directory(id_) + "/description"), "old\n");
  EXPECT_THAT(txn->Capture(snapshot), StatusIs(StatusCode::kInvalidArgument));
  git().Run(enter + "rm commondir && git read-tree main");
  ASSERT_THAT(txn->Capture(snapshot), IsOk());
  EXPECT_EQ(txn->ReadFile(id_, "description")->content, "new\n");
}

TEST_P(DataSafetyTest, NoPathDisplacesWhatTheStoreDidNotMake) {
  const RepositoryId deleted = world_.Create("deleted");
  ASSERT_THAT(world_.Do([&](Transaction& txn) { return txn.DeleteRepository(deleted); }), IsOk());
  git().Run(
      "git clone -q --bare work store/repositories/bare.git && cd store/repositories && touch "
      "file.git group && ln -s bare.git link.git");
  ASSERT_OK_AND_ASSIGN(const auto txn, store().Begin({}));
  const auto taken = StatusIs(StatusCode::kAlreadyExists);
  for (const char* name : {"bare", "file", "link", "group/below"}) {
    SCOPED_TRACE(name);
    const RepositoryPath path = GitStore::Path(name);
    EXPECT_THAT(txn->EnsureRepository(path, {}), taken);
    EXPECT_THAT(txn->ForkRepository(id_, path, {.network = false}), taken);
    EXPECT_THAT(txn->CreatePool(id_, path), taken);
    EXPECT_THAT(txn->MoveRepository(id_, path), taken);
    EXPECT_THAT(txn->UndeleteRepository(deleted, path), taken);
  }
  EXPECT_THAT(txn->EnsureGroup("group"), taken);
  EXPECT_THAT(store().Adopt("repositories/bare.git", GitStore::Path("bare"), {}), IsOk());
}

TEST_P(DataSafetyTest, UnadoptSucceedsBesideAnOlderReaderOrChangesNothing) {
  ASSERT_OK_AND_ASSIGN(const auto reader, store().Begin({}));
  Push(3, "refs/heads/main", 2);
  ASSERT_THAT(world_.Do([&](Transaction& txn) {
    return txn.PutKey(KeySpace::OfRepository(id_), "k", "v");
  }),
              IsOk());
  git().Run("touch store/file && ln -s .. store/link");
  const wal::Lsn before = store().committed_lsn();
  for (const char* target : {"file", "file/r.git", "link/r.git", "CLEAN", "log/r.git"}) {
    EXPECT_FALSE(store().Unadopt(id_, target).ok()) << target;
  }
  EXPECT_EQ(store().committed_lsn(), before);

  ASSERT_THAT(store().Unadopt(id_, "out/r.git"), IsOk());
  EXPECT_THAT(reader->ListRefs(id_, ""), StatusIs(StatusCode::kAborted));
  reader->Abort();
  WaitDays(2);
  ASSERT_THAT(store().RunBackgroundWork(), IsOk());
  EXPECT_TRUE(store().ListDeletedRepositories()->empty());
  EXPECT_EQ(git().Line("cd store/out/r.git && git fsck && git rev-parse main"), commits_[3]);
}

TEST_P(DataSafetyTest, TheGracePeriodStartsWhenAnObjectBecomesUnreachable) {
  Push(4, "refs/heads/topic", 2);
  WaitDays(20);
  DeleteRef("refs/heads/topic");
  HousekeepAfterDays(0);
  HousekeepAfterDays(13);
  EXPECT_TRUE(Exists(4));
  Restart();
  HousekeepAfterDays(2);
  EXPECT_FALSE(Exists(4));
}

TEST_P(DataSafetyTest, TheGracePeriodStartsAgainWhenARefLeavesACruftObject) {
  const RepositoryId fork = Fork(id_, "fork");
  const auto repack = [&](const RepositoryId& id) {
    EXPECT_THAT(TryRepack(id, clock_.Now() - absl::Hours(14 * 24)), IsOk());
  };
  LeaveBehind();
  repack(id_);
  for (const RepositoryId& user : {id_, fork}) {
    ASSERT_THAT(SetRef(user, "refs/heads/back", refs::RefValue::Object(Oid(4))), IsOk());
    WaitDays(20);
    ASSERT_THAT(SetRef(user, "refs/heads/back", refs::RefValue::Absent()), IsOk());
    Restart();
    repack(fork);
    repack(id_);
    EXPECT_TRUE(Exists(4, "fork"));
    EXPECT_TRUE(Exists(3, "fork"));
  }
  for (int round = 0; round < 2; ++round) {
    WaitDays(15);
    repack(fork);
    repack(id_);
  }
  EXPECT_FALSE(Exists(3, "fork"));
  ExpectSoundAtRest({fork});
}

TEST_P(DataSafetyTest, AQuietPoolPrunesWhatABorrowerLeftBehind) {
  Push(4, "refs/heads/topic", 2);
  const RepositoryId fork = Fork(id_, "fork");
  DeleteRef("refs/heads/topic");
  HousekeepAfterDays(2);
  WaitDays(20);
  ASSERT_THAT(SetRef(fork, "refs/heads/topic", refs::RefValue::Absent()), IsOk());
  HousekeepAfterDays(0);
  EXPECT_TRUE(Exists(4, "fork"));
  HousekeepAfterDays(15);
  EXPECT_FALSE(Exists(4, "fork"));
}

TEST_P(DataSafetyTest, PruneExpireOfABorrowerHoldsUntilAnOperatorOverridesIt) {
  ASSERT_THAT(Put(Fork(id_, "fork"), "config", Config("[gc]pruneExpire=never")), IsOk());
  LeaveBehind();
  HousekeepAfterDays(2);
  HousekeepAfterDays(400);
  EXPECT_TRUE(Exists(4));
  HousekeepingRun run;
  run.tasks = {HousekeepingTask::kRepack};
  run.grace = absl::ZeroDuration();
  ASSERT_THAT(store().RunHousekeeping(GitStore::Path("r"), run), IsOk());
  EXPECT_FALSE(Exists(4));
}

TEST_P(DataSafetyTest, ATipDroppedDuringARepackDoesNotInheritThePoolsCruftTime) {
  const RepositoryId fork = Fork(id_, "fork");
  Push(4, "refs/heads/topic", 2, "fork");
  LeaveBehind();
  RepackWithGrace(id_);
  WaitDays(20);
  ASSERT_OK_AND_ASSIGN(const auto txn, store().Begin({}));
  ASSERT_OK_AND_ASSIGN(
      const Repack repack,
      txn->RepackObjects(fork, {.expire_before = clock_.Now() - absl::Hours(14 * 24)}));
  EXPECT_EQ(repack.borrowed, 0);
  ASSERT_THAT(SetRef(fork, "refs/heads/topic", refs::RefValue::Object(Oid(2))), IsOk());
  ASSERT_THAT(txn->Commit().status, IsOk());
  RepackWithGrace(id_);
  EXPECT_FALSE(Exists(4));
  EXPECT_TRUE(Exists(4, "fork"));
  ExpectSoundAtRest({fork});
}

TEST_P(DataSafetyTest, ARefStaysIfItsGracePeriodCannotRestartUnlessItsValueIsDamaged) {
  ReviveOldCruft();
  FaultFileSystem faulty(disk_.get());
  world_.Close();
  world_.OpenOn(&faulty, &clock_);
  const wal::Lsn before = store().committed_lsn();
  for (const int error : {ENOSPC, EIO}) {
    faulty.AddRule(
        {.path_suffix = "listed-objects", .status = storage::ErrnoStatus(error, "open")});
    const absl::Status refused = SetRef(id_, "refs/heads/back", refs::RefValue::Absent());
    EXPECT_EQ(storage::ErrnoOf(refused), error);
    EXPECT_THAT(refused.ToString(), ::testing::HasSubstr("grace period"));
  }
  EXPECT_EQ(store().committed_lsn(), before);
  Restart();
  git().Run(
      "cd " + GitStore::Directory(id_) +
      "/objects/pack && p=$(basename *.mtimes .mtimes).pack && chmod u+w $p && dd if=/dev/zero "
      "of=$p bs=1 seek=12 count=$(($(wc -c <$p) - 44)) conv=notrunc status=none");
  DeleteRef("refs/heads/back");
}

TEST_P(DataSafetyTest, TheGracePeriodRestartsBesideAnUnlink) {
  ReviveOldCruft();
  const RepositoryId fork = Fork(id_, "fork");
  const auto drop_and_unlink = [&](Transaction& txn) {
    for (const RepositoryId& id : {id_, fork}) {
      REPOTXN_RETURN_IF_ERROR(
          txn.UpdateRef(id, {.name = Branch("back"), .value = refs::RefValue::Absent()}));
    }
    return txn.UnlinkAlternate(fork, id_);
  };
  ASSERT_THAT(world_.Do(drop_and_unlink), IsOk());
  RepackWithGrace(id_);
  RepackWithGrace(fork);
  EXPECT_TRUE(Exists(4));
  EXPECT_TRUE(Exists(4, "fork"));
  ExpectSoundAtRest({fork});
}

TEST_P(DataSafetyTest, TheParentsOfAPoolsShallowCommitAreNotLeftToASecondPool) {
  const RepositoryId pool = world_.Create("pool");
  const RepositoryId fork = Fork(id_, "fork");
  const std::string boundary = commits_[7] + "\n";
  git().Run("git clone -q --depth=1 file://$PWD/work part");
  ASSERT_THAT(Put(pool, "shallow", boundary), IsOk());
  ASSERT_THAT(store().Materialize(), IsOk());
  ASSERT_THAT(world_.Push("part", "main", "pool", "refs/heads/main"), IsOk());
  Push(6, "refs/heads/topic", 2);
  const auto link = [&](Transaction& txn) { return txn.LinkAlternate(fork, pool); };
  EXPECT_THAT(world_.Do(link), StatusIs(StatusCode::kFailedPrecondition));
  ASSERT_THAT(Put(fork, "shallow", boundary), IsOk());
  ASSERT_THAT(world_.Do(link), IsOk());
  EXPECT_THAT(Remove(fork, "shallow"), StatusIs(StatusCode::kFailedPrecondition));

  Push(6, "refs/heads/main", 5, "fork");
  ASSERT_THAT(Remove(fork, "shallow"), IsOk());
  ASSERT_THAT(SetRef(fork, "refs/heads/main", refs::RefValue::Object(Oid(7))), IsOk());
  ASSERT_THAT(TryRepack(fork), IsOk());
  DeleteRef("refs/heads/topic");
  RepackNow();
  EXPECT_TRUE(Exists(6, "fork"));
  ExpectSoundAtRest({fork, pool});
}

TEST_P(DataSafetyTest, AnUnlinkKeepsTheParentsOfAShallowCommitForItsBorrowers) {
  const RepositoryId middle = Fork(id_, "middle");
  Push(3, "refs/heads/main", 2, "middle");
  const RepositoryId leaf = Fork(middle, "leaf");
  ASSERT_THAT(Put(middle, "shallow", commits_[3] + "\n"), IsOk());
  ASSERT_THAT(store().Materialize(), IsOk());
  ASSERT_THAT(world_.Do([&](Transaction& txn) { return txn.UnlinkAlternate(middle, id_); }),
              IsOk());
  EXPECT_TRUE(Exists(0, "leaf"));
  ExpectSoundAtRest({middle, leaf});
}

// The loose file of main and packed-refs of out.git, concatenated.
std::string ReleasedMain(World& world) {
  const auto out = storage::StorePath::Literal("out.git");
  return storage::ReadFile(world.fs(), out / "refs/heads/main").value_or("") +
         storage::ReadFile(world.fs(), out / "packed-refs").value_or("");
}

TEST(ReleaseSafetyTest, RefsPackedJustBeforeTheReleaseSurviveAPowerLoss) {
  World world;
  FaultFileSystem faulty(&world.fs());
  ASSERT_THAT(world.OpenOn(&faulty, World::Options()), IsOk());
  const RepositoryId id = world.Create("r");
  EXPECT_THAT(world.Set(id, Branch("main"), World::At(1)).status, IsOk());
  bool is_packed = false;
  std::unique_ptr<repotxn::testing::MemoryFileSystem> crashed;
  faulty.SetWatcher([&](FileOperation operation, const storage::StorePath& path) {
    if (!is_packed && absl::StartsWith(path.Name(), "release-")) {
      HousekeepingRun run;
      run.tasks = {HousekeepingTask::kPackRefs};
      EXPECT_THAT(world.store().RunHousekeeping(GitStore::Path("r"), run), IsOk());
      is_packed = true;
    } else if (is_packed && crashed == nullptr && operation == FileOperation::kSyncAll) {
      crashed = world.fs().CrashClone({CrashSurvival::kNothing, 0, 0});
    }
  });
  EXPECT_THAT(world.store().Unadopt(id, "out.git"), IsOk());
  world.Drop();
  ASSERT_NE(crashed, nullptr);
  // The removal of the loose file reached the disk, and the rename of packed-refs did not.
  ASSERT_THAT(crashed->Remove(layout::RepositoryDirectory(id) / "refs/heads/main"), IsOk());
  world.owned_fs().swap(crashed);
  ASSERT_THAT(world.Open(), IsOk());
  EXPECT_THAT(ReleasedMain(world), ::testing::HasSubstr(World::At(1).oid().ToHex()));
}

TEST(ReleaseSafetyTest, AFollowerReleasesAllCommittedRefs) {
  for (const bool is_deferred : {false, true}) {
    for (const bool is_killed : {false, true}) {
      SCOPED_TRACE(absl::StrCat("deferred ", is_deferred, ", killed ", is_killed));
      repotxn::testing::Replicas nodes(2);
      ASSERT_THAT(nodes.Found(), IsOk());
      const RepositoryId id = nodes.Create(0, "r");
      Store& owner = nodes.world(0).store();
      World& follower = nodes.world(1);
      ASSERT_THAT(follower.store().Checkpoint(), IsOk());
      const auto push = [&](Transaction& txn) -> absl::Status {
        REPOTXN_RETURN_IF_ERROR(txn.UpdateRef(id, {.name = Branch("main"), .value = World::At(1)}));
        REPOTXN_ASSIGN_OR_RETURN(
            auto staging, owner.StageObjects(txn.id(), GitStore::Path("r"), ObjectFormat::kSha1));
        REPOTXN_RETURN_IF_ERROR(dynamic_cast<StagedObjects&>(*staging).StageIndexedPack(
            "pack-" + std::string(40, 'a'), "pack", "index", "reverse"));
        return txn.AddPack(id, staging);
      };
      ASSERT_THAT(owner.Run({}, push).status, IsOk());
      ASSERT_THAT(owner.Unadopt(id, "out.git"), IsOk());
      if (is_deferred) {
        nodes.faulty(1).AddRule({.path_suffix = "refs/heads/main",
                                 .status = storage::ErrnoStatus(EIO, "rename"),
                                 .is_sticky = true});
      }
      ASSERT_THAT(nodes.Follow(1), IsOk());
      ASSERT_THAT(follower.store().Materialize(), IsOk());
      EXPECT_EQ(ReleasedMain(follower).empty(), is_deferred);
      nodes.faulty(1).ClearRules();
      if (is_killed) {
        nodes.Crash(1, {CrashSurvival::kEverything, 0, 0});
        ASSERT_THAT(nodes.Open(1), IsOk());
        ASSERT_THAT(nodes.Follow(1), IsOk());
      }
      EXPECT_THAT(follower.store().Checkpoint(), IsOk());
      EXPECT_EQ(ReleasedMain(follower), World::At(1).oid().ToHex() + "\n");
      EXPECT_THAT(follower.fs().Stat(storage::StorePath::Literal("out.git/HEAD")), IsOk());
    }
  }
}

TEST(ConfiguredGraceTest, KeepsEverythingWhenInDoubt) {
  using objects::ConfiguredGrace;
  EXPECT_EQ(ConfiguredGrace("[gc \"x\"]pruneExpire=never"), absl::ZeroDuration());
  EXPECT_EQ(ConfiguredGrace("[gc]pruneExpire=never\npruneExpire=now"), absl::ZeroDuration());
  EXPECT_EQ(ConfiguredGrace("[gc]pruneExpire=90.days.ago"), absl::Hours(90 * 24));
  for (const char* text : {"[gc]pruneExpire=last Tuesday", "[extensions]preciousObjects", "[gc"}) {
    EXPECT_EQ(ConfiguredGrace(text), absl::InfiniteDuration()) << text;
  }
}

}  // namespace
}  // namespace repotxn::txn
