#include <atomic>
#include <deque>
#include <functional>
#include <memory>
#include <string>
#include <thread>
#include <vector>

#include "tests/runner/labels.h"
#include "tests/support/fault_file_system.h"
#include "tests/support/notification.h"
#include "tests/txn/crash_sweep.h"
#include "tests/txn/replicas.h"

REPOTXN_LABEL("*", kThreads);

namespace repotxn::testing {
namespace {

using txn::CommitOutcome;
using txn::CommitResult;

// Receives the result of one asynchronous commit.
class AsyncResult {
 public:
  std::function<void(const CommitResult&)> Callback() {
    return [this](const CommitResult& result) {
      EXPECT_FALSE(has_come()) << "the callback ran twice";
      result_ = result;
      came_.Notify();
    };
  }
  bool has_come() { return came_.HasBeenNotified(); }
  const CommitResult& Get() {
    came_.WaitForNotification();
    return result_;
  }

 private:
  CommitResult result_;
  Notification came_;
};

std::unique_ptr<txn::Transaction> StageBranch(World& world, const RepositoryId& id,
                                              absl::string_view branch,
                                              const txn::BeginOptions& options = {}) {
  auto transaction = *world.store().Begin(options);
  EXPECT_OK(transaction->UpdateRef(id, {.name = Branch(branch), .value = World::At(1)}));
  return transaction;
}

class AsyncCommitTest : public ::testing::Test {
 protected:
  void TearDown() override {
    gate_.Notify();
    world_.Drop();
  }
  void Open(bool has_threads, int in_flight_max = 4096) {
    txn::StoreOptions options = SmallOptions();
    options.background_thread = has_threads;
    options.commits_in_flight_max = in_flight_max;
    ASSERT_OK(world_.OpenOn(&fault_, options));
    id_ = world_.Create("r");
  }
  // Commits a new branch and destroys the transaction at once.
  AsyncResult& Start(absl::string_view branch, const txn::BeginOptions& options = {}) {
    AsyncResult& result = results_.emplace_back();
    StageBranch(world_, id_, branch, options)->CommitAsync(result.Callback());
    return result;
  }
  // Starts a commit and holds its write to the log until `gate_` is notified.
  AsyncResult& StartAndHold(absl::string_view branch) {
    fault_.SetWatcher([this](FileOperation operation, const storage::StorePath& path) {
      if (operation != FileOperation::kWriteAt || !absl::StartsWith(path.text(), "log/") ||
          !HasQueuedCommit())
        return;
      is_held_.Notify();
      gate_.WaitForNotification();
    });
    AsyncResult& result = Start(branch);
    is_held_.WaitForNotification();
    return result;
  }
  bool HasQueuedCommit() { return store().Metrics().commits_detached > 0; }
  bool Has(absl::string_view branch) { return !world_.Read(id_, Branch(branch)).is_absent(); }
  txn::Store& store() { return world_.store(); }

  std::deque<AsyncResult> results_;
  Notification is_held_, gate_;
  World world_;
  FaultFileSystem fault_{&world_.fs()};
  RepositoryId id_;
};

TEST_F(AsyncCommitTest, ReportsInCallOrderAfterOneSharedSync) {
  Open(false);
  const txn::StoreMetrics before = store().Metrics();
  const TransactionId id = store().NewTransactionId();
  txn::BeginOptions options;
  options.transaction_id = id;
  AsyncResult& first = Start("a", options);
  AsyncResult& second = Start("b");
  EXPECT_FALSE(first.has_come() || Has("a"));
  EXPECT_EQ(store().OutcomeOf(id).outcome, CommitOutcome::kPending);

  ASSERT_OK(store().RunBackgroundWork());

  ASSERT_TRUE(first.has_come() && second.has_come());
  EXPECT_EQ(first.Get().transaction_id, id);
  EXPECT_EQ(first.Get().lsn.value(), before.committed_lsn + 1);
  EXPECT_EQ(second.Get().lsn, first.Get().lsn.Next());
  EXPECT_TRUE(Has("a") && Has("b") && store().OutcomeOf(id).committed());
  EXPECT_EQ(store().Metrics().log_syncs, before.log_syncs + 1);
  EXPECT_EQ(store().Metrics().open_transactions, 0);
}

TEST_F(AsyncCommitTest, ReportsEachRefusalThroughTheCallback) {
  Open(false);
  AsyncResult& winner = Start("a");
  AsyncResult& loser = Start("a");
  storage::CancellationSource source;
  txn::BeginOptions cancellable;
  cancellable.cancellation = source.get_token();
  AsyncResult& cancelled_late = Start("late", cancellable);
  source.request_stop();
  AsyncResult& cancelled = Start("early", cancellable);
  AsyncResult empty;
  AsyncResult ended;
  AsyncResult in_run;
  const auto transaction = world_.Begin();
  transaction->CommitAsync(empty.Callback());
  transaction->CommitAsync(ended.Callback());
  const CommitResult run = store().Run({}, [&](txn::Transaction& attempt) {
    EXPECT_OK(attempt.UpdateRef(id_, {.name = Branch("run"), .value = World::At(1)}));
    attempt.CommitAsync(in_run.Callback());
    return absl::OkStatus();
  });
  StageBranch(world_, id_, "unobserved")->CommitAsync(nullptr);

  ASSERT_OK(store().RunBackgroundWork());

  EXPECT_TRUE(winner.Get().committed() && cancelled_late.Get().committed());
  EXPECT_TRUE(empty.Get().committed());
  EXPECT_THAT(loser.Get().status, StatusIs(absl::StatusCode::kAborted));
  EXPECT_THAT(cancelled.Get().status, StatusIs(absl::StatusCode::kCancelled));
  for (const CommitResult& result : {ended.Get(), in_run.Get(), run})
    EXPECT_THAT(result.status, StatusIs(absl::StatusCode::kFailedPrecondition));
  EXPECT_EQ(world_.Refs(id_),
            "HEAD ref: refs/heads/main\nrefs/heads/a c1\nrefs/heads/late c1\n"
            "refs/heads/unobserved c1\n");
}

TEST_F(AsyncCommitTest, BlockingCallsWriteWhatTheyWaitForWithoutThreads) {
  Open(false, /*in_flight_max=*/2);
  Start("a");
  Start("b");
  const CommitResult blocking = StageBranch(world_, id_, "c")->Commit();
  ASSERT_TRUE(blocking.committed());

  Start("d");
  txn::BeginOptions after_it;
  after_it.at_least = blocking.lsn.Next();
  EXPECT_OK(store().Begin(after_it));
  EXPECT_TRUE(Has("a") && Has("b") && Has("d"));
}

TEST_F(AsyncCommitTest, MakesItsOwnRoomWithoutThreads) {
  Open(false, /*in_flight_max=*/2);
  for (int i = 0; i < 7; ++i) Start(absl::StrCat("b", i));
  ASSERT_OK(store().Close());
  for (AsyncResult& result : results_) EXPECT_TRUE(result.has_come() && result.Get().committed());
}

// Each commit sets a branch and creates a repository, so each has directory work.
TEST_F(AsyncCommitTest, CrashLeavesAPrefixOfWholeCommits) {
  constexpr int kCommits = 3;
  Open(false);
  CrashSweep sweep(&world_.fs());
  sweep.Record([&] {
    for (int i = 0; i < kCommits; ++i) {
      const auto transaction = StageBranch(world_, id_, absl::StrCat("b", i));
      EXPECT_OK(transaction->CreateRepository(Path(absl::StrCat("new", i)), {}));
      transaction->CommitAsync([&](const CommitResult& result) {
        EXPECT_OK(result.status);
        sweep.NoteAcknowledged();
      });
    }
    EXPECT_OK(store().RunBackgroundWork());
  });

  int acknowledged = 0;
  for (CrashSweep::Image& image : sweep.Sample()) {
    World world;
    world.owned_fs() = std::move(image.fs);
    ASSERT_OK(world.Open(SmallOptions())) << image.when;
    bool has_all = true;
    for (int i = 0; i < kCommits; ++i) {
      const bool has = !world.Read(id_, Branch(absl::StrCat("b", i))).is_absent();
      EXPECT_EQ(world.Begin()->OpenRepository(Path(absl::StrCat("new", i))).ok(), has)
          << image.when;
      EXPECT_TRUE(has_all || !has) << image.when;
      has_all = has;
    }
    EXPECT_TRUE(has_all || !image.is_acknowledged) << image.when;
    acknowledged += image.is_acknowledged ? 1 : 0;
  }
  EXPECT_GT(acknowledged, 0);
}

TEST_F(AsyncCommitTest, FailedSyncLeavesItsGroupUnknownAndTheQueueNotCommitted) {
  Open(true);
  AsyncResult& written = StartAndHold("written");
  AsyncResult& queued = Start("queued");
  fault_.AddRule({.operation = FileOperation::kSync,
                  .path_prefix = "log/",
                  .status = absl::UnavailableError("sync failed"),
                  .is_sticky = true});
  gate_.Notify();

  EXPECT_EQ(written.Get().outcome, CommitOutcome::kUnknown);
  EXPECT_EQ(queued.Get().outcome, CommitOutcome::kNotCommitted);
  EXPECT_THAT(Start("later").Get().status, StatusIs(absl::StatusCode::kUnavailable));
  EXPECT_FALSE(Has("written"));

  world_.Drop();
  ASSERT_OK(world_.Open(SmallOptions()));
  EXPECT_EQ(store().OutcomeOf(written.Get().transaction_id).committed(), Has("written"));
  EXPECT_FALSE(Has("queued") || Has("later"));
}

TEST_F(AsyncCommitTest, CloseFinishesCommitsInFlightAndWaitsForTheirCallbacks) {
  Open(true);
  auto late = StageBranch(world_, id_, "late");
  AsyncResult& written = StartAndHold("written");
  AsyncResult& queued = Start("queued");
  std::thread closer([&] {
    EXPECT_OK(store().Close());
    EXPECT_TRUE(written.has_come() && queued.has_come());
  });
  while (store().Begin({}).ok()) std::this_thread::yield();
  gate_.Notify();
  closer.join();
  AsyncResult& refused = results_.emplace_back();
  late->CommitAsync(refused.Callback());
  late.reset();

  EXPECT_THAT(refused.Get().status, StatusIs(absl::StatusCode::kUnavailable));
  EXPECT_TRUE(written.Get().committed() && queued.Get().committed());
  ASSERT_OK(world_.Reopen());
  EXPECT_TRUE(Has("written") && Has("queued") && !Has("late"));
}

TEST_F(AsyncCommitTest, CallbackMayDestroyTheTransactionCommitAndClose) {
  Open(true, /*in_flight_max=*/1);
  Notification closed;
  auto transaction = StageBranch(world_, id_, "a");
  transaction->CommitAsync([&](const CommitResult& result) {
    transaction.reset();
    EXPECT_TRUE(result.committed() && Has("a"));
    Start("b");
    Start("c");
    EXPECT_OK(world_.Set(id_, Branch("d"), World::At(1)).status);
    EXPECT_OK(store().Close());
    closed.Notify();
  });
  closed.WaitForNotification();
  for (AsyncResult& result : results_) EXPECT_OK(result.Get().status);
}

TEST_F(AsyncCommitTest, SlowCallbacksHoldBackNewCommits) {
  Open(true, /*in_flight_max=*/1);
  StageBranch(world_, id_, "slow")->CommitAsync([&](const CommitResult&) {
    is_held_.Notify();
    gate_.WaitForNotification();
  });
  is_held_.WaitForNotification();
  storage::CancellationSource source;
  txn::BeginOptions options;
  options.cancellation = source.get_token();
  std::thread caller([&] { Start("waiting", options); });
  EXPECT_OK(world_.Set(id_, Branch("blocking"), World::At(1)).status);
  source.request_stop();
  caller.join();
  gate_.Notify();

  EXPECT_THAT(results_.front().Get().status, StatusIs(absl::StatusCode::kCancelled));
}

// Chains of callbacks and blocking threads increment shared counters. Some commits also create a
// repository, which holds back the publication of those behind them.
TEST_F(AsyncCommitTest, LosesNoUpdateBesideBlockingCommits) {
  constexpr int kChains = 8;
  constexpr int kThreads = 3;
  constexpr int kAttempts = 40;
  constexpr int kCounters = 6;
  Open(true, /*in_flight_max=*/6);
  const auto read = [](txn::Transaction& transaction, int counter) {
    return std::stoi(
        transaction.GetKey(txn::KeySpace::OfStore(), absl::StrCat(counter))->value_or("0"));
  };
  std::atomic<int> attempts{0};
  std::atomic<int> committed{0};
  const auto stage = [&] {
    const int number = attempts++;
    auto transaction = world_.Begin();
    EXPECT_OK(transaction->PutKey(txn::KeySpace::OfStore(), absl::StrCat(number % kCounters),
                                  absl::StrCat(read(*transaction, number % kCounters) + 1)));
    if (number % 7 == 0) {
      EXPECT_OK(transaction->CreateRepository(Path(absl::StrCat("new", number)), {}));
    }
    return transaction;
  };
  const auto note = [&](const CommitResult& result) {
    EXPECT_TRUE(result.committed() || absl::IsAborted(result.status)) << result.status;
    EXPECT_LE(result.lsn, store().committed_lsn());
    committed += result.committed() ? 1 : 0;
  };
  std::deque<Notification> ended(kChains);
  std::function<void(int, Notification*)> chain = [&](int left, Notification* end) {
    stage()->CommitAsync([&, left, end](const CommitResult& result) {
      note(result);
      left > 1 ? chain(left - 1, end) : end->Notify();
    });
  };
  std::vector<std::thread> threads(kThreads);
  for (std::thread& thread : threads) {
    thread = std::thread([&] {
      for (int i = 0; i < kAttempts; ++i) note(stage()->Commit());
    });
  }
  for (Notification& end : ended) chain(kAttempts, &end);
  for (std::thread& thread : threads) thread.join();
  for (Notification& end : ended) end.WaitForNotification();

  ASSERT_OK(world_.Reopen());
  int sum = 0;
  for (int counter = 0; counter < kCounters; ++counter) sum += read(*world_.Begin(), counter);
  EXPECT_EQ(sum, committed);
  EXPECT_GE(sum, kCounters);
}

TEST(AsyncReplicaTest, HandOverWritesCommitsInFlightAndLostOwnershipFailsThem) {
  AsyncResult handed_over;
  AsyncResult refused;
  AsyncResult fenced;
  Replicas nodes(3);
  ASSERT_OK(nodes.Found());
  const RepositoryId id = nodes.Create(0, "r");

  StageBranch(nodes.world(0), id, "kept")->CommitAsync(handed_over.Callback());
  ASSERT_OK(nodes.replica(0).HandOver(Node(1)));
  StageBranch(nodes.world(0), id, "refused")->CommitAsync(refused.Callback());
  ASSERT_OK(nodes.replica(1).TakeOver());
  StageBranch(nodes.world(1), id, "fenced")->CommitAsync(fenced.Callback());
  ASSERT_OK(nodes.replica(2).TakeOver());
  for (size_t i = 0; i < nodes.size(); ++i) EXPECT_OK(nodes.world(i).store().RunBackgroundWork());

  EXPECT_OK(handed_over.Get().status);
  EXPECT_EQ(refused.Get().outcome, CommitOutcome::kNotCommitted);
  EXPECT_FALSE(fenced.Get().committed());
  ASSERT_OK(nodes.replica(1).TakeOver());
  ASSERT_OK(nodes.FollowAll());
  for (size_t i = 0; i < nodes.size(); ++i)
    EXPECT_EQ(nodes.world(i).Refs(id), "HEAD ref: refs/heads/main\nrefs/heads/kept c1\n");
}

}  // namespace
}  // namespace repotxn::testing
