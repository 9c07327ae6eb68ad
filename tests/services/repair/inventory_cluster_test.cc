// In a cluster, the inventory decides which node is right, whatever the majority has.
#include "tests/txn/reftable_harm.h"
#include "tests/txn/replicas.h"

namespace repotxn::testing {
namespace {

class ClusterInventoryTest : public ::testing::Test {
 protected:
  void SetUp() override {
    ASSERT_OK(nodes_.Found());
    id_ = nodes_.Create(0, "r");
    ASSERT_OK(Set("main", 1));
    ASSERT_OK(Set("topic", 2));
    Settle();
  }

  txn::Store& store(size_t node) { return nodes_.world(node).store(); }
  RepositoryOnDisk disk(size_t node) { return {nodes_.world(node).fs(), id_}; }
  absl::Status Set(const std::string& branch, int commit) {
    return nodes_.world(0).Set(id_, Branch(branch), World::At(commit)).status;
  }
  absl::Status Read(size_t node) {
    return nodes_.world(node).Begin()->ReadRef(id_, Branch("main")).status();
  }
  void Settle() {
    ASSERT_OK(nodes_.FollowAll());
    for (size_t node = 0; node < 3; ++node) ASSERT_OK(store(node).Checkpoint());
  }
  void Restart(size_t node) {
    ASSERT_OK(nodes_.world(node).fs().SyncAll());
    nodes_.Crash(node);
    ASSERT_OK(nodes_.Open(node));
    ASSERT_OK(node == 0 ? nodes_.replica(node).TakeOver() : nodes_.Follow(node));
  }
  void Lose(size_t node, const std::string& file) {
    disk(node).Remove(file);
    Restart(node);
  }
  void ExpectEverywhere(const std::string& refs) {
    ASSERT_OK(nodes_.FollowAll());
    for (size_t node = 0; node < 3; ++node) {
      EXPECT_EQ(ScrubFindings(store(node)), "") << node;
      EXPECT_EQ(nodes_.world(node).Refs(id_), "HEAD ref: refs/heads/main\n" + refs) << node;
      EXPECT_EQ(store(node).Inventory(Path("r")).value(), store(0).Inventory(Path("r")).value());
    }
  }

  Replicas nodes_{3};
  RepositoryId id_;
};

TEST_F(ClusterInventoryTest, AnOwnerThatLostARefWritesNothingBeforeItsRepair) {
  Lose(0, "refs/heads/main");

  EXPECT_THAT(Set("main", 5), StatusIs(absl::StatusCode::kDataLoss));
  EXPECT_EQ(store(0).ScrubStatus().damaged.at(0).damage.at(0).file, "refs/heads/main");

  ExpectEverywhere("refs/heads/main c1\nrefs/heads/topic c2\n");
  EXPECT_OK(Set("main", 5));
}

TEST_F(ClusterInventoryTest, AScrubMakesEmptyDirectoriesAgree) {
  const auto make = [&](txn::Transaction& txn) { return txn.MakeDirectory(id_, "branches/deep"); };
  ASSERT_OK(store(0).Run({}, make).status);
  Settle();
  const storage::StorePath repository = txn::layout::RepositoryDirectory(id_);
  for (const storage::StorePath& lost : {repository / "branches", repository}) {
    ASSERT_OK(storage::RemoveTree(nodes_.world(2).fs(), lost));
    ASSERT_OK(storage::MakeDirectories(nodes_.world(1).fs(), repository / "stray/deep"));
    Restart(2);

    for (const size_t node : {2U, 1U}) EXPECT_EQ(ScrubFindings(store(node)), "");

    EXPECT_FALSE(nodes_.replica(0).Compare(nodes_.names()).value().difference);
    EXPECT_OK(nodes_.world(2).fs().Stat(repository / "branches/deep"));
  }
}

TEST_F(ClusterInventoryTest, OneNodeThatAgreesWithItOutweighsTwo) {
  for (const size_t node : {0u, 1u}) {
    disk(node).Write("config", "[core]\n\tbare = true\n");
    Lose(node, "refs/heads/topic");
  }
  const std::string config = disk(2).Read("config");

  EXPECT_EQ(ScrubFindings(store(2)), "");

  ExpectEverywhere("refs/heads/main c1\nrefs/heads/topic c2\n");
  for (size_t node = 0; node < 3; ++node) EXPECT_EQ(disk(node).Read("config"), config);
}

TEST_F(ClusterInventoryTest, ABlockedFollowerAppliesEntriesAndIsRepairedBehindThem) {
  Lose(1, "refs/heads/topic");
  ASSERT_OK(Set("main", 3));
  ASSERT_OK(nodes_.Follow(1));
  EXPECT_EQ(store(1).committed_lsn(), store(0).committed_lsn());
  EXPECT_THAT(Read(1), StatusIs(absl::StatusCode::kDataLoss));
  ASSERT_OK(Set("new", 4));

  EXPECT_EQ(ScrubFindings(store(1)), "");

  ExpectEverywhere("refs/heads/main c3\nrefs/heads/new c4\nrefs/heads/topic c2\n");
}

TEST_F(ClusterInventoryTest, TheMajorityDecidesOnlyOnceEveryNodeIsKnownToDisagreeWithIt) {
  Lose(0, "refs/heads/main");
  Lose(1, "refs/heads/topic");
  Lose(2, "refs/heads/topic");
  nodes_.network().SetDown(Node(2), true);
  const wal::Lsn before = store(0).committed_lsn();
  EXPECT_NE(ScrubFindings(store(0)), "");
  EXPECT_EQ(store(0).committed_lsn(), before);

  nodes_.network().SetDown(Node(2), false);
  EXPECT_EQ(ScrubFindings(store(0)), "");

  EXPECT_EQ(store(0).committed_lsn(), before.Next());
  ExpectEverywhere("refs/heads/main c1\n");
}

TEST_F(ClusterInventoryTest, ADiskThatIsAheadOfItsLogRaisesNoAlarm) {
  ASSERT_OK(Set("main", 3));
  ASSERT_OK(store(0).Materialize());
  disk(1).Write("refs/heads/main", disk(0).Read("refs/heads/main"));
  ASSERT_OK(nodes_.world(1).fs().SyncAll());
  nodes_.Crash(1);
  ASSERT_OK(nodes_.Open(1));

  EXPECT_THAT(Read(1), StatusIs(absl::StatusCode::kUnavailable));
  EXPECT_EQ(store(1).ScrubStatus().repositories_damaged, 0);

  ASSERT_OK(nodes_.Follow(1));
  EXPECT_EQ(nodes_.world(1).Read(id_, Branch("main")), World::At(3));
}

TEST_F(ClusterInventoryTest, OtherNodesTakeOverWhatTheOwnerAccepts) {
  Lose(0, "refs/heads/topic");
  EXPECT_FALSE(store(1).AcceptDamage(id_, txn::Accepted::kRefs).ok());

  ASSERT_OK(store(0).AcceptDamage(id_, txn::Accepted::kRefs));

  ExpectEverywhere("refs/heads/main c1\n");
}

TEST_F(ClusterInventoryTest, EveryNodeDoubtsARepositoryWhoseLostPackWasAccepted) {
  const auto write = [&](txn::Transaction& txn) {
    return txn.Objects(id_).value()->WriteBlob("x").status();
  };
  ASSERT_OK(store(0).Run({}, write).status);
  Settle();
  const storage::StorePath packs = txn::layout::RepositoryDirectory(id_) / "objects/pack";
  for (size_t node = 0; node < 3; ++node) {
    ASSERT_OK_AND_ASSIGN(const auto files, nodes_.world(node).fs().List(packs));
    ASSERT_FALSE(files.empty());
    for (const auto& file : files) disk(node).Remove("objects/pack/" + file.name);
  }

  ASSERT_OK(store(0).AcceptDamage(id_, txn::Accepted::kEverything));
  ASSERT_OK(nodes_.FollowAll());
  Restart(2);

  for (size_t node = 0; node < 3; ++node) {
    ASSERT_EQ(store(node).ScrubStatus().repositories_damaged, 1) << node;
    EXPECT_EQ(store(node).ScrubStatus().damaged.at(0).damage.at(0).file, "objects") << node;
  }
}

TEST(ClusterWithoutInventoriesTest, RefusesNoCreationWhileAMemberCannotConfirmTheLevel) {
  Replicas nodes(3);
  ASSERT_OK(nodes.FoundAtBaseLevel());
  nodes.network().SetDown(Node(2), true);
  const RepositoryId id = nodes.Create(0, "r");
  txn::Store& owner = nodes.world(0).store();

  EXPECT_OK(nodes.world(0).Set(id, Branch("main"), World::At(1)).status);

  EXPECT_THAT(owner.Inventory(Path("r")), StatusIs(absl::StatusCode::kFailedPrecondition));
  EXPECT_THAT(owner.EstablishInventories(), StatusIs(absl::StatusCode::kUnavailable));
  EXPECT_EQ(owner.ScrubStatus().repositories_without_inventory, 1);
}

}  // namespace
}  // namespace repotxn::testing
