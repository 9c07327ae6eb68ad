// A single node keeps the housekeeping pause across restarts.
#include "gtest/gtest.h"
#include "tests/txn/replicas.h"
#include "tests/txn/world.h"

namespace repotxn::testing {
namespace {

TEST(StoredPauseTest, APauseAndItsEndSurviveACrashAndARestart) {
  World world;
  ASSERT_OK(world.Open());
  for (const bool is_paused : {true, false}) {
    ASSERT_OK(world.store().SetHousekeepingPaused(is_paused));
    world.CrashAndKeep({CrashSurvival::kNothing, 0, 0});
    ASSERT_OK(world.Open());
    EXPECT_EQ(world.store().HousekeepingStatus().is_paused, is_paused);
    ASSERT_OK(world.Reopen());
    EXPECT_EQ(world.store().HousekeepingStatus().is_paused, is_paused);
  }
}

TEST(StoredPauseTest, ANodeOutsideItsClusterRefusesIt) {
  Replicas cluster(1);
  ASSERT_OK(cluster.Found());
  World& alone = cluster.world(0);
  ASSERT_OK(alone.Reopen());

  EXPECT_THAT(alone.store().SetHousekeepingPaused(true),
              StatusIs(absl::StatusCode::kFailedPrecondition));
}

}  // namespace
}  // namespace repotxn::testing
