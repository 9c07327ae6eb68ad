// Many objects get their indexes soon, however they came, and few wait for the interval.
#include "services/housekeeping/unindexed_objects.h"

#include <algorithm>
#include <memory>
#include <string>
#include <thread>

#include "gtest/gtest.h"
#include "storage/posix_file_system.h"
#include "tests/runner/labels.h"
#include "tests/support/scripted_clock.h"
#include "tests/txn/git_store.h"

REPOTXN_LABEL("*", kThreads);

namespace repotxn::txn {
namespace {

class UnindexedObjectsTest : public ::testing::Test {
 protected:
  using GitStore = repotxn::testing::GitStore;

  // Each of the 800 commits has three objects.
  UnindexedObjectsTest() {
    world_.git().Run(R"sh(git init -q --bare -b main work; cd work
        for n in $(seq 800); do
          printf 'commit refs/heads/main\ncommitter a <a@example.org> %d +0000\ndata 0\n' $n
          printf 'M 644 inline file\ndata <<END\n%d\nEND\n' $n
        done | git fast-import --quiet)sh");
  }
  ~UnindexedObjectsTest() override { world_.Close(); }

  void Reopen(bool has_workers) {
    world_.Close();
    StoreOptions options = GitStore::Options();
    options.background_thread = has_workers;
    disk_ = storage::OpenPosixFileSystem(world_.git().path() + "/store").value();
    world_.OpenOn(disk_.get(), &clock_, options);
  }
  bool AreDue(const char* path = "r") {
    const HousekeepingPlan plan = world_.store().PlanHousekeeping(GitStore::Path(path)).value();
    return std::ranges::contains(plan.needs, HousekeepingTask::kIndexes, &TaskNeed::task);
  }
  void Push(const std::string& revision, const std::string& known = "") {
    ASSERT_OK(world_.Push("work", revision, "r", "refs/heads/main", known));
  }
  void AwaitIndexes() {
    const auto last = [this] {
      const auto status = world_.store().HousekeepingStatus(GitStore::Path("r")).value();
      return status.tasks[static_cast<size_t>(HousekeepingTask::kIndexes)].last;
    };
    while (!last()) std::this_thread::yield();
    EXPECT_TRUE(last()->indexes.has_commit_graph);
    EXPECT_TRUE(last()->indexes.has_bitmap);
    EXPECT_FALSE(AreDue());
  }

  repotxn::testing::ScriptedClock clock_{absl::Now()};
  std::unique_ptr<storage::FileSystem> disk_;
  GitStore world_;
};

TEST_F(UnindexedObjectsTest, IndexesAreDueForEachThousandObjects) {
  Reopen(/*has_workers=*/false);
  world_.Create("r");
  Push("main~467");
  EXPECT_FALSE(AreDue());
  Push("main~466", "^main~467");
  EXPECT_TRUE(AreDue());
  ASSERT_OK(world_.store().RunHousekeeping());
  EXPECT_FALSE(AreDue());
  Reopen(/*has_workers=*/false);
  EXPECT_FALSE(AreDue());

  // The files of the indexes have real times.
  clock_.Advance(absl::Hours(1));
  Push("main~400", "^main~466");
  EXPECT_FALSE(AreDue());
  Push("main", "^main~400");
  EXPECT_TRUE(AreDue());
}

TEST_F(UnindexedObjectsTest, APackFromAWrongClockDoesNotKeepThemDue) {
  Reopen(/*has_workers=*/false);
  world_.Create("r");
  clock_.SetWallClock(clock_.Now() + absl::Hours(12));
  Push("main");
  clock_.SetWallClock(clock_.Now() - absl::Hours(12));
  ASSERT_OK(world_.store().RunHousekeeping());
  EXPECT_FALSE(AreDue());
}

TEST_F(UnindexedObjectsTest, ABorrowerGetsNoneForItsObjects) {
  const RepositoryId id = world_.Create("r");
  Push("main~799");
  ASSERT_OK(world_.Do([&](Transaction& txn) {
    return txn.ForkRepository(id, GitStore::Path("f"), {.network = false}).status();
  }));
  ASSERT_OK(world_.Push("work", "main", "f", "refs/heads/main", "^main~799"));
  EXPECT_FALSE(AreDue("f"));
}

TEST_F(UnindexedObjectsTest, TheyWaitForARef) {
  const RepositoryId id = world_.Create("r");
  Push("main");
  ASSERT_OK(world_.Do([&](Transaction& txn) {
    return txn.UpdateRef(
        id, {.name = refs::RefName::Literal("refs/heads/main"), .value = refs::RefValue::Absent()});
  }));
  EXPECT_FALSE(AreDue());
  Push("main", "^main");
  EXPECT_TRUE(AreDue());
}

TEST_F(UnindexedObjectsTest, AFirstPushGetsThemBeforeTheNextRound) {
  Reopen(/*has_workers=*/true);
  world_.Create("r");
  Push("main");
  clock_.Advance(absl::Seconds(1));
  world_.store().PauseHousekeeping(false);  // The worker then looks at the clock.
  AwaitIndexes();
}

TEST_F(UnindexedObjectsTest, AnAdoptionGetsThemDespiteItsMultiPackIndex) {
  Reopen(/*has_workers=*/true);
  world_.git().Run("git -C work multi-pack-index write; mv work store/incoming.git");
  ASSERT_OK(world_.store().Adopt("incoming.git", GitStore::Path("r"), {}));
  AwaitIndexes();
}

TEST_F(UnindexedObjectsTest, WhatCameBeforeTheOpeningGetsThemAtTheFirstFetch) {
  world_.Create("r");
  Push("main");
  Reopen(/*has_workers=*/true);
  world_.store().NoteFetched(GitStore::Path("r"));
  AwaitIndexes();
}

}  // namespace
}  // namespace repotxn::txn
