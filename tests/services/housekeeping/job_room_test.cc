// A task that cannot fit is put off before it writes, and one that frees space is not.
#include <fstream>
#include <memory>
#include <string>

#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "storage/base/errno_status.h"
#include "tests/support/fault_file_system.h"
#include "tests/txn/git_store.h"
#include "txn/activity.h"
#include "txn/format/layout.h"

namespace repotxn::txn {
namespace {

class JobRoomTest : public ::testing::Test {
 protected:
  using GitStore = repotxn::testing::GitStore;

  JobRoomTest()
      : id_(world_.Create("r")),
        disk_(storage::OpenPosixFileSystem(world_.git().path() + "/store").value()),
        fs_(disk_.get()) {
    world_.Close();
    StoreOptions options = GitStore::Options();
    options.reserve_bytes = 4096;
    world_.OpenOn(&fs_, nullptr, options);
    world_.git().Run("git init -q work && git -C work config core.compression 0");
    for (const size_t bytes : {4U << 20, 4U << 20, 10U, 10U}) PushTag(bytes);
    fs_.SetFreeBytes(6 << 20);
  }
  void TearDown() override { world_.Close(); }

  // Tags with the same `seed` differ only in their length.
  void PushTag(size_t bytes, uint64_t seed = 0) {
    ++tags_;
    std::string noise(bytes, '\0');
    repotxn::testing::SeededRandom(seed != 0 ? seed : tags_).Fill(noise.data(), noise.size());
    std::ofstream(world_.git().path() + "/noise") << noise;
    const ObjectId blob = world_.git().Oid("git -C work hash-object -w ../noise");
    EXPECT_OK(world_.Push("work", blob.ToHex(), "r", absl::StrCat("refs/tags/", tags_)));
  }
  absl::Status SetRef(const std::string& name, const refs::RefValue& value) {
    return world_.Do([&](Transaction& txn) {
      return txn.UpdateRef(id_, {.name = *refs::RefName::Parse(name), .value = value});
    });
  }
  void DeleteTag(int number) {
    ASSERT_OK(SetRef(absl::StrCat("refs/tags/", number), refs::RefValue::Absent()));
  }
  void FillTheDisk() {
    fs_.SetFreeBytes(0);
    ASSERT_TRUE(storage::IsOutOfSpace(world_.store().Readiness()));
  }
  std::string Warning() {
    for (const HealthReason& reason : CheckHealth(world_.store())) {
      if (reason.code == "housekeeping_put_off") return reason.message;
    }
    return "";
  }
  TaskResult Do(HousekeepingTask task, absl::Duration grace = absl::ZeroDuration()) {
    HousekeepingRun run{.tasks = {task}, .allows_failure = true};
    if (task == HousekeepingTask::kRepack) run.grace = grace;
    return world_.store().RunHousekeeping(GitStore::Path("r"), run).value().at(0);
  }

  GitStore world_;
  RepositoryId id_;
  std::unique_ptr<storage::FileSystem> disk_;
  repotxn::testing::FaultFileSystem fs_;
  uint64_t tags_ = 0;
};

TEST_F(JobRoomTest, ARepackNeedsRoomOnlyForWhatItKeeps) {
  const TaskResult refused = Do(HousekeepingTask::kRepack);
  EXPECT_EQ(refused.outcome(), TaskOutcome::kStoodInTheWay);
  EXPECT_EQ(refused.status.message(),
            "the task is put off: it needs 11 MiB of free disk space, and there are 6 MiB");
  EXPECT_THAT(Warning(), ::testing::HasSubstr("repack in r needs 11 MiB"));

  DeleteTag(1);
  EXPECT_EQ(Do(HousekeepingTask::kRepack).repack.removed, 1);
  EXPECT_EQ(Warning(), "");
}

TEST_F(JobRoomTest, APackOfGarbageGoesFromAFullDisk) {
  FillTheDisk();
  DeleteTag(1);
  const TaskResult pruned = Do(HousekeepingTask::kRepack);
  EXPECT_OK(pruned.status);
  EXPECT_EQ(pruned.repack.removed, 1);
  EXPECT_EQ(pruned.repack.packs_after, 3);
}

TEST_F(JobRoomTest, APackThatCannotBeRewrittenHoldsUpOnlyItsOwnGarbage) {
  fs_.SetFreeBytes(100 << 20);
  ASSERT_EQ(Do(HousekeepingTask::kRepack).repack.packs_after, 1);
  PushTag(1 << 20);
  for (const int tag : {3, 5}) DeleteTag(tag);
  FillTheDisk();

  const TaskResult part = Do(HousekeepingTask::kRepack);

  EXPECT_EQ(part.repack.removed, 1);
  EXPECT_EQ(part.status.message(),
            "the task is put off: it needs 11 MiB of free disk space, and there are 0 MiB");
  fs_.SetFreeBytes(11 << 20);
  EXPECT_EQ(Do(HousekeepingTask::kRepack).repack.removed, 1);
}

TEST_F(JobRoomTest, YoungGarbageBeginsToAgeWithoutBeingCopied) {
  for (const int tag : {1, 2}) DeleteTag(tag);
  fs_.SetFreeBytes(2 << 20);
  const TaskResult aged = Do(HousekeepingTask::kRepack, absl::Hours(1));
  EXPECT_OK(aged.status);
  EXPECT_EQ(aged.repack.cruft, 2);
  const auto files = fs_.List(layout::RepositoryDirectory(id_) / "objects/pack").value();
  EXPECT_EQ(
      std::ranges::count_if(files, [](const auto& file) { return file.name.ends_with(".mtimes"); }),
      2);
  EXPECT_EQ(Do(HousekeepingTask::kRepack, absl::Hours(1)).outcome(), TaskOutcome::kNothingToDo);
  EXPECT_EQ(Do(HousekeepingTask::kRepack).repack.removed, 2);
}

TEST_F(JobRoomTest, ARepackThatShrinksIsJudgedByItsResult) {
  for (const int tag : {1, 2}) DeleteTag(tag);
  ASSERT_OK(Do(HousekeepingTask::kRepack).status);
  for (size_t i = 0; i < 8; ++i) PushTag((256U << 10) + i, /*seed=*/99);
  fs_.SetFreeBytes(2 << 20);
  const TaskResult shrunk = Do(HousekeepingTask::kRepack);
  EXPECT_OK(shrunk.status);
  EXPECT_EQ(shrunk.repack.packs_after, 1);
}

TEST_F(JobRoomTest, AFullDiskLetsABranchMoveOnlyBack) {
  world_.git().Run(
      "cd work && git commit -q --allow-empty -m 1 && git commit -q --allow-empty -m 2");
  const auto at = [this](const std::string& name) {
    return refs::RefValue::Object(world_.git().Oid("git -C work rev-parse " + name));
  };
  ASSERT_OK(world_.Push("work", at("HEAD").oid().ToHex(), "r", "refs/heads/main"));
  FillTheDisk();
  EXPECT_OK(SetRef("refs/heads/main", at("HEAD~")));
  EXPECT_TRUE(storage::IsOutOfSpace(SetRef("refs/heads/main", at("HEAD"))));
}

TEST_F(JobRoomTest, TinyPacksAreMergedBesideManyThatDoNotFit) {
  for (int i = 0; i < 4; ++i) PushTag(1 << 20);
  fs_.SetFreeBytes(2 << 20);
  EXPECT_EQ(Do(HousekeepingTask::kMergePacks).merge.packs_merged, 2);
}

TEST_F(JobRoomTest, SmallPacksAreMergedWhileLargeOnesWait) {
  EXPECT_EQ(Do(HousekeepingTask::kMergePacks).merge.packs_merged, 2);
  EXPECT_EQ(Do(HousekeepingTask::kMergePacks).outcome(), TaskOutcome::kStoodInTheWay);
  fs_.SetFreeBytes(11 << 20);
  EXPECT_EQ(Do(HousekeepingTask::kMergePacks).merge.packs_merged, 3);
}

}  // namespace
}  // namespace repotxn::txn
