// A restart or a restore repeats no repack, and forgets none that is owed.
#include "services/housekeeping/repack_record.h"

#include <algorithm>
#include <functional>
#include <memory>
#include <string>
#include <utility>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "gtest/gtest.h"
#include "storage/posix_file_system.h"
#include "tests/support/fault_file_system.h"
#include "tests/support/scripted_clock.h"
#include "tests/txn/git_store.h"
#include "txn/backup.h"

namespace repotxn::txn {
namespace {

class RepackRecordTest : public ::testing::TestWithParam<ObjectFormat> {
 protected:
  using GitStore = repotxn::testing::GitStore;
  static constexpr absl::Duration kPastGrace = absl::Hours(15 * 24);

  RepackRecordTest() : world_(GetParam()) {
    world_.git().Run(absl::StrCat(
        "git init -q -b main --object-format=",
        GetParam() == ObjectFormat::kSha1 ? "sha1" : "sha256",
        " work; cd work; for n in 1 2 3; do echo $n >f; git add f; git commit -qm $n; done"));
    Restart();
    id_ = world_.Create("r");
    EXPECT_OK(world_.Push("work", "main~2", "r", "refs/heads/main"));
    EXPECT_OK(world_.Push("work", "main~1", "r", "refs/heads/topic", "^main~2"));
    clock_.Advance(kPastGrace);
    EXPECT_TRUE(IsRepackDue());
    EXPECT_OK(world_.store().RunHousekeeping());
  }
  ~RepackRecordTest() override { world_.Close(); }

  void Open() {
    disk_ = storage::OpenPosixFileSystem(world_.git().path() + "/store").value();
    fs_ = std::make_unique<testing::FaultFileSystem>(disk_.get());
    world_.OpenOn(fs_.get(), &clock_, GitStore::WithoutHistoryObjects());
  }
  void Restart() {
    world_.Close();
    Open();
  }
  bool IsRepackDue() {
    const HousekeepingPlan plan = world_.store().PlanHousekeeping(GitStore::Path("r")).value();
    return std::ranges::contains(plan.needs, HousekeepingTask::kRepack, &TaskNeed::task);
  }
  void DeleteTopic(const RepositoryId& id) {
    EXPECT_OK(world_.Do([&](Transaction& txn) {
      return txn.UpdateRef(id, {.name = refs::RefName::Literal("refs/heads/topic"),
                                .value = refs::RefValue::Absent()});
    }));
  }
  bool Has(const std::string& revision) {
    const ObjectId oid = world_.git().Oid("git -C work rev-parse " + revision);
    return world_.store().Begin({}).value()->ObjectExists(id_, oid).value();
  }
  // Calls `step` once the repack has decided what is reachable.
  void RepackBeside(const std::function<void()>& step) {
    const std::string side =
        world_.git().Oid("git -C work commit-tree -m side main~2^{tree}").ToHex();
    EXPECT_OK(world_.Push("work", side, "r", "refs/heads/side"));
    clock_.Advance(kPastGrace);
    bool has_stepped = false;
    fs_->SetWatcher([&](testing::FileOperation operation, const storage::StorePath& path) {
      if (operation == testing::FileOperation::kOpenForWrite &&
          absl::EndsWith(path.text(), "packed-objects") && !std::exchange(has_stepped, true))
        step();
    });
    EXPECT_OK(world_.store().RunHousekeeping(GitStore::Path("r"), {.all = true}));
    fs_->SetWatcher(nullptr);
    EXPECT_TRUE(has_stepped);
  }
  // The first round finds the garbage, and the second prunes it.
  void RunTwoRoundsBetweenRestarts() {
    for (int round = 0; round < 2; ++round) {
      Restart();
      clock_.Advance(kPastGrace);
      EXPECT_OK(world_.store().RunHousekeeping());
    }
  }

  repotxn::testing::ScriptedClock clock_;
  std::unique_ptr<storage::FileSystem> disk_;
  std::unique_ptr<testing::FaultFileSystem> fs_;
  GitStore world_;
  RepositoryId id_;
};

TEST_P(RepackRecordTest, ARestartRepeatsNoRepack) {
  Restart();
  clock_.Advance(kPastGrace);
  EXPECT_FALSE(IsRepackDue());
}

TEST_P(RepackRecordTest, ARecordFromAWrongClockIsIgnored) {
  clock_.Advance(absl::Hours(365 * 24));
  ASSERT_OK(
      world_.store().RunHousekeeping(GitStore::Path("r"), {.tasks = {HousekeepingTask::kRepack}}));
  world_.Close();
  clock_.SetWallClock(clock_.Now() - absl::Hours(300 * 24));
  Open();
  EXPECT_TRUE(IsRepackDue());
}

TEST_P(RepackRecordTest, ARepackThatChangesNothingIsRemembered) {
  ASSERT_OK(world_.Push("work", "main~1", "r", "refs/heads/main", "^main~1"));
  Restart();
  clock_.Advance(kPastGrace);
  ASSERT_TRUE(IsRepackDue());
  const HousekeepingRun run{.tasks = {HousekeepingTask::kRepack}};
  EXPECT_FALSE(world_.store().RunHousekeeping(GitStore::Path("r"), run)->at(0).did_work);
  Restart();
  clock_.Advance(kPastGrace);
  EXPECT_FALSE(IsRepackDue());
}

TEST_P(RepackRecordTest, ARestoreRepeatsNoRepack) {
  const std::string backups = world_.git().path() + "/backups";
  ASSERT_OK(world_.store().backups()->Create(backups, {}));
  world_.Close();
  world_.git().Run("mv store lost");
  ASSERT_OK(RestoreBackup(backups, world_.git().path() + "/store", {}));
  Open();
  clock_.Advance(kPastGrace);
  EXPECT_FALSE(IsRepackDue());
}

TEST_P(RepackRecordTest, ABranchDeletedBeforeARestartIsPruned) {
  DeleteTopic(id_);
  RunTwoRoundsBetweenRestarts();
  EXPECT_FALSE(Has("main~1"));
  EXPECT_TRUE(Has("main~2"));
  Restart();
  clock_.Advance(kPastGrace);
  EXPECT_FALSE(IsRepackDue());
}

TEST_P(RepackRecordTest, ObjectsOfARefThatCameAndWentArePruned) {
  ASSERT_OK(world_.Push("work", "main", "r", "refs/heads/topic", "^main~1"));
  ASSERT_OK(world_.Push("work", "main~1", "r", "refs/heads/topic", "^main~1"));
  RunTwoRoundsBetweenRestarts();
  EXPECT_FALSE(Has("main"));
  EXPECT_TRUE(Has("main~1"));
}

TEST_P(RepackRecordTest, WhatABorrowerLeavesBehindIsPruned) {
  RepositoryId fork;
  ASSERT_OK(world_.Do([&](Transaction& txn) -> absl::Status {
    REPOTXN_ASSIGN_OR_RETURN(fork,
                             txn.ForkRepository(id_, GitStore::Path("f"), {.network = false}));
    return absl::OkStatus();
  }));
  DeleteTopic(id_);
  RunTwoRoundsBetweenRestarts();
  ASSERT_TRUE(Has("main~1"));
  DeleteTopic(fork);
  RunTwoRoundsBetweenRestarts();
  EXPECT_FALSE(Has("main~1"));
}

TEST_P(RepackRecordTest, ABranchDeletedDuringARepackIsPruned) {
  RepackBeside([this] { DeleteTopic(id_); });
  RunTwoRoundsBetweenRestarts();
  EXPECT_FALSE(Has("main~1"));
}

TEST_P(RepackRecordTest, APackThatCameDuringARepackWithoutARefIsPruned) {
  RepackBeside([this] {
    EXPECT_OK(world_.Push("work", "main~1", "r", "refs/heads/topic", "main ^main~1"));
  });
  ASSERT_TRUE(Has("main"));
  RunTwoRoundsBetweenRestarts();
  EXPECT_FALSE(Has("main"));
}

INSTANTIATE_TEST_SUITE_P(Formats, RepackRecordTest,
                         ::testing::Values(ObjectFormat::kSha1, ObjectFormat::kSha256));

}  // namespace
}  // namespace repotxn::txn
