#include "cluster/etcd/disk_name.h"

#include <memory>
#include <string>
#include <tuple>

#include "gtest/gtest.h"
#include "tests/support/fault_file_system.h"
#include "tests/support/memory_file_system.h"
#include "tests/support/memory_sequencer.h"
#include "tests/support/seeded_random.h"
#include "tests/support/status_matchers.h"
#include "txn/format/layout.h"
#include "txn/format/store_file.h"
#include "wal/replicated/replica_proposals.h"

namespace repotxn::cluster {
namespace {

using testing::IsOk;
using testing::MemoryEngine;
using testing::MemoryFileSystem;
using testing::StatusIs;
using wal::NodeName;

// A disk of node "c". A test fails when two disks of which one may have acknowledged something get one name, or one disk gets two.
class DiskNameTest : public ::testing::Test {
 protected:
  absl::StatusOr<NodeName> NameOf(MemoryFileSystem* disk, const std::string& node = "c") {
    return NameOfDisk(disk, sequencer_.get(), keys_, *NodeName::Parse(node), &random_);
  }
  void Found() {
    wal::ReplicaRecord record;
    record.configuration = 1;
    record.replicas = {node_};
    ASSERT_THAT(sequencer_->Propose(wal::FoundProposal(keys_, record, {}), absl::Seconds(1)), IsOk());
  }

  const NodeName node_ = *NodeName::Parse("c");
  const wal::ReplicaKeys keys_{*StoreId::FromHex(std::string(32, 'a'))};
  MemoryEngine engine_{MemoryEngine::Waiting::kNever};
  const std::unique_ptr<wal::Sequencer> sequencer_ = engine_.Connect("c");
  testing::SeededRandom random_{1};
  MemoryFileSystem disk_, next_disk_;
};

TEST_F(DiskNameTest, KeepsTheEtcdPrefixThatItWasNamedUnder) {
  ASSERT_THAT(BindDiskToEtcdPrefix(&disk_, "/typo/"), IsOk());
  for (const auto& [disk, prefix, other] : {std::tuple(&disk_, "/team/", "/repotxn/"), std::tuple(&next_disk_, "/repotxn/", "/team/")}) {
    ASSERT_THAT(BindDiskToEtcdPrefix(disk, prefix), IsOk());
    ASSERT_THAT(NameOf(disk), IsOk());

    EXPECT_THAT(BindDiskToEtcdPrefix(disk, other), StatusIs(absl::StatusCode::kFailedPrecondition));
    EXPECT_THAT(BindDiskToEtcdPrefix(disk, prefix), IsOk());
  }
  // Older versions can still use a directory with the default prefix.
  EXPECT_FALSE(*storage::Exists(next_disk_, txn::layout::EtcdPrefixFile()));
}

TEST_F(DiskNameTest, IsTheOperatorsUntilTheStoreIsFounded) {
  ASSERT_OK_AND_ASSIGN(const NodeName first, NameOf(&disk_));
  ASSERT_OK_AND_ASSIGN(const NodeName before_founding, NameOf(&next_disk_));
  EXPECT_EQ(first, node_);
  EXPECT_EQ(before_founding, node_);

  Found();

  EXPECT_EQ(*NameOf(&disk_), node_) << "the same disk, later";
}

TEST_F(DiskNameTest, TellsAMembersReplacementFromANewNodeAndFromARestart) {
  const auto replaces = [&](MemoryFileSystem* disk, const std::string& node) {
    return ReplacesLostDisk(disk, sequencer_.get(), keys_, NameOf(disk, node).value());
  };
  EXPECT_FALSE(replaces(&disk_, "c"));
  Found();
  MemoryFileSystem added;

  EXPECT_FALSE(replaces(&disk_, "c"));
  EXPECT_FALSE(replaces(&added, "d"));
  EXPECT_TRUE(replaces(&next_disk_, "c"));

  ASSERT_OK(storage::MakeDirectories(next_disk_, txn::layout::Metadata()));
  ASSERT_OK(SaveDiskName(&next_disk_, NameOf(&next_disk_).value()));
  EXPECT_FALSE(replaces(&next_disk_, "c"));
}

TEST_F(DiskNameTest, IsAnotherOneForEveryEmptyDiskOfAFoundedStore) {
  Found();
  ASSERT_OK_AND_ASSIGN(const NodeName first, NameOf(&disk_));
  ASSERT_OK_AND_ASSIGN(const NodeName second, NameOf(&next_disk_));

  EXPECT_EQ(first.plain(), node_);
  EXPECT_NE(first, node_);
  EXPECT_NE(second, first);
  EXPECT_EQ(*NameOf(&disk_), first);
  EXPECT_EQ(*NameOf(disk_.CrashClone({testing::CrashSurvival::kNothing}).get()), first);
}

// What is left of it after a crash in its making, or damage.
TEST_F(DiskNameTest, IsANewOneWhenItCannotBeRead) {
  ASSERT_EQ(*NameOf(&disk_), node_);
  for (const char* const content : {"", "c", "c.12", "\xff\n"}) {
    ASSERT_THAT(storage::WriteFileSynced(disk_, txn::layout::NodeFile(), content), IsOk());
    ASSERT_OK_AND_ASSIGN(const NodeName name, NameOf(&disk_));
    EXPECT_NE(name, node_);
    EXPECT_EQ(*NameOf(&disk_), name);
  }
}

TEST_F(DiskNameTest, IsNotGivenToAnotherNode) {
  ASSERT_THAT(NameOf(&disk_), IsOk());
  EXPECT_THAT(NameOf(&disk_, "d"), StatusIs(absl::StatusCode::kFailedPrecondition));
}

TEST_F(DiskNameTest, IsRestoredFromItsCopy) {
  Found();
  ASSERT_OK_AND_ASSIGN(const NodeName name, NameOf(&disk_));
  ASSERT_THAT(disk_.MakeDirectory(txn::layout::Metadata(), 0755), IsOk());
  ASSERT_THAT(SaveDiskName(&disk_, name), IsOk());
  EXPECT_THAT(NameOf(&disk_, "d"), StatusIs(absl::StatusCode::kFailedPrecondition));
  ASSERT_THAT(storage::WriteFile(disk_, txn::layout::NodeFile(), "b\n"), IsOk());
  EXPECT_EQ(*NameOf(&disk_), name);
}

TEST_F(DiskNameTest, IsANewOneWhenOnlyADamagedCopyIsLeft) {
  ASSERT_OK(storage::WriteFile(disk_, txn::layout::StoreFile(), ""));
  ASSERT_OK(disk_.MakeDirectory(txn::layout::Metadata(), 0755));
  ASSERT_OK(storage::WriteFile(disk_, txn::layout::Metadata() / "NODE", "c.12"));
  EXPECT_NE(NameOf(&disk_).value(), node_);
}

TEST_F(DiskNameTest, IsNotGivenToADiskThatCannotBeListed) {
  testing::FaultFileSystem faulty(&disk_);
  faulty.AddRule({.operation = testing::FileOperation::kList, .status = absl::UnavailableError("I/O error")});
  EXPECT_THAT(CheckDiskIsOfStore(&faulty, StoreId()), StatusIs(absl::StatusCode::kUnavailable));
}

TEST_F(DiskNameTest, IsNotGivenToAnotherStore) {
  const StoreId ours = *StoreId::FromHex(std::string(32, 'a'));
  EXPECT_THAT(CheckDiskIsOfStore(&disk_, ours), IsOk());
  ASSERT_THAT(storage::MakeDirectories(disk_, txn::layout::RepositoryDirectory({})), IsOk());
  EXPECT_THAT(CheckDiskIsOfStore(&disk_, ours), StatusIs(absl::StatusCode::kFailedPrecondition));
  ASSERT_THAT(storage::WriteFile(disk_, txn::layout::StoreFile(), txn::StoreFileContent(ours, ours, wal::kBaseFormatLevel)), IsOk());
  EXPECT_THAT(CheckDiskIsOfStore(&disk_, ours), IsOk());
  EXPECT_THAT(CheckDiskIsOfStore(&disk_, StoreId()), StatusIs(absl::StatusCode::kFailedPrecondition));
}

TEST_F(DiskNameTest, WaitsForTheSequencerWhenTheDiskIsNew) {
  engine_.CutOff("c");
  EXPECT_THAT(NameOf(&disk_), StatusIs(absl::StatusCode::kUnavailable));
  EXPECT_FALSE(*storage::Exists(disk_, txn::layout::NodeFile()));
}

}  // namespace
}  // namespace repotxn::cluster
