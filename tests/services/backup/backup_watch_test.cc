// What the status says about the backup directory, and which history that directory restores.
#include <filesystem>
#include <fstream>
#include <memory>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "objects/child/git_program.h"
#include "services/scan/copy_walk.h"
#include "tests/support/memory_metadata_store.h"
#include "tests/support/temp_directory.h"
#include "tests/txn/replicas.h"
#include "tests/txn/world.h"
#include "txn/activity.h"
#include "txn/backup.h"
#include "txn/rebuild_catalogue.h"

namespace repotxn::txn {
namespace backup_watch_test {

using ::testing::Contains;
using ::testing::ElementsAre;
using ::testing::Field;
using ::testing::IsEmpty;
using testing::MemoryFileSystem;
using testing::StatusIs;
using testing::World;

// A store that archives its log, with the passing of time under the test's control.
class Site : public World {
 public:
  explicit Site(MemoryFileSystem* directory, uint64_t seed = 1)
      : World(seed), directory_(directory) {}

  void Start(bool archives = true) {
    StoreOptions options = Options();
    options.segment_bytes = 64 << 10;
    if (archives) options.archive_directory = "/dev/null/archive";
    ASSERT_OK(Open(options));
    if (!archives) store().backups()->Watch("/dev/null/archive", absl::ZeroDuration());
    Mount(directory_);
  }
  void Mount(MemoryFileSystem* directory) { store().backups()->SetArchiveFileSystem(directory); }
  void Wait(absl::Duration time = absl::Minutes(1)) {
    clock().Advance(time);
    EXPECT_OK(store().RunBackgroundWork());
  }
  void Commit(const std::string& value = "v") {
    const auto put = [&](Transaction& txn) { return txn.PutKey(KeySpace::OfStore(), "k", value); };
    EXPECT_OK(store().Run({}, put).status);
  }
  BackupInfo Backup() { return store().backups()->Create(directory_, {}).value(); }
  void RestoreAndStart(absl::Time now, const RestoreOptions& options = {}) {
    ASSERT_OK(RestoreBackup(directory_, &fs(), options));
    clock().SetWallClock(now);
    Start();
  }
  void LoseCatalogueAndRebuild() {
    ASSERT_OK(store().Close());
    Drop();
    clock().Advance(absl::Minutes(1));
    ASSERT_OK(storage::RemoveTree(fs(), layout::Metadata()));
    ASSERT_OK(RebuildCatalogue({&fs(), &clock(), &random()}, Options()));
    Start();
  }
  std::vector<std::string> Reasons() {
    std::vector<std::string> codes;
    for (const HealthReason& reason : CheckHealth(store())) {
      codes.push_back(reason.code + (reason.is_warning ? " (warning)" : ""));
    }
    return codes;
  }

 private:
  MemoryFileSystem* const directory_;
};

class BackupWatchTest : public ::testing::Test {
 protected:
  BackupWatchTest() {
    site_.Start();
    site_.Commit();
  }

  absl::StatusOr<RestoreReport> Restore(const RestoreOptions& options = {}) {
    MemoryFileSystem target;
    return RestoreBackup(&directory_, &target, options);
  }

  MemoryFileSystem directory_, mount_point_;
  Site site_{&directory_};
};

TEST_F(BackupWatchTest, AMissingBackupIsAReasonAlsoAfterARestart) {
  site_.Wait();
  EXPECT_THAT(site_.Reasons(), ElementsAre("backup_missing (warning)"));
  site_.Backup();
  EXPECT_THAT(site_.Reasons(), IsEmpty());
  site_.Drop();
  site_.Start();
  site_.Mount(&mount_point_);
  site_.Wait();
  EXPECT_THAT(site_.Reasons(), ElementsAre("backup_missing"));
  site_.Mount(&directory_);
  site_.Wait();
  EXPECT_THAT(site_.Reasons(), IsEmpty());
}

TEST_F(BackupWatchTest, WithoutAnArchiveOnlyADirectoryThatHadABackupIsMissed) {
  ASSERT_OK(site_.Reopen());
  site_.store().backups()->Watch("/dev/null/backups", absl::ZeroDuration());
  site_.Wait();
  EXPECT_THAT(site_.Reasons(), IsEmpty());
  site_.Mount(&directory_);
  site_.Backup();
  site_.Mount(nullptr);
  site_.Wait();
  EXPECT_THAT(site_.Reasons(), ElementsAre("backup_missing"));
}

TEST_F(BackupWatchTest, UnreadableRecordsDoNotPassForNone) {
  testing::MemoryMetadata rows;
  MemoryFileSystem directory;
  Site site(&directory);
  ASSERT_OK(site.OpenIn({.file_system = &site.fs(),
                         .clock = &site.clock(),
                         .random = &site.random(),
                         .open_metadata = [&] { return rows.Open(); }}));
  site.Commit();
  rows.FailReads(std::string(kLocalBackupPrefix));
  site.store().backups()->Watch("/dev/null/backups", absl::ZeroDuration());
  site.Wait();
  EXPECT_THAT(site.Reasons(), ElementsAre("backup_missing"));
  EXPECT_THAT(site.store().backups()->Create(&directory, {}),
              StatusIs(absl::StatusCode::kUnavailable));
  rows.FailReads(std::nullopt);
  EXPECT_OK(site.store().backups()->Create(&directory, {}));
}

TEST_F(BackupWatchTest, AnOldBackupIsOverdue) {
  site_.store().backups()->Watch("", absl::Minutes(10));
  EXPECT_THAT(site_.Reasons(), ElementsAre("backup_overdue"));
  site_.Backup();
  site_.Wait(absl::Minutes(10));
  EXPECT_THAT(site_.Reasons(), IsEmpty());
  site_.Wait(absl::Seconds(1));
  EXPECT_THAT(site_.Reasons(), ElementsAre("backup_overdue"));
  site_.Backup();
  EXPECT_THAT(site_.Reasons(), IsEmpty());
}

TEST_F(BackupWatchTest, ABackupFromTheFutureDoesNotSilenceTheAlarm) {
  site_.store().backups()->Watch("", absl::Minutes(10));
  const absl::Time now = site_.clock().Now();
  site_.clock().SetWallClock(now + absl::Hours(9));
  site_.Backup();
  site_.clock().SetWallClock(now);
  site_.Wait(absl::Minutes(11));
  EXPECT_THAT(site_.Reasons(), ElementsAre("backup_overdue"));
  site_.Backup();
  EXPECT_THAT(site_.Reasons(), IsEmpty());
}

TEST_F(BackupWatchTest, StartingATrialRestoreDoesNotMakeItCurrent) {
  const BackupInfo early = site_.Backup();
  site_.Commit();
  const BackupInfo late = site_.Backup();
  site_.Drop();
  Site trial(&directory_, 2);
  trial.RestoreAndStart(site_.clock().Now() + absl::Hours(1), {.backup = early.id});
  trial.Wait();
  trial.Drop();
  trial.Start();
  trial.Wait();

  EXPECT_THAT(trial.Reasons(), ElementsAre("backup_displaced"));
  EXPECT_EQ(Restore().value().backup, late.id);
  EXPECT_THAT(PruneBackups(&directory_, {.keep_last = 1}).value().kept,
              Contains(Field(&BackupInfo::id, late.id)));
}

TEST_F(BackupWatchTest, ARestoredStoreThatServesWithoutACommandIsArchivedAndNotPassedOver) {
  const BackupInfo own = site_.Backup();
  site_.Drop();
  Site successor(&directory_, 2);
  successor.RestoreAndStart(site_.clock().Now() + absl::Hours(1));
  successor.Wait();
  successor.Commit();
  successor.Wait();
  const StoreId incarnation = successor.store().incarnation();
  const wal::Lsn newest = successor.store().committed_lsn();

  const absl::Status refusal = Restore().status();
  EXPECT_THAT(refusal, StatusIs(absl::StatusCode::kFailedPrecondition));
  EXPECT_THAT(std::string(refusal.message()),
              ::testing::EndsWith(absl::StrCat("--at ", incarnation.ToHex(), ".", newest.value())));
  EXPECT_THAT(Restore({.time = successor.clock().Now()}),
              StatusIs(absl::StatusCode::kFailedPrecondition));
  EXPECT_EQ(Restore({.time = own.time}).value().backup, own.id);
  EXPECT_EQ(Restore({.own_incarnation = own.incarnation}).value().backup, own.id);
  EXPECT_EQ(Restore({.lsn = newest, .incarnation = incarnation}).value().lsn, newest);
  EXPECT_TRUE(VerifyBackups(&directory_, {}).value().ok());

  const BackupInfo chosen = successor.Backup();
  EXPECT_THAT(successor.Reasons(), IsEmpty());
  EXPECT_EQ(Restore().value().backup, chosen.id);
  EXPECT_EQ(PruneBackups(&directory_, {.keep_last = 1}).value().kept.size(), 1U);
}

TEST_F(BackupWatchTest, NeitherAnOldImageNorAnEarlierTrialDisplacesTheSuccessor) {
  site_.Backup();
  site_.Wait();
  site_.Drop();
  Site trial(&directory_, 2), successor(&directory_, 3);
  trial.RestoreAndStart(site_.clock().Now() + absl::Hours(1));
  trial.Wait();
  successor.RestoreAndStart(site_.clock().Now() + absl::Hours(2));
  successor.Commit();
  const BackupInfo chosen = successor.Backup();
  site_.Start();

  for (Site* site : {&site_, &trial, &site_}) {
    site->Wait();
    EXPECT_THAT(site->Reasons(), ElementsAre("backup_displaced"));
  }
  EXPECT_EQ(Restore().value().backup, chosen.id);
}

TEST_F(BackupWatchTest, ADrillThatWasToldToBackUpYieldsToAStoreThatIsAliveButIdle) {
  const BackupInfo own = site_.Backup();
  site_.Wait();
  Site drill(&directory_, 2);
  drill.RestoreAndStart(site_.clock().Now() + absl::Hours(1));
  drill.Backup();
  // So far it may be the successor of a lost store, but not for that store itself.
  EXPECT_EQ(Restore().value().source_incarnation, drill.store().incarnation());
  EXPECT_EQ(Restore({.own_incarnation = own.incarnation}).value().backup, own.id);
  EXPECT_THAT(
      PruneBackups(&directory_, {.keep_last = 1, .own_incarnation = own.incarnation})->removed,
      IsEmpty());

  site_.Wait();
  drill.Wait();
  EXPECT_THAT(site_.Reasons(), IsEmpty());
  EXPECT_THAT(drill.Reasons(), ElementsAre("backup_displaced"));
  EXPECT_THAT(PruneBackups(&directory_, {.keep_last = 1}).value().kept,
              Contains(Field(&BackupInfo::id, own.id)));
  EXPECT_EQ(Restore().value().backup, own.id);

  site_.Drop();
  const BackupInfo successor = drill.Backup();
  EXPECT_THAT(drill.Reasons(), IsEmpty());
  EXPECT_EQ(Restore().value().backup, successor.id);
  EXPECT_EQ(PruneBackups(&directory_, {.keep_last = 1}).value().kept.size(), 1U);
}

TEST_F(BackupWatchTest, ARestoredStoreOutranksItsOwnDrillAndSurvivesARebuild) {
  site_.Backup();
  site_.Drop();
  Site successor(&directory_, 2), drill(&directory_, 3);
  successor.RestoreAndStart(site_.clock().Now() + absl::Hours(1));
  successor.Backup();
  drill.RestoreAndStart(site_.clock().Now() + absl::Hours(2));
  for (Site* site : {&drill, &successor, &drill}) site->Wait();
  EXPECT_EQ(Restore().value().source_incarnation, successor.store().incarnation());

  successor.LoseCatalogueAndRebuild();
  successor.Wait();
  EXPECT_THAT(successor.Reasons(), IsEmpty());
  EXPECT_EQ(Restore().value().backup, successor.store().backups()->Status().last_backup->id);
}

TEST_F(BackupWatchTest, NoEntryAfterARebuildContinuesAnEarlierBackup) {
  const BackupInfo old = site_.Backup();
  site_.LoseCatalogueAndRebuild();
  site_.Commit();
  ASSERT_OK(site_.store().backups()->ArchiveNow());
  EXPECT_THAT(Restore(), StatusIs(absl::StatusCode::kOutOfRange));
  site_.Wait();
  EXPECT_THAT(site_.Reasons(), IsEmpty());
  EXPECT_NE(Restore().value().backup, old.id);
}

TEST_F(BackupWatchTest, AnIdleStoreWritesOneBackupAfterARebuild) {
  site_.Backup();
  site_.LoseCatalogueAndRebuild();
  for (int starts = 0; starts < 2; ++starts) {
    site_.Wait();
    site_.Commit();
    site_.Drop();
    site_.Start();
  }
  const BackupListing listing = ListBackups(&directory_).value();
  ASSERT_EQ(listing.backups.size(), 2U);
  EXPECT_EQ(Restore().value().backup, listing.backups.back().id);
}

TEST_F(BackupWatchTest, RepositoriesThatGitCannotReadAreAReason) {
  {
    const objects::GitRequirementWaiver waiver;
    const auto create = [](Transaction& txn) {
      return txn.CreateRepository(testing::Path("new"), {.ref_format = RefFormat::kReftable})
          .status();
    };
    ASSERT_OK(site_.store().Run({}, create).status);
    ASSERT_OK(site_.store().Materialize());
  }
  const testing::TempDirectory programs;
  const std::string git = programs.path() + "/git", usual = objects::GitProgram();
  std::ofstream(git) << "#!/bin/sh\necho git version 2.39.5\n";
  std::filesystem::permissions(git, std::filesystem::perms::owner_all);
  ASSERT_OK(objects::SetGitProgram(git));
  EXPECT_THAT(site_.Reasons(), ElementsAre("git_too_old"));
  EXPECT_EQ(site_.store().activity()->RepositoriesGitCannotRead().example, "new");
  std::ofstream(git) << "#!/bin/sh\necho git version 2.45.0\n";
  EXPECT_THAT(site_.Reasons(), IsEmpty());
  EXPECT_OK(objects::SetGitProgram(usual));
}

// A store, and an image of it that was taken after a backup. The parameter turns archiving on.
class ClonedStoreTest : public ::testing::TestWithParam<bool> {
 protected:
  ClonedStoreTest() {
    real_.Start(GetParam());
    real_.Commit("shared");
    shared_ = real_.Backup();
    real_.Wait();
    // This entry is not archived yet, so the histories part in the middle of a segment.
    real_.Commit("imaged");
    image_.owned_fs() = real_.fs().CrashClone({testing::CrashSurvival::kEverything});
    image_.clock().SetWallClock(real_.clock().Now());
    image_.Start(GetParam());
  }

  // Commits, and gets that into the directory.
  static void Save(Site& site, const std::string& value, int commits = 1) {
    for (int i = 0; i < commits; ++i) site.Commit(value);
    site.Wait();
    if (!GetParam()) site.Backup();
  }
  void Supersede(Site& site) {
    site.Wait(absl::Hours(1));
    ASSERT_OK(site.store().backups()->Create(&directory_, {.supersede = true}));
  }
  // The restored value, or the code of the error.
  std::string Restored(const RestoreOptions& options = {}) {
    World target(9);
    const absl::Status status = RestoreBackup(&directory_, &target.fs(), options).status();
    if (!status.ok()) return absl::StatusCodeToString(status.code());
    EXPECT_OK(target.Open(World::Options()));
    return target.store().Begin({}).value()->GetKey(KeySpace::OfStore(), "k").value().value();
  }
  std::vector<std::string> RestoredHistories() {
    std::vector<std::string> values;
    const BackupListing listing = ListBackups(&directory_).value();
    values.reserve(listing.histories.size());
    for (const auto& each : listing.histories) values.push_back(Restored({.history = each.name}));
    return values;
  }
  void ExpectSplit() {
    real_.Wait();
    EXPECT_THAT(real_.Reasons(), ElementsAre("backup_diverged"));
    EXPECT_FALSE(VerifyBackups(&directory_, {}).value().ok());
    EXPECT_EQ(Restored(), "FAILED_PRECONDITION");
    EXPECT_EQ(Restored({.time = real_.clock().Now() + absl::Hours(9)}), "FAILED_PRECONDITION");
    EXPECT_EQ(Restored({.lsn = shared_.lsn}), "shared");
    EXPECT_EQ(Restored({.time = shared_.time}), "shared");
    EXPECT_THAT(PruneBackups(&directory_, {.keep_last = 1}),
                StatusIs(absl::StatusCode::kFailedPrecondition));
  }
  void ExpectHealth(const std::string& value) {
    real_.Wait();
    EXPECT_THAT(real_.Reasons(), IsEmpty());
    EXPECT_TRUE(VerifyBackups(&directory_, {}).value().ok());
    EXPECT_EQ(Restored(), value);
  }

  MemoryFileSystem directory_;
  Site real_{&directory_}, image_{&directory_, 2};
  BackupInfo shared_;
};

INSTANTIATE_TEST_SUITE_P(Archive, ClonedStoreTest, ::testing::Bool());

TEST_P(ClonedStoreTest, BothHistoriesStayUntilOneIsChosen) {
  Save(real_, "real");
  Save(image_, "trial", 5);
  const BackupInfo trial = image_.Backup();
  ExpectSplit();
  EXPECT_THAT(RestoredHistories(), ::testing::IsSupersetOf({"real", "trial"}));
  EXPECT_EQ(Restored({.history = "other"}), "NOT_FOUND");

  Supersede(real_);
  ExpectHealth("real");
  Save(real_, "later");
  ExpectHealth("later");
  EXPECT_THAT(PruneBackups(&directory_, {.keep_last = 9}).value().removed, IsEmpty());
  EXPECT_EQ(Restored({.backup = trial.id}), "trial");
  EXPECT_THAT(RestoredHistories(), ElementsAre("trial"));
  EXPECT_EQ(PruneBackups(&directory_, {.keep_last = 1}).value().warnings.size(), 1U);
  EXPECT_THAT(RestoredHistories(), IsEmpty());
  ExpectHealth("later");
}

TEST_P(ClonedStoreTest, AnIdleStoreNoticesThatItsImageHasGoneOn) {
  Save(real_, "", 0);
  Save(image_, "trial");
  ExpectSplit();
  EXPECT_THAT(RestoredHistories(), ElementsAre("imaged", "trial"));
  Supersede(real_);
  ExpectHealth("imaged");
}

TEST_P(ClonedStoreTest, AStoppedStoreNoticesATrialThatItHasOvertaken) {
  real_.Drop();
  Save(image_, "trial");
  real_.Start(GetParam());
  for (int i = 0; i < 3; ++i) real_.Commit("real");
  real_.Drop();
  real_.Start(GetParam());
  Save(real_, "real");
  ExpectSplit();
  Supersede(real_);
  ExpectHealth("real");
}

TEST_P(ClonedStoreTest, AWrongChoiceIsNoticedAndCanBeUndone) {
  Save(real_, "real");
  Save(image_, "trial", 2);
  Supersede(image_);
  EXPECT_EQ(Restored(), "trial");
  ExpectSplit();
  Supersede(real_);
  ExpectHealth("real");
}

TEST_P(ClonedStoreTest, ARestoreOfOneHistoryReplacesBoth) {
  Save(real_, "real", 2);
  Save(image_, "trial");
  Site successor(&directory_, 3);
  successor.RestoreAndStart(real_.clock().Now() + absl::Hours(1),
                            {.history = ListBackups(&directory_).value().histories.back().name});
  successor.Backup();
  successor.Wait();
  EXPECT_THAT(successor.Reasons(), IsEmpty());
  EXPECT_TRUE(VerifyBackups(&directory_, {}).value().ok());
  EXPECT_EQ(PruneBackups(&directory_, {.keep_last = 1}).value().warnings.size(), 1U);
  EXPECT_EQ(Restored(), "real");
}

TEST(ClonedClusterTest, TheOwnerNoticesABackupBeyondItsLog) {
  MemoryFileSystem directory;
  const auto put = [](Transaction& txn) { return txn.PutKey(KeySpace::OfStore(), "k", "v"); };
  const auto is_one_history_after_backup = [&](World& node) {
    EXPECT_OK(node.store().backups()->Create(&directory, {}));
    return VerifyBackups(&directory, {}).value().ok();
  };
  // The same seed gives both the same ids.
  testing::Replicas real(3), image(3);
  for (testing::Replicas* nodes : {&real, &image}) {
    ASSERT_OK(nodes->Found());
    ASSERT_OK(nodes->world(0).store().Run({}, put).status);
    ASSERT_OK(nodes->FollowAll());
    ASSERT_OK(nodes->world(0).store().Run({}, put).status);
  }
  EXPECT_TRUE(is_one_history_after_backup(real.world(0)));
  EXPECT_TRUE(is_one_history_after_backup(real.world(1))) << "a follower may lag";

  ASSERT_OK(image.world(0).store().Run({}, put).status);
  ASSERT_OK(image.FollowAll());
  ASSERT_OK(image.world(2).store().backups()->Create(&directory, {}));
  EXPECT_THAT(real.world(1).store().backups()->Create(&directory, {.supersede = true}),
              StatusIs(absl::StatusCode::kFailedPrecondition));
  EXPECT_FALSE(is_one_history_after_backup(real.world(0)));
}

TEST(EmptyNodeBackupTest, OnlyTheOwnerKnowsThatTheStoreIsEmpty) {
  MemoryFileSystem directory;
  testing::Replicas nodes(3);
  ASSERT_OK(nodes.Found());
  EXPECT_THAT(nodes.world(1).store().backups()->Create(&directory, {}),
              StatusIs(absl::StatusCode::kUnavailable));
  EXPECT_THAT(directory.List(storage::StorePath()).value(), IsEmpty());
  EXPECT_OK(nodes.world(0).store().backups()->Create(&directory, {}));
}

TEST(EmptyNodeBackupTest, AnEmptyBackupAfterARealOneDoesNotCount) {
  MemoryFileSystem directory;
  testing::Replicas nodes(3);
  ASSERT_OK(nodes.Found());
  const auto put = [](Transaction& txn) { return txn.PutKey(KeySpace::OfStore(), "k", "v"); };
  ASSERT_OK(nodes.world(0).store().Run({}, put).status);
  const BackupInfo real = nodes.world(0).store().backups()->Create(&directory, {}).value();
  ASSERT_OK(nodes.world(1).store().backups()->Create(&directory, {.is_caught_up = true}));
  EXPECT_THAT(ListBackups(&directory).value().backups,
              ElementsAre(Field(&BackupInfo::id, real.id)));
}

}  // namespace backup_watch_test
}  // namespace repotxn::txn
