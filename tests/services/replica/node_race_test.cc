// Every operation of a transaction raced with every other across two nodes: one node owns the log when they begin, the other when
// they end.
//
// On one node a race is decided by the conflict history. Here the history of the node that decides does not reach back to where the
// transaction began, and the node where it began may not know that it is over. So nothing of an older ownership may be committed,
// whatever it would have met; its client plays it again where the log is now, and gets what a serial run would have told it. The
// oracle is one store on one node, used serially: after every step both nodes show its whole state.
//
// Both ways in which the log moves are played: *planned*, the owner hands it over; *by loss*, another node takes it and the owner
// knows nothing of it. One thread, a sequencer in memory: a pair that fails fails again.
#include <algorithm>
#include <cstdlib>
#include <map>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "locks/verdict.h"
#include "tests/runner/labels.h"
#include "tests/support/sampling.h"
#include "tests/support/sanitizers.h"
#include "tests/txn/race_operations.h"
#include "tests/txn/replicas.h"

REPOTXN_LABEL("Race/*", kSlow);
REPOTXN_LABEL("NodeRefFormatRaceTest.*", kSlow);

namespace repotxn::testing {
namespace {

using txn::CommitOutcome;
using txn::CommitResult;

enum class Move : uint8_t { kPlanned, kByLoss };

// What an operation does when nobody races with it.
struct Alone {
  std::string told;
  bool changes = false;
};
Alone RunAlone(const Operation& operation) {
  static std::map<std::string, Alone>* const known = new std::map<std::string, Alone>();
  const auto found = known->find(operation.name);
  if (found != known->end()) return found->second;
  World world(3);
  EXPECT_THAT(world.Open(), IsOk());
  const Cast cast = SetTheStage(world);
  const auto txn = world.Begin();
  const std::string told = operation.act(cast, *txn);
  const CommitResult result = txn->Commit();
  EXPECT_THAT(result.status, IsOk());
  return known->emplace(operation.name, Alone{told, result.lsn > wal::Lsn::Zero()}).first->second;
}

// What two leave, run one after the other on one node.
struct SerialOnNodes {
  std::string told_first, told_second;
  std::string after_first, after_both;
  RefFormat format = RefFormat::kFiles;  // of the cast
};
SerialOnNodes RunSeriallyOnNodes(const Operation& first, const Operation& second, RefFormat format = RefFormat::kFiles) {
  World world(3);
  EXPECT_THAT(world.Open(), IsOk());
  const Cast cast = SetTheStage(world, format);
  const auto run = [&](const Operation& operation) {
    const auto txn = world.Begin();
    const std::string told = operation.act(cast, *txn);
    EXPECT_THAT(txn->Commit().status, IsOk()) << operation.name;
    return told;
  };
  SerialOnNodes serial;
  serial.format = format;
  serial.told_first = run(first);
  serial.after_first = NamedState(world);
  serial.told_second = run(second);
  serial.after_both = NamedState(world);
  return serial;
}

// Two nodes with the cast of every race; node 0 owns the log.
class TwoNodes {
 public:
  explicit TwoNodes(RefFormat format = RefFormat::kFiles) : nodes_(2, 3) {
    EXPECT_THAT(nodes_.Found(), IsOk());
    cast_ = SetTheStage(world(0), format);
    EXPECT_THAT(nodes_.FollowAll(), IsOk());
    for (int n = 0; n < 10; ++n) world(1).PutObject(cast_.m, MakeCommit(n));
  }
  World& world(size_t node) { return nodes_.world(node); }
  Replicas& nodes() { return nodes_; }
  const Cast& cast() const { return cast_; }

  // Leaves the cast as it was.
  void RaiseFormatLevel() {
    for (const RefFormat format : {cast_.other_format(), cast_.format}) {
      EXPECT_THAT(world(0).store().Run({}, [&](Transaction& txn) { return txn.SetRefFormat(cast_.b, format); }).status, IsOk());
    }
    EXPECT_THAT(nodes_.FollowAll(), IsOk());
  }

  // A transaction that has done `operation` and is not committed.
  struct Open {
    std::unique_ptr<Transaction> txn;
    std::string told;
  };
  Open Begin(size_t node, const Operation& operation) {
    Open open{world(node).Begin(), ""};
    open.told = operation.act(cast_, *open.txn);
    return open;
  }
  void MoveLog(size_t from, size_t to, Move move) {
    if (move == Move::kPlanned) {
      EXPECT_THAT(nodes_.replica(from).HandOver(Node(to)), IsOk());
    }
    EXPECT_THAT(nodes_.replica(to).TakeOver(), IsOk());
  }
  // As a client whose request was forwarded, or who sends it again: the body runs where the log is.
  std::string Play(size_t owner, const Operation& operation) {
    std::string told;
    const CommitResult result = world(owner).store().Run({}, [&](Transaction& txn) {
      told = operation.act(cast_, txn);
      return absl::OkStatus();
    });
    EXPECT_THAT(result.status, IsOk());
    return told;
  }
  // For who was told of `lsn`: refused while the node is not so far, then at it.
  void ExpectReadable(size_t node, wal::Lsn lsn) {
    if (lsn == wal::Lsn::Zero()) return;
    txn::BeginOptions options;
    options.at_least = lsn;
    options.deadline = world(node).clock().Now() - absl::Seconds(1);
    EXPECT_THAT(world(node).store().Begin(options), StatusIs(absl::StatusCode::kDeadlineExceeded));
    EXPECT_THAT(nodes_.Follow(node), IsOk());
    const auto reader = world(node).store().Begin(options);
    ASSERT_THAT(reader, IsOk());
    EXPECT_GE((*reader)->snapshot_lsn(), lsn);
  }
  void ExpectEverywhere(const std::string& state, absl::string_view when) {
    EXPECT_THAT(nodes_.FollowAll(), IsOk());
    for (size_t i = 0; i < nodes_.size(); ++i) EXPECT_EQ(NamedState(world(i)), state) << "node " << i << " " << when;
  }

 private:
  Replicas nodes_;
  Cast cast_;
};

// What changed something is refused with `code`, for good; what changed nothing ran at its snapshot.
// With `async_in`, the store of the transaction, it commits asynchronously.
void ExpectOver(const TwoNodes::Open& open, const Operation& operation, absl::StatusCode code,
                txn::Store* async_in = nullptr) {
  const Alone alone = RunAlone(operation);
  EXPECT_EQ(open.told, alone.told);
  CommitResult result;
  if (async_in == nullptr) {
    result = open.txn->Commit();
  } else {
    open.txn->CommitAsync([&result](const CommitResult& reported) { result = reported; });
    EXPECT_THAT(async_in->RunBackgroundWork(), IsOk());
  }
  if (!alone.changes) {
    EXPECT_TRUE(result.committed() && result.lsn == wal::Lsn::Zero()) << result.status;
    return;
  }
  EXPECT_EQ(result.outcome, CommitOutcome::kNotCommitted);
  EXPECT_THAT(result.status, StatusIs(code));
}

// `second` begins where the log is, `first` commits where it has gone to, then `second` tries to end.
void RaceWithTheNextOwner(const Operation& first, const Operation& second, Move move, const SerialOnNodes& serial) {
  TwoNodes two(serial.format);
  const TwoNodes::Open late = two.Begin(0, second);
  const TwoNodes::Open later = two.Begin(0, second);
  two.MoveLog(0, 1, move);

  const TwoNodes::Open winner = two.Begin(1, first);
  EXPECT_EQ(winner.told, serial.told_first);
  const CommitResult won = winner.txn->Commit();
  EXPECT_TRUE(won.committed()) << won.status;

  ExpectOver(late, second, absl::StatusCode::kUnavailable);
  two.ExpectReadable(0, won.lsn);
  two.ExpectEverywhere(serial.after_first, "after the refusal");
  EXPECT_EQ(two.Play(1, second), serial.told_second);
  two.ExpectEverywhere(serial.after_both, "after the replay");
  // The log comes back to where the other one still waits.
  two.MoveLog(1, 0, move);
  ExpectOver(later, second, absl::StatusCode::kAborted, &two.world(0).store());
  two.ExpectEverywhere(serial.after_both, "at the end");
}

// `second` begins on a node that follows, `first` commits where the log is, then the log comes to the node of `second`. By loss:
// nobody was told what became of `first`.
void RaceWithTheOwnerBefore(const Operation& first, const Operation& second, Move move, const SerialOnNodes& serial) {
  TwoNodes two(serial.format);
  // The first migration raises the format level with a proposal of its own, which would take the faults meant for the commit.
  if (absl::StartsWith(first.name, "SetRefFormat")) two.RaiseFormatLevel();
  const TwoNodes::Open late = two.Begin(1, second);
  const TwoNodes::Open winner = two.Begin(0, first);
  const bool is_unanswered = move == Move::kByLoss && RunAlone(first).changes;
  if (is_unanswered) {
    for (const ProposalFault fault : {ProposalFault::kAnswerLost, ProposalFault::kLost}) two.nodes().engine().MeetNext("n0", fault);
  }
  const CommitResult won = winner.txn->Commit();
  EXPECT_EQ(won.outcome, is_unanswered ? CommitOutcome::kUnknown : CommitOutcome::kCommitted) << won.status;

  two.MoveLog(0, 1, is_unanswered ? Move::kByLoss : Move::kPlanned);
  if (RunAlone(first).changes) {
    EXPECT_EQ(two.world(1).store().OutcomeOf(won.transaction_id).outcome, CommitOutcome::kCommitted);
    ExpectOver(late, second, absl::StatusCode::kAborted);
  }
  two.ExpectEverywhere(serial.after_first, "after the refusal");
  EXPECT_EQ(two.Play(1, second), serial.told_second);
  two.ExpectEverywhere(serial.after_both, "at the end");
}

class NodeRaceTest : public ::testing::TestWithParam<Operation> {};

TEST_P(NodeRaceTest, EqualsSerialExecutionWhereverTheLogGoes) {
  const Operation& second = GetParam();
  const std::vector<Operation> all = AllOperations();
  const auto is_second = [&](const Operation& operation) { return operation.name == second.name; };
  // Each pair meets both, one in each race; which one changes from neighbour to neighbour.
  auto pair = std::find_if(all.begin(), all.end(), is_second) - all.begin();
  bool is_planned = pair % 2 != 0;
  // Sanitizers make a race ten times as long, and see the same code in a seventh of the pairs.
  const int stride = (REPOTXN_SANITIZED != 0 ? 7 : 1) * SampleStride();
  for (const Operation& first : all) {
    is_planned = !is_planned;
    if (++pair % stride != 0) continue;
    SCOPED_TRACE(absl::StrCat(first.name, " before ", second.name, is_planned ? ", planned first" : ", by loss first"));
    const SerialOnNodes serial = RunSeriallyOnNodes(first, second);
    RaceWithTheNextOwner(first, second, is_planned ? Move::kPlanned : Move::kByLoss, serial);
    RaceWithTheOwnerBefore(first, second, is_planned ? Move::kByLoss : Move::kPlanned, serial);
  }
}
INSTANTIATE_TEST_SUITE_P(Race, NodeRaceTest, ::testing::ValuesIn(AllOperations()),
                         [](const auto& parameter) { return parameter.param.name; });

// Each operation on the format meets every fourth operation that reaches the ref backend; with REPOTXN_RACE_ALL=1, all of them.
TEST(NodeRefFormatRaceTest, EqualsSerialExecutionWhereverTheLogGoes) {
  const objects::GitRequirementWaiver waiver;
  const size_t stride = std::getenv("REPOTXN_RACE_ALL") != nullptr ? 1 : REPOTXN_SANITIZED != 0 ? 16 : 4;
  const std::vector<Operation> others = BackendOperations();
  size_t offset = 0;
  unsigned pair = 0;
  for (const Operation& mine : RefFormatOperations()) {
    for (size_t i = offset++ % stride; i < others.size(); i += stride, ++pair) {
      const RefFormat format = (pair & 1) != 0 ? RefFormat::kFiles : RefFormat::kReftable;
      const Move move = (pair & 2) != 0 ? Move::kPlanned : Move::kByLoss;
      SCOPED_TRACE(absl::StrCat(mine.name, " and ", others[i].name, " in ", RefFormatName(format)));
      RaceWithTheNextOwner(others[i], mine, move, RunSeriallyOnNodes(others[i], mine, format));
      RaceWithTheOwnerBefore(mine, others[i], move, RunSeriallyOnNodes(mine, others[i], format));
    }
  }
}

// What a transaction decides for itself, on nodes that follow and on those that did own the log.

// A node that follows has no history of what it follows: who read before it cannot be told that nothing has changed.
TEST(NodeRaceLifeTest, ExtendsNoSnapshotPastWhatOthersWrote) {
  TwoNodes two;
  const RepositoryId id = two.cast().m;
  const auto reader = two.world(1).Begin();
  ASSERT_THAT(reader->ReadRef(id, Branch("main")), IsOk());
  const auto blind = two.world(1).Begin();
  ASSERT_THAT(reader->Extend(), IsOk());
  const CommitResult written = two.world(0).Set(id, Branch("main"), World::At(5));
  ASSERT_THAT(two.nodes().Follow(1), IsOk());

  const absl::Status extended = reader->Extend();

  EXPECT_THAT(extended, StatusIs(absl::StatusCode::kAborted));
  EXPECT_TRUE(locks::ConflictDetailOf(extended).has_value());
  EXPECT_EQ(World::Name(*reader->ReadRef(id, Branch("main"))), "c1");
  // Who has read nothing has nothing to lose.
  ASSERT_THAT(blind->Extend(), IsOk());
  EXPECT_EQ(blind->snapshot_lsn(), written.lsn);
  EXPECT_EQ(World::Name(*blind->ReadRef(id, Branch("main"))), "c5");
}

TEST(NodeRaceLifeTest, TellsInATrialWhatACommitThereWouldGet) {
  TwoNodes two;
  const auto update = [&](const std::unique_ptr<Transaction>& txn) {
    ASSERT_THAT(txn->UpdateRef(two.cast().m, {.name = Branch("new"), .expected = {}, .value = World::At(5)}), IsOk());
  };
  const auto here = two.world(0).Begin();
  const auto there = two.world(1).Begin();
  update(here);
  update(there);
  EXPECT_THAT(here->DryRun(), IsOk());
  EXPECT_THAT(there->DryRun(), StatusIs(absl::StatusCode::kUnavailable));

  two.MoveLog(0, 1, Move::kPlanned);

  EXPECT_THAT(here->DryRun(), StatusIs(absl::StatusCode::kUnavailable));
  // Nothing was written since it began, so it may go on where the log has come to.
  EXPECT_THAT(there->DryRun(), IsOk());
  EXPECT_THAT(there->Confirm(), IsOk());
  EXPECT_TRUE(there->Commit().committed());
}

// The log goes while a body is played: one step, one refusal; sent again to the new owner it is a call of its own, which leaves one
// entry with its facts on both nodes.
TEST(NodeRaceLifeTest, PlaysABodyAgainWhereTheLogIsAndKeepsItsFacts) {
  TwoNodes two;
  for (size_t i : {size_t{0}, size_t{1}}) ASSERT_THAT(two.world(i).store().CreateConsumer("facts", {}), IsOk());
  int steps = 0;
  const auto play = [&](size_t node, bool is_lost_meanwhile) {
    return two.world(node).store().Run({}, [&](Transaction& txn) -> absl::Status {
      txn.SetActor("anna", "10.0.0.1");
      txn.SetPushOptions({"ci.skip"});
      REPOTXN_RETURN_IF_ERROR(txn.RunOnce("step", [&] {
        ++steps;
        return absl::OkStatus();
      }));
      if (is_lost_meanwhile) two.MoveLog(0, 1, Move::kByLoss);
      return txn.UpdateRef(two.cast().m, {.name = Branch("main"), .expected = {}, .value = World::At(6)});
    });
  };

  const CommitResult refused = play(0, /*is_lost_meanwhile=*/true);
  EXPECT_EQ(refused.outcome, CommitOutcome::kNotCommitted);
  EXPECT_EQ(steps, 1);
  const CommitResult committed = play(1, false);
  ASSERT_TRUE(committed.committed()) << committed.status;
  EXPECT_EQ(steps, 2);

  ASSERT_THAT(two.nodes().FollowAll(), IsOk());
  for (size_t i : {size_t{0}, size_t{1}}) {
    ASSERT_OK_AND_ASSIGN(const auto entries, two.world(i).store().NextEntries("facts", {.wait = absl::ZeroDuration()}));
    ASSERT_EQ(entries.size(), 1u) << "node " << i;
    EXPECT_EQ(entries[0].transaction_id, committed.transaction_id);
    EXPECT_EQ(entries[0].actor, "anna");
    EXPECT_EQ(entries[0].push_options, std::vector<std::string>{"ci.skip"});
  }
}

TEST(NodeRaceLifeTest, LeavesNothingOfWhatIsGivenUpAfterTheLogHasGone) {
  TwoNodes two;
  const std::string before = NamedState(two.world(0));
  const auto txn = two.world(0).Begin();
  ASSERT_THAT(txn->PutFile(two.cast().m, "description", {.content = std::string(200'000, 'x')}), IsOk());
  two.MoveLog(0, 1, Move::kByLoss);

  txn->Abort();

  EXPECT_THAT(txn->Commit().status, StatusIs(absl::StatusCode::kFailedPrecondition));
  two.ExpectEverywhere(before, "after the end");
}

}  // namespace
}  // namespace repotxn::testing
