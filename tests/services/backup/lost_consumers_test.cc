// What a consumer learns after a restore, a rebuild of the catalogue and a node's copy of the
// store.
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
StatusCode CreateAndRead(txn::Store& store, absl::string_view name) {
  const absl::Status created = store.CreateConsumer(name, {});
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

}  // namespace lost_consumers_test
}  // namespace repotxn::testing
