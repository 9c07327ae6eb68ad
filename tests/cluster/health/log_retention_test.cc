#include "cluster/health/log_retention.h"

#include <algorithm>
#include <map>
#include <string>
#include <vector>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "cluster/health/stall_watch.h"
#include "services/replica/log_restore.h"
#include "tests/txn/replicas.h"
#include "txn/repository_objects.h"

namespace repotxn::testing {
namespace {

// Node 0 owns the log. No node takes a checkpoint unless it is asked to.
class LogRetentionTest : public ::testing::Test {
 protected:
  static constexpr int64_t kLimit = 100'000;
  static constexpr size_t kEntryBytes = 10'000;

  void SetUp() override {
    ASSERT_OK(nodes_.Found());
    id_ = nodes_.Create(0, "r");
    for (size_t node = 0; node < nodes_.size(); ++node) ServeView(node);
  }

  void Commit(int count, size_t owner = 0, size_t bytes = kEntryBytes) {
    for (int i = 0; i < count; ++i) {
      std::string content = absl::StrCat(++commits_);
      content.resize(bytes, 'x');
      ASSERT_OK(nodes_.world(owner)
                    .store()
                    .Run({},
                         [&](txn::Transaction& txn) {
                           return txn.PutFile(id_, "description", {.content = content});
                         })
                    .status);
    }
  }
  // Returns a new repository with one pack of about this size.
  RepositoryId CreateWithPack(size_t bytes) {
    std::string noise(bytes, '\0');
    SeededRandom(1).Fill(noise.data(), noise.size());
    RepositoryId id;
    const auto create = [&](txn::Transaction& txn) -> absl::Status {
      REPOTXN_ASSIGN_OR_RETURN(id, txn.CreateRepository(Path("large"), {}));
      REPOTXN_ASSIGN_OR_RETURN(txn::RepositoryObjects* const objects, txn.Objects(id));
      return objects->WriteBlob(noise).status();
    };
    EXPECT_OK(nodes_.world(0).store().Run({}, create).status);
    return id;
  }
  void Purge(const RepositoryId& id) {
    txn::Store& store = nodes_.world(0).store();
    ASSERT_OK(
        store.Run({}, [&](txn::Transaction& txn) { return txn.DeleteRepository(id); }).status);
    ASSERT_OK(store.PurgeRepository(id));
    ASSERT_OK(store.RunBackgroundWork());
  }
  void Enforce(size_t node, bool is_full = false) {
    cluster::LogRetention retention(&nodes_.world(node).store(), nodes_.link(node),
                                    std::launch::deferred);
    ASSERT_OK(nodes_.replica(node).log()->ReadRecord());
    ASSERT_OK(retention.Enforce(kLimit, is_full));
  }
  void ServeView(size_t node) {
    views_.try_emplace(node, &nodes_.replica(node), nodes_.link(node));
  }
  void TakeDown(size_t node) {
    views_.erase(node);
    nodes_.Crash(node);
    nodes_.network().SetDown(nodes_.names()[node], true);
  }
  void BringUp(size_t node) {
    nodes_.network().SetDown(nodes_.names()[node], false);
    ASSERT_OK(nodes_.Open(node));
    ServeView(node);
  }
  int64_t RowBytes() {
    size_t bytes = 0;
    for (const auto& [key, value] : nodes_.engine().rows()) {
      if (absl::StrContains(key, "/log/")) bytes += value.size();
    }
    return static_cast<int64_t>(bytes);
  }
  size_t CountPayloads(size_t node) {
    return nodes_.world(node).fs().List(txn::layout::Payload())->size();
  }
  // Node 2 returns after an entry whose payload the others have lost.
  void MissLostPayload() {
    TakeDown(2);
    Commit(1, 0, 200'000);
    ASSERT_OK(nodes_.Follow(1));
    for (const size_t node : {0U, 1U}) {
      ASSERT_OK(nodes_.world(node).store().Checkpoint());
      ASSERT_OK(storage::RemoveTree(nodes_.world(node).fs(), txn::layout::Payload()));
    }
    BringUp(2);
  }
  cluster::StallWatch WatchOf(size_t node) {
    return {&nodes_.world(node).store(), nodes_.link(node), absl::Seconds(3)};
  }
  wal::Lsn Trim() { return nodes_.replica(1).log()->ReadTrim()->lsn; }

  Replicas nodes_{3};
  std::map<size_t, txn::LogRestore> views_;  // They answer calls for positions.
  RepositoryId id_;
  int commits_ = 0;
};

TEST_F(LogRetentionTest, AsksForCheckpointsOnlyAboveHalfTheLimit) {
  Commit(3);
  Enforce(0);
  EXPECT_EQ(nodes_.replica(1).Status().applied_lsn, wal::Lsn::Zero());

  Commit(3);
  Enforce(0);

  EXPECT_EQ(RowBytes(), 0);
  EXPECT_EQ(nodes_.replica(0).log()->sizes().bytes(), 0);
  EXPECT_OK(nodes_.FollowAll());
}

TEST_F(LogRetentionTest, KeepsTheLogForANodeThatIsDownUntilTheLimit) {
  TakeDown(2);
  Commit(8);
  Enforce(0);
  EXPECT_EQ(Trim(), wal::Lsn::Zero());

  for (int round = 0; round < 5; ++round) {
    Commit(4);
    Enforce(0);
    EXPECT_LE(RowBytes(), kLimit);
    EXPECT_GT(RowBytes(), kLimit / 2);
  }

  BringUp(2);
  EXPECT_THAT(nodes_.Follow(2), StatusIs(absl::StatusCode::kOutOfRange));
}

TEST(PayloadLimitTest, FollowsTheFreeSpaceAndIsCappedForAnAbsentMember) {
  constexpr int64_t kGiB = 1 << 30;
  EXPECT_EQ(cluster::PayloadLimit(100 * kGiB, /*is_member_absent=*/true), kGiB);
  EXPECT_EQ(cluster::PayloadLimit(100 * kGiB, /*is_member_absent=*/false), 50 * kGiB);
  EXPECT_EQ(cluster::PayloadLimit(kGiB, /*is_member_absent=*/true), kGiB / 2);
}

TEST_F(LogRetentionTest, ShortSpaceDropsThePayloadThatAMajorityHasCheckpointed) {
  TakeDown(2);
  Commit(3, 0, 3 << 20);
  Enforce(0);
  EXPECT_EQ(Trim(), wal::Lsn::Zero());
  nodes_.world(0).fs().SetFreeBytes(16 << 20);
  TakeDown(1);
  Enforce(0);
  BringUp(1);
  EXPECT_EQ(Trim(), wal::Lsn::Zero());

  Enforce(0);

  EXPECT_EQ(Trim().Next(), nodes_.replica(1).Status().applied_lsn);
  ASSERT_OK(nodes_.replica(0).ReportAndTrim(UINT64_MAX));
  ASSERT_OK(nodes_.world(0).store().Checkpoint());
  EXPECT_EQ(CountPayloads(0), 1U);
}

TEST_F(LogRetentionTest, AReaderKeepsNoPayloadForAnAbsentMember) {
  const size_t reader = nodes_.Grow();
  nodes_.MakeReader(reader);
  ASSERT_OK(nodes_.Copy(reader, 0));
  ASSERT_OK(nodes_.Open(reader));
  ASSERT_OK(nodes_.replica(reader).log()->ReadRecord());
  TakeDown(2);
  Commit(2, 0, 200'000);
  for (const size_t node : {size_t{1}, reader}) {
    ASSERT_OK(nodes_.Follow(node));
    ASSERT_OK(nodes_.replica(node).ReportAndTrim(UINT64_MAX));
    ASSERT_OK(nodes_.world(node).store().Checkpoint());
    EXPECT_EQ(CountPayloads(node), node == reader ? 0U : 2U);
  }
}

TEST_F(LogRetentionTest, APackCountsOnlyOnceNoRepositoryHasIt) {
  const auto freed_by_a_trim = [kept = nodes_.replica(0).kept_payload()] {
    txn::PayloadUsage usage = kept->MeasureAbove({});
    kept->DiscountLinks({}, &usage);
    return usage.BytesAbove({});
  };
  const RepositoryId id = CreateWithPack(300'000);
  EXPECT_EQ(freed_by_a_trim(), 0);
  Purge(id);
  EXPECT_GT(freed_by_a_trim(), 300'000);
}

TEST_F(LogRetentionTest, ANodeWithoutRoomCopiesOnceThePackIsPurged) {
  TakeDown(2);
  const RepositoryId id = CreateWithPack(300'000);
  BringUp(2);
  nodes_.world(2).fs().SetFreeBytes(200'000);
  const absl::Status followed = nodes_.Follow(2);
  ASSERT_THAT(followed, StatusIs(absl::StatusCode::kResourceExhausted));
  // The copy wants some room of its own.
  nodes_.world(2).fs().SetFreeBytes((16 << 20) + 200'000);
  cluster::StallWatch watch = WatchOf(2);
  for (const int second : {0, 5, 10})
    EXPECT_FALSE(watch.NeedsCopy(followed, absl::Seconds(second)));
  Purge(id);
  EXPECT_FALSE(watch.NeedsCopy(followed, absl::Seconds(15)));
  EXPECT_TRUE(watch.NeedsCopy(followed, absl::Seconds(20)));
}

TEST_F(LogRetentionTest, PayloadOutlastsItsOutcomeARestartAndAChangeOfOwner) {
  TakeDown(2);
  Commit(1, 0, 200'000);
  ASSERT_OK(nodes_.Follow(1));
  for (const size_t node : {0U, 1U}) {
    nodes_.world(node).clock().Advance(absl::Hours(48));
    ASSERT_OK(nodes_.world(node).store().Checkpoint());
    TakeDown(node);
    BringUp(node);
  }
  for (const size_t owner : {0U, 1U, 0U, 1U}) {
    ASSERT_OK(nodes_.replica(owner).TakeOver());
    Commit(1, owner);
    ASSERT_OK(nodes_.Follow(1 - owner));
    ASSERT_OK(nodes_.replica(1 - owner).RemoveDeadPayload());
  }

  EXPECT_EQ(nodes_.replica(1).kept_payload()->MeasureAbove({}).BytesAbove({}), 200'000);
  BringUp(2);
  EXPECT_OK(nodes_.Follow(2));
}

TEST_F(LogRetentionTest, ANodeCopiesAtOnceIfNobodyHasThePayload) {
  MissLostPayload();
  EXPECT_TRUE(WatchOf(2).NeedsCopy(nodes_.Follow(2), {}));
  EXPECT_FALSE(WatchOf(1).NeedsCopy(absl::DataLossError("nobody is further"), {}));
}

TEST_F(LogRetentionTest, ANodeCopiesOnlyAfterTwoLooksIfAHolderMayComeBack) {
  MissLostPayload();
  TakeDown(0);
  TakeDown(1);
  cluster::StallWatch watch = WatchOf(2);
  for (const int second : {0, 5, 10})
    EXPECT_FALSE(watch.NeedsCopy(nodes_.Follow(2), absl::Seconds(second)));
  BringUp(1);
  ASSERT_OK(storage::RemoveTree(nodes_.world(1).fs(), txn::layout::Payload()));

  EXPECT_FALSE(watch.NeedsCopy(nodes_.Follow(2), absl::Seconds(15)));
  EXPECT_TRUE(watch.NeedsCopy(nodes_.Follow(2), absl::Seconds(20)));
}

TEST_F(LogRetentionTest, ANodeWithEntriesThatTheSequencerLacksDoesNotCopy) {
  const auto backup = nodes_.engine().TakeBackup();
  Commit(1);
  nodes_.engine().Restore(*backup);
  ASSERT_OK(nodes_.replica(1).TakeOver());
  Commit(3, /*owner=*/1);

  const absl::Status followed = nodes_.Follow(0);
  ASSERT_THAT(followed, StatusIs(absl::StatusCode::kDataLoss));
  EXPECT_FALSE(WatchOf(0).NeedsCopy(followed, {}));
}

TEST_F(LogRetentionTest, LostPayloadDoesNotBlockTheReplacementOfAnAbsentMember) {
  MissLostPayload();
  TakeDown(2);
  ASSERT_OK(nodes_.Copy(nodes_.Grow(), 0));
  ASSERT_OK(nodes_.Open(3));
  EXPECT_OK(nodes_.replica(0).ChangeMembers({Node(3), Node(2)}));
}

TEST_F(LogRetentionTest, NeverTrimsWithoutAMajority) {
  TakeDown(1);
  TakeDown(2);
  Commit(15);

  Enforce(0);

  BringUp(1);
  EXPECT_EQ(Trim(), wal::Lsn::Zero());
  EXPECT_OK(nodes_.Follow(1));
}

TEST_F(LogRetentionTest, ARestartedFollowerMeasuresTheRowsAndStandsInForTheOwner) {
  Commit(20);
  ASSERT_OK(nodes_.FollowAll());
  ASSERT_OK(nodes_.world(1).store().Checkpoint());
  TakeDown(0);
  TakeDown(1);
  BringUp(1);

  Enforce(1);

  EXPECT_LE(RowBytes(), kLimit);
  EXPECT_NEAR(static_cast<double>(nodes_.replica(1).log()->sizes().bytes()),
              static_cast<double>(RowBytes()), kEntryBytes);
}

TEST_F(LogRetentionTest, TrimsAFullSequencerWithoutAnOwnerAndAnyNodeFinishes) {
  TakeDown(2);
  Commit(15);
  ASSERT_OK(nodes_.Follow(1));
  ASSERT_OK(nodes_.replica(0).HandOver(wal::NodeName()));
  nodes_.engine().SetFull(true);

  Enforce(1, /*is_full=*/true);

  EXPECT_LE(RowBytes(), kLimit);
  EXPECT_EQ(Trim(), wal::Lsn::Zero());
  BringUp(2);
  EXPECT_THAT(nodes_.Follow(2), StatusIs(absl::StatusCode::kOutOfRange));

  nodes_.engine().SetFull(false);
  Enforce(2);

  // A release that knows only `trim` now finds every row after it.
  EXPECT_GT(Trim(), wal::Lsn::Zero());
  ASSERT_OK_AND_ASSIGN(const wal::LogPosition trim, nodes_.replica(0).log()->ReadTrim());
  ASSERT_OK_AND_ASSIGN(const auto rest, nodes_.replica(0).log()->BringAgain(trim, 100));
  ASSERT_FALSE(rest.empty());
  EXPECT_EQ(rest.back().lsn, nodes_.replica(0).Status().committed_lsn);
  ASSERT_OK(nodes_.replica(1).TakeOver());
  Commit(1, /*owner=*/1);
}

TEST_F(LogRetentionTest, LeavesASequencerAloneThatWasRestoredFromABackup) {
  Commit(12);
  const auto backup = nodes_.engine().TakeBackup();
  Commit(12);
  ASSERT_OK(nodes_.FollowAll());
  nodes_.engine().Restore(*backup);
  const auto rows = nodes_.engine().rows();

  Enforce(0);

  EXPECT_EQ(nodes_.engine().rows(), rows);
}

TEST_F(LogRetentionTest, ADivergedNodeDoesNotCountTowardsTheMajority) {
  TakeDown(1);
  TakeDown(2);
  Commit(15);
  ASSERT_OK(nodes_.world(0).store().Checkpoint());
  ASSERT_OK(nodes_.replica(0).ReportAndTrim(UINT64_MAX));
  wal::SequencedReplicator& log = *nodes_.replica(0).log();
  const wal::LogPosition diverged{log.head().position.lsn, {}};
  for (const wal::NodeName& node : {Node(1), Node(2)}) {
    const wal::SequencerChange report{log.keys().position(node),
                                      wal::EncodeReplicaPosition(diverged), ""};
    ASSERT_OK(nodes_.engine().Connect("test")->Propose({{}, {report}, {}}, absl::Seconds(1)));
  }

  Enforce(0);
  ASSERT_OK(nodes_.replica(0).ReportAndTrim(UINT64_MAX));

  EXPECT_EQ(log.ReadTrim()->lsn, wal::Lsn::Zero());
}

TEST_F(LogRetentionTest, ATrimInAFullSequencerAbortsAConcurrentChangeOfMembers) {
  Commit(3);
  wal::SequencedReplicator& log = *nodes_.replica(0).log();
  const wal::ReplicaRecord before = nodes_.record();

  const absl::Status changed = log.ChangeRecord(
      [&](const wal::ReplicaRecord& own, const wal::LogHead& head, const wal::LogPosition& trim) {
        nodes_.engine().SetFull(true);
        EXPECT_OK(nodes_.replica(1).log()->TrimTo(own, trim, head.position));
        nodes_.engine().SetFull(false);
        return wal::ChangedRecord(own, {Node(3), Node(2)});
      });

  EXPECT_THAT(changed, StatusIs(absl::StatusCode::kAborted));
  EXPECT_EQ(nodes_.record(), before);
}

TEST_F(LogRetentionTest, TrimsALongLogInSteps) {
  constexpr uint64_t kStep = wal::SequencedReplicator::kTrimStepRows;
  wal::SequencedReplicator& log = *nodes_.replica(0).log();
  std::map<uint64_t, wal::LogPosition> positions;
  while (log.head().position.lsn.value() < 2 * kStep + 1) {
    ASSERT_NO_FATAL_FAILURE(Commit(1, 0, 8));
    positions[log.head().position.lsn.value()] = log.head().position;
  }
  const auto backup = nodes_.engine().TakeBackup();
  const wal::LogPosition start = log.ReadTrim().value();

  for (const bool is_full : {false, true}) {
    for (const uint64_t last : {kStep - 1, kStep, kStep + 1, 2 * kStep, 2 * kStep + 1}) {
      nodes_.engine().SetFull(is_full);
      ASSERT_OK(log.TrimTo(nodes_.record(), start, positions.at(last)));
      nodes_.engine().SetFull(false);
      EXPECT_THAT(log.FinishTrim(), IsOkAndHolds(positions.at(last)));
      const auto rows = nodes_.engine().rows();
      const auto is_log = [](const auto& row) { return absl::StrContains(row.first, "/log/"); };
      // A trim in a full sequencer keeps the row of its target.
      EXPECT_EQ(std::ranges::count_if(rows, is_log), 2 * kStep + 1 - last + (is_full ? 1 : 0));
      nodes_.engine().Restore(*backup);
    }
  }
  for (const wal::NodeName& node : nodes_.names()) {
    const wal::SequencerChange report{log.keys().position(node),
                                      wal::EncodeReplicaPosition(log.head().position), ""};
    ASSERT_OK(nodes_.engine().Connect("test")->Propose({{}, {report}, {}}, absl::Seconds(1)));
  }
  EXPECT_THAT(log.TrimRows(/*force=*/false), IsOkAndHolds(log.head().position.lsn));
  EXPECT_EQ(RowBytes(), 0);

  EXPECT_EQ(nodes_.engine().largest_deletion(), kStep);

  nodes_.engine().Restore(*backup);
  const wal::SequencerChange damage{log.keys().log(wal::Lsn(kStep)), "unreadable", ""};
  ASSERT_OK(nodes_.engine().Connect("test")->Propose({{}, {damage}, {}}, absl::Seconds(1)));
  EXPECT_OK(log.TrimTo(nodes_.record(), start, log.head().position));
  EXPECT_EQ(RowBytes(), 0);
}

TEST_F(LogRetentionTest, AChangeOfMembersOutlastsALongTrimByAFollower) {
  std::vector<wal::LogPosition> steps;
  // One step more than a change has attempts.
  for (int i = 0; i < 6; ++i) {
    ASSERT_NO_FATAL_FAILURE(Commit(wal::SequencedReplicator::kTrimStepRows, 0, 8));
    steps.push_back(nodes_.replica(0).log()->head().position);
  }
  Commit(1);
  ASSERT_OK(nodes_.FollowAll());
  wal::SequencedReplicator& follower = *nodes_.replica(1).log();
  size_t taken = 0;
  nodes_.engine().BeforeProposal([&](const std::string& node) {
    if (node != Node(0).text() || taken == steps.size()) return;
    EXPECT_OK(follower.TrimTo(nodes_.record(), follower.ReadTrim().value(), steps[taken++]));
  });

  EXPECT_OK(nodes_.replica(0).ChangeMembers({{}, Node(2)}));

  nodes_.engine().BeforeProposal(nullptr);
  EXPECT_EQ(taken, steps.size());
  EXPECT_EQ(nodes_.record().replicas, (std::vector{Node(0), Node(1)}));
}

TEST_F(LogRetentionTest, TheOwnersTrimGivesWayToAChangeOfMembers) {
  Commit(3);
  wal::SequencedReplicator& log = *nodes_.replica(0).log();

  EXPECT_OK(log.ChangeRecord(
      [&](const wal::ReplicaRecord& own, const wal::LogHead& head, const wal::LogPosition& trim) {
        EXPECT_THAT(log.TrimTo(own, trim, head.position), StatusIs(absl::StatusCode::kAborted));
        return wal::DrainedRecord(own, Node(2), /*is_drained=*/true);
      }));

  EXPECT_OK(log.TrimTo(nodes_.record(), log.ReadTrim().value(), log.head().position));
  EXPECT_EQ(RowBytes(), 0);
}

TEST_F(LogRetentionTest, ANodeThatStopsTrimsNoFurther) {
  Commit(6);
  nodes_.replica(0).log()->StopTrimming();

  Enforce(0);

  EXPECT_EQ(Trim(), wal::Lsn::Zero());
}

TEST_F(LogRetentionTest, TrimsRowsThatCannotBeMeasured) {
  Commit(8);
  ASSERT_OK(nodes_.FollowAll());
  for (size_t node = 0; node < nodes_.size(); ++node) {
    ASSERT_OK(nodes_.world(node).store().Checkpoint());
  }
  TakeDown(1);
  BringUp(1);
  wal::SequencedReplicator& log = *nodes_.replica(1).log();
  const wal::SequencerChange damage{log.keys().log(wal::Lsn(log.head().position.lsn.value() - 1)),
                                    "unreadable", ""};
  ASSERT_OK(nodes_.engine().Connect("test")->Propose({{}, {damage}, {}}, absl::Seconds(1)));
  ASSERT_OK(log.ReadRecord());
  cluster::LogRetention retention(&nodes_.world(1).store(), nodes_.link(1), std::launch::deferred);

  storage::CancellationSource stop;
  stop.request_stop();
  EXPECT_THAT(retention.Enforce(kLimit, /*is_full=*/false, stop.get_token()),
              StatusIs(absl::StatusCode::kCancelled));
  EXPECT_GT(RowBytes(), 0);
  EXPECT_FALSE(retention.Enforce(kLimit, /*is_full=*/false).ok());

  EXPECT_EQ(RowBytes(), 0);
}

TEST_F(LogRetentionTest, AFollowerIsIdleOnlyWhileTheLogAndItsOwnerAreUnchanged) {
  const auto owner = nodes_.engine().Connect("test");
  const std::string announcement = nodes_.replica(0).log()->keys().node(Node(0));
  txn::ReplicaEngine& follower = nodes_.replica(1);
  ASSERT_OK(follower.log()->ReadRecord());
  EXPECT_FALSE(follower.IsIdleFollower().value());
  ASSERT_OK(owner->Announce(announcement, "", absl::Seconds(3)));
  EXPECT_TRUE(follower.IsIdleFollower().value());
  EXPECT_FALSE(nodes_.replica(0).IsIdleFollower().value());

  Commit(1);
  EXPECT_FALSE(follower.IsIdleFollower().value());
  ASSERT_OK(nodes_.Follow(1));
  EXPECT_TRUE(follower.IsIdleFollower().value());

  ASSERT_OK(nodes_.replica(0).HandOver(wal::NodeName()));
  EXPECT_FALSE(follower.IsIdleFollower().value());
}

}  // namespace
}  // namespace repotxn::testing
