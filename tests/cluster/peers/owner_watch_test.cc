// Goal: an owner whose process is gone is replaced at once, by one node after the other; one that only may be is left to its lease.
// Nodes are links in memory, and time passes when the test says so.
#include "cluster/peers/owner_watch.h"

#include <memory>
#include <string>

#include "cluster/etcd/etcd_contact.h"
#include "tests/support/memory_peer_link.h"
#include "tests/support/scripted_clock.h"
#include "tests/support/status_matchers.h"

namespace repotxn::cluster {
namespace {

using wal::NodeName;
using Finding = OwnerWatch::Finding;

class OwnerWatchTest : public ::testing::Test {
 protected:
  OwnerWatchTest() { Open(*owner_); }

  static NodeName Name(const std::string& text) { return *NodeName::Parse(text); }

  static void Open(wal::PeerLink& node) {
    node.Serve(kPingMethod, [](const wal::PeerRequest&, const wal::ByteSource&, const wal::ByteSink&) {
      return absl::StatusOr<std::string>("");
    });
  }

  testing::MemoryNetwork network_;
  testing::ScriptedClock clock_;
  std::unique_ptr<wal::PeerLink> owner_ = network_.Connect(Name("b"));
  const std::unique_ptr<wal::PeerLink> next_link_ = network_.Connect(Name("c"));
  const std::unique_ptr<wal::PeerLink> last_link_ = network_.Connect(Name("a"));
  OwnerWatch next_{Name("c"), next_link_.get(), &clock_};
  OwnerWatch last_{Name("a"), last_link_.get(), &clock_};
  wal::ReplicaRecord record_{1, {Name("a"), Name("b"), Name("c")}, Name("b"), 7};
};

TEST_F(OwnerWatchTest, OwnerThatRefusesTwiceIsReplacedAtOnceByTheNextNode) {
  EXPECT_EQ(next_.Look(record_), Finding::kAnswers);
  EXPECT_EQ(last_.Look(record_), Finding::kAnswers);

  network_.SetDown(Name("b"), true);

  EXPECT_EQ(next_.Look(record_), Finding::kSilent);
  EXPECT_EQ(next_.Look(record_), Finding::kReplace);
  EXPECT_EQ(last_.Look(record_), Finding::kSilent);
  EXPECT_EQ(last_.Look(record_), Finding::kSilent);
}

TEST_F(OwnerWatchTest, FurtherNodeTakesOverWhenTheOneBeforeItDoesNot) {
  EXPECT_EQ(last_.Look(record_), Finding::kAnswers);
  network_.SetDown(Name("b"), true);
  network_.SetDown(Name("c"), true);
  EXPECT_EQ(last_.Look(record_), Finding::kSilent);
  EXPECT_EQ(last_.Look(record_), Finding::kSilent);

  clock_.Advance(OwnerWatch::kTurn);

  EXPECT_EQ(last_.Look(record_), Finding::kReplace);
}

TEST_F(OwnerWatchTest, OwnerWithoutEtcdIsReportedInTurn) {
  owner_->Serve(kPingMethod, [](const wal::PeerRequest&, const wal::ByteSource&, const wal::ByteSink&) {
    return absl::StatusOr<std::string>(std::string(kPingWithoutEtcd));
  });
  EXPECT_EQ(next_.Look(record_), Finding::kSilent);
  EXPECT_EQ(next_.Look(record_), Finding::kWithoutEtcd);
  EXPECT_EQ(last_.Look(record_), Finding::kSilent);
  EXPECT_EQ(last_.Look(record_), Finding::kSilent);

  Open(*owner_);
  EXPECT_EQ(next_.Look(record_), Finding::kAnswers);
}

TEST(EtcdContactTest, IsLostAfterALeaseAndSteadyOnlyALeaseAfterAnOutage) {
  EtcdContact contact;
  const auto renew = [&](int second, bool is_answered) {
    contact.NoteRenewal(absl::Seconds(second), absl::Seconds(second + 0.01), is_answered, absl::Seconds(3));
  };
  EXPECT_FALSE(contact.IsLost(absl::Seconds(100)));
  EXPECT_FALSE(contact.IsSteady(absl::Seconds(100)));
  for (int second = 100; second <= 104; ++second) renew(second, true);
  EXPECT_TRUE(contact.IsSteady(absl::Seconds(105)));
  EXPECT_FALSE(contact.IsSteady(absl::Seconds(106)));

  renew(105, false);
  EXPECT_FALSE(contact.IsLost(absl::Seconds(106.9)));
  EXPECT_TRUE(contact.IsLost(absl::Seconds(107.1)));

  for (int second = 110; second <= 113; ++second) renew(second, true);
  EXPECT_FALSE(contact.IsLost(absl::Seconds(113)));
  EXPECT_FALSE(contact.IsSteady(absl::Seconds(113)));
  EXPECT_TRUE(contact.IsSteady(absl::Seconds(113.5)));

  contact.Reset();
  EXPECT_FALSE(contact.IsLost(absl::Seconds(200)));
}

TEST_F(OwnerWatchTest, SilentOwnerIsLeftToItsLease) {
  EXPECT_EQ(next_.Look(record_), Finding::kAnswers);
  network_.CutBoth(Name("b"), Name("c"));

  for (int i = 0; i < 5; ++i) {
    EXPECT_EQ(next_.Look(record_), Finding::kSilent);
    clock_.Advance(absl::Seconds(10));
  }
}

TEST_F(OwnerWatchTest, OwnerThatListensIsNotProbedAtEveryLook) {
  EXPECT_EQ(next_.Look(record_), Finding::kAnswers);
  owner_->Serve(kPingMethod, [](const wal::PeerRequest&, const wal::ByteSource&, const wal::ByteSink&) {
    return absl::StatusOr<std::string>(absl::UnavailableError("no connection"));
  });
  for (int i = 0; i < OwnerWatch::kQuickProbesMax; ++i) EXPECT_EQ(next_.Look(record_), Finding::kSilent);

  network_.SetDown(Name("b"), true);
  for (int i = 0; i < 3; ++i) EXPECT_EQ(next_.Look(record_), Finding::kSilent);

  clock_.Advance(OwnerWatch::kProbePeriod);
  EXPECT_EQ(next_.Look(record_), Finding::kSilent);
  EXPECT_EQ(next_.Look(record_), Finding::kReplace);
}

TEST_F(OwnerWatchTest, OneRefusalBetweenAnswersSaysNothing) {
  for (int i = 0; i < 3; ++i) {
    EXPECT_EQ(next_.Look(record_), Finding::kAnswers);
    network_.SetDown(Name("b"), true);
    EXPECT_EQ(next_.Look(record_), Finding::kSilent);
    network_.SetDown(Name("b"), false);
  }
}

TEST_F(OwnerWatchTest, OwnerThatStartsAgainHasLostTheLog) {
  EXPECT_EQ(next_.Look(record_), Finding::kAnswers);
  owner_ = nullptr;
  owner_ = network_.Connect(Name("b"));

  EXPECT_EQ(next_.Look(record_), Finding::kSilent);
  EXPECT_EQ(next_.Look(record_), Finding::kReplace);

  Open(*owner_);
  EXPECT_EQ(next_.Look(record_), Finding::kAnswers);
}

// Else two nodes that are refused by one another would take the log in turns.
TEST_F(OwnerWatchTest, OwnerThatNeverAnsweredInItsEpochIsLeftToItsLease) {
  EXPECT_EQ(next_.Look(record_), Finding::kAnswers);
  network_.SetDown(Name("b"), true);
  ++record_.epoch;

  for (int i = 0; i < 5; ++i) EXPECT_EQ(next_.Look(record_), Finding::kSilent);
}

}  // namespace
}  // namespace repotxn::cluster
