// Damage that only the scrubber sees must not let pruning remove the last good backup.
#include <string>

#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "tests/support/current_git.h"
#include "tests/txn/git_store.h"
#include "txn/backup.h"

namespace repotxn::testing {
namespace {

TEST(BackupScrubTest, ADeletedPackNeverDisplacesAGoodBackup) {
  GitStore world;
  world.git().Run("git init -q -b main work; git -C work commit -q --allow-empty -m first");
  const RepositoryId id = world.Create("app");
  ASSERT_OK(world.Push("work", "main", "app", "refs/heads/main"));
  const std::string directory = world.git().path() + "/backups";
  ASSERT_OK_AND_ASSIGN(const txn::BackupInfo good, world.store().backups()->Create(directory, {}));

  world.git().Run("rm -f " + GitStore::Directory(id) + "/objects/pack/*");
  ASSERT_OK(world.store().Scrub({}).status());
  EXPECT_THAT(world.store().backups()->Create(directory, {}),
              StatusIs(absl::StatusCode::kDataLoss));
  ASSERT_OK_AND_ASSIGN(const auto pruned, txn::PruneBackups(directory, {.keep_last = 1}));
  ASSERT_EQ(pruned.kept.size(), 2U);
  EXPECT_EQ(pruned.kept.front().id, good.id);
}

TEST(BackupScrubTest, ALostReftableStubDamagesTheBackup) {
  const CurrentGit git;
  if (!git.ok()) GTEST_SKIP() << CurrentGit::kMissing;
  for (const char* harm : {"rm HEAD", "chmod u+w HEAD; : >HEAD", "rm refs/heads"}) {
    SCOPED_TRACE(harm);
    GitStore world;
    RepositoryId id;
    const auto create = [&](txn::Transaction& txn) {
      const auto created = txn.CreateRepository(txn::RepositoryPath::Parse("app").value(),
                                                {.ref_format = RefFormat::kReftable});
      id = created.value_or(RepositoryId());
      return created.status();
    };
    ASSERT_OK(world.store().Run({}, create).status);
    ASSERT_OK(world.store().Checkpoint());
    world.git().Run("cd " + GitStore::Directory(id) + "; " + harm);
    const std::string directory = world.git().path() + "/backups";
    EXPECT_THAT(world.store().backups()->Create(directory, {}),
                StatusIs(absl::StatusCode::kDataLoss));
    EXPECT_THAT(txn::RestoreBackup(directory, world.git().path() + "/restored", {}),
                StatusIs(absl::StatusCode::kDataLoss));
  }
}

}  // namespace
}  // namespace repotxn::testing
