#include <cstddef>
#include <memory>
#include <optional>
#include <string>

#include "cluster/base/reader_rows.h"
#include "cluster/node/reader_listing.h"
#include "cluster/node/reader_trim.h"
#include "cluster/peers/member_directory.h"
#include "storage/base/unknown_outcome.h"
#include "tests/txn/replicas.h"

namespace repotxn::testing {
namespace {

// Node 0 owns the log, and node 3 is the reader.
class ReaderNodeTest : public ::testing::Test {
 protected:
  void SetUp() override {
    ASSERT_OK(nodes_.Found());
    nodes_.Create(0, "first");
    ASSERT_OK(nodes_.Open(nodes_.Grow()));
    options_.store = *StoreId::FromHex(std::string(32, 'a'));
    options_.self = reader_;
    options_.nodes[reader_] = {"127.0.0.1:1", "url"};
    options_.is_reader = true;
    listing_.emplace(options_, reader_, sequencer_.get(), &nodes_.world(3).clock());
    ASSERT_OK(sequencer_->Announce(log().keys().node(reader_), "", options_.lease));
    ASSERT_TRUE(absl::IsUnavailable(listing_->Renew()));
  }

  wal::SequencedReplicator& log() { return *nodes_.replica(0).log(); }
  // Commits an entry that every member has in a checkpoint, and the reader lacks.
  wal::Lsn Commit(const char* path) {
    nodes_.world(0).Create(path);
    for (const size_t node : {2U, 1U, 0U}) {
      EXPECT_OK(nodes_.Follow(node));
      EXPECT_OK(nodes_.world(node).store().Checkpoint());
      EXPECT_OK(nodes_.replica(node).ReportAndTrim(UINT64_MAX));
    }
    return log().head().position.lsn;
  }

  Replicas nodes_{3};
  const wal::NodeName reader_ = Node(3);
  const std::unique_ptr<wal::Sequencer> sequencer_ = nodes_.engine().Connect("listing");
  cluster::NodeOptions options_;
  std::optional<cluster::ReaderListing> listing_;
};

TEST_F(ReaderNodeTest, IsListedBeforeItHasAStoreAndAgainAfterItWasForgotten) {
  ASSERT_EQ(log().ReadPositions()->back().node, reader_);
  const wal::Lsn first = Commit("a");
  EXPECT_FALSE(listing_->Covers(first));
  ASSERT_OK(listing_->Renew());
  EXPECT_TRUE(listing_->Covers(first));

  ASSERT_OK(log().HoldLogFor(reader_, std::nullopt));
  const wal::Lsn missed = Commit("b");
  EXPECT_TRUE(absl::IsUnavailable(listing_->Renew()));
  EXPECT_EQ(log().ReadPositions()->back().node, reader_);
  ASSERT_OK(listing_->Renew());
  EXPECT_FALSE(listing_->Covers(first));
  EXPECT_TRUE(listing_->Covers(missed));
}

TEST_F(ReaderNodeTest, ItsRemovalHasAnUnknownOutcomeIfTheAnswerIsLost) {
  ASSERT_OK(sequencer_->Withdraw(log().keys().node(reader_)));
  ASSERT_OK_AND_ASSIGN(const auto link, cluster::GrpcPeerLink::Create({.name = Node(0)}));
  cluster::MemberDirectory members(options_, Node(0), sequencer_.get(), link.get());
  members.Attach(&nodes_.replica(0));
  nodes_.engine().MeetNext("listing", ProposalFault::kAnswerLost);

  const absl::Status failed = members.Remove(reader_);

  EXPECT_TRUE(storage::HasUnknownOutcome(failed)) << failed;
  EXPECT_OK(members.Remove(reader_));
}

TEST_F(ReaderNodeTest, MayLagWhileListedButNotAfterHalfThePatienceInSilence) {
  const wal::Lsn first = Commit("a");
  ASSERT_OK(listing_->Renew());
  const wal::Lsn second = Commit("b");
  ASSERT_OK(listing_->Renew());
  EXPECT_TRUE(listing_->Covers(first));

  nodes_.world(3).clock().Advance(cluster::ReaderPatience(options_.lease) / 2);
  EXPECT_FALSE(listing_->Covers(second));
  ASSERT_OK(listing_->Renew());
  EXPECT_FALSE(listing_->Covers(first));
  EXPECT_TRUE(listing_->Covers(second));
}

TEST_F(ReaderNodeTest, RefusesTheNameOfAMember) {
  cluster::ReaderListing other(options_, Node(1).WithDisk(7), sequencer_.get(),
                               &nodes_.world(3).clock());
  EXPECT_TRUE(absl::IsFailedPrecondition(other.Start()));
}

TEST_F(ReaderNodeTest, HoldsTheTrimBackOnlyForAWhileUnlikeAJoiningNode) {
  cluster::ReaderTrim trim(&log(), absl::Seconds(60));
  const auto trimmed_at = [&](int seconds) {
    EXPECT_OK(trim.Run({reader_}, absl::Seconds(seconds)));
    return log().ReadTrim()->lsn;
  };
  const wal::Lsn first = Commit("a");
  const wal::LogPosition joined = log().head().position;
  EXPECT_EQ(trimmed_at(0), wal::Lsn::Zero());
  Commit("b");
  EXPECT_EQ(trimmed_at(59), wal::Lsn::Zero());
  EXPECT_EQ(trimmed_at(60), first);
  EXPECT_TRUE(absl::IsOutOfRange(nodes_.Follow(3)));

  ASSERT_OK(log().HoldLogFor(Node(4), joined));
  EXPECT_EQ(trimmed_at(120), first);
}

}  // namespace
}  // namespace repotxn::testing
