// Consumers and the housekeeping pause in a cluster.
#include <algorithm>
#include <optional>
#include <string>
#include <vector>

#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "services/replica/log_restore.h"
#include "services/shared/reader_pace.h"
#include "services/shared/shared_row.h"
#include "storage/base/unknown_outcome.h"
#include "tests/txn/replicas.h"

namespace repotxn::testing {
namespace {

class SharedStateTest : public ::testing::Test {
 protected:
  using Lsns = std::vector<uint64_t>;
  using Code = absl::StatusCode;
  static constexpr absl::Duration kLease = absl::Seconds(3);
  static constexpr txn::ConsumerStart kShared{.is_replicated = true};

  // The first commit of a test has LSN 2.
  void SetUp() override {
    ASSERT_THAT(nodes_.Found(), IsOk());
    id_ = nodes_.Create(0, "r");
  }

  txn::Store& At(size_t node) { return nodes_.world(node).store(); }

  void Commit(int count, size_t bytes = 10) {
    for (int i = 0; i < count; ++i) {
      const std::string value = absl::StrCat(++commits_, std::string(bytes, 'v'));
      const auto put = [&](txn::Transaction& txn) { return txn.PutKey({}, "key", value); };
      ASSERT_THAT(At(owner_).Run({}, put).status, IsOk());
    }
    ForOpenNodes([&](size_t node) { return nodes_.Follow(node); });
  }

  void ForOpenNodes(absl::FunctionRef<absl::Status(size_t)> step) {
    for (size_t node = 0; node < nodes_.size(); ++node) {
      if (!nodes_.world(node).is_open()) continue;
      ASSERT_THAT(step(node), IsOk()) << "node " << node;
    }
  }
  // Twice, so that every node sees what the others have written.
  void Settle() {
    for (int i = 0; i < 2; ++i) ForOpenNodes([&](size_t n) { return At(n).RunBackgroundWork(); });
  }
  void TrimEverywhere() {
    for (int i = 0; i < 3; ++i) {
      ForOpenNodes([&](size_t node) { return At(node).Checkpoint(); });
      ForOpenNodes([&](size_t node) { return nodes_.replica(node).ReportAndTrim(0); });
    }
  }
  void Restart(size_t node) {
    nodes_.Crash(node);
    ASSERT_THAT(nodes_.Open(node), IsOk());
    ASSERT_THAT(nodes_.Follow(node), IsOk());
  }
  void Repair(size_t node, size_t from, const std::vector<wal::NodeName>& witnesses = {}) {
    nodes_.Crash(node);
    ASSERT_THAT(nodes_.Copy(node, from, witnesses), IsOk());
    Restart(node);
  }
  void Isolate(size_t node, bool is_isolated) {
    MemoryNetwork& network = nodes_.network();
    for (const wal::NodeName& other : nodes_.names()) {
      is_isolated ? network.CutBoth(Node(node), other) : network.Heal(Node(node), other);
    }
    const std::string name = Node(node).text();
    is_isolated ? nodes_.engine().CutOff(name) : nodes_.engine().Reconnect(name);
  }

  absl::StatusOr<std::vector<txn::ConsumedEntry>> Next(size_t node, absl::string_view name = "c") {
    return At(node).NextEntries(name, {.wait = absl::ZeroDuration()});
  }
  // Reads what is waiting, and acknowledges the first `count` entries.
  Lsns Read(size_t node, size_t count = 0, absl::string_view name = "c") {
    const auto entries = Next(node, name);
    EXPECT_THAT(entries, IsOk());
    Lsns lsns;
    if (!entries.ok()) return lsns;
    for (const txn::ConsumedEntry& entry : *entries) lsns.push_back(entry.lsn.value());
    if (count == 0 || count > lsns.size()) return lsns;
    EXPECT_THAT(At(node).AcknowledgeEntries(name, wal::Lsn(lsns[count - 1])), IsOk());
    return lsns;
  }
  std::string Listed(size_t node) {
    std::string text;
    for (const txn::ConsumerInfo& each : At(node).ListConsumers()) {
      absl::StrAppend(&text, each.name, "@", each.acknowledged.value(),
                      each.is_dropped ? "!" : ";");
    }
    return text;
  }
  Code Claim(size_t node) { return At(node).ClaimConsumer("c", kLease).code(); }
  std::string Paused() {
    std::string text;
    for (size_t i = 0; i < 3; ++i) text += At(i).HousekeepingStatus().is_paused ? "y" : "n";
    return text;
  }

  Replicas nodes_{3};
  RepositoryId id_;
  size_t owner_ = 0;
  int commits_ = 0;
};

TEST_F(SharedStateTest, AConsumerContinuesAndEndsOnAnyNode) {
  ASSERT_THAT(At(0).CreateConsumer("c", kShared), IsOk());
  Commit(3);
  EXPECT_EQ(Read(0, 1), (Lsns{2, 3, 4}));
  ASSERT_THAT(At(0).RunBackgroundWork(), IsOk());
  EXPECT_THAT(At(1).CreateConsumer("c", kShared), IsOk());
  EXPECT_THAT(At(1).CreateConsumer("c", kShared), StatusIs(Code::kAlreadyExists));
  EXPECT_EQ(Read(1, 2), (Lsns{3, 4}));
  Commit(2);
  Settle();
  // A late acknowledgement moves nothing back.
  EXPECT_THAT(At(0).AcknowledgeEntries("c", wal::Lsn(3)), IsOk());
  EXPECT_EQ(Read(0, 1), (Lsns{5, 6}));
  ASSERT_THAT(At(0).Close(), IsOk());
  EXPECT_EQ(Read(2), Lsns{6});

  nodes_.Crash(0);
  ASSERT_THAT(At(2).DropConsumer("c"), IsOk());
  EXPECT_EQ(Listed(1), "");
  Restart(0);
  Settle();
  EXPECT_EQ(Listed(0) + Listed(1) + Listed(2), "");
}

TEST_F(SharedStateTest, TheBacklogSurvivesACopyOfEveryNode) {
  ASSERT_THAT(At(1).CreateConsumer("c", {.large_files = true, .is_replicated = true}), IsOk());
  const std::string content(600'000, 'f');
  const auto put = [&](txn::Transaction& txn) {
    return txn.PutFile(id_, "description", {.content = content});
  };
  ASSERT_THAT(At(0).Run({}, put).status, IsOk());
  Commit(1, txn::kValueBytesMax - 10);
  Commit(20, 30'000);
  TrimEverywhere();
  for (size_t node = 0; node < 3; ++node) Repair(node, (node + 2) % 3);
  for (size_t node = 0; node < 3; ++node) {
    Restart(node);
    ASSERT_THAT(At(node).Checkpoint(), IsOk());
    ASSERT_OK_AND_ASSIGN(const auto entries, Next(node));
    ASSERT_EQ(entries.size(), 22U);
    EXPECT_TRUE(entries[0].file_changes.at(0).content == content);
  }
}

TEST_F(SharedStateTest, ACopyWithoutTheBacklogReportsTheLoss) {
  ASSERT_THAT(At(1).CreateConsumer("c", kShared), IsOk());
  ASSERT_THAT(At(1).JoinConsumer("hook", "g"), IsOk());
  Commit(2);
  TrimEverywhere();
  for (const size_t node : {0U, 2U}) nodes_.link(node)->Serve("shared.backlog", nullptr);
  Repair(1, 0);
  // The others still have the entries, so this node only lacks them.
  EXPECT_THAT(Next(1), StatusIs(Code::kUnavailable));

  nodes_.link(1)->Serve("shared.backlog", nullptr);
  for (const size_t node : {0U, 2U}) {
    Repair(node, 1);
    nodes_.link(node)->Serve("shared.backlog", nullptr);
  }
  ASSERT_THAT(nodes_.replica(0).TakeOver(), IsOk());
  nodes_.network().SetDown(Node(2), true);
  EXPECT_THAT(Next(1), StatusIs(Code::kUnavailable));
  nodes_.network().SetDown(Node(2), false);
  EXPECT_THAT(Next(1), StatusIs(Code::kOutOfRange));
  ASSERT_THAT(At(1).JoinConsumer("hook", "g"), IsOk());
  Commit(1);
  EXPECT_EQ(Read(1, 0, "hook"), Lsns{4});
  EXPECT_EQ(Listed(1), "c@1!g.lost@1!hook@3;");
}

TEST_F(SharedStateTest, ANodeThatNeedsACopyStartsNoGroup) {
  Commit(2);
  TrimEverywhere();
  const size_t empty = nodes_.Grow();
  ASSERT_THAT(nodes_.Open(empty), IsOk());
  ASSERT_THAT(At(empty).JoinConsumer("c", "g"), IsOk());
  ASSERT_THAT(At(0).JoinConsumer("c", "g"), IsOk());
  Settle();
  EXPECT_EQ(Listed(0) + Listed(empty), "c@3;c@3;");
}

TEST_F(SharedStateTest, ANodeThatLearnsLateServesWhatItHas) {
  Isolate(2, true);
  ASSERT_THAT(At(1).CreateConsumer("c", {}), IsOk());
  Isolate(2, false);
  Commit(2);
  TrimEverywhere();
  Restart(2);
  EXPECT_EQ(Listed(0), "");
  EXPECT_THAT(At(1).CreateConsumer("c", kShared), StatusIs(Code::kAlreadyExists));
  EXPECT_EQ(Read(1), (Lsns{2, 3}));
  Settle();
  // Node 0 still has the entries in its current segment.
  Restart(0);
  EXPECT_EQ(Read(0), (Lsns{2, 3}));
  EXPECT_THAT(Next(2), StatusIs(Code::kUnavailable));
  Restart(2);
  Settle();
  EXPECT_EQ(Read(1, 2), (Lsns{2, 3}));
  Settle();
  EXPECT_EQ(Read(2), Lsns{});
}

TEST_F(SharedStateTest, AConsumerIsLocalUntilItAsksForReplication) {
  for (size_t node = 0; node < 3; ++node) ASSERT_THAT(At(node).CreateConsumer("c", {}), IsOk());
  Commit(2);
  Restart(1);
  EXPECT_THAT(At(1).CreateConsumer("c", {}), StatusIs(Code::kAlreadyExists));
  for (size_t node = 0; node < 3; ++node) {
    EXPECT_EQ(Read(node, node), (Lsns{2, 3}));
    Settle();
  }
  ASSERT_THAT(At(0).DropConsumer("c"), IsOk());
  Settle();
  EXPECT_EQ(Listed(0) + Listed(1) + Listed(2), "c@2;c@3;");
  for (const size_t node : {2U, 1U}) {
    EXPECT_THAT(At(node).CreateConsumer("c", kShared), StatusIs(Code::kAlreadyExists));
  }
  Settle();
  EXPECT_EQ(Listed(1) + Listed(2), "c@2;c@2;");
}

TEST_F(SharedStateTest, AStoppedMemberKeepsAGroupThatWasLeftButNotOneThatWasDropped) {
  for (const size_t node : {0U, 1U}) ASSERT_THAT(At(node).JoinConsumer("c", "x"), IsOk());
  Commit(3);
  nodes_.Crash(1);
  Read(0, 1);
  ASSERT_THAT(At(0).JoinConsumer("c", "y"), IsOk());
  Settle();
  Restart(1);
  ASSERT_THAT(At(1).JoinConsumer("c", "x"), IsOk());
  Settle();
  EXPECT_EQ(Read(1), (Lsns{3, 4}));
  EXPECT_EQ(Listed(2), "x@2;y@2;");

  nodes_.Crash(1);
  ASSERT_THAT(At(2).DropConsumer("x"), IsOk());
  Restart(1);
  Settle();
  EXPECT_EQ(Listed(1), "y@2;");
}

TEST_F(SharedStateTest, ADropByAMemberSkipsTheBacklogOfTheWholeGroup) {
  for (const size_t node : {0U, 1U}) ASSERT_THAT(At(node).JoinConsumer("c", "x"), IsOk());
  Commit(2);
  Settle();
  ASSERT_THAT(At(0).DropConsumer("c"), IsOk());
  ASSERT_THAT(At(0).JoinConsumer("c", "x"), IsOk());
  Commit(1);
  Settle();
  EXPECT_EQ(Listed(0) + Listed(1) + Listed(2), "c@3;c@3;x@3;");
  EXPECT_EQ(Read(1), Lsns{4});
}

TEST_F(SharedStateTest, GroupsKeepTheOldestPositionOfTheirMembers) {
  ASSERT_THAT(At(1).CreateConsumer("c", {}), IsOk());
  Commit(2);
  ASSERT_THAT(At(0).JoinConsumer("c", "one"), IsOk());
  ASSERT_THAT(At(1).JoinConsumer("c", "one"), IsOk());
  EXPECT_EQ(Listed(0) + Listed(1) + Listed(2), "c@1;c@1;one@1;");
  // Node 1 moves to another group, and node 0 keeps the first one.
  ASSERT_THAT(At(1).JoinConsumer("c", "two"), IsOk());
  Settle();
  EXPECT_EQ(Read(1, 2), (Lsns{2, 3}));
  Settle();
  EXPECT_EQ(Listed(2), "one@1;two@3;");
  ASSERT_THAT(At(0).JoinConsumer("c", "two"), IsOk());
  Settle();
  EXPECT_EQ(Listed(2), "two@1;");
  EXPECT_THAT(At(0).JoinConsumer("c", "a/b"), StatusIs(Code::kInvalidArgument));
}

TEST_F(SharedStateTest, AConsumerCreatedInIsolationSkipsNothing) {
  Isolate(2, true);
  ASSERT_THAT(At(0).CreateConsumer("c", kShared), IsOk());
  nodes_.engine().Reconnect(Node(2).text());
  Commit(2);
  Isolate(2, true);
  ASSERT_THAT(At(2).CreateConsumer("c", kShared), IsOk());
  Isolate(2, false);
  Settle();
  EXPECT_EQ(Listed(0) + Listed(2), "c@1;c@1;");
}

TEST_F(SharedStateTest, ARemovalOutsideTheClusterIsPublished) {
  ASSERT_THAT(At(1).CreateConsumer("c", kShared), IsOk());
  ASSERT_THAT(At(1).Close(), IsOk());
  ASSERT_THAT(nodes_.world(1).Open(), IsOk());
  ASSERT_THAT(At(1).DropConsumer("c"), IsOk());
  Restart(1);
  Settle();
  EXPECT_EQ(Listed(0) + Listed(1), "");
}

TEST_F(SharedStateTest, PositionsOutliveAFullOrRestoredSequencer) {
  Commit(3);
  const auto backup = nodes_.engine().TakeBackup();
  ASSERT_THAT(At(0).CreateConsumer("c", {.from = wal::Lsn(2), .is_replicated = true}), IsOk());
  ASSERT_THAT(At(0).SetHousekeepingPaused(true), IsOk());
  nodes_.engine().SetFull(true);
  Read(0, 1);
  Settle();
  EXPECT_EQ(Claim(1), Code::kOk);
  EXPECT_EQ(Claim(2), Code::kFailedPrecondition);
  EXPECT_EQ(Read(1, 1), (Lsns{3, 4}));
  EXPECT_THAT(At(0).SetHousekeepingPaused(false), StatusIs(Code::kResourceExhausted));
  nodes_.engine().SetFull(false);
  nodes_.engine().Restore(*backup);
  Settle();
  EXPECT_EQ(Read(2), Lsns{4});
  EXPECT_EQ(Paused(), "yyy");
}

TEST_F(SharedStateTest, OneNodeAtATimeHasTheClaim) {
  for (size_t node = 0; node < 3; ++node) ASSERT_THAT(At(node).JoinConsumer("c", "g"), IsOk());
  const auto wait_a_lease = [&](size_t node) { nodes_.world(node).clock().Advance(kLease); };
  EXPECT_EQ(Claim(0), Code::kOk);
  const auto idle = nodes_.engine().rows();
  EXPECT_EQ(Claim(1), Code::kFailedPrecondition);
  Settle();
  EXPECT_EQ(nodes_.engine().rows(), idle);

  Commit(2);
  Read(0, 1);
  At(0).ReleaseConsumer("c");
  EXPECT_EQ(Claim(1), Code::kOk);
  EXPECT_EQ(Read(1), Lsns{3});
  Settle();
  EXPECT_EQ(Claim(2), Code::kFailedPrecondition);

  Isolate(1, true);
  EXPECT_EQ(Claim(2), Code::kFailedPrecondition);
  wait_a_lease(1);
  wait_a_lease(2);
  EXPECT_EQ(Claim(1), Code::kUnavailable);
  EXPECT_EQ(Claim(2), Code::kOk);
  Isolate(1, false);
  Settle();
  EXPECT_EQ(Claim(1), Code::kFailedPrecondition);

  // Node 2 answers, but no longer follows the log.
  ASSERT_THAT(nodes_.world(0).Set(id_, Branch("main"), World::At(1)).status, IsOk());
  EXPECT_EQ(Claim(0), Code::kFailedPrecondition);
  wait_a_lease(0);
  EXPECT_EQ(Claim(0), Code::kOk);
}

TEST_F(SharedStateTest, AHungReaderLosesItsClaimAndASlowOneKeepsIt) {
  for (size_t node = 0; node < 3; ++node) ASSERT_THAT(At(node).JoinConsumer("c", "g"), IsOk());
  const auto claim_after = [&](absl::Duration time) {
    nodes_.world(0).clock().Advance(time);
    Settle();
    return Claim(1);
  };
  ASSERT_EQ(Claim(0), Code::kOk);
  EXPECT_EQ(claim_after(2 * kLease), Code::kFailedPrecondition) << "no entry waits";
  Commit(2);
  EXPECT_EQ(Read(0), (Lsns{2, 3}));
  EXPECT_EQ(claim_after(kLease), Code::kFailedPrecondition);
  EXPECT_EQ(claim_after(kLease), Code::kOk);

  // It was only slow. Its work counts, and the next entry may take twice as long, and a lease.
  ASSERT_THAT(At(0).AcknowledgeEntries("c", wal::Lsn(2)), IsOk());
  At(1).ReleaseConsumer("c");
  Settle();
  ASSERT_EQ(Claim(0), Code::kOk);
  EXPECT_EQ(claim_after(5 * kLease), Code::kFailedPrecondition);
  EXPECT_EQ(claim_after(absl::Milliseconds(1)), Code::kOk);
  EXPECT_EQ(Read(1), Lsns{3});
}

TEST_F(SharedStateTest, ASlowReaderThatDiscardsItsBatchGetsMoreTimeForTheNext) {
  for (size_t node = 0; node < 3; ++node) ASSERT_THAT(At(node).JoinConsumer("c", "g"), IsOk());
  const auto handle_an_entry = [&] {
    EXPECT_EQ(Claim(0), Code::kOk);
    EXPECT_EQ(Read(0), (Lsns{2, 3}));
    nodes_.world(0).clock().Advance(2 * kLease);
    Settle();
    const Code rival = Claim(1);
    Settle();
    EXPECT_NE(rival == Code::kOk, Claim(0) == Code::kOk);
    return rival;
  };
  Commit(2);
  EXPECT_EQ(handle_an_entry(), Code::kOk);
  At(1).ReleaseConsumer("c");
  Settle();
  EXPECT_EQ(handle_an_entry(), Code::kFailedPrecondition);
}

TEST(ReaderPaceTest, AnIdleReaderEarnsNoAllowance) {
  using Event = txn::ReaderPace::Event;
  txn::ReaderPace pace;
  pace.Note(Event::kWaitBegins, absl::Seconds(0));
  pace.Note(Event::kWaitEnds, absl::Seconds(0));
  pace.Note(Event::kClaims, absl::Seconds(50));
  EXPECT_TRUE(pace.IsHung(absl::Seconds(1), absl::Seconds(52)));
}

TEST(ReaderPaceTest, AWaitIsNoHangAndTheAllowanceIsLimited) {
  using Event = txn::ReaderPace::Event;
  constexpr absl::Duration kSecond = absl::Seconds(1);
  txn::ReaderPace pace;
  pace.Note(Event::kWaitBegins, 0 * kSecond);
  EXPECT_FALSE(pace.IsHung(kSecond, 10 * kSecond));
  pace.Note(Event::kWaitEnds, 10 * kSecond);
  EXPECT_TRUE(pace.IsHung(kSecond, 12 * kSecond));
  pace.Note(Event::kAcknowledges, 1000 * kSecond);
  EXPECT_FALSE(pace.IsHung(kSecond, 1101 * kSecond));
  EXPECT_TRUE(pace.IsHung(kSecond, 1102 * kSecond));
}

TEST_F(SharedStateTest, ACutOfTheLogMovesConsumersBack) {
  ASSERT_THAT(At(0).CreateConsumer("c", kShared), IsOk());
  nodes_.network().SetDown(Node(2), true);
  const auto put = [&](txn::Transaction& txn) {
    return txn.PutFile(id_, "description", {.content = std::string(100'000, 'f')});
  };
  ASSERT_THAT(At(0).Run({}, put).status, IsOk());
  Read(0, 1);
  ASSERT_THAT(At(0).RunBackgroundWork(), IsOk());
  nodes_.network().SetDown(Node(2), false);
  nodes_.Crash(0);
  nodes_.Crash(1);
  txn::LogRestore restore(&nodes_.replica(2), nodes_.link(2));
  ASSERT_OK_AND_ASSIGN(const auto loss, restore.AcceptLoss(nodes_.names(), {Node(0), Node(1)}, ""));
  ASSERT_THAT(restore.AcceptLoss(nodes_.names(), {Node(0), Node(1)}, loss.digest), IsOk());
  owner_ = 2;
  Commit(1);
  EXPECT_EQ(Read(2), Lsns{2});
}

TEST_F(SharedStateTest, ACutThatMayHaveMovedConsumersHasAnUnknownOutcome) {
  ASSERT_THAT(At(0).CreateConsumer("c", kShared), IsOk());
  ASSERT_THAT(nodes_.FollowAll(), IsOk());
  nodes_.Crash(0);
  nodes_.Crash(1);
  txn::LogRestore restore(&nodes_.replica(2), nodes_.link(2));
  ASSERT_OK_AND_ASSIGN(const auto loss, restore.AcceptLoss(nodes_.names(), {Node(0), Node(1)}, ""));
  nodes_.engine().SetChances(Node(2).text(), {.answer_lost = 1000});

  const auto failed = restore.AcceptLoss(nodes_.names(), {Node(0), Node(1)}, loss.digest);

  EXPECT_TRUE(storage::HasUnknownOutcome(failed.status())) << failed.status();
}

TEST_F(SharedStateTest, ARestoreWithoutTheNewestNodeMovesConsumersBack) {
  ASSERT_THAT(At(0).CreateConsumer("c", kShared), IsOk());
  const auto backup = nodes_.engine().TakeBackup();
  Commit(1);
  ASSERT_THAT(nodes_.world(0).Set(id_, Branch("main"), World::At(1)).status, IsOk());
  EXPECT_EQ(Read(0, 2), (Lsns{2, 3}));
  ASSERT_THAT(At(0).RunBackgroundWork(), IsOk());
  nodes_.engine().Restore(*backup);
  ASSERT_THAT(At(0).RunBackgroundWork(), IsOk());
  nodes_.Crash(0);
  txn::LogRestore restore1(&nodes_.replica(1), nodes_.link(1));
  const txn::LogRestore restore2(&nodes_.replica(2), nodes_.link(2));
  ASSERT_OK_AND_ASSIGN(const auto restored, restore1.Run(nodes_.names(), {Node(0)}));
  ASSERT_EQ(restored.head, wal::Lsn(2));
  owner_ = restored.owner == Node(1) ? 1 : 2;
  Commit(1);
  EXPECT_EQ(Read(1), Lsns{3});
}

TEST_F(SharedStateTest, AnOrdinaryRestoreRepeatsNothing) {
  ASSERT_THAT(At(0).CreateConsumer("c", kShared), IsOk());
  const auto backup = nodes_.engine().TakeBackup();
  Commit(2);
  Read(2, 2);
  nodes_.engine().Restore(*backup);
  txn::LogRestore restore0(&nodes_.replica(0), nodes_.link(0));
  const txn::LogRestore restore1(&nodes_.replica(1), nodes_.link(1));
  const txn::LogRestore restore2(&nodes_.replica(2), nodes_.link(2));
  ASSERT_THAT(restore0.Run(nodes_.names(), {}), IsOk());
  Settle();
  EXPECT_EQ(Listed(0) + Listed(2), "c@3;c@3;");
}

TEST_F(SharedStateTest, ThePauseHoldsForEveryNode) {
  ASSERT_THAT(At(1).SetHousekeepingPaused(true), IsOk());
  EXPECT_EQ(Paused(), "yyy");
  Repair(1, 0);
  nodes_.Crash(2);
  nodes_.engine().CutOff(Node(2).text());
  ASSERT_THAT(nodes_.Open(2), IsOk());
  EXPECT_EQ(Paused(), "yyy");
  EXPECT_THAT(At(2).SetHousekeepingPaused(false), StatusIs(Code::kUnavailable));
  EXPECT_EQ(Paused(), "yyy");

  Isolate(2, true);
  At(0).PauseHousekeeping(false);
  EXPECT_EQ(Paused(), "nny");
  Isolate(2, false);
  Settle();
  EXPECT_EQ(Paused(), "nnn");
}

TEST(SharedRowTest, MergesInAnyOrderAndKeepsItsEncoding) {
  const wal::LogPosition later{wal::Lsn(9), {}};
  const std::vector<txn::SharedRow> ascending = {
      {},
      {.generation = 1, .is_removed = false},
      {.generation = 1, .is_removed = false, .is_dropped = true},
      {.generation = 1, .is_removed = false, .position = later, .reader = Node(1), .turn = 2},
      {.generation = 2, .is_removed = false, .large_files = true},
      {.generation = 2},
      {.generation = 3, .is_left = true, .position = later}};
  for (size_t i = 0; i < ascending.size(); ++i) {
    ASSERT_OK_AND_ASSIGN(const auto row, txn::DecodeSharedRow(txn::EncodeSharedRow(ascending[i])));
    for (size_t j = 0; j < ascending.size(); ++j) {
      EXPECT_TRUE(txn::MergeSharedRows(row, ascending[j]) == ascending[std::max(i, j)]) << i << j;
    }
  }
  std::string newer = txn::EncodeSharedRow({});
  newer[0] = 2;
  EXPECT_THAT(txn::DecodeSharedRow(newer), StatusIs(absl::StatusCode::kUnimplemented));
}

}  // namespace
}  // namespace repotxn::testing
