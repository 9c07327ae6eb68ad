#include "txn/current_answers.h"

#include <optional>

#include "tests/txn/replicas.h"

namespace repotxn::testing {
namespace {

class CurrentAnswersTest : public ::testing::Test {
 protected:
  using Code = absl::StatusCode;
  using Outcome = txn::CommitOutcome;

  void SetUp() override {
    ASSERT_OK(nodes_.Found());
    id_ = nodes_.Create(0, "r");
    ASSERT_OK(Set(0, 1).status);
    ASSERT_OK(nodes_.FollowAll());
  }

  txn::Store& At(size_t node) { return nodes_.world(node).store(); }
  absl::Status Stage(txn::Transaction& transaction, int value, std::optional<int> expected = {}) {
    refs::RefUpdate update = {.name = Branch("main"), .value = World::At(value)};
    if (expected) update.expected = World::At(*expected);
    return transaction.UpdateRef(id_, update);
  }
  txn::CommitResult Set(size_t node, int value, std::optional<int> expected = {},
                        const txn::RunOptions& options = {}) {
    return At(node).Run(options, [&](txn::Transaction& t) { return Stage(t, value, expected); });
  }
  // Node 0 does not learn of it.
  txn::CommitResult ReplaceOwnerAndSetTwo(const txn::RunOptions& options = {}) {
    EXPECT_OK(nodes_.replica(1).TakeOver());
    return Set(1, 2, {}, options);
  }
  static txn::RunOptions WithRequestId() {
    txn::RunOptions options;
    options.begin.request_id = "request";
    return options;
  }

  Replicas nodes_{3};
  RepositoryId id_;
  const txn::RepositoryPath path_ = *txn::RepositoryPath::Parse("r");
  const txn::RepositoryPath absent_ = *txn::RepositoryPath::Parse("absent");
};

TEST_F(CurrentAnswersTest, CurrentNodesAnswer) {
  for (const size_t node : {0U, 2U}) {
    const txn::CommitResult same = Set(node, 1);
    EXPECT_OK(same.status);
    EXPECT_EQ(same.lsn, wal::Lsn::Zero());
    EXPECT_EQ(same.read_lsn, At(0).committed_lsn());
    EXPECT_THAT(Set(node, 3, 2).status, StatusIs(Code::kFailedPrecondition));
    EXPECT_THAT(nodes_.world(node).Begin()->CreateRepository(path_, {}),
                StatusIs(Code::kAlreadyExists));
    EXPECT_THAT(At(node).PurgeRepository(id_), StatusIs(Code::kFailedPrecondition));
  }
}

TEST_F(CurrentAnswersTest, AReplacedOwnerAndALaggingFollowerOnlyRead) {
  ASSERT_OK(ReplaceOwnerAndSetTwo().status);
  txn::RunOptions opening;
  opening.begin.repositories = {absent_};
  for (const size_t node : {0U, 2U}) {
    World& world = nodes_.world(node);
    for (const absl::Status& answer :
         {Set(node, 1).status, Set(node, 3, 2).status, Set(node, 3, {}, opening).status,
          At(node).Begin(opening.begin).status(), world.Begin()->Commit().status,
          world.Begin()->Confirm(), world.Begin()->CreateRepository(path_, {}).status(),
          world.Begin()->OpenRepository(absent_).status(), At(node).PurgeRepository(id_),
          At(node).RunHousekeeping(absent_, {}).status(),
          nodes_.replica(node).SetDrained(Node(2), false), txn::CatchUpWithCluster(At(node))}) {
      EXPECT_THAT(answer, StatusIs(Code::kUnavailable)) << "node " << node;
    }
    EXPECT_THAT(world.Begin()->ReadRef(id_, Branch("main")), IsOkAndHolds(World::At(1)));
  }
}

TEST_F(CurrentAnswersTest, ASnapshotOfAnEarlierTermIsNotConfirmed) {
  ASSERT_OK(ReplaceOwnerAndSetTwo().status);
  txn::RefusalCheck check(At(0), absl::InfiniteFuture(), {});
  const wal::Lsn seen = At(0).committed_lsn();
  const txn::CommitResult result = At(0).Run({}, [&](txn::Transaction& transaction) {
    EXPECT_OK(nodes_.replica(0).TakeOver());
    return Stage(transaction, 1);
  });
  EXPECT_OK(result.status);
  EXPECT_EQ(result.attempts, 2);
  EXPECT_EQ(nodes_.world(0).Read(id_, Branch("main")), World::At(1));
  EXPECT_THAT(check.IsCurrent(seen), IsOkAndHolds(false));
  EXPECT_THAT(check.CheckNotOvertaken(seen), StatusIs(Code::kUnavailable));
}

TEST_F(CurrentAnswersTest, AStaleStepIsNotReplayedAsAnAnswer) {
  ASSERT_OK(ReplaceOwnerAndSetTwo().status);
  const txn::CommitResult result = At(0).Run({}, [&](txn::Transaction& transaction) {
    return transaction.RunOnce("check", [&] {
      EXPECT_OK(nodes_.replica(0).TakeOver());
      return Stage(transaction, 3, 2);
    });
  });
  EXPECT_THAT(result.status, StatusIs(Code::kUnavailable));
}

TEST_F(CurrentAnswersTest, AFailedConfirmationCanBeRepeated) {
  ASSERT_OK(Set(0, 2).status);
  const auto transaction = nodes_.world(1).Begin();
  EXPECT_THAT(transaction->Confirm(), StatusIs(Code::kUnavailable));
  ASSERT_OK(nodes_.FollowAll());
  EXPECT_THAT(transaction->Confirm(), StatusIs(Code::kAborted));
}

TEST_F(CurrentAnswersTest, ATimeoutOfAHealthyOwnerIsNotCommitted) {
  txn::RunOptions options = WithRequestId();
  options.begin.deadline = nodes_.world(0).clock().Now() - absl::Seconds(1);
  const txn::CommitResult result = Set(0, 2, {}, options);
  EXPECT_THAT(result.status, StatusIs(Code::kDeadlineExceeded));
  EXPECT_EQ(result.outcome, Outcome::kNotCommitted);
}

TEST_F(CurrentAnswersTest, LaterCommitsDoNotOutdateASnapshot) {
  const auto on_owner = nodes_.world(0).Begin();
  const auto on_follower = nodes_.world(1).Begin();
  ASSERT_OK(Stage(*on_owner, 1));
  ASSERT_OK(Stage(*on_follower, 1));
  ASSERT_OK(Set(0, 2).status);
  ASSERT_OK(nodes_.FollowAll());
  EXPECT_OK(on_owner->Commit().status);
  EXPECT_OK(on_follower->Commit().status);
}

TEST_F(CurrentAnswersTest, AnEntryThatWasInFlightOutdatesOnlyItsReaders) {
  const auto writer = nodes_.world(0).Begin();
  ASSERT_OK(Stage(*writer, 2));
  writer->CommitAsync(nullptr);
  const auto reader = nodes_.world(0).Begin();
  const auto bystander = nodes_.world(0).Begin();
  ASSERT_OK(Stage(*reader, 1));
  ASSERT_OK(bystander->ReadRef(id_, Branch("other")));
  ASSERT_OK(At(0).RunBackgroundWork());
  EXPECT_THAT(reader->Commit().status, StatusIs(Code::kAborted));
  EXPECT_OK(bystander->Commit().status);
}

TEST_F(CurrentAnswersTest, ACommittedIdIsNeverDenied) {
  txn::RunOptions by_id, both = WithRequestId();
  both.begin.transaction_id = by_id.begin.transaction_id = At(1).NewTransactionId();
  const txn::CommitResult first = ReplaceOwnerAndSetTwo(both);
  EXPECT_FALSE(first.is_repeat);
  EXPECT_EQ(first.read_lsn, first.lsn);

  ASSERT_OK_AND_ASSIGN(const auto async, At(0).Begin(WithRequestId().begin));
  ASSERT_OK(Stage(*async, 2));
  std::optional<Outcome> told;
  async->CommitAsync([&](const txn::CommitResult& result) { told = result.outcome; });
  for (const txn::RunOptions& options : {WithRequestId(), by_id}) {
    EXPECT_EQ(Set(0, 2, 3, options).outcome, Outcome::kUnknown);
    EXPECT_EQ(Set(2, 2, {}, options).outcome, Outcome::kUnknown);
  }
  ASSERT_OK(At(0).RunBackgroundWork());
  EXPECT_EQ(told, Outcome::kUnknown);
  ASSERT_OK_AND_ASSIGN(const auto begun, At(2).Begin(by_id.begin));
  ASSERT_OK(Stage(*begun, 2));
  EXPECT_EQ(begun->Commit().outcome, Outcome::kUnknown);

  ASSERT_OK(nodes_.FollowAll());
  nodes_.engine().CutOff(Node(2).text());
  for (const txn::RunOptions& options : {WithRequestId(), by_id}) {
    const txn::CommitResult repeat = Set(2, 2, {}, options);
    EXPECT_TRUE(repeat.committed() && repeat.is_repeat);
    EXPECT_EQ(repeat.read_lsn, first.lsn);
  }
}

TEST_F(CurrentAnswersTest, RealWritesAndReadOnlyTransactionsAskNothing) {
  const auto transaction = nodes_.world(0).Begin();
  ASSERT_OK(transaction->EnsureRepository(absent_, {}));
  ASSERT_OK(transaction->Commit().status);
  txn::RunOptions reading;
  reading.begin.access = txn::Access::kReadOnly;
  EXPECT_OK(At(1).Run(reading, [](txn::Transaction& t) { return t.Confirm(); }).status);
  const std::string barrier = nodes_.replica(0).log()->keys().barrier();
  EXPECT_FALSE(nodes_.engine().rows().contains(barrier));
  ASSERT_OK(Set(0, 1).status);
  EXPECT_TRUE(nodes_.engine().rows().contains(barrier));
}

}  // namespace
}  // namespace repotxn::testing
