#include "wal/transfer/peer_calls.h"

#include <atomic>
#include <string>
#include <vector>

#include "tests/runner/labels.h"
#include "tests/support/notification.h"
#include "tests/wal/wal_fixtures.h"

REPOTXN_LABEL("*", kThreads);

namespace repotxn::wal {
namespace {

using testing::Notification;

// Goal: a node that hangs costs the others nothing, and calls about one transaction keep their order.
class PeerCallsTest : public ::testing::Test {
 protected:
  static PeerCalls::Options Few() { return {.threads = 3, .running_per_node_max = 2, .waiting_per_node_max = 2}; }
  static TransactionId Id(uint64_t n) { return IdOf<TransactionId>(n); }

  const NodeName hanging_ = *NodeName::Parse("hanging");
  const NodeName other_ = *NodeName::Parse("other");
};

TEST_F(PeerCallsTest, HangingNodeHoldsItsOwnThreadsOnly) {
  Notification released;
  std::atomic<int> begun{0};
  Notification both;
  PeerCalls calls(Few());
  const auto hang = [&] {
    if (++begun == 2) both.Notify();
    released.WaitForNotification();
  };
  EXPECT_TRUE(calls.Add(hanging_, Id(1), hang));
  EXPECT_TRUE(calls.Add(hanging_, Id(2), hang));
  both.WaitForNotification();

  EXPECT_TRUE(calls.Add(hanging_, Id(3), hang));
  EXPECT_TRUE(calls.Add(hanging_, Id(4), hang));
  EXPECT_FALSE(calls.Add(hanging_, Id(5), hang));
  Notification answered;
  EXPECT_TRUE(calls.Add(other_, Id(5), [&] { answered.Notify(); }));
  answered.WaitForNotification();

  EXPECT_EQ(begun, 2);
  released.Notify();
}

TEST_F(PeerCallsTest, CallsAboutOneTransactionKeepTheirOrder) {
  std::vector<int> order;
  Notification released, done;
  PeerCalls calls({.threads = 3, .running_per_node_max = 3, .waiting_per_node_max = 100});
  EXPECT_TRUE(calls.Add(other_, Id(1), [&] { released.WaitForNotification(); }));
  for (int i = 0; i < 50; ++i) EXPECT_TRUE(calls.Add(other_, Id(1), [&order, i] { order.push_back(i); }));
  Notification of_another;
  EXPECT_TRUE(calls.Add(other_, Id(2), [&] { of_another.Notify(); }));
  of_another.WaitForNotification();
  EXPECT_THAT(order, ::testing::IsEmpty());

  released.Notify();
  EXPECT_TRUE(calls.Add(other_, Id(1), [&] { done.Notify(); }));
  done.WaitForNotification();

  EXPECT_EQ(order.size(), 50u);
  EXPECT_TRUE(std::is_sorted(order.begin(), order.end()));
}

TEST_F(PeerCallsTest, WithoutThreadsTheCallerMakesThem) {
  PeerCalls calls({.threads = 0});
  bool is_made = false;

  EXPECT_TRUE(calls.Add(other_, Id(1), [&] { is_made = true; }));

  EXPECT_TRUE(is_made);
}

}  // namespace
}  // namespace repotxn::wal
