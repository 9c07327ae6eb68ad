#include <memory>
#include <string>
#include <vector>

#include "services/replica/log_restore.h"
#include "storage/base/unknown_outcome.h"
#include "tests/txn/replicas.h"

namespace repotxn::testing {
namespace {

using txn::AcceptedLoss;

// Three nodes of one store. Node 2 is away while the others commit a file that travels as payload; then those two are gone for good. A
// test fails when anything is given up that the operator was not told of, or that could be had.
class AcceptedLossTest : public ::testing::Test {
 protected:
  void SetUp() override {
    ASSERT_THAT(nodes_.Found(), IsOk());
    id_ = nodes_.Create(0, "r");
    Set(0, "main", 1);
    ASSERT_THAT(nodes_.FollowAll(), IsOk());
    restore_ = std::make_unique<txn::LogRestore>(&nodes_.replica(2), nodes_.link(2));
    other_ = std::make_unique<txn::LogRestore>(&nodes_.replica(1), nodes_.link(1));
  }
  void TearDown() override {
    restore_.reset();
    other_.reset();
  }
  void Set(size_t node, absl::string_view branch, int n) {
    const txn::CommitResult result = nodes_.world(node).Set(id_, Branch(branch), World::At(n));
    ASSERT_TRUE(result.committed()) << result.status;
  }
  void CommitWithoutNode2() {
    nodes_.network().SetDown(nodes_.names()[2], true);
    ASSERT_TRUE(nodes_.world(0).store().Run({}, [&](txn::Transaction& txn) {
      return txn.PutFile(id_, "description", {.content = std::string(200'000, 'x')});
    }).committed());
    Set(0, "on-top", 2);
    nodes_.network().SetDown(nodes_.names()[2], false);
  }
  void LoseOthers() {
    for (size_t i : {size_t{0}, size_t{1}}) {
      nodes_.network().SetDown(nodes_.names()[i], true);
      nodes_.engine().CutOff(nodes_.names()[i].text());
    }
  }
  absl::StatusOr<AcceptedLoss> Accept(const std::string& confirmed = "") {
    return restore_->AcceptLoss(nodes_.names(), {nodes_.names()[0], nodes_.names()[1]}, confirmed);
  }

  Replicas nodes_{3};
  RepositoryId id_;
  std::unique_ptr<txn::LogRestore> restore_, other_;
};

TEST_F(AcceptedLossTest, IsReportedAsAcceptedIfTheClaimAfterItFails) {
  CommitWithoutNode2();
  LoseOthers();
  nodes_.replica(2).SetClaimCheck([](const auto&...) { return absl::UnavailableError("the members do not answer"); });
  ASSERT_OK_AND_ASSIGN(const AcceptedLoss told, Accept());

  ASSERT_OK_AND_ASSIGN(const AcceptedLoss accepted, Accept(told.digest));

  EXPECT_TRUE(accepted.is_accepted);
}

TEST_F(AcceptedLossTest, GivesUpNoNodeThatIsStarting) {
  CommitWithoutNode2();
  nodes_.network().SetDown(nodes_.names()[0], true);
  other_.reset();
  nodes_.link(1)->Serve(txn::kLogViewMethod, nullptr);

  EXPECT_EQ(Accept().status(), absl::FailedPreconditionError("node n1 is still reachable and cannot be declared lost"));
  const absl::Status restored = restore_->Run(nodes_.names(), {nodes_.names()[0], nodes_.names()[1]}).status();
  EXPECT_THAT(restored.ToString(), ::testing::HasSubstr("node n1 is unreachable and may have entries"));
}

TEST_F(AcceptedLossTest, HasAnUnknownOutcomeIfTheSequencersAnswersAreLost) {
  CommitWithoutNode2();
  LoseOthers();
  ASSERT_OK_AND_ASSIGN(const AcceptedLoss told, Accept());
  nodes_.engine().SetChances(Node(2).text(), {.answer_lost = 1000});

  const absl::Status failed = Accept(told.digest).status();

  EXPECT_TRUE(storage::HasUnknownOutcome(failed)) << failed;
}

TEST_F(AcceptedLossTest, TellsWhatIsLostAndGoesOnOnceThatIsConfirmed) {
  CommitWithoutNode2();
  LoseOthers();

  ASSERT_OK_AND_ASSIGN(const AcceptedLoss told, Accept());

  EXPECT_FALSE(told.is_accepted);
  EXPECT_EQ(told.nodes, (std::vector<wal::NodeName>{nodes_.names()[0], nodes_.names()[1]}));
  ASSERT_EQ(told.entries.size(), 2u);
  EXPECT_EQ(told.entries[0].payload_bytes, 200'000);
  EXPECT_EQ(told.entries[1].changes->at(0).name, "refs/heads/on-top");
  EXPECT_FALSE(nodes_.world(2).Set(id_, Branch("main"), World::At(3)).committed());
  EXPECT_THAT(Accept("0123456789abcdef"), StatusIs(absl::StatusCode::kFailedPrecondition));

  ASSERT_OK_AND_ASSIGN(const AcceptedLoss accepted, Accept(told.digest));

  EXPECT_TRUE(accepted.is_accepted);
  Set(2, "main", 4);
  EXPECT_EQ(nodes_.world(2).Refs(id_), "HEAD ref: refs/heads/main\nrefs/heads/main c4\n");
  // Those that come back have another log, and say so.
  nodes_.engine().Reconnect("n0");
  nodes_.network().SetDown(nodes_.names()[0], false);
  Set(2, "main", 5);
  Set(2, "main", 6);
  EXPECT_THAT(nodes_.Follow(0), StatusIs(absl::StatusCode::kDataLoss));
}

TEST_F(AcceptedLossTest, GivesReusedLsnsANewIncarnationThatSurvivesACrash) {
  const StoreId before = nodes_.world(2).store().incarnation();
  CommitWithoutNode2();
  LoseOthers();
  ASSERT_OK_AND_ASSIGN(const AcceptedLoss told, Accept());
  EXPECT_EQ(nodes_.world(2).store().incarnation(), before);

  ASSERT_THAT(Accept(told.digest), IsOk());
  Set(2, "main", 4);

  const StoreId after = nodes_.world(2).store().incarnation();
  EXPECT_NE(after, before);
  restore_.reset();
  nodes_.Crash(2, {CrashSurvival::kEverything});
  ASSERT_THAT(nodes_.Open(2), IsOk());
  ASSERT_THAT(nodes_.Follow(2), IsOk());
  EXPECT_EQ(nodes_.world(2).store().incarnation(), after);
}

// It has everything, but is no majority: only the nodes are given up.
TEST_F(AcceptedLossTest, KeepsEveryEntryThatCanBeHad) {
  Set(0, "late", 2);
  LoseOthers();

  ASSERT_OK_AND_ASSIGN(const AcceptedLoss told, Accept());
  EXPECT_TRUE(told.entries.empty());
  ASSERT_THAT(Accept(told.digest), IsOk());

  Set(2, "main", 3);
  EXPECT_EQ(nodes_.world(2).Refs(id_), "HEAD ref: refs/heads/main\nrefs/heads/late c2\nrefs/heads/main c3\n");
}

TEST_F(AcceptedLossTest, RefusesWhenNothingWouldBeLostOrSomebodyLives) {
  EXPECT_THAT(Accept(), StatusIs(absl::StatusCode::kFailedPrecondition));
  nodes_.network().SetDown(nodes_.names()[0], true);
  EXPECT_THAT(restore_->AcceptLoss(nodes_.names(), {nodes_.names()[0]}, ""), StatusIs(absl::StatusCode::kFailedPrecondition));
  EXPECT_THAT(Accept(), StatusIs(absl::StatusCode::kFailedPrecondition));
  Set(0, "main", 2);
}

}  // namespace
}  // namespace repotxn::testing
