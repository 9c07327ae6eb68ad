// Ordinary operations must not destroy data or make a repository unreadable to stock Git.
#include <string>

#include "objects/config_rules.h"
#include "objects/repository_skeleton.h"
#include "tests/txn/repack_world.h"
#include "txn/capture.h"
#include "txn/write_snapshot.h"

namespace repotxn::txn {
namespace {

using absl::StatusCode;
using repotxn::testing::GitStore;
using repotxn::testing::IsOk;
using repotxn::testing::StatusIs;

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
    EXPECT_THAT(txn->ForkRepository(id_, path, {}), taken);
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
