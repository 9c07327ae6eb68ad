// Backups and archives that several nodes of a cluster write.
#include <string>

#include "gtest/gtest.h"
#include "services/backup_directory/backup_format.h"
#include "tests/services/backup/store_states.h"
#include "tests/txn/crash_sweep.h"
#include "tests/txn/replicas.h"

namespace repotxn::txn::backup_test {

TEST(BackupArchive, NodesShareADirectoryAcrossAFailOver) {
  MemoryFileSystem directory;
  testing::Replicas nodes(3);
  ASSERT_OK(nodes.Found());
  const RepositoryId id = nodes.Create(0, "r");
  for (const size_t node : {1U, 2U}) {
    nodes.Crash(node, {CrashSurvival::kEverything});
    ASSERT_OK(nodes.Open(node, ArchivingOptions()));
    nodes.world(node).store().backups()->SetArchiveFileSystem(&directory);
  }
  ASSERT_OK(nodes.FollowAll());
  ASSERT_OK(nodes.world(2).store().backups()->Create(&directory, {}));
  const auto put = [&](size_t owner, char letter) {
    const auto body = [&](Transaction& txn) {
      return txn.PutFile(id, "extra", {std::string(70'000, letter), 0644});
    };
    ASSERT_OK(nodes.world(owner).store().Run({}, body).status);
    ASSERT_OK(nodes.FollowAll());
  };
  put(0, 'a');
  ASSERT_OK(nodes.world(1).store().backups()->ArchiveNow());
  ASSERT_OK(nodes.world(2).store().backups()->ArchiveNow());
  EXPECT_EQ(FilesBelow(directory, backup::ArchiveDirectory()).size(), 1U);
  put(0, 'b');
  ASSERT_OK(nodes.replica(1).TakeOver());
  put(1, 'c');
  ASSERT_OK(nodes.world(2).store().Checkpoint());
  ASSERT_OK(nodes.world(2).store().backups()->ArchiveNow());
  EXPECT_EQ(Restored(&directory), StateOf(nodes.world(1).store()));
}

TEST(BackupArchive, ADirectoryThatLeavesItsClusterBeginsAnIncarnation) {
  const auto put = [](Transaction& txn) { return txn.PutKey(KeySpace::OfStore(), "k", "v"); };
  for (const bool has_archive : {false, true}) {
    SCOPED_TRACE(has_archive);
    const StoreOptions options = has_archive ? ArchivingOptions() : World::Options();
    MemoryFileSystem directory;
    testing::Replicas nodes(3);
    ASSERT_OK(nodes.Found());
    nodes.Crash(2, {CrashSurvival::kEverything});
    ASSERT_OK(nodes.Open(2, options));
    nodes.world(2).store().backups()->SetArchiveFileSystem(&directory);
    Store& owner = nodes.world(0).store();
    ASSERT_OK(owner.Run({}, put).status);
    ASSERT_OK(owner.backups()->Create(&directory, {}));
    ASSERT_OK(owner.Run({}, put).status);
    ASSERT_OK(nodes.FollowAll());
    ASSERT_OK(nodes.world(2).store().Close());

    World single(9);
    single.owned_fs() = CopyOf(nodes.world(2).fs());
    ASSERT_OK(single.fs().Remove(layout::NodeFile()));
    ASSERT_OK(single.fs().SyncAll());
    testing::CrashSweep sweep(&single.fs(), /*stride=*/has_archive ? 1000 : 3);
    sweep.Record([&] { ASSERT_OK(single.Open(options)); });
    for (testing::CrashSweep::Image& image : sweep.Sample()) {
      World crashed(10);
      ASSERT_OK(crashed.OpenOn(image.fs.get())) << image.when;
      EXPECT_NE(crashed.store().incarnation(), owner.incarnation());
    }

    single.clock().SetWallClock(nodes.world(2).clock().Now() + absl::Minutes(1));
    single.store().backups()->SetArchiveFileSystem(&directory);
    ASSERT_OK(single.store().Run({}, put).status);
    if (has_archive) {
      // The store takes a backup by itself, but may be a copy of a node whose cluster still runs.
      ASSERT_OK(single.store().RunBackgroundWork());
      EXPECT_EQ(single.store().backups()->Status().displaced_by, owner.incarnation());
      EXPECT_THAT(Restored(&directory), ::testing::HasSubstr("has changes of its own"));
    }
    ASSERT_OK(single.store().backups()->Create(&directory, {}));
    const BackupStatus status = single.store().backups()->Status();
    EXPECT_EQ(status.diverged + status.missing_backup + status.archive_error, "");
    EXPECT_TRUE(VerifyBackups(&directory, {}).value().ok());
    EXPECT_EQ(Restored(&directory), StateOf(single.store()));
    const StoreId incarnation = single.store().incarnation();
    ASSERT_OK(single.Reopen());
    EXPECT_EQ(single.store().incarnation(), incarnation);
  }
}

}  // namespace repotxn::txn::backup_test
