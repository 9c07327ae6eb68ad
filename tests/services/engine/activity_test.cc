#include "txn/activity.h"

#include <algorithm>
#include <atomic>
#include <map>
#include <memory>
#include <string>
#include <thread>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "storage/status_macros.h"
#include "tests/runner/labels.h"
#include "tests/txn/world.h"

REPOTXN_LABEL("*.EitherTheAbortOrTheCommitSucceeds", kThreads);

namespace repotxn::testing {
namespace activity_test {

using ::testing::ElementsAre;
using ::testing::HasSubstr;
using ::testing::IsEmpty;
using ::testing::SizeIs;

class ActivityTest : public ::testing::Test {
 protected:
  void SetUp() override {
    ASSERT_OK(world_.Open());
    id_ = world_.Create("team/app");
  }

  txn::Store& store() { return world_.store(); }
  txn::Activity& activity() { return *store().activity(); }
  absl::Status Stage(txn::Transaction& transaction, const std::string& branch, int commit) {
    return transaction.UpdateRef(
        id_, {.name = Branch(branch), .expected = {}, .value = World::At(commit)});
  }
  // Runs `change` in two concurrent transactions, of which the second loses.
  std::pair<txn::CommitResult, txn::CommitResult> Race(
      absl::FunctionRef<absl::Status(txn::Transaction&)> change) {
    const auto winner = world_.Begin(), loser = world_.Begin();
    winner->SetActor("ann", "");
    loser->SetActor("bob", "");
    EXPECT_OK(change(*winner));
    EXPECT_OK(change(*loser));
    const txn::CommitResult won = winner->Commit();
    return {won, loser->Commit()};
  }
  void RaceOnKey(const std::string& key) {
    Race([&](txn::Transaction& transaction) {
      REPOTXN_RETURN_IF_ERROR(transaction.GetKey({}, key).status());
      return transaction.PutKey({}, key, "v");
    });
  }

  World world_;
  RepositoryId id_;
};

TEST_F(ActivityTest, ListsOpenTransactionsOldestFirst) {
  auto writer = world_.Begin();
  writer->SetActor("ann", "10.0.0.1");
  world_.clock().Advance(absl::Seconds(3));
  ASSERT_OK(Stage(*writer, "main", 1));
  ASSERT_OK(writer->CreateRepository(Path("new"), {}).status());
  txn::BeginOptions begin;
  begin.access = txn::Access::kReadOnly;
  ASSERT_OK_AND_ASSIGN(auto reader, store().Begin(begin));
  reader->SetActor("replaced", "");
  reader->SetActor(std::string(55, 'x') + "\xc3\xa9", "");
  world_.clock().Advance(absl::Seconds(2));

  const auto open = activity().OpenTransactions();
  ASSERT_THAT(open, SizeIs(2));
  EXPECT_EQ(open[0].id, writer->id());
  EXPECT_EQ(open[0].actor + " " + open[0].origin + " " + open[0].state, "ann 10.0.0.1 idle");
  EXPECT_EQ(open[0].age, absl::Seconds(5));
  EXPECT_EQ(open[0].idle, absl::Seconds(2));
  EXPECT_EQ(open[0].snapshot_lsn, store().committed_lsn());
  EXPECT_THAT(open[0].repositories, ElementsAre("new", "team/app"));
  EXPECT_FALSE(open[0].is_read_only);
  EXPECT_TRUE(open[1].is_read_only);
  EXPECT_EQ(open[1].actor, std::string(55, 'x'));
  ASSERT_OK(writer->Commit().status);
  reader.reset();
  EXPECT_THAT(activity().OpenTransactions(), IsEmpty());
}

TEST_F(ActivityTest, AbortReleasesTheSnapshotAndFencesTheId) {
  const auto transaction = world_.Begin();
  ASSERT_OK(Stage(*transaction, "main", 1));
  ASSERT_OK(world_.Set(id_, Branch("other"), World::At(2)).status);
  ASSERT_OK(activity().Abort(transaction->id(), "root"));
  EXPECT_EQ(store().Metrics().oldest_snapshot_lsn, store().committed_lsn().value());
  EXPECT_THAT(activity().OpenTransactions(), IsEmpty());

  const txn::CommitResult result = transaction->Commit();
  EXPECT_TRUE(absl::IsCancelled(result.status));
  EXPECT_THAT(result.status.ToString(), HasSubstr("aborted by the administrator root"));
  txn::BeginOptions again;
  again.transaction_id = transaction->id();
  EXPECT_TRUE(absl::IsFailedPrecondition(store().Begin(again).status()));
  EXPECT_EQ(store().OutcomeOf(transaction->id()).outcome, txn::CommitOutcome::kNotCommitted);
  EXPECT_TRUE(absl::IsNotFound(activity().Abort(store().NewTransactionId(), "")));
}

TEST_F(ActivityTest, RunDoesNotRetryAfterAnAbort) {
  for (const absl::Status& returned : {absl::OkStatus(), absl::AbortedError("try again")}) {
    int attempts = 0;
    const txn::CommitResult result = store().Run({}, [&](txn::Transaction& transaction) {
      ++attempts;
      EXPECT_OK(Stage(transaction, "main", 1));
      EXPECT_OK(transaction.RunOnce("step", [&] {
        EXPECT_EQ(activity().OpenTransactions().at(0).state, "active");
        return activity().Abort(transaction.id(), "");
      }));
      EXPECT_EQ(activity().OpenTransactions().at(0).state, "aborted");
      return returned;
    });
    EXPECT_TRUE(absl::IsCancelled(result.status)) << result.status;
    EXPECT_EQ(attempts, 1);
  }
  EXPECT_TRUE(world_.Read(id_, Branch("main")).is_absent());
}

TEST_F(ActivityTest, AnAdmittedCommitCannotBeAborted) {
  auto transaction = world_.Begin();
  const TransactionId id = transaction->id();
  ASSERT_OK(Stage(*transaction, "main", 1));
  transaction->CommitAsync({});
  transaction.reset();
  EXPECT_EQ(activity().OpenTransactions().at(0).state, "committing");
  EXPECT_THAT(activity().Abort(id, "").ToString(), HasSubstr("too late"));
  ASSERT_OK(store().RunBackgroundWork());
  EXPECT_TRUE(store().OutcomeOf(id).committed());
}

TEST_F(ActivityTest, EitherTheAbortOrTheCommitSucceeds) {
  std::atomic<bool> is_done{false};
  std::vector<TransactionId> aborted;
  std::thread aborter([&] {
    while (!is_done.load()) {
      for (const txn::OpenTransaction& open : activity().OpenTransactions()) {
        if (activity().Abort(open.id, "").ok()) aborted.push_back(open.id);
      }
      std::this_thread::yield();
    }
  });
  std::map<TransactionId, txn::CommitResult> results;
  for (int i = 0; i < 200; ++i) {
    const txn::CommitResult result = store().Run({}, [&](txn::Transaction& transaction) {
      if (i % 8 == 0) std::this_thread::yield();
      return transaction.PutKey({}, absl::StrCat(i), "v");
    });
    results[result.transaction_id] = result;
  }
  is_done.store(true);
  aborter.join();
  for (const auto& [id, result] : results) {
    const bool was_aborted = std::find(aborted.begin(), aborted.end(), id) != aborted.end();
    EXPECT_EQ(result.committed(), !was_aborted) << result.status;
    EXPECT_EQ(store().OutcomeOf(id).committed(), !was_aborted);
  }
}

TEST_F(ActivityTest, TrackedWorkIsPendingAndCanBeAborted) {
  const auto run = [&](const txn::TrackedTransaction& tracked) {
    txn::RunOptions options;
    options.begin.transaction_id = tracked.id();
    return store().Run(options, [&](txn::Transaction& t) { return Stage(t, "main", 1); }).status;
  };
  auto doomed = activity().Track("ann", "", Path("team/app"));
  EXPECT_EQ(activity().OpenTransactions().at(0).state, "receiving");
  ASSERT_OK(activity().Abort(doomed->id(), ""));
  EXPECT_TRUE(doomed->cancellation().stop_requested());
  EXPECT_TRUE(absl::IsCancelled(run(*doomed)));
  doomed.reset();

  const auto spared = activity().Track("ann", "", Path("team/app"));
  EXPECT_EQ(store().OutcomeOf(spared->id()).outcome, txn::CommitOutcome::kPending);
  EXPECT_OK(run(*spared));
  EXPECT_TRUE(store().OutcomeOf(spared->id()).committed());
  EXPECT_TRUE(absl::IsFailedPrecondition(activity().Abort(spared->id(), "")));
  EXPECT_OK(spared->End());
  EXPECT_THAT(activity().OpenTransactions(), IsEmpty());
}

TEST_F(ActivityTest, AConflictNamesItsKeyAndBothTransactions) {
  const auto [won, lost] = Race([&](txn::Transaction& t) { return Stage(t, "<b>", 1); });
  const auto conflicts = activity().RecentConflicts(10);
  ASSERT_THAT(conflicts, SizeIs(1));
  EXPECT_EQ(conflicts[0].rule, locks::ConflictRule::kRefWritten);
  EXPECT_EQ(conflicts[0].winner, won.transaction_id);
  EXPECT_EQ(conflicts[0].winner_lsn, won.lsn);
  EXPECT_EQ(conflicts[0].loser, lost.transaction_id);
  EXPECT_EQ(conflicts[0].winner_actor + " " + conflicts[0].loser_actor, "ann bob");

  RaceOnKey("counter");
  Race([&](txn::Transaction& t) { return t.CreateRepository(Path("twice"), {}).status(); });
  Race([&](txn::Transaction& t) { return t.PutFile(id_, "description", {"text"}); });
  std::vector<std::string> keys;
  for (const txn::Conflict& conflict : activity().RecentConflicts(10)) {
    keys.push_back(
        absl::StrCat(conflict.key.kind, "|", conflict.key.repository, "|", conflict.key.name));
  }
  EXPECT_THAT(keys, ElementsAre("file|team/app|description", "path||twice", "key||counter",
                                "ref|team/app|refs/heads/<b>"));
}

TEST_F(ActivityTest, AHotKeyStandsOutAmongManyAndIsForgottenAfterAnHour) {
  for (int i = 0; i < 300; ++i) {
    RaceOnKey(absl::StrCat("cold", i));
    if (i % 30 == 0) RaceOnKey("hot");
  }
  EXPECT_THAT(activity().RecentConflicts(1000), SizeIs(256));
  EXPECT_EQ(activity().RecentConflicts(1).at(0).key.name, "cold299");
  const auto keys = activity().ContendedKeys(1000);
  EXPECT_LE(keys.size(), 256u);
  EXPECT_EQ(keys.at(0).key.name, "hot");
  EXPECT_EQ(keys.at(0).conflicts, 10);
  world_.clock().Advance(absl::Minutes(61));
  EXPECT_THAT(activity().ContendedKeys(10), IsEmpty());
}

TEST_F(ActivityTest, SamplesCoverTheLastHour) {
  RaceOnKey("k");
  world_.clock().Advance(absl::Seconds(5));
  ASSERT_OK(store().RunBackgroundWork());
  world_.clock().Advance(absl::Seconds(7));
  const auto samples = activity().Samples();
  ASSERT_THAT(samples, SizeIs(2));
  EXPECT_EQ(samples[0].commits, 2);
  EXPECT_EQ(samples[0].conflicts, 1);
  EXPECT_EQ(samples[1].commits + samples[1].conflicts, 0);
  EXPECT_EQ(samples[1].length, absl::Seconds(7));
  for (int i = 0; i < 730; ++i) {
    world_.clock().Advance(absl::Seconds(5));
    ASSERT_LE(activity().Samples().size(), 720u);
  }
  EXPECT_EQ(world_.clock().Now() - activity().Samples().front().end, absl::Seconds(3595));
}

TEST_F(ActivityTest, DiskUseIsCachedAndCountsLinksOnce) {
  const auto measure = [&] { return activity().MeasureDisk(absl::Seconds(1)).value().value(); };
  const txn::DiskUsage before = measure();
  const storage::StorePath file = txn::layout::RepositoryDirectory(id_) / "large";
  ASSERT_OK(storage::WriteFile(world_.fs(), file, std::string(1000, 'x'), 0644));
  ASSERT_OK(world_.fs().Link(file, txn::layout::Staging() / "link"));
  EXPECT_EQ(measure().total(), before.total());
  world_.clock().Advance(absl::Minutes(1));
  EXPECT_EQ(measure().repositories, before.repositories + 1000);
  EXPECT_EQ(measure().total(), before.total() + 1000);
}

TEST_F(ActivityTest, HealthGivesReasons) {
  EXPECT_THAT(txn::CheckHealth(store()), IsEmpty());
  store().PauseHousekeeping(true);
  ASSERT_OK(store().Close());
  const auto reasons = txn::CheckHealth(store());
  ASSERT_THAT(reasons, SizeIs(2));
  EXPECT_EQ(reasons[0].code, "not_writable");
  EXPECT_FALSE(reasons[0].is_warning);
  EXPECT_EQ(reasons[1].code, "housekeeping_paused");
  EXPECT_TRUE(reasons[1].is_warning);
}

}  // namespace activity_test
}  // namespace repotxn::testing
