#include "cluster/etcd/log_subscription.h"

#include <deque>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/match.h"
#include "tests/txn/replicas.h"

namespace repotxn::testing {
namespace {

using Delivery = absl::StatusOr<std::vector<wal::SequencerRow>>;

// Delivers what the test has queued, and is silent afterwards.
class QueuedWatch final : public cluster::RowWatch {
 public:
  explicit QueuedWatch(std::deque<Delivery>* queue) : queue_(queue) {}
  Delivery Next(absl::Duration /*timeout*/) override {
    if (queue_->empty()) return std::vector<wal::SequencerRow>();
    Delivery next = std::move(queue_->front());
    queue_->pop_front();
    return next;
  }

 private:
  std::deque<Delivery>* const queue_;
};

// Node 0 owns the log, and node 1 follows through the subscription.
class LogSubscriptionTest : public ::testing::Test {
 protected:
  void SetUp() override {
    ASSERT_OK(nodes_.Found());
    id_ = nodes_.Create(0, "r");
    subscription_ = std::make_unique<cluster::LogSubscription>(
        &nodes_.replica(1), &nodes_.world(1).clock(), [this](const wal::KeyRange&) {
          ++watches_;
          return std::make_unique<QueuedWatch>(&deliveries_);
        });
    Round();
    Round();
  }

  void Round() { ASSERT_OK(subscription_->FollowFor(absl::Seconds(1))); }
  // Sets main to commit `n`, and returns the entry's row.
  wal::SequencerRow Commit(int n) {
    const auto result = nodes_.world(0).Set(id_, Branch("main"), World::At(n));
    EXPECT_TRUE(result.committed());
    const std::string key = nodes_.replica(0).log()->keys().log(result.lsn);
    return {key, nodes_.engine().rows().at(key)};
  }
  void Deliver(std::vector<wal::SequencerRow> rows) { deliveries_.emplace_back(std::move(rows)); }
  bool FollowerShows(int n) {
    return absl::EndsWith(nodes_.world(1).Refs(id_), absl::StrCat("refs/heads/main c", n, "\n"));
  }

  Replicas nodes_{3};
  RepositoryId id_;
  std::deque<Delivery> deliveries_;
  int watches_ = 0;
  std::unique_ptr<cluster::LogSubscription> subscription_;
};

TEST_F(LogSubscriptionTest, AppliesRowsWithoutAskingTheSequencerAndSkipsKnownOnes) {
  const auto first = Commit(1);
  const auto second = Commit(2);
  nodes_.engine().CutOff("n1");
  Deliver({first});
  Deliver({first, second});
  Round();
  EXPECT_TRUE(FollowerShows(2));
  EXPECT_EQ(watches_, 1);
}

TEST_F(LogSubscriptionTest, AppliesNothingAfterAGap) {
  const auto first = Commit(1);
  Commit(2);
  Deliver({first, Commit(3)});
  Round();
  EXPECT_TRUE(FollowerShows(1));
  ASSERT_OK(nodes_.Follow(1));
  EXPECT_TRUE(FollowerShows(3));
}

TEST_F(LogSubscriptionTest, RejectsARowThatDoesNotContinueTheLog) {
  auto row = Commit(1);
  row.value = Commit(2).value;
  Deliver({row});
  EXPECT_THAT(subscription_->FollowFor(absl::Seconds(1)), StatusIs(absl::StatusCode::kDataLoss));
  EXPECT_FALSE(FollowerShows(2));
}

TEST_F(LogSubscriptionTest, AppliesNothingWhilePaused) {
  nodes_.replica(1).PauseFollowing(absl::Hours(1));
  Deliver({Commit(1)});
  Round();
  EXPECT_FALSE(FollowerShows(1));
}

TEST_F(LogSubscriptionTest, ReplacesAWatchThatEndsOrFallsSilentButNotAnIdleOne) {
  Round();
  Round();
  EXPECT_EQ(watches_, 1);

  Commit(1);
  ASSERT_OK(nodes_.Follow(1));
  Round();
  Round();
  EXPECT_EQ(watches_, 2);

  deliveries_.emplace_back(absl::UnavailableError("ended"));
  Round();
  Round();
  EXPECT_EQ(watches_, 3);
}

}  // namespace
}  // namespace repotxn::testing
