// Small merges go on in the middle of a long job, which then commits and loses no object.
#include <atomic>
#include <functional>
#include <memory>
#include <string>
#include <thread>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "storage/posix_file_system.h"
#include "tests/runner/labels.h"
#include "tests/support/fault_file_system.h"
#include "tests/support/prune_all.h"
#include "tests/txn/git_store.h"
#include "txn/commit/pack_jobs.h"
#include "txn/repository_objects.h"

REPOTXN_LABEL("*", kThreads);

namespace repotxn::txn {
namespace {

using repotxn::testing::GitStore;
using repotxn::testing::IsOk;

class ConcurrentJobsTest : public ::testing::Test {
 protected:
  ConcurrentJobsTest()
      : id_(world_.Create("r")),
        disk_(storage::OpenPosixFileSystem(world_.git().path() + "/store").value()),
        fs_(disk_.get()) {
    std::string history;
    for (int n = 1; n <= 40; ++n) {
      absl::StrAppend(&history, "commit refs/heads/main\ncommitter a <a@example.org> ", n,
                      " +0000\ndata 0\n");
    }
    Import(history);
    Reopen(GitStore::Options());
  }
  void TearDown() override {
    world_.Close();
    EXPECT_EQ(world_.Fsck(id_), "");
  }
  void Import(const std::string& history) {
    world_.git().Write("history", history);
    world_.git().Run("git init -q --bare source && git -C source fast-import --quiet <history");
  }
  void Reopen(const StoreOptions& options) {
    world_.Close();
    world_.OpenOn(&fs_, nullptr, options);
  }
  void Push(int count, const std::string& ref = "refs/heads/main") {
    for (; count > 0; --count, ++pushed_) {
      const std::string known = pushed_ == 0 ? "" : absl::StrCat("^main~", 40 - pushed_);
      ASSERT_THAT(world_.Push("source", absl::StrCat("main~", 39 - pushed_), "r", ref, known),
                  IsOk());
    }
  }
  TaskResult Do(HousekeepingTask task) {
    HousekeepingRun run{.tasks = {task}, .allows_failure = true};
    if (task == HousekeepingTask::kRepack) run.grace = absl::ZeroDuration();
    return world_.store().RunHousekeeping(GitStore::Path("r"), run).value().at(0);
  }
  // Calls `step` when a job first writes a file whose path ends in `suffix`.
  void During(const std::string& suffix, const std::function<void()>& step) {
    fs_.SetWatcher(
        [this, suffix, step](testing::FileOperation operation, const storage::StorePath& path) {
          if (operation == testing::FileOperation::kOpenForWrite &&
              absl::EndsWith(path.text(), suffix) && ++attempts_ == 1)
            step();
        });
  }
  void ExpectMergeBeside(HousekeepingTask task, const std::string& suffix) {
    Push(3);
    During(suffix, [this] {
      Push(33);
      EXPECT_EQ(Do(HousekeepingTask::kMergePacks).merge.packs_merged, 33);
      for (int round = 0; round < 2; ++round)
        EXPECT_THAT(world_.store().RunBackgroundWork(), IsOk());
      EXPECT_EQ(world_.store().Metrics().packs_condemned, 0);
    });
    EXPECT_EQ(Do(task).outcome(), TaskOutcome::kDone);
    EXPECT_EQ(attempts_, 1);
  }

  GitStore world_;
  RepositoryId id_;
  std::unique_ptr<storage::FileSystem> disk_;
  testing::FaultFileSystem fs_;
  int pushed_ = 0;
  std::atomic<int> attempts_{0};
};

TEST_F(ConcurrentJobsTest, AMergeFreesItsPacksDuringARepack) {
  ExpectMergeBeside(HousekeepingTask::kRepack, "packed-objects");
}

TEST_F(ConcurrentJobsTest, AMergeFreesItsPacksDuringAnIndexWrite) {
  ExpectMergeBeside(HousekeepingTask::kIndexes, "multi-pack-index");
}

TEST_F(ConcurrentJobsTest, APruneKeepsWhatAPackNeedsThatWasMergedAway) {
  Push(2);
  Push(1, "refs/heads/topic");
  EXPECT_THAT(world_.Do([this](Transaction& txn) {
    return txn.UpdateRef(id_, {.name = refs::RefName::Literal("refs/heads/topic"),
                               .value = refs::RefValue::Absent()});
  }),
              IsOk());
  During("packed-objects", [&] {
    Push(33);
    EXPECT_EQ(Do(HousekeepingTask::kMergePacks).merge.packs_merged, 33);
    for (int round = 0; round < 2; ++round) EXPECT_THAT(world_.store().RunBackgroundWork(), IsOk());
  });
  const TaskResult result = Do(HousekeepingTask::kRepack);
  EXPECT_THAT(result.status, IsOk());
  EXPECT_EQ(result.repack.removed, 0);
  EXPECT_GE(attempts_, 2);
}

TEST_F(ConcurrentJobsTest, TheConflictCheckDecidesAgainstAMergeThatReservesNothing) {
  Push(33);
  During("packed-objects", [this] {
    EXPECT_THAT(
        world_.Do([this](Transaction& txn) { return txn.MergePacks(id_, {.all = true}).status(); }),
        IsOk());
    for (int round = 0; round < 2; ++round) EXPECT_THAT(world_.store().RunBackgroundWork(), IsOk());
  });
  const TaskResult result = Do(HousekeepingTask::kRepack);
  EXPECT_THAT(result.status, IsOk());
  EXPECT_EQ(result.repack.packs_before, 1);
}

TEST_F(ConcurrentJobsTest, PacksAreMergedWhileTheOnlyWorkerIsBusy) {
  StoreOptions options = GitStore::Options();
  options.background_thread = true;
  options.packs_added_max = 3;
  Reopen(options);
  During("multi-pack-index", [this] {
    while (attempts_ == 1) std::this_thread::yield();
  });
  Push(3);
  while (attempts_ == 0) std::this_thread::yield();
  const int64_t before = world_.store().Metrics().pack_merges;
  Push(12);
  while (world_.store().Metrics().pack_merges == before) std::this_thread::yield();
  EXPECT_EQ(attempts_++, 1);
}

TEST_F(ConcurrentJobsTest, ACallerWaitsForTheSameTaskInTheBackground) {
  StoreOptions options = GitStore::Options();
  options.background_thread = true;
  options.packs_added_max = 3;
  Reopen(options);
  During("multi-pack-index", [this] {
    while (attempts_ == 1) std::this_thread::yield();
  });
  Push(3);
  while (attempts_ == 0) std::this_thread::yield();
  HousekeepingRun run{.tasks = {HousekeepingTask::kIndexes},
                      .deadline = absl::Now() + absl::Milliseconds(20),
                      .allows_failure = true};
  const auto ask = [&] { return world_.store().RunHousekeeping(GitStore::Path("r"), run)->at(0); };
  EXPECT_EQ(ask().status.code(), absl::StatusCode::kDeadlineExceeded);
  run.deadline = absl::InfiniteFuture();
  ++attempts_;
  EXPECT_THAT(ask().status, IsOk());
}

TEST_F(ConcurrentJobsTest, TheBackgroundLeavesThePacksThatANewNetworkTakes) {
  StoreOptions options = GitStore::Options();
  options.background_thread = true;
  options.packs_added_max = 3;
  Reopen(options);
  Push(2);
  const auto founding = world_.store().Begin({}).value();
  ASSERT_THAT(founding->JoinNetwork(id_), IsOk());
  Push(6);
  while (world_.store().Metrics().pack_merges == 0) std::this_thread::yield();
  EXPECT_THAT(founding->Commit().status, IsOk());
}

TEST_F(ConcurrentJobsTest, APruneDoesNotReadAForkAgainAfterAMergeThere) {
  Push(1);
  RepositoryId fork;
  ASSERT_OK(world_.Do([&](Transaction& txn) -> absl::Status {
    REPOTXN_ASSIGN_OR_RETURN(fork,
                             txn.ForkRepository(id_, GitStore::Path("fork"), {.network = false}));
    REPOTXN_ASSIGN_OR_RETURN(RepositoryObjects* const objects, txn.Objects(id_));
    return objects->WriteBlob("garbage").status();
  }));
  ASSERT_OK(world_.Push("source", "main~2", "fork", "refs/heads/main", "^main~39"));
  const std::string large = world_.git().Run(
      absl::StrCat("cd ", GitStore::Directory(fork), "/objects/pack && printf %s *.pack"));
  ASSERT_OK(world_.Push("source", "main~1", "fork", "refs/heads/main", "^main~2"));
  ASSERT_OK(world_.Push("source", "main", "fork", "refs/heads/main", "^main~1"));
  const auto prune = world_.store().Begin({}).value();
  ASSERT_EQ(prune->RepackObjects(id_, repotxn::testing::PruneAll())->removed, 1);
  const auto merge = world_.store().Begin({}).value();
  ASSERT_EQ(merge->MergePacks(fork, {})->packs_merged, 2);
  ASSERT_OK(merge->Commit().status);

  fs_.AddRule({.operation = testing::FileOperation::kReadAt,
               .path_suffix = large,
               .status = absl::InternalError("the fork was read again")});
  EXPECT_OK(prune->Commit().status);
  fs_.ClearRules();
}

TEST(PackJobTest, OnlyABackgroundJobGivesWayToAClaim) {
  PackJobs jobs;
  PackJob background(&jobs, {}, {PackJob::Scope::kFreePacks, /*is_background=*/true});
  PackJob requested(&jobs, {}, {PackJob::Scope::kFreePacks});
  ASSERT_OK(background.Reserve({"a"}, /*is_long=*/false));
  auto claim = jobs.Claim({}, {"a", "b"});
  EXPECT_TRUE(absl::IsAborted(background.CheckNoneIsClaimed()));
  EXPECT_OK(requested.Reserve({"b"}, /*is_long=*/false));
  claim.reset();
  EXPECT_OK(background.CheckNoneIsClaimed());
}

TEST(PackJobTest, AJobThatWaitsForAllPacksLetsOnlyShortMergesPass) {
  storage::CancellationSource source;
  source.request_stop();
  const storage::WaitLimit at_once{.cancellation = source.get_token()};
  PackJobs jobs;
  PackJob repack(&jobs, {}, {PackJob::Scope::kAllPacks});
  {
    PackJob large(&jobs, {}, {PackJob::Scope::kFreePacks});
    ASSERT_THAT(large.Reserve({"a"}, /*is_long=*/true), IsOk());
    EXPECT_TRUE(absl::IsCancelled(repack.AwaitTurn(at_once)));
    PackJob small(&jobs, {}, {PackJob::Scope::kFreePacks});
    EXPECT_THAT(small.AwaitTurn(at_once), IsOk());
    EXPECT_FALSE(small.MayBeLong());
    EXPECT_TRUE(absl::IsAborted(small.Reserve({"a", "b"}, /*is_long=*/false)));
  }
  EXPECT_THAT(repack.AwaitTurn(at_once), IsOk());
}

}  // namespace
}  // namespace repotxn::txn
