#include "services/replica/log_restore.h"

#include <memory>
#include <string>
#include <thread>
#include <vector>

#include "storage/base/unknown_outcome.h"
#include "tests/txn/replicas.h"

namespace repotxn::testing {
namespace {

using txn::RestoredLog;

// Three nodes of one store, node 0 its owner. A backup of the sequencer is taken, the nodes go on, and the sequencer is put back to
// the backup. A test fails when anything that was acknowledged is missing on a node afterwards, when nodes differ, or when somebody
// writes before the sequencer knows what the nodes know.
class LogRestoreTest : public ::testing::Test {
 protected:
  void SetUp() override {
    ASSERT_THAT(nodes_.Found(), IsOk());
    id_ = nodes_.Create(0, "r");
    Set(0, "old", 1);
    ASSERT_THAT(nodes_.FollowAll(), IsOk());
    backup_ = nodes_.engine().TakeBackup();
    for (size_t i = 0; i < nodes_.size(); ++i) Serve(i);
  }
  void TearDown() override { restores_.clear(); }

  void Serve(size_t node) {
    restores_.resize(nodes_.size());
    restores_[node].reset();
    restores_[node] = std::make_unique<txn::LogRestore>(&nodes_.replica(node), nodes_.link(node));
  }
  void Set(size_t node, absl::string_view branch, int n) {
    const txn::CommitResult result = nodes_.world(node).Set(id_, Branch(branch), World::At(n));
    ASSERT_TRUE(result.committed()) << result.status;
  }
  void GoBack() { nodes_.engine().Restore(*backup_); }
  absl::StatusOr<RestoredLog> Run(size_t asked, const std::vector<wal::NodeName>& without = {}) {
    return restores_[asked]->Run(nodes_.names(), without);
  }
  std::string Refs(size_t node) { return nodes_.world(node).Refs(id_); }
  void ExpectEverywhere(const std::string& refs) {
    ASSERT_THAT(nodes_.FollowAll(), IsOk());
    for (size_t i = 0; i < nodes_.size(); ++i) EXPECT_EQ(Refs(i), "HEAD ref: refs/heads/main\n" + refs) << "node " << i;
  }
  absl::Status MayOwn(size_t node) {
    const auto rows = nodes_.replica(node).log()->ReadRows();
    return rows.ok() ? wal::CheckMayOwn(*rows, {{nodes_.names()[node], nodes_.replica(node).View()}}) : rows.status();
  }

  Replicas nodes_{3};
  RepositoryId id_;
  std::shared_ptr<const MemoryEngine::Backup> backup_;
  std::vector<std::unique_ptr<txn::LogRestore>> restores_;
};

TEST_F(LogRestoreTest, PutsTheFormatLevelBackAlsoWithoutALostNode) {
  Set(0, "new", 2);
  GoBack();
  const wal::SequencerChange loss{nodes_.replica(0).log()->keys().format_level(), std::nullopt, ""};
  ASSERT_OK(nodes_.engine().Connect("test")->Propose({{}, {loss}, {}}, absl::Seconds(1)));
  nodes_.network().SetDown(Node(2), true);

  ASSERT_OK(Run(0, {Node(2)}));

  ASSERT_OK(nodes_.replica(1).TakeOver());
  const auto create = [](txn::Transaction& txn) { return txn.CreateRepository(Path("org/.github"), {}).status(); };
  EXPECT_OK(nodes_.world(1).store().Run({}, create).status);
}

// One push reached the owner alone: it was acknowledged all the same.
TEST_F(LogRestoreTest, GivesTheSequencerWhatAnyNodeKnows) {
  Set(0, "new", 2);
  ASSERT_THAT(nodes_.Follow(1), IsOk());
  Set(0, "newest", 3);
  GoBack();
  EXPECT_THAT(MayOwn(0), StatusIs(absl::StatusCode::kFailedPrecondition));
  EXPECT_THAT(MayOwn(1), StatusIs(absl::StatusCode::kFailedPrecondition));

  ASSERT_OK_AND_ASSIGN(const RestoredLog restored, Run(2));

  EXPECT_EQ(restored.owner, nodes_.names()[0]);
  EXPECT_EQ(restored.head.value() - restored.before.value(), 2u);
  ExpectEverywhere("refs/heads/new c2\nrefs/heads/newest c3\nrefs/heads/old c1\n");
  Set(0, "again", 4);
  ASSERT_THAT(nodes_.replica(1).TakeOver(), IsOk());
  Set(1, "old", 5);
  ExpectEverywhere("refs/heads/again c4\nrefs/heads/new c2\nrefs/heads/newest c3\nrefs/heads/old c5\n");
}

// Once the rows are back, any node may win the log. A second call would find nothing to restore.
TEST_F(LogRestoreTest, SucceedsIfAnotherNodeTakesTheRestoredLogFirst) {
  nodes_.replica(0).SetClaimCheck([this](const auto&...) {
    std::thread([this] { EXPECT_OK(nodes_.replica(1).TakeOver()); }).join();
    return absl::FailedPreconditionError("the members know of a later owner");
  });
  Set(0, "new", 2);
  GoBack();

  ASSERT_OK_AND_ASSIGN(const RestoredLog restored, Run(2));

  EXPECT_EQ(restored.owner, nodes_.names()[1]);
  Set(1, "again", 3);
  ExpectEverywhere("refs/heads/again c3\nrefs/heads/new c2\nrefs/heads/old c1\n");
}

TEST_F(LogRestoreTest, NamesNoOwnerIfNobodyTakesTheRestoredLog) {
  nodes_.replica(0).SetClaimCheck([](const auto&...) { return absl::UnavailableError("the members do not answer"); });
  Set(0, "new", 2);
  GoBack();

  ASSERT_OK_AND_ASSIGN(const RestoredLog restored, Run(2));

  EXPECT_TRUE(restored.owner.IsNone());
  EXPECT_EQ(restored.head.value() - restored.before.value(), 1u);
  ASSERT_OK(nodes_.replica(1).TakeOver());
  ExpectEverywhere("refs/heads/new c2\nrefs/heads/old c1\n");
}

// Node 0 writes the rows, whichever node is asked.
TEST_F(LogRestoreTest, HasAnUnknownOutcomeIfTheSequencersAnswersAreLost) {
  Set(0, "new", 2);
  for (const size_t asked : {size_t{0}, size_t{2}}) {
    GoBack();
    nodes_.engine().SetChances(Node(0).text(), {.answer_lost = 1000});

    const absl::Status failed = Run(asked).status();

    EXPECT_THAT(failed, StatusIs(absl::StatusCode::kUnavailable));
    EXPECT_TRUE(storage::HasUnknownOutcome(failed)) << asked << ": " << failed;
  }
}

TEST_F(LogRestoreTest, HasAnUnknownOutcomeIfTheRestoringNodesAnswerIsLost) {
  Set(0, "new", 2);
  GoBack();
  nodes_.network().LoseAnswer(Node(2), Node(0), /*spared=*/1);

  EXPECT_TRUE(storage::HasUnknownOutcome(Run(2).status()));

  const absl::Status repeated = Run(2).status();
  EXPECT_THAT(repeated, StatusIs(absl::StatusCode::kFailedPrecondition));
  EXPECT_FALSE(storage::HasUnknownOutcome(repeated));
}

TEST_F(LogRestoreTest, IsPlainlyRefusedIfANodeIsDown) {
  Set(0, "new", 2);
  GoBack();
  nodes_.network().SetDown(Node(0), true);

  const absl::Status refused = Run(2).status();

  EXPECT_THAT(refused, StatusIs(absl::StatusCode::kUnavailable));
  EXPECT_FALSE(storage::HasUnknownOutcome(refused));
}

// The backup's record names another owner, who has won nothing.
TEST_F(LogRestoreTest, FailsIfTheRowsGoBackAgain) {
  ASSERT_OK(nodes_.replica(1).TakeOver());
  Set(1, "new", 2);
  GoBack();
  nodes_.replica(1).SetClaimCheck([this](const auto&...) {
    GoBack();
    return absl::AbortedError("log ownership changed concurrently");
  });

  EXPECT_THAT(Run(2), StatusIs(absl::StatusCode::kAborted));
}

// A file of some size travels as payload, and who has it is forgotten with the rows.
TEST_F(LogRestoreTest, BringsPayloadThatOnlyOldRowsNamed) {
  const auto put = nodes_.world(0).store().Run({}, [&](txn::Transaction& txn) {
    return txn.PutFile(id_, "description", {.content = std::string(200'000, 'x')});
  });
  ASSERT_TRUE(put.committed()) << put.status;
  GoBack();

  ASSERT_THAT(Run(0), IsOk());

  ASSERT_THAT(nodes_.FollowAll(), IsOk());
  for (size_t i = 0; i < nodes_.size(); ++i) {
    auto file = nodes_.world(i).Begin()->ReadFile(id_, "description");
    ASSERT_THAT(file, IsOk());
    EXPECT_EQ(file->content.size(), 200'000u) << "node " << i;
  }
}

TEST_F(LogRestoreTest, HoldsNobodyWhenNothingIsMissing) {
  Set(0, "new", 2);

  EXPECT_THAT(Run(1), StatusIs(absl::StatusCode::kFailedPrecondition));

  Set(0, "newest", 3);
  ExpectEverywhere("refs/heads/new c2\nrefs/heads/newest c3\nrefs/heads/old c1\n");
}

// It has just what the backup has, and would go on from there.
TEST_F(LogRestoreTest, LetsNoOwnerHandTheLogOverBefore) {
  Set(0, "new", 2);
  GoBack();

  EXPECT_THAT(nodes_.replica(0).HandOver(nodes_.names()[2]), StatusIs(absl::StatusCode::kAborted));

  ASSERT_THAT(Run(2), IsOk());
  ExpectEverywhere("refs/heads/new c2\nrefs/heads/old c1\n");
}

// The node that was asked for knows something, or does not: nobody can tell.
TEST_F(LogRestoreTest, GoesOnWithoutANodeOnlyWhenToldTo) {
  Set(0, "new", 2);
  ASSERT_THAT(nodes_.Follow(1), IsOk());
  GoBack();
  nodes_.network().SetDown(nodes_.names()[0], true);

  EXPECT_THAT(Run(1), StatusIs(absl::StatusCode::kUnavailable));
  ASSERT_OK_AND_ASSIGN(const RestoredLog restored, Run(1, {nodes_.names()[0]}));

  EXPECT_EQ(restored.owner, nodes_.names()[1]);
  nodes_.network().SetDown(nodes_.names()[0], false);
  ExpectEverywhere("refs/heads/new c2\nrefs/heads/old c1\n");
}

// The log that the backup goes on with is trimmed by now, and payload is gone with it.
TEST_F(LogRestoreTest, TrimsWhatAMajorityHasAndTheBackupBringsBack) {
  Set(0, "new", 2);
  ASSERT_THAT(nodes_.FollowAll(), IsOk());
  for (size_t i : {size_t{2}, size_t{1}, size_t{0}}) {
    ASSERT_THAT(nodes_.world(i).store().Checkpoint(), IsOk());
    ASSERT_THAT(nodes_.replica(i).ReportAndTrim(UINT64_MAX), IsOk());
  }
  const wal::Lsn trimmed = nodes_.replica(0).trimmed_lsn();
  Set(0, "newest", 3);
  GoBack();

  ASSERT_THAT(Run(0), IsOk());

  ASSERT_OK_AND_ASSIGN(const wal::LogPosition trim, nodes_.replica(0).log()->ReadTrim());
  EXPECT_EQ(trim.lsn, trimmed);
  ExpectEverywhere("refs/heads/new c2\nrefs/heads/newest c3\nrefs/heads/old c1\n");
}

// Somebody has gone on from the backup before anybody else was asked: both have told clients that it is done.
TEST_F(LogRestoreTest, StopsWhereTwoLogsDiffer) {
  Set(0, "new", 2);
  Set(0, "newest", 3);
  ASSERT_THAT(nodes_.Follow(1), IsOk());
  const wal::Lsn first = nodes_.world(2).store().committed_lsn().Next();
  GoBack();
  ASSERT_THAT(nodes_.replica(2).TakeOver(), IsOk());
  Set(2, "other", 4);

  const auto restored = Run(1);

  EXPECT_THAT(restored, StatusIs(absl::StatusCode::kDataLoss));
  EXPECT_THAT(std::string(restored.status().message()),
              ::testing::HasSubstr("the sequencer and node n0 hold different entries at LSN " + first.ToString()));
  EXPECT_THAT(MayOwn(0), StatusIs(absl::StatusCode::kFailedPrecondition));
}

// `without` is no way to discard what a running node has acknowledged.
TEST_F(LogRestoreTest, LeavesNoNodeOutThatAnswers) {
  Set(0, "new", 2);
  GoBack();

  ASSERT_THAT(Run(1, {nodes_.names()[0]}), IsOk());

  ExpectEverywhere("refs/heads/new c2\nrefs/heads/old c1\n");
}

// Whichever proposal is the last that arrives: what is there then is a beginning of the log, and the next try goes on.
TEST_F(LogRestoreTest, CanBeCalledAgainWhereverItEnded) {
  for (int i = 0; i < 120; ++i) Set(0, "many", i % 10);
  GoBack();
  for (int arriving = 0;; ++arriving) {
    for (int i = 0; i < arriving; ++i) nodes_.engine().MeetNext("n0", ProposalFault::kNone);
    for (int i = 0; i < 2; ++i) nodes_.engine().MeetNext("n0", i == 0 ? ProposalFault::kAnswerLost : ProposalFault::kLost);
    const auto restored = Run(1);
    // All rows have arrived, and the faults have met the claim.
    if (restored.ok()) {
      EXPECT_TRUE(restored->owner.IsNone());
      break;
    }
    ASSERT_THAT(restored, StatusIs(absl::StatusCode::kUnavailable)) << "after " << arriving;
    EXPECT_TRUE(storage::HasUnknownOutcome(restored.status())) << "after " << arriving;
    ASSERT_LT(arriving, 10);
  }
  ASSERT_THAT(nodes_.replica(0).TakeOver(), IsOk());
  ExpectEverywhere("refs/heads/many c9\nrefs/heads/old c1\n");
  Set(0, "old", 2);
}

// There was no backup at all.
TEST_F(LogRestoreTest, FillsAnEmptySequencer) {
  Set(0, "new", 2);
  ASSERT_THAT(nodes_.FollowAll(), IsOk());
  const auto connection = nodes_.engine().Connect("operator");
  ASSERT_THAT(connection->Propose({{}, {{"/", std::nullopt, "0"}}, {}}, absl::Seconds(1)), IsOk());

  ASSERT_THAT(Run(2), IsOk());

  Set(0, "old", 3);
  ExpectEverywhere("refs/heads/new c2\nrefs/heads/old c3\n");
}

}  // namespace
}  // namespace repotxn::testing
