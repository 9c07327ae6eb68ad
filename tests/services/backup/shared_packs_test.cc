// The space that packs take in the archive, in a restored store, and while they await archiving.
#include <fstream>
#include <string>
#include <utility>

#include "absl/strings/str_cat.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "services/scan/twin_packs.h"
#include "tests/support/memory_file_system.h"
#include "tests/support/seeded_random.h"
#include "tests/txn/git_store.h"
#include "tests/txn/world.h"
#include "txn/backup.h"

namespace repotxn::txn {
namespace shared_packs_test {

using testing::GitStore;

// "up" is in a network, and has a large pack of its own that each new fork links.
class SharedPacksTest : public ::testing::Test {
 protected:
  static constexpr int kPackBytes = 200'000;

  SharedPacksTest() {
    std::string noise(kPackBytes, '\0');
    testing::SeededRandom(1).Fill(noise.data(), noise.size());
    std::ofstream(world_.git().path() + "/noise") << noise;
    world_.git().Run(
        "git init -q -b main work; cd work; mv ../noise .; git add .; git commit -qm noise");
    world_.Close();
    StoreOptions options = GitStore::Options();
    options.archive_directory = directory_;
    world_.Open(options);
    up_ = world_.Create("up");
    Fork("first");
    EXPECT_OK(world_.Push("work", "main", "up", "refs/heads/main"));
  }

  Backups& backups() { return *world_.store().backups(); }
  void Fork(const char* path) {
    EXPECT_OK(world_.Do([&](Transaction& txn) {
      return txn.ForkRepository(up_, GitStore::Path(path), {}).status();
    }));
    EXPECT_OK(backups().ArchiveNow());
  }
  int CopiesIn(const std::string& directory) {
    return std::stoi(world_.git().Run(absl::StrCat(
               "find ", directory,
               " -type f -printf '%i %s\\n' | sort -u | awk '{n += $2} END {print n}'"))) /
           kPackBytes;
  }
  void ExpectOneRestoredCopy(const std::string& fork, const RestoreOptions& options = {}) {
    ASSERT_OK(RestoreBackup(directory_, world_.git().path() + "/restored", options));
    EXPECT_EQ(CopiesIn("restored/repositories"), 1);
    world_.git().Run(absl::StrCat("git -C restored/repositories/", fork,
                                  ".git fsck --full main; rm -rf restored"));
  }

  GitStore world_;
  const std::string directory_ = world_.git().path() + "/backups";
  RepositoryId up_;
};

TEST_F(SharedPacksTest, ForksBeforeAndAfterABackup) {
  Fork("a");
  Fork("b");
  EXPECT_EQ(CopiesIn("backups/archive"), 1);
  ASSERT_OK(backups().Create(directory_, {}));
  Fork("c");
  Fork("d");
  // The archive after a backup does not depend on that before it.
  EXPECT_EQ(CopiesIn("backups/archive"), 2);
  ASSERT_OK(PruneBackups(directory_, {.keep_last = 1}));
  EXPECT_EQ(CopiesIn("backups/archive"), 1);
  ExpectOneRestoredCopy("d");
  ExpectOneRestoredCopy("d", {.only_repository = "d"});
}

TEST_F(SharedPacksTest, ASourceBehindALateBackupIsKeptAndVerified) {
  Fork("a");
  CreateBackupOptions late;
  bool has_forked = false;
  late.control.progress = [&](const storage::Progress& progress) {
    if (progress.step == "syncing" && !std::exchange(has_forked, true)) Fork("b");
  };
  ASSERT_OK(backups().Create(directory_, late));
  EXPECT_EQ(CopiesIn("backups/archive"), 1);
  ASSERT_OK(PruneBackups(directory_, {.keep_last = 1}));
  EXPECT_TRUE(VerifyBackups(directory_, {}).value().ok());
  ExpectOneRestoredCopy("b");
  world_.git().Run("find backups/archive -type f -size +100k -delete");
  EXPECT_FALSE(VerifyBackups(directory_, {}).value().ok());
}

TEST(SharedPacks, TheStoredSampleRestores) {
  testing::GitSandbox git;
  git.Run("tar -xf " REPOTXN_SOURCE_DIR "/tests/released/backup-2.tar.xz");
  ASSERT_OK(RestoreBackup(git.path() + "/backups", git.path() + "/store", {}));
  EXPECT_EQ(git.Run("cd store/repositories/f3.git; git fsck --full; git log --format=%s main"),
            "large\n");
}

TEST(SharedPacks, OnlyEqualFilesOfOnePartitionAreLinked) {
  testing::MemoryFileSystem fs;
  ASSERT_OK(fs.MakeDirectory(layout::Staging()));
  TwinPacks twins(&fs);
  char digit = '0';
  const auto links_of = [&](wal::PartitionId partition, absl::string_view content) {
    const auto path = layout::PackFile(RepositoryId::FromHex(std::string(32, ++digit)).value(),
                                       "pack-" + std::string(40, 'a'), objects::PathKind::kPack);
    EXPECT_OK(storage::MakeDirectories(fs, path.Parent()));
    EXPECT_OK(storage::WriteFile(fs, path, content));
    EXPECT_OK(twins.Share(partition, path, path));
    return fs.Stat(path).value().link_count;
  };
  EXPECT_EQ(links_of(1, "flaw"), 1);
  EXPECT_EQ(links_of(1, "good"), 1);
  EXPECT_EQ(links_of(2, "good"), 1);
  EXPECT_EQ(links_of(1, "good"), 2);
}

TEST(ArchiveRounds, ShortSpaceBringsTheNextOneForward) {
  testing::MemoryFileSystem directory;
  testing::World world;
  StoreOptions options = testing::World::Options();
  options.archive_directory = "/dev/null/archive";
  ASSERT_OK(world.Open(options));
  world.store().backups()->SetArchiveFileSystem(&directory);
  ASSERT_OK(world.store().RunBackgroundWork());
  const RepositoryId id = world.Create("a");
  const auto lag_with = [&](int64_t free_bytes) {
    EXPECT_TRUE(world.Set(id, testing::Branch(absl::StrCat(free_bytes)), testing::World::At(1))
                    .committed());
    world.fs().SetFreeBytes(free_bytes);
    for (int round = 0; round < 2; ++round) {
      world.clock().Advance(absl::Milliseconds(500));
      EXPECT_OK(world.store().RunBackgroundWork());
    }
    return world.store().backups()->Status().archive_lag_entries;
  };
  EXPECT_GT(lag_with(2000 << 20), 0U);
  EXPECT_EQ(lag_with(900 << 20), 0U);
  EXPECT_EQ(lag_with(200 << 20), 0U);
}

}  // namespace shared_packs_test
}  // namespace repotxn::txn
