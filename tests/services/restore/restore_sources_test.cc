// Backups of damaged repositories, and restores that have to find their way around them.
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "services/backup_directory/backup_format.h"
#include "services/backup_directory/directory_index.h"
#include "tests/support/current_git.h"
#include "tests/support/fault_file_system.h"
#include "tests/txn/git_store.h"
#include "txn/backup.h"

namespace repotxn::txn {
namespace restore_sources_test {

using absl::StatusCode;
using ::testing::AllOf;
using ::testing::Contains;
using ::testing::ElementsAre;
using ::testing::Field;
using testing::GitStore;
using ::testing::HasSubstr;
using ::testing::IsEmpty;
using testing::StatusIs;
using ::testing::UnorderedElementsAre;

// An archiving store with the repositories "app" and "lib", which have one commit each.
class RestoreSourcesTest : public ::testing::Test {
 protected:
  explicit RestoreSourcesTest(ObjectFormat format = ObjectFormat::kSha1) : world_(format) {
    world_.git().Run(
        absl::StrCat("git init -q -b main --object-format=", ObjectFormatName(format),
                     " work; cd work\n"
                     "for i in 0 1 2; do echo $i >f; git add f; git commit -qm $i; done"));
    Reopen();
    app_ = world_.Create("app");
    lib_ = world_.Create("lib");
    for (const char* path : {"app", "lib"}) {
      EXPECT_OK(world_.Push("work", "main~2", path, "refs/heads/main"));
    }
  }

  void Reopen(bool archives = true) {
    world_.Close();
    StoreOptions options = GitStore::Options();
    if (archives) options.archive_directory = directory_;
    world_.Open(options);
  }
  Backups& backups() { return *world_.store().backups(); }
  wal::Lsn lsn() { return world_.store().committed_lsn(); }
  void Push(const char* path) {
    ASSERT_OK(world_.Push("work", "main~1", path, "refs/heads/main", "^main~2"));
  }
  void Shell(const RepositoryId& id, const std::string& script) {
    ASSERT_OK(world_.store().Checkpoint());
    world_.git().Run(absl::StrCat("top=$PWD; cd ", GitStore::Directory(id), "\n", script));
  }
  BackupInfo Backup(StatusCode expected, const CreateBackupOptions& options = {}) {
    EXPECT_EQ(backups().Create(directory_, options).status().code(), expected);
    return ListBackups(directory_).value().backups.back();
  }
  // A backup that is taken while the repository lacks its packs.
  BackupInfo BackupWithoutPacks(const RepositoryId& id) {
    Shell(id, "mkdir $top/held; mv objects/pack/* $top/held");
    BackupInfo info = Backup(StatusCode::kDataLoss);
    Shell(id, "mv $top/held/* objects/pack; rmdir $top/held");
    Reopen(backups().Status().is_archiving);
    return info;
  }
  absl::StatusOr<RestoreReport> Restore(const RestoreOptions& options = {}) {
    if (backups().Status().is_archiving) {
      EXPECT_OK(backups().ArchiveNow());
    }
    world_.git().Run("rm -rf restored");
    return RestoreBackup(directory_, target_, options);
  }
  // The subjects of a restored repository's commits, after fsck has passed.
  std::string History(const std::string& path) {
    return world_.git().Run(absl::StrCat("cd restored/repositories/", path,
                                         ".git; git fsck --full; git log --format=%s main"));
  }

  GitStore world_;
  const std::string directory_ = world_.git().path() + "/backups";
  const std::string target_ = world_.git().path() + "/restored";
  RepositoryId app_, lib_;
};

class RestoreSourcesSha256Test : public RestoreSourcesTest {
 protected:
  RestoreSourcesSha256Test() : RestoreSourcesTest(ObjectFormat::kSha256) {}
};

TEST_F(RestoreSourcesTest, ABackupRecordsEveryRepositoryWithWellFormedDamage) {
  Backup(StatusCode::kOk);
  Shell(app_, "rm refs/heads/main");
  Shell(lib_, "printf '[core]\\n' >>config");
  const BackupInfo info = Backup(StatusCode::kDataLoss);
  EXPECT_THAT(info.damaged_repositories, UnorderedElementsAre(app_, lib_));
  EXPECT_THAT(backups().Status().last_error, AllOf(HasSubstr("app"), HasSubstr("lib")));
}

TEST_F(RestoreSourcesTest, WhatWasCopiedCountsAndNotWhatTheStoreHasAfterwards) {
  const std::string index = "i=$(ls objects/pack/*.idx); chmod u+w $i\n";
  Shell(app_, index + "cp $i $top/index; printf X | dd of=$i bs=1 seek=9 conv=notrunc 2>/dev/null");
  CreateBackupOptions mending;
  mending.control.progress = [&](const storage::Progress& progress) {
    if (progress.step == "copying the log") Shell(app_, index + "cp $top/index $i");
  };
  const BackupInfo info = Backup(StatusCode::kDataLoss, mending);
  EXPECT_THAT(info.damaged_repositories, ElementsAre(app_));
  EXPECT_THAT(info.damaged_source, HasSubstr(".idx"));
  Backup(StatusCode::kOk);  // It shares nothing that was damaged.
  ASSERT_OK(Restore());
  EXPECT_EQ(History("app"), "0\n");
}

TEST_F(RestoreSourcesTest, APackThatIsGoneOnlyWhileItIsCopiedCounts) {
  ASSERT_OK(world_.store().Checkpoint());
  const auto disk = storage::OpenPosixFileSystem(world_.git().path() + "/store").value();
  testing::FaultFileSystem faulty(disk.get());
  world_.Close();
  world_.OpenOn(&faulty);
  // The two have equal packs, and the one that is copied second must be read too.
  CreateBackupOptions full;
  full.full = true;
  for (const RepositoryId& id : {app_, lib_}) {
    faulty.AddRule({.operation = testing::FileOperation::kOpenForRead,
                    .path_prefix = layout::RepositoryDirectory(id).text() + "/objects/pack/",
                    .status = absl::NotFoundError("gone")});
    EXPECT_THAT(Backup(StatusCode::kDataLoss, full).damaged_repositories, ElementsAre(id));
  }
  Backup(StatusCode::kOk);
  world_.Close();
}

TEST_F(RestoreSourcesTest, TheScrubbersFindingsCountUntilTheCopyDisprovesThem) {
  Backup(StatusCode::kOk);
  const std::string pack = "p=$(ls objects/pack/*.pack); chmod u+w $p\n";
  Shell(app_, pack +
                  "cp -p $p $top/pack; printf X | dd of=$p bs=1 seek=30 conv=notrunc 2>/dev/null\n"
                  "touch -r $top/pack $p");
  Shell(lib_, "mv refs/heads/main $top/main");
  ASSERT_OK(world_.store().Scrub({}));
  Shell(lib_, "mv $top/main refs/heads/main");
  EXPECT_THAT(Backup(StatusCode::kDataLoss).damaged_repositories, ElementsAre(app_));
  Shell(app_, pack + "cp $top/pack $p");
  Backup(StatusCode::kOk);
}

TEST_F(RestoreSourcesTest, PruningKeepsTheOnlyCopyOfANewerRepository) {
  Reopen(/*archives=*/false);
  Backup(StatusCode::kOk);
  ASSERT_OK(Restore());
  world_.Create("new");
  const BackupInfo only = BackupWithoutPacks(app_);
  {
    ASSERT_OK_AND_ASSIGN(const auto drill, Store::Open(target_, GitStore::Options()));
    ASSERT_OK(drill->backups()->Create(directory_, {}));
  }
  ASSERT_OK(
      PruneBackups(directory_, {.keep_last = 1, .own_incarnation = world_.store().incarnation()}));
  EXPECT_OK(Restore({.backup = only.id, .only_repository = "new"}));
}

TEST_F(RestoreSourcesSha256Test, AForkAndItsPoolComeFromDifferentBackups) {
  RepositoryId fork;
  ASSERT_OK(world_.Do([&](Transaction& txn) -> absl::Status {
    REPOTXN_ASSIGN_OR_RETURN(fork,
                             txn.ForkRepository(app_, GitStore::Path("fork"), {.network = false}));
    return absl::OkStatus();
  }));
  Push("fork");
  const BackupInfo first = BackupWithoutPacks(fork);
  Push("lib");
  const BackupInfo second = BackupWithoutPacks(app_);
  ASSERT_OK(world_.Push("work", "main", "fork", "refs/heads/main", "^main~1"));
  EXPECT_THAT(PruneBackups(directory_, {.keep_last = 1}).value().removed, IsEmpty());

  for (const bool dry_run : {true, false}) {
    ASSERT_OK_AND_ASSIGN(const RestoreReport report, Restore({.dry_run = dry_run}));
    EXPECT_EQ(report.lsn, lsn());
    EXPECT_EQ(report.backup, second.id);
    ASSERT_THAT(report.repositories, ElementsAre(Field(&RestoredRepository::path, "app")));
    EXPECT_EQ(report.repositories[0].backup, first.id);
    EXPECT_EQ(report.repositories[0].problem, "");
    world_.git().Run(dry_run ? "test ! -e restored" : "test -e restored/CLEAN");
  }
  EXPECT_EQ(History("fork"), "2\n1\n0\n");
  EXPECT_EQ(History("lib"), "1\n0\n");
  EXPECT_THAT(VerifyStore(target_).value().findings, IsEmpty());
  ASSERT_OK(Restore({.only_repository = "fork"}));
  EXPECT_EQ(History("fork"), "2\n1\n0\n");
  EXPECT_TRUE(VerifyBackups(directory_, {}).value().ok());
}

TEST_F(RestoreSourcesTest, AnOlderBackupStandsInAndAnEarlyStopIsNamed) {
  const BackupInfo good = Backup(StatusCode::kOk);
  Push("app");
  const BackupInfo damaged = BackupWithoutPacks(app_);
  ASSERT_OK_AND_ASSIGN(const RestoreReport newest, Restore());
  EXPECT_EQ(newest.backup, good.id);
  EXPECT_EQ(History("app"), "1\n0\n");

  const absl::Status chosen = Restore({.backup = damaged.id}).status();
  EXPECT_THAT(chosen, StatusIs(StatusCode::kDataLoss));
  EXPECT_THAT(chosen.ToString(), HasSubstr(absl::StrCat("--at ", lsn().value(), " without")));
  ASSERT_OK_AND_ASSIGN(const RestoreReport early, Restore({.backup = good.id, .dry_run = true}));
  EXPECT_EQ(early.lsn, good.lsn);
  EXPECT_EQ(early.newest_lsn, lsn());
  EXPECT_THAT(early.warnings, Contains(HasSubstr("the later changes are not restored")));
}

TEST_F(RestoreSourcesTest, WithoutAnIntactRouteTheOperatorChooses) {
  Reopen(/*archives=*/false);
  const BackupInfo good = Backup(StatusCode::kOk);
  Push("lib");
  BackupWithoutPacks(app_);
  for (const bool dry_run : {true, false}) {
    const absl::Status refused = Restore({.dry_run = dry_run}).status();
    EXPECT_THAT(refused, StatusIs(StatusCode::kDataLoss));
    EXPECT_THAT(refused.ToString(),
                AllOf(HasSubstr("app is damaged"), HasSubstr("--allow-damaged"),
                      HasSubstr(absl::StrCat("newest LSN that works is ", good.lsn.value()))));
  }
  EXPECT_FALSE(VerifyBackups(directory_, {}).value().ok());
  ASSERT_OK(Restore({.only_repository = "lib", .dry_run = true}));

  ASSERT_OK_AND_ASSIGN(const RestoreReport report, Restore({.allow_damaged = true}));
  ASSERT_THAT(report.repositories, ElementsAre(Field(&RestoredRepository::path, "app")));
  EXPECT_THAT(report.repositories[0].problem, HasSubstr("objects/pack/"));
  EXPECT_EQ(History("lib"), "1\n0\n");
}

TEST_F(RestoreSourcesTest, DamageThatNoDescriptorRecordsIsFoundAfterTheReplay) {
  const BackupInfo good = Backup(StatusCode::kOk);
  Push("app");
  const BackupInfo damaged = BackupWithoutPacks(app_);
  const auto fs = storage::OpenPosixFileSystem(directory_).value();
  backup::Descriptor descriptor =
      backup::DirectoryIndex::Load(backup::DirectoryOnDisk(fs.get()).get(),
                                   backup::DirectoryIndex::Scope::kBackups)
          ->backups()[1];
  descriptor.info.damaged_source.clear();
  descriptor.info.damaged_repositories.clear();
  const std::string content = backup::EncodeDescriptor(descriptor);
  std::string frame;
  backup::AppendFrameHeader(0, 0, content, &frame);
  ASSERT_OK(fs->Remove(backup::DescriptorPath(damaged.id)));
  ASSERT_OK(storage::WriteFile(*fs, backup::DescriptorPath(damaged.id), frame + content));

  EXPECT_THAT(Restore({.backup = damaged.id}), StatusIs(StatusCode::kDataLoss));
  world_.git().Run("test ! -e restored; mkdir scratch");
  ASSERT_OK_AND_ASSIGN(const BackupProof proof,
                       ProveBackups(directory_, world_.git().path() + "/scratch", {}));
  EXPECT_TRUE(proof.verified.ok());
  EXPECT_THAT(proof.restored.value().repositories,
              ElementsAre(Field(&RestoredRepository::backup, good.id)));
  EXPECT_EQ(world_.git().Run("ls scratch"), "");
}

TEST(RestoreSourcesReftableTest, AListThatLostALineIsRestoredFromAnOlderBackup) {
  testing::CurrentGit git;
  if (!git.ok()) GTEST_SKIP() << testing::CurrentGit::kMissing;
  GitStore world;
  world.Close();
  StoreOptions options = GitStore::Options();
  const std::string directory = options.archive_directory = world.git().path() + "/backups";
  world.Open(options);
  world.git().Run("git init -q -b main work; git -C work commit -q --allow-empty -m first");
  const RepositoryId id = world.Create("app");
  ASSERT_OK(world.Do([&](Transaction& txn) { return txn.SetRefFormat(id, RefFormat::kReftable); }));
  ASSERT_OK(world.store().backups()->Create(directory, {}));
  ASSERT_OK(world.Push("work", "main", "app", "refs/heads/main"));
  ASSERT_OK(world.store().Checkpoint());
  world.git().Run("sed -i '$d' " + GitStore::Directory(id) + "/reftable/tables.list");
  EXPECT_THAT(world.store().backups()->Create(directory, {}), StatusIs(StatusCode::kDataLoss));
  ASSERT_OK(world.store().backups()->ArchiveNow());
  ASSERT_OK(RestoreBackup(directory, world.git().path() + "/restored", {}));
  EXPECT_EQ(world.git().Run(git.program() + " -C restored/repositories/app.git log --format=%s"),
            "first\n");
}

TEST(RestoreSourcesFormatTest, TheListOfDamagedRepositoriesIsPartOfTheReleasedText) {
  backup::Descriptor descriptor;
  descriptor.format_level = 1;
  descriptor.info.id = backup::MakeBackupId(absl::UnixEpoch(), 1);
  const RepositoryId a = RepositoryId::FromHex(std::string(32, 'a')).value();
  const RepositoryId b = RepositoryId::FromHex(std::string(32, 'b')).value();
  descriptor.info.damaged_source =
      absl::StrCat("x; damaged repositories: ", a.ToHex(), " ", b.ToHex());
  const std::string bytes = backup::EncodeDescriptor(descriptor);
  ASSERT_OK_AND_ASSIGN(const backup::Descriptor read, backup::DecodeDescriptor(bytes));
  EXPECT_EQ(read.info.damaged_source, "x");
  EXPECT_THAT(read.info.damaged_repositories, ElementsAre(a, b));
  EXPECT_EQ(backup::EncodeDescriptor(read), bytes);

  descriptor.info.damaged_source += " ";
  EXPECT_EQ(backup::DecodeDescriptor(backup::EncodeDescriptor(descriptor))->info.damaged_source,
            descriptor.info.damaged_source);
}

}  // namespace restore_sources_test
}  // namespace repotxn::txn
