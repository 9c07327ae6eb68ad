#include <algorithm>
#include <memory>
#include <string>
#include <vector>

#include "services/replica/log_restore.h"
#include "services/replica/replica_engine.h"
#include "tests/txn/replicas.h"

namespace repotxn::testing {
namespace {

// Three nodes, of which node 0 commits. The others follow only when a test says so.
class LaggingNodeTest : public ::testing::Test {
 protected:
  void SetUp() override { ASSERT_OK(nodes_.Found()); }

  void Commit(uint64_t entries) {
    for (uint64_t i = 0; i < entries; ++i) {
      const auto put = [this](txn::Transaction& t) {
        return t.PutKey(txn::KeySpace::OfStore(), "key", absl::StrCat(++written_));
      };
      ASSERT_OK(nodes_.world(0).store().Run({}, put).status);
    }
  }
  wal::Lsn At(size_t node) { return nodes_.world(node).store().committed_lsn(); }
  wal::SequencedReplicator& Log(size_t node) { return *nodes_.replica(node).log(); }
  // Deletes rows as a trim does in a full sequencer.
  void RemoveRows(uint64_t first, uint64_t end) {
    const wal::ReplicaKeys& keys = Log(0).keys();
    const wal::SequencerChange removal{keys.log(wal::Lsn(first)), std::nullopt,
                                       keys.log(wal::Lsn(end))};
    ASSERT_OK(nodes_.engine().Connect("test")->Propose({{}, {removal}, {}}, absl::Seconds(1)));
  }

  Replicas nodes_{3};
  int written_ = 0;
};

TEST_F(LaggingNodeTest, HasEveryEntryBeforeItClaimsTheLog) {
  for (const uint64_t missed : {0U, 1U, 127U, 128U, 129U, 700U}) {
    for (const bool is_judged : {false, true}) {
      SCOPED_TRACE(absl::StrCat(missed, " entries, judged: ", is_judged));
      ASSERT_OK(nodes_.replica(0).TakeOver());
      ASSERT_OK(nodes_.FollowAll());
      ASSERT_NO_FATAL_FAILURE(Commit(missed));
      std::vector<wal::Lsn> had;
      nodes_.engine().BeforeProposal(
          [&](const std::string& /*node*/) { had.push_back(Log(1).head().position.lsn); });
      const wal::Lsn head = At(0);

      ASSERT_OK(
          nodes_.replica(1).TakeOver(is_judged ? std::optional(nodes_.record()) : std::nullopt));

      nodes_.engine().BeforeProposal(nullptr);
      ASSERT_FALSE(had.empty());
      EXPECT_EQ(had.front(), head);
    }
  }
}

TEST_F(LaggingNodeTest, StopsCompetingOnceAnotherNodeHasTheLog) {
  ASSERT_NO_FATAL_FAILURE(Commit(700));
  const wal::ReplicaRecord judged = nodes_.record();
  ASSERT_OK(nodes_.replica(2).TakeOver(judged));

  EXPECT_THAT(nodes_.replica(1).TakeOver(judged), StatusIs(absl::StatusCode::kAborted));

  EXPECT_LT(At(1), wal::Lsn(300));
  EXPECT_EQ(nodes_.record().owner, Node(2));
  ASSERT_OK(nodes_.Follow(1));
  EXPECT_EQ(At(1), At(2));
}

TEST_F(LaggingNodeTest, FencesNobodyIfItCannotCatchUp) {
  ASSERT_NO_FATAL_FAILURE(Commit(10));
  ASSERT_OK(Log(0).TrimTo(nodes_.record(), Log(0).ReadTrim().value(), Log(0).head().position));
  const wal::ReplicaRecord before = nodes_.record();

  EXPECT_THAT(nodes_.replica(1).TakeOver(before), StatusIs(absl::StatusCode::kOutOfRange));

  EXPECT_EQ(nodes_.record(), before);
  Commit(1);
}

TEST_F(LaggingNodeTest, MakesTheSequencerVisitEachRowOnce) {
  constexpr uint64_t kMissed = 1500;
  ASSERT_NO_FATAL_FAILURE(Commit(kMissed));
  size_t before = nodes_.engine().keys_visited();

  ASSERT_OK(nodes_.Follow(1));

  EXPECT_EQ(At(1), At(0));
  EXPECT_LE(nodes_.engine().keys_visited() - before, kMissed + kMissed / 10);

  for (const int limit : {0, 100}) {
    before = nodes_.engine().keys_visited();
    for (uint64_t read = 0; read < At(0).value();) {
      ASSERT_OK_AND_ASSIGN(const auto rows, Log(2).ReadEntries(wal::Lsn(read + 1), limit));
      ASSERT_EQ(wal::HeaderOfRow(rows.at(0)).value().lsn, wal::Lsn(read + 1));
      read += rows.size();
    }
    EXPECT_LE(nodes_.engine().keys_visited() - before, kMissed + kMissed / 10) << limit;
  }
}

// A read covers 32 to 128 entries, so these gaps end inside the first, at its end, and far behind.
TEST_F(LaggingNodeTest, NoticesAGapOfAnyLength) {
  ASSERT_NO_FATAL_FAILURE(Commit(400));
  const auto backup = nodes_.engine().TakeBackup();
  for (const uint64_t missing : {1U, 31U, 32U, 33U, 127U, 128U, 129U, 399U}) {
    SCOPED_TRACE(missing);
    ASSERT_NO_FATAL_FAILURE(RemoveRows(1, missing + 1));

    EXPECT_THAT(nodes_.replica(1).Follow(), StatusIs(absl::StatusCode::kOutOfRange));
    ASSERT_OK_AND_ASSIGN(const auto rows, Log(2).ReadEntries(wal::Lsn(1), 10));

    EXPECT_EQ(wal::HeaderOfRow(rows.at(0)).value().lsn, wal::Lsn(missing + 1));
    nodes_.engine().Restore(*backup);
  }
}

TEST_F(LaggingNodeTest, ARestoreRemovesTheRowsOfTheBackupInSteps) {
  constexpr uint64_t kStep = wal::SequencedReplicator::kTrimStepRows;
  ASSERT_NO_FATAL_FAILURE(Commit(2 * kStep + 1));
  const auto backup = nodes_.engine().TakeBackup();
  ASSERT_NO_FATAL_FAILURE(Commit(5));
  ASSERT_OK(nodes_.FollowAll());
  std::vector<std::unique_ptr<txn::LogRestore>> restores;
  for (size_t i = 0; i < nodes_.size(); ++i) {
    ASSERT_OK(nodes_.world(i).store().Checkpoint());
    restores.push_back(std::make_unique<txn::LogRestore>(&nodes_.replica(i), nodes_.link(i)));
  }
  nodes_.engine().Restore(*backup);
  // The first attempt ends after one step.
  nodes_.engine().BeforeProposal([this](const std::string& node) {
    if (nodes_.engine().largest_deletion() > 0) nodes_.engine().CutOff(node);
  });
  EXPECT_THAT(restores[0]->Run(nodes_.names(), {}), StatusIs(absl::StatusCode::kUnavailable));
  nodes_.engine().BeforeProposal(nullptr);
  for (const wal::NodeName& node : nodes_.names()) {
    nodes_.engine().Reconnect(node.text());
    nodes_.engine().SetChances(node.text(), {.repeated = 1000});
  }

  ASSERT_OK_AND_ASSIGN(const txn::RestoredLog restored, restores[0]->Run(nodes_.names(), {}));

  EXPECT_EQ(restored.head, At(1));
  EXPECT_EQ(nodes_.engine().largest_deletion(), kStep);
  const auto is_log = [](const auto& row) { return absl::StrContains(row.first, "/log/"); };
  EXPECT_EQ(std::ranges::count_if(nodes_.engine().rows(), is_log), 0);
}

}  // namespace
}  // namespace repotxn::testing
