#include <memory>
#include <vector>

#include "cluster/health/node_recovery.h"
#include "storage/base/unknown_outcome.h"
#include "tests/support/memory_file_system.h"
#include "tests/txn/replicas.h"

namespace repotxn::testing {
namespace {

// Node 0 asks node 1 to replace its store with a copy.
class RepairTest : public ::testing::Test {
 protected:
  void SetUp() override {
    ASSERT_OK(nodes_.Found());
    ASSERT_OK(nodes_.FollowAll());
    for (size_t i = 0; i < 2; ++i) {
      recoveries_.push_back(std::make_unique<cluster::NodeRecovery>(
          &nodes_.replica(i), nullptr, nodes_.link(i), &disk_, nodes_.names(),
          [this] { ++repairs_; }, /*binding=*/nullptr));
    }
  }

  Replicas nodes_{3};
  MemoryFileSystem disk_;
  int repairs_ = 0;
  std::vector<std::unique_ptr<cluster::NodeRecovery>> recoveries_;
};

TEST_F(RepairTest, HasAnUnknownOutcomeIfTheAnswerIsLost) {
  nodes_.network().LoseAnswer(Node(0), Node(1), /*spared=*/1);
  EXPECT_TRUE(storage::HasUnknownOutcome(recoveries_[0]->Repair(Node(1), {})));
  nodes_.network().LoseAnswer(Node(0), Node(1), /*spared=*/1);
  EXPECT_TRUE(storage::HasUnknownOutcome(recoveries_[0]->RepairAcceptingLoss(Node(1), {})));
  EXPECT_EQ(repairs_, 2);
}

TEST_F(RepairTest, IsPlainlyRefusedIfTheSourceOrTheNodeIsDown) {
  for (const size_t down : {2U, 1U}) {
    nodes_.network().SetDown(Node(down), true);

    const absl::Status refused = recoveries_[0]->Repair(Node(1), Node(2));

    EXPECT_THAT(refused, StatusIs(absl::StatusCode::kUnavailable)) << down;
    EXPECT_FALSE(storage::HasUnknownOutcome(refused)) << down;
  }
  EXPECT_EQ(repairs_, 0);
}

}  // namespace
}  // namespace repotxn::testing
