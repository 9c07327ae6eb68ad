// Fields of reports that no other test sees with a value besides their default.
#include "gmock/gmock.h"
#include "tests/txn/git_store.h"

namespace repotxn::testing {
namespace report_fields_test {

using ::testing::ElementsAre;

class ReportFieldsTest : public ::testing::Test {
 protected:
  void SetUp() override {
    world_.git().Run("git init -q -b main work && git -C work commit -q --allow-empty -m one");
    id_ = world_.Create("r");
    ASSERT_OK(world_.Push("work", "main", "r", "refs/heads/main"));
  }
  txn::Store& store() { return world_.store(); }

  GitStore world_;
  RepositoryId id_;
};

TEST_F(ReportFieldsTest, Housekeeping) {
  ASSERT_OK(world_.Do(
      [&](auto& t) { return t.ForkRepository(id_, Path("fork"), {.network = false}).status(); }));
  ASSERT_OK(store().SetHousekeepingPaused(true));
  ASSERT_OK_AND_ASSIGN(
      const auto results,
      store().RunHousekeeping(Path("r"), {.tasks = {txn::HousekeepingTask::kRepack}}));
  EXPECT_EQ(results.at(0).repack.borrowers, 1);
  EXPECT_GT(results.at(0).started_at, absl::UnixEpoch());
  EXPECT_GT(results.at(0).duration, absl::ZeroDuration());
  EXPECT_TRUE(store().Metrics().housekeeping_is_paused);
}

TEST_F(ReportFieldsTest, Metrics) {
  ASSERT_OK(store().Materialize());
  ASSERT_OK_AND_ASSIGN(const auto first, store().ReadSnapshot(Path("r")));
  ASSERT_OK(store().ReadSnapshot(Path("r")));
  EXPECT_GT(store().Metrics().materialized_batches, 0);
  EXPECT_EQ(store().Metrics().snapshots_shared, 1);
}

TEST_F(ReportFieldsTest, Scrub) {
  world_.WritePacks();
  ASSERT_OK(store().Scrub({}));
  EXPECT_GT(store().ScrubStatus().bytes_read, 0);
  EXPECT_NE(store().ScrubStatus().pass_completed_at, std::nullopt);
}

TEST_F(ReportFieldsTest, Adoption) {
  world_.git().Run(
      "git clone -q --bare --no-local work store/in/pool.git &&"
      "git clone -q --bare --shared store/in/pool.git store/in/member.git");
  ASSERT_OK_AND_ASSIGN(const auto reports, store().AdoptTree("in", "", {}));
  ASSERT_EQ(reports.size(), 2U);
  EXPECT_THAT(reports[0].borrows_from, ElementsAre(::testing::HasSubstr("pool")));
}

}  // namespace report_fields_test
}  // namespace repotxn::testing
