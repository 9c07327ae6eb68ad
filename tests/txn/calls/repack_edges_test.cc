// Goal: what removals of objects, histories that are cut, the empty tree and restarts do to each other. Each test was a fault once:
// an acknowledged ref that lost its objects, a repack that failed for ever, a plan that forgot. Judged by stock Git at rest.
#include <functional>
#include <memory>
#include <string>
#include <thread>
#include <vector>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "objects/object_type.h"
#include "storage/posix_file_system.h"
#include "tests/runner/labels.h"
#include "tests/support/fault_file_system.h"
#include "tests/txn/repack_world.h"

REPOTXN_LABEL("*", kThreads);
REPOTXN_LABEL("*/[Ss]ha1", kSlow | kNoSanitizer);
REPOTXN_LABEL("*/Sha1", kSlow | kNoSanitizer);

namespace repotxn::txn {
namespace {

using repotxn::testing::FaultFileSystem;
using repotxn::testing::FileOperation;
using repotxn::testing::GitStore;
using repotxn::testing::IsOk;
using repotxn::testing::RepackWorld;
using repotxn::testing::StatusIs;

class RepackEdgesTest : public RepackWorld {
 protected:
  // A repository whose history is cut at c5.
  RepositoryId Shallow(const std::string& path) {
    const RepositoryId id = world_.Create(path);
    EXPECT_THAT(world_.Do([&](Transaction& txn) { return txn.PutFile(id, "shallow", {.content = commits_[5] + "\n"}); }), IsOk());
    EXPECT_THAT(store().Materialize(), IsOk());
    git().Run("git -C work branch -f at5 " + commits_[5] + " && rm -rf part && git clone -q --depth=1 -b at5 --no-local file://$PWD/work part");
    EXPECT_THAT(world_.Push("part", commits_[5], path, "refs/heads/main"), IsOk());
    return id;
  }
  // A commit on c2 whose tree is the empty one, which is written into `work`.
  std::string CommitOfEmptyTree(const std::string& message) {
    return git().Line("cd work && git commit-tree -m " + message + " -p " + commits_[2] + " $(git hash-object -w -t tree /dev/null)");
  }
  std::string Plan() {
    const auto plan = store().PlanHousekeeping(GitStore::Path("r"));
    EXPECT_THAT(plan, IsOk());
    std::string needs;
    for (const auto& need : plan->needs) absl::StrAppend(&needs, HousekeepingTaskName(need.task), ";");
    return needs;
  }
  // The store as `watched` shows it.
  void OpenWatched() {
    world_.Close();
    auto disk = storage::OpenPosixFileSystem(git().path() + "/store");
    ASSERT_THAT(disk, IsOk());
    disk_ = *std::move(disk);
    watched_ = std::make_unique<FaultFileSystem>(disk_.get());
    world_.OpenOn(watched_.get());
  }
  // Does `work` once, in a thread of its own, before the first operation that `is_it` takes for its moment.
  void InterruptAt(std::function<bool(FileOperation, absl::string_view)> is_it, std::function<void()> work) {
    watched_->SetWatcher([this, is_it, work](FileOperation operation, const storage::StorePath& path) {
      if (has_interrupted_ || !is_it(operation, path.text())) return;
      has_interrupted_ = true;
      std::thread(work).join();
    });
  }

  std::unique_ptr<storage::FileSystem> disk_;
  std::unique_ptr<FaultFileSystem> watched_;
  bool has_interrupted_ = false;
};
TEST_P(RepackEdgesTest, PrunesNothingWhileARefIsLost) {
  Push(4, "refs/heads/topic", 2);
  world_.Close();
  git().Run("rm store/repositories/r.git/refs/heads/topic");
  world_.Open();
  EXPECT_THAT(TryRepack(id_), StatusIs(absl::StatusCode::kDataLoss));
  ASSERT_THAT(store().CheckFiles(id_, /*accept=*/true), IsOk());
  ASSERT_THAT(SetRef(id_, "refs/heads/topic", refs::RefValue::Object(Oid(4))), IsOk());
  DeleteRef("refs/heads/topic");
  ASSERT_OK_AND_ASSIGN(const Repack repack, TryRepack(id_));
  EXPECT_GT(repack.removed, 0);
}

INSTANTIATE_TEST_SUITE_P(BothFormats, RepackEdgesTest, ::testing::Values(ObjectFormat::kSha1, ObjectFormat::kSha256),
                         [](const auto& parameter) { return parameter.param == ObjectFormat::kSha1 ? "Sha1" : "Sha256"; });

// Borrowers that come while objects are removed, and whose refs nobody has changed since the store was opened.
TEST_P(RepackEdgesTest, TheRefsOfABorrowerThatComesAreLookedAtThoughNobodyHasChangedThem) {
  LeaveBehind();
  const RepositoryId twin = world_.Create("t");
  Push(4, "refs/heads/main", -1, "t");
  const RepositoryId member = Fork(twin, "m");
  world_.Close();
  world_.Open();
  auto repack = StageRepack(id_);
  ASSERT_THAT(world_.Do([&](Transaction& txn) { return txn.LinkAlternate(member, id_); }), IsOk());
  ASSERT_THAT(world_.Do([&](Transaction& txn) { return txn.UnlinkAlternate(member, twin); }), IsOk());
  EXPECT_FALSE(repack->Commit().committed());
  repack.reset();
  EXPECT_TRUE(Exists(4, "m"));
  ExpectSoundAtRest({member});
}

TEST_P(RepackEdgesTest, ABorrowerThatIsPurgedMeanwhileIsNoLongerWatched) {
  LeaveBehind();
  const RepositoryId fork = Fork(id_, "fork");
  const auto repack = StageRepack(id_);
  ASSERT_THAT(world_.Do([&](Transaction& txn) { return txn.DeleteRepository(fork); }), IsOk());
  ASSERT_THAT(store().PurgeRepository(fork), IsOk());
  // The store then drops what it kept in memory of the fork.
  ASSERT_THAT(store().Checkpoint(), IsOk());
  ASSERT_THAT(store().RunBackgroundWork(), IsOk());
  EXPECT_THAT(repack->Commit().status, IsOk());
  EXPECT_FALSE(Exists(4));
  ExpectSoundAtRest();
}

TEST_P(RepackEdgesTest, TheRefsOfABorrowerThatIsAdoptedAreLookedAt) {
  LeaveBehind();
  ASSERT_THAT(store().Materialize(), IsOk());
  const std::string pool = GitStore::Directory(id_);
  git().Run("git clone -q --bare --shared " + pool + " store/one.git && cd store/one.git && echo ../../" + pool.substr(6) +
            "/objects > objects/info/alternates && git config --remove-section remote.origin && git update-ref refs/heads/old " +
            commits_[4]);
  auto repack = StageRepack(id_);
  const auto adopted = store().Adopt("one.git", GitStore::Path("one"), {.lock_age_min = absl::ZeroDuration()});
  ASSERT_THAT(adopted, IsOk());
  EXPECT_FALSE(repack->Commit().committed());
  repack.reset();
  EXPECT_TRUE(Exists(4, "one"));
  ExpectSoundAtRest({adopted->id});
}

// Everything is reached all along, but through a tip that the borrowed repository has too, without its parents.
TEST_P(RepackEdgesTest, NothingOfAWholeRepositoryGoesThatBorrowsFromAShallowOne) {
  const RepositoryId shallow = Shallow("s");
  Push(5, "refs/heads/main", 2);
  ASSERT_THAT(world_.Do([&](Transaction& txn) { return txn.LinkAlternate(id_, shallow); }), IsOk());
  const Repack repack = RepackNow();
  EXPECT_EQ(repack.removed, 0);
  EXPECT_EQ(repack.cruft, 0);
  EXPECT_TRUE(Exists(0));
  ExpectSoundAtRest({shallow});
}

TEST_P(RepackEdgesTest, AMemberOfAShallowPoolThatWasDeepenedKeepsItsHistory) {
  const RepositoryId pool = Shallow("s");
  const RepositoryId fork = Fork(pool, "fork");
  ASSERT_THAT(world_.Push("work", commits_[4], "fork", "refs/heads/deep"), IsOk());
  ASSERT_THAT(world_.Do([&](Transaction& txn) { return txn.RemoveFile(fork, "shallow"); }), IsOk());
  ASSERT_THAT(SetRef(fork, "refs/heads/deep", refs::RefValue::Absent()), IsOk());
  const auto repack = TryRepack(fork);
  ASSERT_THAT(repack, IsOk());
  EXPECT_EQ(repack->removed, 0);
  EXPECT_EQ(repack->cruft, 0);
  EXPECT_TRUE(Exists(0, "fork"));
  ExpectSoundAtRest({fork, pool});
}

TEST_P(RepackEdgesTest, AForkAndAPoolOfAShallowRepositoryAreCutWhereItIs) {
  const RepositoryId source = Shallow("s");
  const RepositoryId fork = Fork(source, "fork");
  const RepositoryId alone = Shallow("alone");
  const RepositoryId pool = Pool(alone, "pool");
  ASSERT_THAT(store().Materialize(), IsOk());
  EXPECT_EQ(git().Line("git clone -q --no-local file://$PWD/" + GitStore::Directory(fork) + " clone && git -C clone rev-list --count HEAD"), "1");
  EXPECT_THAT(TryRepack(pool), IsOk());
  EXPECT_THAT(TryRepack(alone), IsOk());
  ExpectSoundAtRest({source, fork, alone, pool});
}

// The pool's copy expires, and nothing keeps it there.
TEST_P(RepackEdgesTest, WhatWasLeftBehindTodayHasItsGraceThoughThePoolHasHadItForLong) {
  LeaveBehind();
  const RepositoryId fork = Fork(id_, "fork");
  ASSERT_THAT(store().Materialize(), IsOk());
  Push(4, "refs/heads/topic", 2, "fork");
  ASSERT_THAT(SetRef(fork, "refs/heads/topic", refs::RefValue::Absent()), IsOk());
  const absl::Time cut_off = absl::Now() - absl::Hours(24 * 14);
  const auto member = TryRepack(fork, cut_off);
  ASSERT_THAT(member, IsOk());
  EXPECT_EQ(member->cruft, 8);
  EXPECT_EQ(TryRepack(id_)->removed, 8);
  EXPECT_TRUE(Exists(4, "fork"));
  // What is reached is given up at once, whatever its age.
  ASSERT_THAT(SetRef(id_, "refs/heads/kept", refs::RefValue::Object(Oid(2))), IsOk());
  Push(3, "refs/heads/next", 2);
  Push(3, "refs/heads/next", 2, "fork");
  const auto again = TryRepack(fork, cut_off);
  ASSERT_THAT(again, IsOk());
  EXPECT_GE(again->borrowed, 4);
  ExpectSoundAtRest({fork});
}

TEST_P(RepackEdgesTest, APlanRemembersARepackOverARestart) {
  Push(4, "refs/heads/main", 2);
  RepackNow();
  ASSERT_THAT(SetRef(id_, "refs/heads/main", refs::RefValue::Object(Oid(2))), IsOk());
  ASSERT_THAT(store().Materialize(), IsOk());
  git().Run("touch -d '40 days ago' " + GitStore::Directory(id_) + "/objects/pack/*");
  EXPECT_TRUE(absl::StrContains(Plan(), "repack"));
  world_.Close();
  world_.Open();
  EXPECT_TRUE(absl::StrContains(Plan(), "repack"));
  HousekeepingRun run;
  run.tasks = {HousekeepingTask::kRepack};
  run.grace = absl::ZeroDuration();
  ASSERT_THAT(store().RunHousekeeping(GitStore::Path("r"), run), IsOk());
  EXPECT_FALSE(Exists(4));
  git().Run("touch -d '40 days ago' " + GitStore::Directory(id_) + "/objects/pack/*");
  EXPECT_FALSE(absl::StrContains(Plan(), "repack"));
}

TEST_P(RepackEdgesTest, ARefOnTheEmptyTreeNeedsNoObject) {
  ASSERT_THAT(SetRef(id_, "refs/tags/empty", refs::RefValue::Object(objects::EmptyTree(GetParam()))), IsOk());
  EXPECT_THAT(TryRepack(id_), IsOk());
  EXPECT_THAT(world_.Do([&](Transaction& txn) { return txn.WriteDerivedIndexes(id_).status(); }), IsOk());
  DeleteRef("refs/tags/empty");  // of which stock Git thinks otherwise
  ExpectSoundAtRest();
}

// Everybody can read it, but Git's own check wants the object.
TEST_P(RepackEdgesTest, TheEmptyTreeIsGivenUpOnlyToAPoolThatHasIt) {
  const RepositoryId fork = Fork(id_, "fork");
  ASSERT_THAT(world_.Push("work", CommitOfEmptyTree("empty"), "fork", "refs/heads/e", "^" + commits_[2]), IsOk());
  EXPECT_THAT(TryRepack(fork), IsOk());
  ExpectSoundAtRest({fork});
}

TEST_P(RepackEdgesTest, TheEmptyTreeIsBroughtInWhenAMemberLeaves) {
  ASSERT_THAT(world_.Push("work", CommitOfEmptyTree("empty"), "r", "refs/heads/e", "^" + commits_[2]), IsOk());
  const RepositoryId fork = Fork(id_, "fork");
  EXPECT_THAT(world_.Do([&](Transaction& txn) { return txn.UnlinkAlternate(fork, id_); }), IsOk());
  ExpectSoundAtRest({fork});
}

TEST_P(RepackEdgesTest, TheEmptyTreeOfAPoolStaysWhileAMemberNamesIt) {
  const std::string commit = CommitOfEmptyTree("empty");
  ASSERT_THAT(world_.Push("work", commit, "r", "refs/heads/e", "^" + commits_[2]), IsOk());
  const RepositoryId fork = Fork(id_, "fork");
  ASSERT_THAT(world_.Push("work", CommitOfEmptyTree("second"), "fork", "refs/heads/f", "^" + commit), IsOk());
  ASSERT_THAT(SetRef(fork, "refs/heads/e", refs::RefValue::Absent()), IsOk());
  DeleteRef("refs/heads/e");
  EXPECT_THAT(TryRepack(id_), IsOk());
  ExpectSoundAtRest({fork});
}

// Listed to be unlinked, added again, read, and removed again: the reader still has it, and who adds it once more keeps it.
TEST_P(RepackEdgesTest, APackThatIsRemovedAgainWhileOthersAreUnlinkedStaysForItsReaders) {
  const RepositoryId other = world_.Create("a/other");
  OpenWatched();
  Push(2, "refs/heads/main", -1, "a/other");
  Push(4, "refs/heads/topic", 2, "a/other");
  ASSERT_THAT(world_.Do([&](Transaction& txn) { return txn.MergePacks(other, {.all = true}).status(); }), IsOk());
  LeaveBehind();
  EXPECT_EQ(RepackNow().removed, 8);
  ASSERT_THAT(store().Materialize(), IsOk());
  std::shared_ptr<const SnapshotDirectory> fetch;
  InterruptAt(
      [&](FileOperation operation, absl::string_view path) {
        return operation == FileOperation::kRemove && absl::StrContains(path, other.ToHex()) && absl::StrContains(path, "/pack/");
      },
      [&] {
        Push(4, "refs/heads/topic", 2, "r");
        auto snapshot = store().ReadSnapshot(GitStore::Path("r"));
        ASSERT_THAT(snapshot, IsOk());
        fetch = *std::move(snapshot);
        DeleteRef("refs/heads/topic");
        EXPECT_EQ(RepackNow().removed, 8);
      });
  EXPECT_THAT(store().RunBackgroundWork(), IsOk());
  watched_->SetWatcher({});
  ASSERT_TRUE(has_interrupted_);
  EXPECT_EQ(git().Line("git --git-dir=" + fetch->absolute_path() + " cat-file -t " + commits_[4]), "commit");
  fetch.reset();
  Push(4, "refs/heads/topic", 2);
  world_.Close();
  EXPECT_EQ(world_.Fsck(id_), "");
  world_.Open();
  EXPECT_TRUE(Exists(4));
  ExpectSoundAtRest({other});
}

// After a power cut a file must not be there without the row that says that nobody may be answered from it.
TEST_P(RepackEdgesTest, UnlinkedPacksAreGoneForGoodBeforeTheirRowsAre) {
  OpenWatched();
  LeaveBehind();
  EXPECT_EQ(RepackNow().removed, 8);
  std::vector<std::string> seen;
  watched_->SetWatcher([&](FileOperation operation, const storage::StorePath& path) {
    if (operation == FileOperation::kRemove && absl::EndsWith(path.text(), ".pack")) seen.push_back("unlinked");
    const bool is_synced = operation == FileOperation::kSyncDirectory && absl::EndsWith(path.text(), "objects/pack");
    if (is_synced && !seen.empty()) seen.push_back(absl::StrCat("synced, waiting: ", store().Metrics().packs_condemned));
  });
  EXPECT_THAT(store().RunBackgroundWork(), IsOk());
  watched_->SetWatcher({});
  EXPECT_THAT(seen, ::testing::ElementsAre("unlinked", "synced, waiting: 1"));
  EXPECT_EQ(store().Metrics().packs_condemned, 0);
  ExpectSoundAtRest();
}

// The Git child that is to begin then is ended with it; and the task can simply be run again.
TEST_P(RepackEdgesTest, ATaskIsCalledOffWithItsChildWhenHousekeepingStops) {
  LeaveBehind();
  Push(3, "refs/heads/next", 2);  // With two live packs, Git has one to write.
  OpenWatched();
  InterruptAt([](FileOperation, absl::string_view path) { return absl::StrContains(path, "packed-objects"); },
              [&] { store().StopHousekeeping(); });
  HousekeepingRun run;
  run.tasks = {HousekeepingTask::kRepack};
  run.grace = absl::ZeroDuration();
  run.allows_failure = true;
  const auto results = store().RunHousekeeping(GitStore::Path("r"), run);
  watched_->SetWatcher({});
  ASSERT_TRUE(has_interrupted_);
  ASSERT_THAT(results, IsOk());
  EXPECT_THAT(results->front().status, StatusIs(absl::StatusCode::kCancelled));
  EXPECT_EQ(results->front().outcome(), TaskOutcome::kStoodInTheWay);
  EXPECT_TRUE(Exists(4));
  world_.Close();
  world_.Open();
  EXPECT_EQ(RepackNow().removed, 4);
  ExpectSoundAtRest();
}

TEST_P(RepackEdgesTest, IndexesAreWrittenBesideAMergeThatTakesLooseObjects) {
  git().Run("cp -r work/.git store/loose.git && cd store/loose.git && git config core.bare true && rm -f index COMMIT_EDITMSG");
  const auto adopted = store().Adopt("loose.git", GitStore::Path("loose"), {.lock_age_min = absl::ZeroDuration()});
  ASSERT_THAT(adopted, IsOk());
  OpenWatched();
  InterruptAt([](FileOperation operation, absl::string_view) { return operation == FileOperation::kSymlink; },
              [&] {
                HousekeepingRun merge;
                merge.tasks = {HousekeepingTask::kMergePacks};
                EXPECT_THAT(store().RunHousekeeping(GitStore::Path("loose"), merge), IsOk());
              });
  HousekeepingRun run;
  run.tasks = {HousekeepingTask::kIndexes};
  const auto results = store().RunHousekeeping(GitStore::Path("loose"), run);
  watched_->SetWatcher({});
  ASSERT_TRUE(has_interrupted_);
  ASSERT_THAT(results, IsOk());
  EXPECT_THAT(results->front().status, IsOk());
  ExpectSoundAtRest({adopted->id});
}

}  // namespace
}  // namespace repotxn::txn
