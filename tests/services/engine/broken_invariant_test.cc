// What a shipped build does when an internal check fails.
#include <string>

#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "locks/lsn_table.h"
#include "storage/base/check.h"
#include "storage/log.h"
#include "tests/txn/git_store.h"
#include "txn/activity.h"

namespace repotxn::txn {
namespace {

class BrokenInvariantTest : public ::testing::Test {
 protected:
  absl::Status Write() {
    return world_.Do(
        [&](Transaction& txn) { return txn.PutKey(KeySpace::OfRepository(id_), "k", "v"); });
  }

  const SurvivedInvariants survived_;
  repotxn::testing::GitStore world_;
  const RepositoryId id_ = world_.Create("r");
};

TEST_F(BrokenInvariantTest, IsLoggedAndCountedInTheStatus) {
  std::string log;
  storage::SetLogLevel(storage::LogLevel::kError);
  storage::SetLogSink(
      [&](storage::LogLevel, absl::string_view line) { absl::StrAppend(&log, line); });
  EXPECT_FALSE(REPOTXN_ALWAYS(id_.IsZero()));
  EXPECT_TRUE(REPOTXN_NEVER(!id_.IsZero()));
  storage::SetLogSink(nullptr);
  EXPECT_THAT(log, ::testing::HasSubstr("broken invariant at broken_invariant_test.cc:"));
  EXPECT_THAT(CheckHealth(world_.store()),
              ::testing::Contains(::testing::Field(&HealthReason::message,
                                                   ::testing::HasSubstr("have failed: 2;"))));
  EXPECT_OK(Write());
}

TEST_F(BrokenInvariantTest, ADamagedConflictTableStopsOnlyTheStoresThatAreOpen) {
  const wal::Lsn before = world_.store().committed_lsn();
  locks::LsnTable().Add(locks::Domain::kRefLive, {}, -1);
  EXPECT_THAT(Write(), repotxn::testing::StatusIs(absl::StatusCode::kUnavailable));
  EXPECT_FALSE(world_.store().Health().ok());
  EXPECT_EQ(world_.store().committed_lsn(), before);
  EXPECT_FALSE(repotxn::testing::GitStore().Create("r").IsZero());
}

}  // namespace
}  // namespace repotxn::txn
