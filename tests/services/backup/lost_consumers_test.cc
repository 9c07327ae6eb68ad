// What a consumer learns after a restore, a rebuild of the catalogue and a node's copy of the
// store.
#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "gmock/gmock.h"
#include "tests/txn/replicas.h"
#include "tests/txn/world.h"
#include "txn/activity.h"
#include "txn/backup.h"
#include "txn/rebuild_catalogue.h"

namespace repotxn::testing {
namespace lost_consumers_test {

using absl::StatusCode;

// What a program does at each start.
StatusCode CreateAndRead(txn::Store& store, absl::string_view name,
                         const txn::ConsumerStart& start = {}) {
  const absl::Status created = store.CreateConsumer(name, start);
  if (!created.ok() && !absl::IsAlreadyExists(created)) return created.code();
  return store.NextEntries(name, {.wait = absl::ZeroDuration()}).status().code();
}

void ExpectToldOnce(txn::Store& store) {
  EXPECT_EQ(CreateAndRead(store, "mail"), StatusCode::kOutOfRange);
  EXPECT_EQ(CreateAndRead(store, "mail"), StatusCode::kOutOfRange);
  ASSERT_EQ(store.ListConsumers().size(), 1U);
  EXPECT_TRUE(store.ListConsumers()[0].is_lost);
  ASSERT_OK(store.DropConsumer("mail"));
  EXPECT_EQ(CreateAndRead(store, "mail"), StatusCode::kOk);
}

TEST(LostConsumerTest, IsToldAfterARestore) {
  World world, restored;
  MemoryFileSystem directory;
  ASSERT_OK(world.Open());
  ASSERT_OK(world.store().CreateConsumer("mail", {}));
  world.Create("r");
  ASSERT_OK(world.store().backups()->Create(&directory, {}));
  ASSERT_OK(txn::RestoreBackup(&directory, &restored.fs(), {}));
  ASSERT_OK(restored.Open());

  for (const txn::HealthReason& reason : txn::CheckHealth(restored.store()))
    EXPECT_TRUE(reason.is_warning) << reason.message;
  ExpectToldOnce(restored.store());
  // This one may have been created after the backup.
  EXPECT_EQ(CreateAndRead(restored.store(), "late"), StatusCode::kOutOfRange);
  restored.clock().Advance(absl::Hours(7 * 24));
  EXPECT_EQ(CreateAndRead(restored.store(), "new"), StatusCode::kOk);
}

TEST(LostConsumerTest, IsToldAfterARebuild) {
  World world;
  ASSERT_OK(world.Open());
  ASSERT_OK(world.store().CreateConsumer("mail", {}));
  const RepositoryId id = world.Create("r");
  ASSERT_OK(
      world.store().Run({}, [&](txn::Transaction& t) { return t.DeleteRepository(id); }).status);
  ASSERT_OK(world.store().Close());
  world.Drop();
  ASSERT_OK(storage::RemoveTree(world.fs(), txn::layout::Metadata()));
  ASSERT_OK_AND_ASSIGN(
      const txn::RebuildReport report,
      txn::RebuildCatalogue({&world.fs(), &world.clock(), &world.random()}, World::Options()));
  EXPECT_EQ(report.deleted_repositories, 1);
  ASSERT_OK(world.Open());

  World restored;
  MemoryFileSystem directory;
  ASSERT_OK(world.store().backups()->Create(&directory, {}));
  ASSERT_OK(txn::RestoreBackup(&directory, &restored.fs(), {}));
  ASSERT_OK(restored.Open());
  ExpectToldOnce(restored.store());

  ExpectToldOnce(world.store());
  ASSERT_OK(world.store().CreateConsumer("new", {.from = world.store().committed_lsn().Next()}));
  EXPECT_EQ(CreateAndRead(world.store(), "new"), StatusCode::kOk);
}

TEST(LostConsumerTest, IsToldAfterItsNodeHasCopiedTheStore) {
  for (const bool has_metadata : {true, false}) {
    Replicas nodes(3);
    ASSERT_OK(nodes.Found());
    ASSERT_OK(nodes.world(2).store().CreateConsumer("mail", {}));
    nodes.Crash(2);
    nodes.world(0).Create("r");
    if (!has_metadata) {
      ASSERT_OK(storage::RemoveTree(nodes.world(2).fs(), txn::layout::Metadata()));
    }
    // The second copy stands for one that is repeated after a crash.
    for (int copy = 0; copy < 2; ++copy) ASSERT_OK(nodes.Copy(2, 0));
    ASSERT_OK(nodes.Open(2));

    ExpectToldOnce(nodes.world(2).store());
    EXPECT_EQ(CreateAndRead(nodes.world(2).store(), "new"),
              has_metadata ? StatusCode::kOk : StatusCode::kOutOfRange);
  }
}

TEST(LostConsumerTest, IsToldOnAReplacementDiskUnlessItIsReplicated) {
  Replicas nodes(3);
  ASSERT_OK(nodes.Found());
  ASSERT_OK(nodes.world(2).store().CreateConsumer("mail", {}));
  nodes.LoseDisk(2);
  nodes.world(0).Create("r");
  nodes.MarkAsReplacement(2);
  ASSERT_OK(nodes.Copy(2, 0));
  ASSERT_OK(nodes.Open(2));

  ExpectToldOnce(nodes.world(2).store());
  EXPECT_EQ(CreateAndRead(nodes.world(2).store(), "index", {.is_replicated = true}),
            StatusCode::kOk);

  const size_t added = nodes.Grow();
  ASSERT_OK(nodes.Copy(added, 2));
  ASSERT_OK(nodes.Open(added));
  EXPECT_EQ(CreateAndRead(nodes.world(added).store(), "mail"), StatusCode::kOk);
}

// Founds `rebuilt` from a backup that the given node of `old` takes.
void Rebuild(Replicas& old, size_t node, Replicas& rebuilt) {
  MemoryFileSystem directory;
  old.world(0).Create("r");
  ASSERT_OK(old.FollowAll());
  ASSERT_OK(old.world(node).store().backups()->Create(&directory, {}));
  ASSERT_OK(txn::RestoreBackup(&directory, &rebuilt.world(0).fs(), {}));
  ASSERT_OK(rebuilt.FoundFromDisk());
}

TEST(LostConsumerTest, IsToldAlthoughAnotherNodeReplicatesOneOfItsName) {
  Replicas old(3), rebuilt(3, 7);
  ASSERT_OK(old.Found());
  ASSERT_OK(old.world(0).store().CreateConsumer("mail", {}));
  ASSERT_NO_FATAL_FAILURE(Rebuild(old, 0, rebuilt));

  txn::Store& other = rebuilt.world(1).store();
  ASSERT_OK(
      other.CreateConsumer("mail", {.from = other.committed_lsn().Next(), .is_replicated = true}));

  EXPECT_EQ(CreateAndRead(rebuilt.world(0).store(), "mail"), StatusCode::kOutOfRange);
}

TEST(LostConsumerTest, NoneRemainsOnceEveryNodeHasJoinedItsGroupAgain) {
  const auto join = [](Replicas& nodes, size_t node) {
    return nodes.world(node).store().JoinConsumer("file", absl::StrCat("file-", node));
  };
  for (size_t backed_up = 0; backed_up < 3; ++backed_up) {
    SCOPED_TRACE(backed_up);
    Replicas old(3), rebuilt(3, 7);
    ASSERT_OK(old.Found());
    for (size_t node = 0; node < 3; ++node) ASSERT_OK(join(old, node));
    ASSERT_NO_FATAL_FAILURE(Rebuild(old, backed_up, rebuilt));

    // The last node stands for one that has no successor in the new cluster.
    for (size_t node = 0; node < 2; ++node) {
      txn::Store& store = rebuilt.world(node).store();
      ASSERT_OK(join(rebuilt, node));
      EXPECT_EQ(store.NextEntries("file", {.wait = absl::ZeroDuration()}).status().code(),
                StatusCode::kOutOfRange);
      ASSERT_OK(store.DropConsumer("file"));
      ASSERT_OK(join(rebuilt, node));
    }

    for (const txn::ConsumerInfo& consumer : rebuilt.world(0).store().ListConsumers())
      EXPECT_FALSE(consumer.is_dropped) << consumer.name;
  }
}

// The old cluster had the replicated consumer "index".
class RebuiltClusterTest : public ::testing::Test {
 protected:
  void SetUp() override {
    Replicas old(3);
    ASSERT_OK(old.Found());
    ASSERT_OK(old.world(0).store().CreateConsumer("index", {.is_replicated = true}));
    Rebuild(old, 0, nodes_);
  }
  txn::Store& store(size_t node) { return nodes_.world(node).store(); }
  StatusCode Read(size_t node, absl::string_view name) {
    return store(node).NextEntries(name, {.wait = absl::ZeroDuration()}).status().code();
  }
  StatusCode ReadReplicated(size_t node, absl::string_view name) {
    return CreateAndRead(store(node), name, {.is_replicated = true});
  }

  Replicas nodes_{3, 7};
};

TEST_F(RebuiltClusterTest, TellsTheLocalConsumersOfEveryNode) {
  ExpectToldOnce(store(1));
  ExpectToldOnce(store(2));
}

TEST_F(RebuiltClusterTest, TellsAReplicatedConsumerOnceWhicheverNodeComesFirst) {
  for (const auto& [name, first] : {std::pair("index", 1U), {"late", 0U}, {"later", 2U}}) {
    SCOPED_TRACE(name);
    ASSERT_OK(store(first).CreateConsumer(name, {.is_replicated = true}));
    EXPECT_EQ(Read(first, name), StatusCode::kOutOfRange);
    for (size_t node = 0; node < 3; ++node)
      EXPECT_EQ(ReadReplicated(node, name), StatusCode::kOutOfRange);

    ASSERT_OK(store(first).DropConsumer(name));
    for (const size_t node : {2U, 1U, 0U}) EXPECT_EQ(ReadReplicated(node, name), StatusCode::kOk);
  }
}

TEST_F(RebuiltClusterTest, TellsAJoinedConsumerOnce) {
  ASSERT_OK(store(1).JoinConsumer("hook", "group"));
  EXPECT_EQ(Read(1, "hook"), StatusCode::kOutOfRange);
  ASSERT_OK(store(1).DropConsumer("hook"));

  for (const size_t node : {2U, 1U, 0U}) {
    ASSERT_OK(store(node).JoinConsumer("hook", "group"));
    EXPECT_EQ(Read(node, "hook"), StatusCode::kOk);
  }
}

TEST_F(RebuiltClusterTest, KeepsTheSuccessorOfAConsumerThatTwoNodesDrop) {
  for (const size_t node : {1U, 2U}) ASSERT_OK(store(node).JoinConsumer("hook", "group"));
  nodes_.network().SetDown(Node(2), true);
  ASSERT_OK(store(1).DropConsumer("hook"));
  ASSERT_OK(store(1).JoinConsumer("hook", "group"));
  nodes_.world(0).Create("waiting");
  nodes_.network().SetDown(Node(2), false);
  ASSERT_OK(nodes_.FollowAll());
  ASSERT_TRUE(std::ranges::any_of(store(2).ListConsumers(), &txn::ConsumerInfo::is_lost));

  ASSERT_OK(store(2).DropConsumer("hook"));

  ASSERT_OK(store(2).JoinConsumer("hook", "group"));
  ASSERT_OK_AND_ASSIGN(const auto entries,
                       store(2).NextEntries("hook", {.wait = absl::ZeroDuration()}));
  EXPECT_EQ(entries.size(), 1U);
}

TEST_F(RebuiltClusterTest, TheRestoredNodeKeepsTheLogForAGroupOfTheOldCluster) {
  ASSERT_OK(store(1).JoinConsumer("file", "index"));
  ASSERT_OK(store(1).DropConsumer("file"));
  ASSERT_OK(store(1).JoinConsumer("file", "index"));

  ASSERT_EQ(store(0).ListConsumers().size(), 1U);
  EXPECT_FALSE(store(0).ListConsumers()[0].is_dropped);
}

TEST_F(RebuiltClusterTest, PresumesNoLossWithAStartOrAfterAWeek) {
  const txn::ConsumerStart start{.from = store(1).committed_lsn().Next(), .is_replicated = true};
  EXPECT_EQ(CreateAndRead(store(1), "chosen", start), StatusCode::kOk);
  EXPECT_EQ(ReadReplicated(2, "chosen"), StatusCode::kOk);

  EXPECT_EQ(ReadReplicated(1, "first"), StatusCode::kOutOfRange);
  nodes_.world(1).clock().Advance(absl::Hours(7 * 24));
  EXPECT_EQ(ReadReplicated(1, "new"), StatusCode::kOk);
}

}  // namespace lost_consumers_test
}  // namespace repotxn::testing
