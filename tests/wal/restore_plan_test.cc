#include "wal/replicated/restore_plan.h"

#include <string>
#include <vector>

#include "tests/wal/wal_fixtures.h"
#include "wal/replicated/proposal_check.h"

namespace repotxn::wal {
namespace {

const NodeName kA = *NodeName::Parse("a"), kB = *NodeName::Parse("b"), kC = *NodeName::Parse("c");

// Goal: whatever a backup of the sequencer lacks or brings back, the plan goes on behind the newest entry that anybody knows, under
// an epoch that nobody has heard of, and names no row whose payload may be gone.
class RestorePlanTest : public ::testing::Test {
 protected:
  RestorePlanTest() {
    rows_.record = Record(4, 9, {kA, kB, kC});
    rows_.head = LogHead{At(100), 9};
    rows_.trim = At(50);
    views_ = {{kA, View(120, 90, 60)}, {kB, View(110, 80, 60)}, {kC, View(100, 70, 60)}};
  }
  static LogPosition At(uint64_t lsn) {
    LogPosition position;
    position.lsn = Lsn(lsn);
    position.chain.bytes[0] = static_cast<uint8_t>(lsn);
    return position;
  }
  static ReplicaRecord Record(uint64_t configuration, uint64_t epoch, std::vector<NodeName> replicas) {
    ReplicaRecord record;
    record.configuration = configuration;
    record.epoch = epoch;
    record.owner = replicas.front();
    record.replicas = std::move(replicas);
    return record;
  }
  static ReplicaView View(uint64_t committed, uint64_t applied, uint64_t behind) {
    ReplicaView view;
    view.committed = At(committed);
    view.applied = At(applied);
    view.behind = At(behind);
    view.epoch = 9;
    return view;
  }
  RestorePlan Plan(const NodeName& self = kA) {
    const auto plan = PlanRestore(rows_, views_, self, {kC, kB, kA});
    EXPECT_THAT(plan, IsOk());
    return plan.value_or(RestorePlan());
  }

  DecidingRows rows_;
  ReplicaViews views_;
};

TEST_F(RestorePlanTest, GoesOnBehindTheBackupUnderAnEpochThatNobodyKnows) {
  views_[kC].epoch = 11;

  const RestorePlan plan = Plan();

  EXPECT_EQ(plan.head, *rows_.head);
  EXPECT_GT(plan.record.epoch, 11u);
  EXPECT_EQ(plan.record.configuration, 4u);
  EXPECT_EQ(plan.record.replicas, rows_.record->replicas);
  EXPECT_EQ(plan.record.owner, kA);
}

TEST_F(RestorePlanTest, TrimsWhatAMajorityHasAndNotMore) {
  EXPECT_EQ(Plan().trim, At(80));
  rows_.trim = At(95);
  EXPECT_EQ(Plan().trim, At(95));
}

// It holds nothing before 105 any more, and the backup nothing behind 100.
TEST_F(RestorePlanTest, TrimsWhatNeitherTheBackupNorTheNewestLogHolds) {
  views_[kA].behind = At(105);

  const RestorePlan plan = Plan();

  EXPECT_EQ(plan.trim, At(105));
  EXPECT_EQ(plan.head.position, At(105));
}

// Nobody can tell what a majority has: what this node has not checkpointed it has the payload of.
TEST_F(RestorePlanTest, TrimsToItsOwnCheckpointWhenTooFewAreLeft) {
  views_.erase(kB);
  views_.erase(kC);
  EXPECT_EQ(Plan().trim, At(90));
}

TEST_F(RestorePlanTest, TakesTheNewestReplicasThatAnybodyRemembers) {
  views_[kB].record = Record(7, 10, {kA, kB});

  const RestorePlan plan = Plan();

  EXPECT_EQ(plan.record.replicas, (std::vector<NodeName>{kA, kB}));
  EXPECT_EQ(plan.record.configuration, 8u);
}

TEST_F(RestorePlanTest, MakesTheRowsAnewWhenThereAreNone) {
  rows_ = DecidingRows();

  const RestorePlan plan = Plan();

  EXPECT_EQ(plan.record.replicas, (std::vector<NodeName>{kA, kB, kC}));
  EXPECT_EQ(plan.head.position, At(80));
  EXPECT_THAT(CheckProposal(ReopenProposal(ReplicaKeys(IdOf<StoreId>(1)), rows_, plan)), IsOk());
}

TEST_F(RestorePlanTest, HasNothingToDoWhenTheSequencerKnowsEverything) {
  rows_.head = LogHead{At(120), 9};
  EXPECT_THAT(PlanRestore(rows_, views_, kA, {}), StatusIs(absl::StatusCode::kFailedPrecondition));
  views_[kC].epoch = 10;
  EXPECT_THAT(PlanRestore(rows_, views_, kA, {}), IsOk());
}

TEST_F(RestorePlanTest, ChoosesTheReplicaWithTheNewestEntryAndTheLongestLog) {
  EXPECT_THAT(NewestReplica(rows_, views_, {}), testing::IsOkAndHolds(kA));
  views_[kC] = View(120, 100, 10);
  EXPECT_THAT(NewestReplica(rows_, views_, {}), testing::IsOkAndHolds(kC));
  rows_.record = Record(5, 9, {kA, kB});
  EXPECT_THAT(NewestReplica(rows_, views_, {}), testing::IsOkAndHolds(kA));
  views_[kC] = View(121, 100, 10);
  EXPECT_THAT(NewestReplica(rows_, views_, {}), StatusIs(absl::StatusCode::kFailedPrecondition));
}

// Nobody goes on from a backup by himself, and nobody with too few who have what is trimmed.
TEST_F(RestorePlanTest, LetsNobodyOwnTheLogBeforeTheSequencerKnowsEverything) {
  EXPECT_THAT(CheckMayOwn(rows_, {{kC, views_[kC]}, {kB, views_[kB]}}), StatusIs(absl::StatusCode::kFailedPrecondition));
  rows_.head = LogHead{At(120), 9};
  EXPECT_THAT(CheckMayOwn(rows_, {{kC, views_[kC]}, {kB, views_[kB]}}), IsOk());
  rows_.trim = At(105);
  EXPECT_THAT(CheckMayOwn(rows_, {{kC, views_[kC]}, {kB, views_[kB]}}), StatusIs(absl::StatusCode::kUnavailable));
  EXPECT_THAT(CheckMayOwn(rows_, {{kA, views_[kA]}, {kB, views_[kB]}}), IsOk());
}

TEST_F(RestorePlanTest, LetsNobodyFoundAStoreThatOthersHave) {
  EXPECT_THAT(CheckMayFound(kA, {{kA, views_[kA]}, {kB, ReplicaView()}}), IsOk());
  EXPECT_THAT(CheckMayFound(kA, {{kA, views_[kA]}, {kB, views_[kB]}}), StatusIs(absl::StatusCode::kFailedPrecondition));
  views_[kA].record = rows_.record;
  EXPECT_THAT(CheckMayFound(kA, {{kA, views_[kA]}}), StatusIs(absl::StatusCode::kFailedPrecondition));
}

}  // namespace
}  // namespace repotxn::wal
