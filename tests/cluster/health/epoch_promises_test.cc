#include "cluster/health/epoch_promises.h"

#include <array>
#include <functional>
#include <memory>
#include <optional>

#include "absl/strings/str_cat.h"
#include "cluster/health/etcd_binding.h"
#include "gtest/gtest.h"
#include "services/replica/log_restore.h"
#include "services/replica/promised_epoch.h"
#include "tests/runner/labels.h"
#include "tests/support/fault_file_system.h"
#include "tests/support/status_matchers.h"
#include "tests/txn/replicas.h"
#include "txn/format/layout.h"

REPOTXN_LABEL("*", kThreads);

namespace repotxn::cluster {
namespace {

// Node 0 owns epoch 1. Setting etcd back to `twin_` lets a second node claim epoch 2.
class EpochPromisesTest : public ::testing::Test {
 protected:
  void SetUp() override {
    ASSERT_OK(nodes_.Found());
    nodes_.Create(0, "first");
    for (size_t node = 0; node < 3; ++node) Start(node);
    twin_ = nodes_.engine().TakeBackup();
  }

  void Start(size_t node) {
    txn::ReplicaEngine& replica = nodes_.replica(node);
    etcd_[node] = nodes_.engine().Connect(absl::StrCat("voter", node));
    ASSERT_OK(RecallPromise(disk(node), replica.log()));
    promises_[node].emplace(&disk(node), etcd_[node].get(), replica.log(), nodes_.link(node));
    replica.SetClaimCheck(std::bind_front(&EpochPromises::Collect, &*promises_[node]));
  }
  void SetDown(size_t node, bool is_down) {
    nodes_.network().SetDown(nodes_.names()[node], is_down);
  }
  testing::MemoryFileSystem& disk(size_t node) { return nodes_.world(node).fs(); }

  testing::Replicas nodes_{3};
  std::shared_ptr<const testing::MemoryEngine::Backup> twin_;
  std::array<std::unique_ptr<wal::Sequencer>, 3> etcd_;
  std::array<std::optional<EpochPromises>, 3> promises_;
};

TEST_F(EpochPromisesTest, APromiseOnAFullDiskOutlastsAPowerCut) {
  SetDown(2, true);
  disk(0).SetFreeBytes(0);
  ASSERT_OK(nodes_.replica(1).TakeOver());
  promises_[0].reset();
  nodes_.Crash(0);
  disk(0).SetFreeBytes(1 << 30);
  nodes_.engine().Restore(*twin_);
  ASSERT_OK(nodes_.Open(0));
  Start(0);
  EXPECT_EQ(nodes_.replica(0).View().epoch, 2U);

  SetDown(1, true);
  SetDown(2, false);
  EXPECT_TRUE(absl::IsUnavailable(nodes_.replica(2).TakeOver()));
  EXPECT_FALSE(nodes_.replica(2).Status().is_owner);
  EXPECT_OK(nodes_.replica(2).TakeOver());
  EXPECT_EQ(nodes_.record().epoch, 3U);
}

TEST_F(EpochPromisesTest, AMemberWithNewerEntriesRefusesEveryEpoch) {
  nodes_.world(0).Create("second");
  nodes_.engine().Restore(*twin_);
  SetDown(1, true);
  for (int i = 0; i < 3; ++i) EXPECT_TRUE(absl::IsFailedPrecondition(nodes_.replica(2).TakeOver()));
}

TEST_F(EpochPromisesTest, AMemberRefusesWhatItsEtcdDoesNotShowUnlessItHasNone) {
  SetDown(0, true);
  wal::ReplicaRecord claim = nodes_.record();
  claim.owner = nodes_.names()[2];
  claim.epoch = 5;
  EXPECT_FALSE(promises_[2]->Collect(claim, nodes_.replica(2).log()->head()).ok());
  nodes_.engine().CutOff("voter1");
  ++claim.epoch;
  EXPECT_OK(promises_[2]->Collect(claim, nodes_.replica(2).log()->head()));
}

TEST_F(EpochPromisesTest, AStartingNodeDoesNotCountEvenIfItTellsItsView) {
  SetDown(0, true);
  promises_[1].reset();
  const txn::LogRestore serves_views(&nodes_.replica(1), nodes_.link(1));
  EXPECT_TRUE(absl::IsUnavailable(nodes_.replica(2).TakeOver()));
  Start(1);
  EXPECT_OK(nodes_.replica(2).TakeOver());
}

TEST_F(EpochPromisesTest, APromiseOutlastsAnInterruptedCopy) {
  ASSERT_OK(txn::SavePromisedEpoch(disk(1), 7));
  promises_[1].reset();
  nodes_.Crash(1);
  const auto interrupted = [&] {
    EXPECT_OK(storage::RemoveTree(disk(1), txn::layout::Metadata()));
    return absl::UnavailableError("interrupted");
  };
  EXPECT_FALSE(txn::KeepPromiseWhile(disk(1), interrupted).ok());
  ASSERT_OK(nodes_.Copy(1, 0));
  EXPECT_EQ(txn::ReadPromisedEpoch(disk(1)).value_or(0), 7U);
}

TEST_F(EpochPromisesTest, ACopyDoesNotReplaceAPromiseThatItCannotRead) {
  repotxn::testing::FaultFileSystem faulty(&disk(1));
  faulty.AddRule({.status = absl::UnavailableError("I/O error")});
  EXPECT_THAT(txn::KeepPromiseWhile(faulty, [] { return absl::InternalError("replaced"); }),
              repotxn::testing::StatusIs(absl::StatusCode::kUnavailable));
}

TEST_F(EpochPromisesTest, OnlyANodeWithoutTheFileIsBoundToNoEtcd) {
  const storage::StorePath file = txn::layout::Metadata() / "ETCD_ID";
  const std::string whole = "00000000000000a1\n00000000000000a1\n";
  EXPECT_EQ(ReadEtcdBinding(disk(1)).value(), 0U);
  for (const std::string& damaged : {std::string(), "1" + whole.substr(1), whole + whole}) {
    ASSERT_OK(storage::WriteFile(disk(1), file, damaged));
    EXPECT_THAT(ReadEtcdBinding(disk(1)), repotxn::testing::StatusIs(absl::StatusCode::kDataLoss));
  }
  ASSERT_OK(storage::WriteFile(disk(1), file, whole));
  repotxn::testing::FaultFileSystem faulty(&disk(1));
  faulty.AddRule({.status = absl::UnavailableError("I/O error")});
  EXPECT_THAT(ReadEtcdBinding(faulty), repotxn::testing::StatusIs(absl::StatusCode::kUnavailable));
  EXPECT_EQ(ReadEtcdBinding(faulty).value(), 0xa1U);
}

}  // namespace
}  // namespace repotxn::cluster
