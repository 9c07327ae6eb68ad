#include "cluster/read_index.h"

#include <functional>
#include <future>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "cluster/health/peer_positions.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "services/replica/log_restore.h"
#include "tests/runner/labels.h"
#include "tests/support/notification.h"
#include "tests/support/status_matchers.h"
#include "tests/txn/replicas.h"
#include "wal/format/era.h"
#include "wal/replicated/replica_view.h"

REPOTXN_LABEL("*", kThreads);

namespace repotxn::cluster {
namespace {

using ::testing::HasSubstr;

constexpr absl::Duration kIndexPatience = absl::Seconds(30);

class ReadIndexTest : public ::testing::Test {
 protected:
  void SetUp() override {
    ASSERT_OK(replicas_.Found());
    for (size_t i = 0; i < 3; ++i) {
      etcd_.push_back(replicas_.engine().Connect(absl::StrCat("reader", i)));
    }
  }

  std::unique_ptr<ReadIndex> Index(size_t node, wal::Sequencer* etcd = nullptr) {
    return std::make_unique<ReadIndex>(
        &replicas_.world(node).store(), etcd != nullptr ? etcd : etcd_[node].get(),
        replicas_.link(node), replicas_.names(), absl::Seconds(3), [] { return wal::Lsn(); });
  }
  // Only the owner, node 0, applies it.
  wal::Lsn Write() {
    replicas_.world(0).Create(absl::StrCat("r", ++writes_));
    return replicas_.world(0).store().committed_lsn();
  }
  void CutFromEtcd(size_t node) { replicas_.engine().CutOff(absl::StrCat("reader", node)); }
  static std::string DoubtOf(ReadIndex& index) {
    return index.Poll(kIndexPatience).value().doubt.ToString();
  }

  testing::Replicas replicas_{3};
  std::vector<std::unique_ptr<wal::Sequencer>> etcd_;
  int writes_ = 0;
};

TEST_F(ReadIndexTest, FindsTheNewestWriteThroughWhateverAnswers) {
  const auto reader = Index(2);
  const auto follower = Index(1), owner = Index(0);
  struct Step {
    const char* name;
    std::function<void()> fault;
    bool is_confirmed;
  };
  for (const Step& step :
       std::vector<Step>{{"healthy", [] {}, true},
                         {"only other nodes have etcd", [&] { CutFromEtcd(2); }, true},
                         {"only a follower has etcd", [&] { CutFromEtcd(0); }, true},
                         {"etcd is back for writes, but no reader has noticed",
                          [&] { CutFromEtcd(1); }, false}}) {
    SCOPED_TRACE(step.name);
    step.fault();
    const wal::Lsn written = Write();
    ASSERT_OK_AND_ASSIGN(const ReadPoint point, reader->Locate(kIndexPatience));
    EXPECT_EQ(point.lsn, written);
    EXPECT_EQ(point.is_confirmed, step.is_confirmed);
    EXPECT_FALSE(point.is_isolated);
  }
  EXPECT_FALSE(reader->CanCatchUp());
  EXPECT_TRUE(absl::IsUnavailable(reader->Confirm(absl::Milliseconds(10)).status()));

  replicas_.network().SetDown(replicas_.names()[2], true);
  ASSERT_OK_AND_ASSIGN(const ReadPoint alone, reader->Poll(kIndexPatience));
  EXPECT_TRUE(alone.is_isolated);
  EXPECT_TRUE(absl::IsUnavailable(reader->Locate(absl::Milliseconds(10)).status()));

  replicas_.engine().Reconnect("reader2");
  ASSERT_OK_AND_ASSIGN(const ReadPoint back, reader->Confirm(kIndexPatience));
  EXPECT_EQ(back.lsn, replicas_.world(0).store().committed_lsn());
}

TEST_F(ReadIndexTest, WithoutEtcdOneSilentMemberIsEnoughToRefuse) {
  const auto reader = Index(2), follower = Index(1), owner = Index(0);
  Write();
  for (size_t node = 0; node < 3; ++node) CutFromEtcd(node);
  replicas_.network().SetDown(replicas_.names()[0], true);

  ASSERT_OK_AND_ASSIGN(const ReadPoint polled, reader->Poll(kIndexPatience));
  EXPECT_FALSE(polled.is_isolated);
  const absl::Status located = reader->Locate(kIndexPatience).status();
  EXPECT_TRUE(absl::IsUnavailable(located));
  EXPECT_THAT(located.ToString(), HasSubstr("neither etcd nor node n0"));
}

TEST_F(ReadIndexTest, WithoutEtcdAStartingMemberVouchesForNothing) {
  const auto reader = Index(2), follower = Index(1);
  const txn::LogRestore serves_views(&replicas_.replica(0), replicas_.link(0));
  Write();
  for (size_t node = 0; node < 3; ++node) CutFromEtcd(node);

  EXPECT_THAT(DoubtOf(*reader), HasSubstr("neither etcd nor node n0"));
}

TEST_F(ReadIndexTest, AnOwnerThatHasCrashedVouchesForNothingUntilItReachesEtcd) {
  Write();
  ASSERT_OK(replicas_.FollowAll());
  for (size_t node = 0; node < 3; ++node) {
    ASSERT_OK(replicas_.replica(node).log()->ReadRecord());
    ASSERT_OK(replicas_.world(node).store().RunBackgroundWork());
    ASSERT_OK(replicas_.world(node).store().Checkpoint());
    CutFromEtcd(node);
  }
  const auto restart = [&](size_t node) {
    replicas_.Crash(node);
    replicas_.engine().CutOff(replicas_.names()[node].text());
    ASSERT_OK(replicas_.Open(node));
  };
  restart(1);
  {
    const auto reader = Index(2), follower = Index(1), owner = Index(0);
    EXPECT_EQ(DoubtOf(*reader), "OK");
  }
  Write();
  restart(0);
  const auto reader = Index(2), follower = Index(1), owner = Index(0);
  EXPECT_THAT(DoubtOf(*reader), HasSubstr("node n0"));
  EXPECT_THAT(DoubtOf(*owner), HasSubstr("since its crash"));

  replicas_.engine().Reconnect(replicas_.names()[0].text());
  ASSERT_OK(replicas_.Follow(0));
  ASSERT_OK(replicas_.replica(0).log()->ReadRecord());
  EXPECT_EQ(DoubtOf(*owner), "OK");
}

TEST_F(ReadIndexTest, ANodeThatHasMissedANewMemberIsNotAnswered) {
  ASSERT_OK(replicas_.replica(2).log()->ReadRecord());
  const size_t joining = replicas_.Grow();
  ASSERT_OK(replicas_.Open(joining));
  ASSERT_OK(replicas_.Follow(joining));
  ASSERT_OK(replicas_.replica(0).ChangeMembers({replicas_.names()[joining], {}}));
  const auto reader = Index(2), follower = Index(1), owner = Index(0);
  for (size_t node = 0; node < 3; ++node) CutFromEtcd(node);

  ASSERT_EQ(reader->Peers().size(), 2U);
  EXPECT_THAT(DoubtOf(*reader), HasSubstr("node n0"));
}

TEST_F(ReadIndexTest, ConfirmsNothingWhileAPeerHasEntriesThatEtcdHasLost) {
  Write();
  ASSERT_OK(replicas_.FollowAll());
  const auto backup = replicas_.engine().TakeBackup();
  const wal::Lsn written = Write();
  const auto intact = replicas_.engine().TakeBackup();
  replicas_.engine().Restore(*backup);
  const auto unaware = Index(1), owner = Index(0);
  const txn::LogRestore serves_views(&replicas_.replica(0), replicas_.link(0));
  ASSERT_OK(replicas_.replica(2).log()->ReadRecord());
  PeerPositions positions(replicas_.replica(2).log(), replicas_.link(2));
  ReadIndex reader(&replicas_.world(2).store(), etcd_[2].get(), replicas_.link(2),
                   replicas_.names(), absl::Seconds(3), [&] { return positions.Newest(); });
  ASSERT_OK_AND_ASSIGN(const ReadPoint point, reader.Locate(kIndexPatience));
  EXPECT_FALSE(point.is_confirmed);
  EXPECT_EQ(point.lsn, written);

  replicas_.engine().Restore(*intact);
  ASSERT_OK_AND_ASSIGN(const ReadPoint restored, reader.Confirm(kIndexPatience));
  EXPECT_EQ(restored.lsn, written);
}

TEST(NewestEntryTest, IsNotMissingOnceTheLogHasGoneOnWithoutIt) {
  const NewestEntry entry{wal::Lsn(9), 3};
  wal::ReplicaRecord record;
  record.epoch = 4;
  EXPECT_TRUE(entry.IsMissingFrom(record, {wal::Lsn(8), 3}));
  EXPECT_FALSE(entry.IsMissingFrom(record, {wal::Lsn(9), 3}));
  EXPECT_FALSE(entry.IsMissingFrom(record, {wal::Lsn(8), 4}));
  record.epoch = wal::EpochOfNextEra(record.epoch, {});
  EXPECT_FALSE(entry.IsMissingFrom(record, {wal::Lsn(8), 3}));
}

// Holds back the answer to its first read.
class LateSequencer final : public wal::Sequencer {
 public:
  explicit LateSequencer(wal::Sequencer* etcd) : etcd_(etcd) {}

  absl::StatusOr<std::vector<std::vector<wal::SequencerRow>>> ReadCurrent(
      const std::vector<wal::KeyRange>& ranges, absl::Duration timeout) override {
    auto rows = etcd_->ReadCurrent(ranges, timeout);
    if (!has_read.HasBeenNotified()) has_read.Notify();
    may_answer.WaitForNotification();
    return rows;
  }
  absl::StatusOr<std::vector<wal::SequencerRow>> Read(const wal::KeyRange&,
                                                      absl::Duration) override {
    return Unexpected();
  }
  absl::StatusOr<wal::Decision> Propose(const wal::Proposal&, absl::Duration) override {
    return Unexpected();
  }
  absl::Status AwaitChange(const std::string&, const std::optional<std::string>&,
                           absl::Duration) override {
    return Unexpected();
  }
  absl::Status Announce(const std::string&, const std::string&, absl::Duration) override {
    return Unexpected();
  }
  absl::Status Withdraw(const std::string&) override { return Unexpected(); }

  testing::Notification has_read, may_answer;

 private:
  static absl::Status Unexpected() {
    ADD_FAILURE() << "a read index makes only current reads";
    return absl::UnimplementedError("");
  }

  wal::Sequencer* const etcd_;
};

TEST_F(ReadIndexTest, DoesNotShareAReadThatStartedEarlier) {
  LateSequencer late(etcd_[2].get());
  const auto reader = Index(2, &late);
  const auto locate = [&] { return reader->Locate(kIndexPatience); };
  auto early = std::async(std::launch::async, locate);
  late.has_read.WaitForNotification();
  const wal::Lsn written = Write();
  auto later = std::async(std::launch::async, locate);
  // A slow etcd is not an absent one, although the other nodes have answered.
  EXPECT_FALSE(reader->Locate(absl::Milliseconds(300)).ok());
  late.may_answer.Notify();
  EXPECT_OK(early.get());
  ASSERT_OK_AND_ASSIGN(const ReadPoint point, later.get());
  EXPECT_EQ(point.lsn, written);
  EXPECT_TRUE(point.is_confirmed);
}

}  // namespace
}  // namespace repotxn::cluster
