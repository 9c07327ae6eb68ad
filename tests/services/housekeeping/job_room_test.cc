// A task that cannot fit is put off before it writes, and one that frees space is not.
#include <fstream>
#include <memory>
#include <string>

#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "tests/support/fault_file_system.h"
#include "tests/txn/git_store.h"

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

  void PushTag(size_t bytes) {
    std::string noise(bytes, '\0');
    repotxn::testing::SeededRandom(++tags_).Fill(noise.data(), noise.size());
    std::ofstream(world_.git().path() + "/noise") << noise;
    const ObjectId blob = world_.git().Oid("git -C work hash-object -w ../noise");
    EXPECT_OK(world_.Push("work", blob.ToHex(), "r", absl::StrCat("refs/tags/", tags_)));
  }
  TaskResult Do(HousekeepingTask task) {
    return world_.store()
        .RunHousekeeping(GitStore::Path("r"), {.tasks = {task}, .grace = absl::ZeroDuration()})
        ->at(0);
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

  ASSERT_OK(world_.Do([this](Transaction& txn) {
    return txn.UpdateRef(
        id_, {.name = refs::RefName::Literal("refs/tags/1"), .value = refs::RefValue::Absent()});
  }));
  EXPECT_EQ(Do(HousekeepingTask::kRepack).repack.removed, 1);
}

TEST_F(JobRoomTest, SmallPacksAreMergedWhileLargeOnesWait) {
  EXPECT_EQ(Do(HousekeepingTask::kMergePacks).merge.packs_merged, 2);
  EXPECT_EQ(Do(HousekeepingTask::kMergePacks).outcome(), TaskOutcome::kStoodInTheWay);
  fs_.SetFreeBytes(11 << 20);
  EXPECT_EQ(Do(HousekeepingTask::kMergePacks).merge.packs_merged, 3);
}

}  // namespace
}  // namespace repotxn::txn
