#include "services/replica/replica_comparison.h"

#include <string>
#include <vector>

#include "services/scan/state_digest.h"
#include "tests/txn/replicas.h"

namespace repotxn::testing {
namespace {

using txn::ComparedReplicas;

// Three nodes of one store, node 0 its owner. A test fails when nodes that are alike are told apart, when a difference is not found or
// another one is named, or when somebody cannot go on afterwards.
class ReplicaComparisonTest : public ::testing::Test {
 protected:
  void SetUp() override {
    ASSERT_THAT(nodes_.Found(), IsOk());
    id_ = nodes_.Create(0, "group/r");
    other_ = nodes_.Create(0, "other");
    Set("main", 1);
    Set("side", 2);
    ASSERT_TRUE(nodes_.world(0).store().Run({}, [&](txn::Transaction& txn) -> absl::Status {
      REPOTXN_RETURN_IF_ERROR(txn.PutFile(id_, "hooks/update", {.content = "#!/bin/sh\n", .mode = 0755}));
      return txn.PutKey(txn::KeySpace::OfStore(), "key", "value");
    }).committed());
  }
  void Set(absl::string_view branch, int n) {
    ASSERT_TRUE(nodes_.world(0).Set(id_, Branch(branch), World::At(n)).committed());
  }
  absl::StatusOr<ComparedReplicas> Run(size_t asked) { return nodes_.replica(asked).Compare(nodes_.names()); }
  // Something else than the log writes to a node's disk, behind its back.
  void Damage(size_t node, absl::string_view path, absl::string_view content) {
    nodes_.Crash(node);
    const storage::StorePath file = txn::layout::RepositoryDirectory(id_) / path;
    ASSERT_THAT(storage::WriteFileSynced(nodes_.world(node).fs(), file, content), IsOk());
    ASSERT_THAT(nodes_.Open(node), IsOk());
  }
  void MaterializeAll() {
    ASSERT_THAT(nodes_.FollowAll(), IsOk());
    for (size_t i = 0; i < nodes_.size(); ++i) ASSERT_THAT(nodes_.world(i).store().Checkpoint(), IsOk());
  }

  Replicas nodes_{3};
  RepositoryId id_, other_;
};

// Two of them lag: they are brought to the same entry first.
TEST_F(ReplicaComparisonTest, FindsNodesAlikeThatAreWhateverEachHasWritten) {
  ASSERT_THAT(nodes_.Follow(1), IsOk());
  ASSERT_THAT(nodes_.world(1).store().Checkpoint(), IsOk());
  Set("main", 3);

  for (size_t asked = 0; asked < nodes_.size(); ++asked) {
    ASSERT_OK_AND_ASSIGN(const ComparedReplicas compared, Run(asked));
    EXPECT_FALSE(compared.difference.has_value()) << compared.difference->item;
    EXPECT_EQ(compared.lsn, nodes_.world(0).store().committed_lsn());
    EXPECT_EQ(compared.nodes.size(), 3u);
    EXPECT_TRUE(compared.late.empty());
  }
  Set("main", 4);
  ASSERT_THAT(nodes_.FollowAll(), IsOk());
  EXPECT_EQ(nodes_.world(2).Refs(id_), nodes_.world(0).Refs(id_));
}

// Only the other nodes can tell what is wrong.
class ComparisonWithoutInventoryTest : public ReplicaComparisonTest {
 protected:
  ComparisonWithoutInventoryTest() { nodes_.KeepNoInventories(); }
};

TEST_F(ComparisonWithoutInventoryTest, NamesTheFirstFileThatDiffersAndWhoHasWhat) {
  MaterializeAll();
  Damage(2, "hooks/update", "#!/bin/false\n");

  ASSERT_OK_AND_ASSIGN(const ComparedReplicas compared, Run(0));

  ASSERT_TRUE(compared.difference.has_value());
  EXPECT_EQ(compared.difference->repository, id_);
  EXPECT_EQ(compared.difference->path, "group/r");
  EXPECT_EQ(compared.difference->item, "hooks/update");
  std::vector<std::vector<wal::NodeName>> groups;
  for (const auto& [digest, nodes] : compared.difference->nodes) groups.push_back(nodes);
  EXPECT_THAT(groups, ::testing::UnorderedElementsAre(std::vector<wal::NodeName>{nodes_.names()[0], nodes_.names()[1]},
                                                      std::vector<wal::NodeName>{nodes_.names()[2]}));
}

class ComparisonOfModesTest : public ComparisonWithoutInventoryTest {
 protected:
  void SetModes(uint32_t of_hook) {
    MaterializeAll();
    nodes_.Crash(2);
    storage::FileSystem& disk = nodes_.world(2).fs();
    for (const RepositoryId& id : {id_, other_}) ASSERT_OK(disk.SetPermissions(txn::layout::RepositoryDirectory(id) / "config", 0664));
    ASSERT_OK(disk.SetPermissions(txn::layout::RepositoryDirectory(id_) / "hooks/update", of_hook));
    ASSERT_OK(nodes_.Open(2));
  }
  std::string Difference() {
    const ComparedReplicas compared = Run(0).value();
    EXPECT_EQ(compared.nodes.size(), 3u);
    return compared.difference ? compared.difference->item : "none";
  }
};

TEST_F(ComparisonOfModesTest, GroupBitsDoNotCount) {
  SetModes(0775);
  EXPECT_EQ(Difference(), "none");
}

TEST_F(ComparisonOfModesTest, TheExecutableBitCounts) {
  SetModes(0664);
  EXPECT_EQ(Difference(), "hooks/update");
}

TEST_F(ReplicaComparisonTest, AsksForTheExecutableBitAsTheLastReleaseExpects) {
  std::string header;
  nodes_.link(2)->Serve("digest.open", [&header](const wal::PeerRequest& request, const auto&...) -> absl::StatusOr<std::string> {
    header = request.header;
    return absl::UnavailableError("only the request matters");
  });

  ASSERT_OK(Run(0));

  EXPECT_EQ(header.substr(8), "x");
}

TEST_F(ComparisonWithoutInventoryTest, TellsARefThatOneNodeHasLost) {
  MaterializeAll();
  nodes_.Crash(1);
  const storage::StorePath packed = txn::layout::RepositoryDirectory(id_) / "packed-refs";
  const storage::StorePath loose = txn::layout::RepositoryDirectory(id_) / "refs/heads/side";
  storage::FileSystem& disk = nodes_.world(1).fs();
  ASSERT_THAT(disk.Remove(*storage::Exists(disk, loose) ? loose : packed), IsOk());
  ASSERT_THAT(nodes_.Open(1), IsOk());

  ASSERT_OK_AND_ASSIGN(const ComparedReplicas compared, Run(2));

  ASSERT_TRUE(compared.difference.has_value());
  EXPECT_EQ(compared.difference->item, "refs/heads/side");
  EXPECT_THAT(compared.difference->nodes.at(""), ::testing::ElementsAre(nodes_.names()[1]));
}

TEST_F(ReplicaComparisonTest, NamesTheDamageOfANodeThatHasJustStarted) {
  MaterializeAll();
  Damage(2, "refs/heads/side", MakeCommit(1).oid.ToHex() + "\n");

  ASSERT_OK_AND_ASSIGN(const ComparedReplicas compared, Run(0));

  ASSERT_TRUE(compared.difference.has_value());
  EXPECT_EQ(compared.difference->item, "refs/heads/side");
  EXPECT_THAT(compared.difference->nodes.at(std::string(txn::kDamagedDigest)), ::testing::ElementsAre(nodes_.names()[2]));
}

TEST_F(ReplicaComparisonTest, NamesEachNodeThatDisagreesWithTheInventoryEvenIfAllDo) {
  MaterializeAll();
  std::vector<wal::NodeName> damaged;
  for (size_t node = nodes_.size(); node-- > 0;) {
    ASSERT_OK(nodes_.world(node).fs().Remove(txn::layout::RepositoryDirectory(id_) / "hooks/update"));
    damaged.push_back(nodes_.names()[node]);

    ASSERT_OK_AND_ASSIGN(const ComparedReplicas compared, Run(0));

    ASSERT_TRUE(compared.difference.has_value());
    EXPECT_EQ(compared.difference->path, "group/r");
    EXPECT_EQ(compared.difference->item, "hooks/update");
    EXPECT_THAT(compared.difference->nodes.at(std::string(txn::kDamagedDigest)), ::testing::UnorderedElementsAreArray(damaged));
  }
}

TEST_F(ReplicaComparisonTest, SaysHowFarANodeIsThatCannotComeAlong) {
  ASSERT_THAT(nodes_.FollowAll(), IsOk());
  const wal::Lsn before = nodes_.world(2).store().committed_lsn();
  Set("main", 5);
  nodes_.engine().CutOff("n2");

  ASSERT_OK_AND_ASSIGN(const ComparedReplicas compared, Run(0));

  EXPECT_FALSE(compared.difference.has_value());
  EXPECT_EQ(compared.nodes.size(), 2u);
  ASSERT_EQ(compared.late.size(), 1u);
  EXPECT_EQ(compared.late[0].node, nodes_.names()[2]);
  EXPECT_EQ(compared.late[0].lsn, before);
  EXPECT_FALSE(compared.late[0].why.ok());
}

TEST(FirstDifferenceTest, IsTheSmallestNameThatNotAllHaveAlike) {
  using List = std::vector<txn::DigestedItem>;
  const List all = {{"a", "1"}, {"b", "2"}, {"c", "3"}};
  EXPECT_EQ(txn::FirstDifference({all, all, all}), std::nullopt);
  EXPECT_EQ(txn::FirstDifference({List(), List()}), std::nullopt);
  EXPECT_EQ(txn::FirstDifference({all, {{"a", "1"}, {"b", "9"}, {"c", "3"}}}), "b");
  EXPECT_EQ(txn::FirstDifference({all, {{"a", "1"}, {"c", "3"}}}), "b");
  EXPECT_EQ(txn::FirstDifference({{{"a", "1"}, {"c", "3"}}, all}), "b");
  EXPECT_EQ(txn::FirstDifference({all, {{"a", "1"}, {"b", "2"}}}), "c");
  EXPECT_EQ(txn::FirstDifference({List(), all}), "a");
}

TEST(LateReplicaTest, GoesOnFollowingAfterAComparison) {
  Replicas nodes(3);
  ASSERT_OK(nodes.Found());
  const RepositoryId id = nodes.Create(0, "r");
  ASSERT_TRUE(nodes.world(0).Set(id, Branch("main"), World::At(1)).committed());
  nodes.engine().CutOff(Node(2).text());
  ASSERT_EQ(nodes.replica(0).Compare(nodes.names()).value().late.size(), 1u);

  nodes.engine().Reconnect(Node(2).text());

  EXPECT_EQ(nodes.replica(2).Follow().value(), 1);
}

}  // namespace
}  // namespace repotxn::testing
