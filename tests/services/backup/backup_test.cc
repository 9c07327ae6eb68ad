// Backups, the archive and restores, compared with states that were read from the live store.

#include "txn/backup.h"

#include <cerrno>
#include <cstdlib>
#include <map>
#include <memory>
#include <random>
#include <string>
#include <vector>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "services/backup_directory/backup_format.h"
#include "storage/base/checksum.h"
#include "storage/base/errno_status.h"
#include "tests/services/backup/store_states.h"
#include "tests/support/fault_file_system.h"
#include "tests/support/prune_all.h"
#include "tests/txn/git_store.h"
#include "tests/txn/world.h"
#include "txn/ref_history.h"

namespace repotxn::txn {
namespace backup_test {

using absl::StatusCode;
using testing::FaultFileSystem;
using testing::GitStore;
using ::testing::HasSubstr;
using testing::StatusIs;

// An archiving store that changes at random, and its state at each LSN.
class Scene {
 public:
  explicit Scene(uint64_t seed = 1) : world(seed), random_(seed) {
    Open();
    for (const char* path : {"a", "team/b"}) {
      ids_.push_back(world.Create(path));
      Record();
    }
  }

  void Open(const StoreOptions& options = ArchivingOptions()) {
    ASSERT_OK(world.Open(options));
    backups().SetArchiveFileSystem(&faulty);
  }
  Backups& backups() { return *world.store().backups(); }
  wal::Lsn lsn() { return world.store().committed_lsn(); }
  const std::string& now() { return states.at(lsn()); }
  void Record() { states[lsn()] = StateOf(world.store()); }
  BackupInfo Backup(const CreateBackupOptions& options = {}) {
    auto info = backups().Create(&faulty, options);
    EXPECT_OK(info);
    return info.value_or(BackupInfo());
  }
  void Commit(absl::FunctionRef<absl::Status(Transaction&)> body) {
    world.clock().Advance(absl::Seconds(1));
    if (world.store().Run({}, body).committed()) Record();
  }
  // Above 64 KiB the content is a payload file.
  void PutFile(size_t bytes = 10) {
    Commit([&](Transaction& txn) {
      return txn.PutFile(ids_[0], "hooks/update", {Text(bytes), 0755});
    });
  }

  // Many of the changes are refused, which changes nothing.
  void Step() {
    const RepositoryId id = ids_[Pick(ids_.size())], other = ids_[Pick(ids_.size())];
    const auto path = testing::Path(absl::StrCat(Pick(2) == 0 ? "team/" : "", "r", Pick(3)));
    const auto set = [&](Transaction& txn, const RepositoryId& in) {
      const char* const names[] = {"x", "x/y", "z"};
      const auto value =
          Pick(3) == 0 ? refs::RefValue::Absent() : World::At(static_cast<int>(Pick(10)));
      return txn.UpdateRef(
          in, {.name = testing::Branch(names[Pick(3)]), .expected = {}, .value = value});
    };
    const size_t kind = Pick(16);
    if (kind <= 1) {
      EXPECT_OK(kind == 0 ? world.store().Checkpoint() : world.store().Materialize());
      return;
    }
    if (kind == 2 && ids_.size() < 6) {
      ids_.push_back(world.Create(absl::StrCat("new", ids_.size())));
      return Record();
    }
    if (kind == 11) {
      EXPECT_OK(world.store().RunBackgroundWork());  // Packs refs, and archives.
      return Record();
    }
    if (kind == 3 && world.store().PurgeRepository(id).ok()) return Record();
    Commit([&](Transaction& txn) -> absl::Status {
      switch (kind) {
        case 4:
          return id == ids_[0] ? absl::OkStatus() : txn.DeleteRepository(id);
        case 5:
          return txn.UndeleteRepository(id, path);
        case 6:
          return txn.MoveRepository(id, path);
        case 7:
          return txn.PutFile(id, "extra", {Text(Pick(3) == 0 ? 70'000 : 9), 0644});
        case 8:
          REPOTXN_RETURN_IF_ERROR(txn.RemoveFile(id, "extra"));
          return txn.PutFile(id, "extra/inner", {Text(9), 0644});
        case 9:
          return txn.PutKey(KeySpace::OfRepository(id), Text(1), Text(9));
        case 10:
          return txn.PutKey(KeySpace::OfStore(), "k", Text(Pick(4) == 0 ? 300'000 : 9));
        default:
          REPOTXN_RETURN_IF_ERROR(set(txn, id));
          return id == other ? absl::OkStatus() : set(txn, other);
      }
    });
  }
  size_t Pick(size_t count) { return random_() % count; }

  MemoryFileSystem directory;
  FaultFileSystem faulty{&directory};
  World world;
  std::map<wal::Lsn, std::string> states;

 private:
  std::string Text(size_t bytes) { return std::string(bytes, static_cast<char>('a' + Pick(26))); }

  std::mt19937_64 random_;
  std::vector<RepositoryId> ids_;
};

// REPOTXN_BACKUP_CAMPAIGN=N runs N seeds, and sweeps without skipping.
int Campaign() {
  const char* const text = std::getenv("REPOTXN_BACKUP_CAMPAIGN");
  return text == nullptr ? 0 : static_cast<int>(std::strtol(text, nullptr, 10));
}

TEST(BackupModel, EveryLsnEqualsTheRecordedState) {
  for (int seed = 1; seed <= std::max(1, Campaign()); ++seed) {
    SCOPED_TRACE(seed);
    Scene scene(static_cast<uint64_t>(seed));
    CreateBackupOptions busy;
    busy.control.progress = [&scene](const storage::Progress& progress) {
      if (progress.step != "copying the log" && scene.Pick(8) == 0) scene.Step();
    };
    std::vector<BackupInfo> taken;
    for (int round = 0; round < 2; ++round) {
      const wal::Lsn begun = scene.lsn();
      taken.push_back(scene.Backup(busy));
      EXPECT_GE(taken.back().lsn, begun);
      for (int i = 0; i < 8; ++i) scene.Step();
      if (scene.Pick(2) == 0) {
        ASSERT_OK(scene.backups().ArchiveNow());
      }
      ASSERT_OK(scene.world.store().Checkpoint());
      scene.faulty.AddRule({.status = absl::UnavailableError("down"), .is_sticky = true});
      scene.world.CrashAndKeep({CrashSurvival::kRandom, static_cast<uint64_t>(seed)});
      scene.faulty.ClearRules();
      scene.Open();
    }
    scene.PutFile();
    EXPECT_THAT(scene.world.store().ListConsumers(), IsEmpty());
    EXPECT_EQ(scene.backups().Status().last_backup->id, taken.back().id);
    ASSERT_OK(scene.world.store().Close());

    for (const BackupInfo& info : taken) {
      EXPECT_EQ(Restored(&scene.directory, {.backup = info.id}), scene.states.at(info.lsn));
    }
    for (auto it = scene.states.find(taken[0].lsn); it != scene.states.end(); ++it) {
      if (Campaign() == 0 && it->first.value() % 3 != 0) continue;
      ASSERT_EQ(Restored(&scene.directory, {.lsn = it->first}), it->second);
    }
    EXPECT_EQ(Restored(&scene.directory), scene.now());
    ASSERT_OK_AND_ASSIGN(const auto report, VerifyBackups(&scene.directory, {}));
    EXPECT_TRUE(report.ok());
    ASSERT_EQ(report.listing.ranges.size(), 1U);
    EXPECT_EQ(report.listing.ranges[0].first, taken[0].lsn);
    EXPECT_EQ(report.listing.ranges[0].last, scene.lsn());
  }
}

TEST(BackupRestore, StopsBeforeTheFirstLaterEntry) {
  Scene scene;
  const BackupInfo info = scene.Backup();
  scene.PutFile();
  const std::string wanted = scene.now();
  const absl::Time time = scene.world.clock().Now();
  scene.PutFile();
  // Concurrent commits can be this far out of order.
  scene.world.clock().SetWallClock(time - absl::Seconds(2));
  scene.PutFile();
  ASSERT_OK(scene.backups().ArchiveNow());
  EXPECT_EQ(Restored(&scene.directory, {.time = time}), wanted);
  EXPECT_THAT(Restored(&scene.directory, {.time = info.time - absl::Seconds(1)}),
              HasSubstr("OUT_OF_RANGE"));
  EXPECT_THAT(Restored(&scene.directory, {.lsn = scene.lsn().Next()}), HasSubstr("OUT_OF_RANGE"));
  EXPECT_THAT(Restored(&scene.directory, {.backup = "../x"}), HasSubstr("NOT_FOUND"));
}

void ExpectAmbiguous(Scene& scene, absl::Time time, wal::Lsn first, wal::Lsn second) {
  EXPECT_THAT(Restored(&scene.directory, {.time = time}),
              ::testing::AllOf(HasSubstr("FAILED_PRECONDITION"), HasSubstr("clock"),
                               HasSubstr(absl::StrCat("choose LSN ", first.value(), ",")),
                               HasSubstr(absl::StrCat("or LSN ", second.value(), ","))));
}

TEST(BackupRestore, RefusesATimeThatTheClockWentBackAcross) {
  Scene scene;
  const BackupInfo info = scene.Backup();
  scene.world.clock().SetWallClock(info.time + absl::Hours(9));
  scene.PutFile(11);
  scene.world.clock().SetWallClock(info.time);
  scene.PutFile(12);
  const wal::Lsn good = scene.lsn();
  const absl::Time time = scene.world.clock().Now();
  scene.PutFile(13);
  ASSERT_OK(scene.backups().ArchiveNow());
  ExpectAmbiguous(scene, time, info.lsn, good);
  EXPECT_EQ(Restored(&scene.directory, {.time = time + absl::Hours(10)}), scene.now());
}

TEST(BackupRestore, ABackdatedBackupDoesNotStandInForAnEarlierState) {
  Scene scene;
  const BackupInfo first = scene.Backup();
  scene.PutFile(11);
  const wal::Lsn wanted = scene.lsn();
  const absl::Time time = scene.world.clock().Now();
  scene.PutFile(12);
  ASSERT_OK(scene.backups().ArchiveNow());
  scene.world.clock().SetWallClock(time - absl::Hours(9));
  const BackupInfo backdated = scene.Backup();
  ExpectAmbiguous(scene, time, wanted, backdated.lsn);
  ASSERT_OK(PruneBackups(&scene.directory, {.keep_since = time}));
  EXPECT_EQ(Restored(&scene.directory, {.backup = first.id, .time = time}),
            scene.states.at(wanted));
}

TEST(BackupRestore, TheRestoredStoreHasItsOwnHistoryInTheSameDirectory) {
  Scene scene;
  const BackupInfo first = scene.Backup();
  scene.PutFile();
  scene.PutFile();
  ASSERT_OK(scene.world.store().Close());
  const std::string old_end = scene.now();
  scene.world.Drop();
  scene.world.owned_fs() = std::make_unique<MemoryFileSystem>();
  ASSERT_OK(RestoreBackup(&scene.directory, &scene.world.fs(), {.backup = first.id}));
  EXPECT_THAT(RestoreBackup(&scene.directory, &scene.world.fs(), {}),
              StatusIs(StatusCode::kAlreadyExists));
  scene.Open();
  EXPECT_NE(scene.world.store().incarnation(), first.incarnation);
  scene.PutFile(20);
  ASSERT_OK(scene.backups().ArchiveNow());
  EXPECT_THAT(Restored(&scene.directory), HasSubstr("has an archive but no backup"));
  ASSERT_OK(scene.world.store().RunBackgroundWork());  // Writes one.
  EXPECT_THAT(Restored(&scene.directory), HasSubstr("has changes of its own"));
  EXPECT_EQ(Restored(&scene.directory, {.incarnation = scene.world.store().incarnation()}),
            scene.now());
  scene.Backup();
  EXPECT_EQ(Restored(&scene.directory), scene.now());
  EXPECT_EQ(Restored(&scene.directory, {.incarnation = first.incarnation}), old_end);

  Scene other(2);
  EXPECT_THAT(other.backups().Create(&scene.directory, {}),
              StatusIs(StatusCode::kFailedPrecondition));
  EXPECT_THAT(other.backups().Status().last_error, HasSubstr("another store"));
}

TEST(BackupPrune, SparesAStoreThatRunsBesideItsRestoredCopy) {
  Scene scene;
  const BackupInfo first = scene.Backup();
  World copy;
  ASSERT_OK(RestoreBackup(&scene.directory, &copy.fs(), {}));
  copy.clock().SetWallClock(first.time + absl::Seconds(1));
  ASSERT_OK(copy.Open());
  ASSERT_OK(copy.store().backups()->Create(&scene.directory, {}));
  for (int i = 0; i < 3; ++i) scene.PutFile();
  ASSERT_OK(scene.backups().ArchiveNow());
  EXPECT_THAT(PruneBackups(&scene.directory, {.keep_last = 1}).value().removed, IsEmpty());
  MemoryFileSystem target;
  EXPECT_THAT(RestoreBackup(&scene.directory, &target, {}).value().warnings,
              ::testing::ElementsAre(HasSubstr("at the same time")));
  EXPECT_EQ(StateOfClosed(&target), scene.now());

  // Each history needs its own backup to restore a time from.
  scene.Backup();
  const absl::Time since = first.time + absl::Seconds(2);
  ASSERT_OK(PruneBackups(&scene.directory, {.keep_since = since}));
  EXPECT_EQ(Restored(&scene.directory, {.time = since, .incarnation = first.incarnation}),
            scene.states.at(scene.lsn().Previous()));
}

TEST(BackupCreate, WorksWithoutANewCheckpoint) {
  Scene scene;
  scene.world.Drop();
  FaultFileSystem disk(&scene.world.fs());
  ASSERT_OK(scene.world.OpenOn(&disk));
  scene.PutFile(70'000);
  for (int i = 0; i < 8; ++i) scene.Step();
  scene.PutFile(70'000);
  disk.AddRule({.operation = testing::FileOperation::kRename,
                .path_prefix = "repositories/",
                .status = storage::ErrnoStatus(ENOSPC, "rename"),
                .is_sticky = true});
  EXPECT_FALSE(scene.world.store().Checkpoint().ok());
  scene.Backup();
  EXPECT_EQ(Restored(&scene.directory), scene.now());
  scene.world.Drop();
}

TEST(BackupArchive, WritesABackupAfterTheDirectoryWasUnmounted) {
  MemoryFileSystem mount_point;
  Scene scene;
  scene.Backup();
  for (storage::FileSystem* fs : {&scene.directory, &mount_point, &scene.directory}) {
    scene.backups().SetArchiveFileSystem(fs);
    scene.PutFile();
    scene.world.clock().Advance(absl::Minutes(1));
    ASSERT_OK(scene.world.store().RunBackgroundWork());
  }
  EXPECT_EQ(Restored(&scene.directory), scene.now());
}

TEST(BackupArchive, AStoreThatWasSetBackSupersedesItsFormerHistory) {
  Scene scene;
  scene.Backup();
  scene.PutFile();
  auto snapshot = CopyOf(scene.world.fs());
  for (int i = 0; i < 2; ++i) scene.PutFile();
  scene.world.Drop();
  scene.world.owned_fs() = std::move(snapshot);
  scene.Open();
  for (int i = 0; i < 3; ++i) {
    ASSERT_OK(scene.world.store().RunBackgroundWork());
    scene.PutFile(20);
    scene.world.clock().Advance(absl::Minutes(1));
  }
  ASSERT_OK(scene.backups().Create(&scene.directory, {.supersede = true}));
  EXPECT_EQ(Restored(&scene.directory), scene.now());
}

TEST(BackupArchive, KeepsTheLogWhileTheStoreIsOpenWithoutIt) {
  Scene scene;
  scene.Backup();
  ASSERT_OK(scene.world.Reopen());
  scene.PutFile(70'000);
  EXPECT_THAT(scene.world.store().DropConsumer("@archive"), StatusIs(StatusCode::kNotFound));
  ASSERT_OK(scene.world.Reopen());
  ASSERT_OK(scene.world.store().RunBackgroundWork());
  scene.world.Drop();
  scene.Open();
  EXPECT_EQ(scene.backups().Status().archive_lag_entries, 1U);
  ASSERT_OK(scene.backups().ArchiveNow());
  EXPECT_EQ(Restored(&scene.directory), scene.now());
  ASSERT_OK(scene.world.store().Checkpoint());
  EXPECT_THAT(FilesBelow(scene.world.fs(), layout::Payload()), IsEmpty());
}

TEST(BackupArchive, ALongOutageLeavesANamedGapAndANewBackup) {
  Scene scene;
  scene.Backup();
  scene.world.Drop();
  StoreOptions options = ArchivingOptions();
  options.archive_lag_bytes_max = 100'000;
  scene.Open(options);
  const wal::Lsn lost = scene.lsn().Next();
  scene.faulty.AddRule({.status = absl::UnavailableError("down"), .is_sticky = true});
  for (int i = 0; i < 3; ++i) {
    scene.PutFile(70'000);
    ASSERT_OK(scene.world.store().RunBackgroundWork());
    scene.world.clock().Advance(absl::Minutes(1));
  }
  EXPECT_THAT(scene.backups().Status().archive_error, HasSubstr("down"));
  EXPECT_EQ(scene.backups().Status().archive_gap.value().first, lost);
  scene.faulty.ClearRules();
  ASSERT_OK(scene.backups().ArchiveNow());
  EXPECT_THAT(Restored(&scene.directory), HasSubstr("fell too far behind"));
  EXPECT_EQ(ListBackups(&scene.directory).value().gaps.at(0).first, lost);
  EXPECT_TRUE(VerifyBackups(&scene.directory, {}).value().ok());
  ASSERT_OK(scene.world.store().RunBackgroundWork());
  EXPECT_FALSE(scene.backups().Status().archive_gap.has_value());
  EXPECT_EQ(Restored(&scene.directory), scene.now());
}

TEST(BackupArchive, AStalledArchiveKeepsNoPayloadOnAFullDisk) {
  Scene scene;
  scene.Backup();
  scene.world.Drop();
  StoreOptions options = ArchivingOptions();
  options.reserve_bytes = 4096;
  options.segment_bytes = 256 << 10;
  scene.Open(options);
  scene.faulty.AddRule({.status = absl::UnavailableError("down"), .is_sticky = true});
  scene.PutFile(70'000);
  for (const bool is_full : {false, true}) {
    if (is_full) scene.world.fs().SetFreeBytes(0);
    for (int i = 0; i < 3; ++i) {
      scene.world.clock().Advance(absl::Minutes(1));
      ASSERT_OK(scene.world.store().RunBackgroundWork());
    }
    EXPECT_EQ(scene.backups().Status().archive_gap.has_value(), is_full);
    EXPECT_EQ(FilesBelow(scene.world.fs(), layout::Payload()).empty(), is_full);
  }
}

// Two backups, with archived entries between and after them.
class BackupSweep : public ::testing::Test {
 protected:
  BackupSweep() {
    for (BackupInfo* info : {&old_, &new_}) {
      *info = scene_.Backup();
      for (int i = 0; i < 2; ++i) {
        scene_.PutFile(i == 0 ? 70'000 : 9);
        EXPECT_OK(scene_.backups().ArchiveNow());
      }
    }
  }

  // Runs `work` with a crash before each change of `fs`, and passes what is left to `check`.
  static void SweepCrashes(MemoryFileSystem* fs, int stride, absl::FunctionRef<void()> work,
                           absl::FunctionRef<void(MemoryFileSystem*)> check) {
    std::vector<std::unique_ptr<MemoryFileSystem>> clones;
    fs->SetMutationHook([&](int64_t index, absl::string_view, const StorePath&) {
      if (Campaign() == 0 && index % stride != 0) return;
      clones.push_back(fs->CrashClone({CrashSurvival::kRandom, static_cast<uint64_t>(index)}));
    });
    work();
    fs->SetMutationHook({});
    ASSERT_THAT(clones, ::testing::Not(IsEmpty()));
    for (const auto& clone : clones) check(clone.get());
  }

  // Fails each call on a copy of the directory in turn, and checks the copy.
  void SweepErrors(int stride, absl::FunctionRef<void(FaultFileSystem*)> work) {
    for (int call = 1;; call += Campaign() == 0 ? stride : 1) {
      SCOPED_TRACE(call);
      const auto copy = CopyOf(scene_.directory);
      FaultFileSystem fs(copy.get());
      fs.AddRule({.occurrence = call, .status = absl::UnavailableError("injected")});
      work(&fs);
      ExpectWhole(copy.get());
      if (fs.fault_count() == 0) return;
    }
  }

  void ExpectWhole(MemoryFileSystem* fs) {
    ASSERT_OK_AND_ASSIGN(const auto report, VerifyBackups(fs, {}));
    for (const auto& finding : report.findings) ADD_FAILURE() << finding.file << finding.problem;
    ASSERT_FALSE(report.listing.ranges.empty());
    EXPECT_LE(report.listing.ranges[0].first, new_.lsn);
    EXPECT_GE(report.listing.ranges[0].last.value(), new_.lsn.value() + 2);
  }

  Scene scene_;
  BackupInfo old_, new_;
};

TEST_F(BackupSweep, CreateAndArchive) {
  scene_.PutFile(70'000);
  const auto work = [&] {
    ASSERT_OK(scene_.backups().ArchiveNow());
    scene_.Backup();
  };
  SweepCrashes(&scene_.directory, 1, work, [&](MemoryFileSystem* fs) {
    ExpectWhole(fs);
    ASSERT_OK(PruneBackups(fs, {}));
    EXPECT_THAT(FilesBelow(*fs, backup::TemporaryDirectory()), IsEmpty());
    ExpectWhole(fs);
  });
  EXPECT_EQ(Restored(scene_.directory.CrashClone({}).get()), scene_.now());
  scene_.PutFile();
  SweepErrors(5, [&](FaultFileSystem* fs) {
    const auto info = scene_.backups().Create(fs, {});
    if (info.ok() && fs->fault_count() > 0) {
      EXPECT_EQ(Restored(fs, {.backup = info->id}), scene_.now());
    }
  });
  for (int call = 1, faults = -1; faults != scene_.faulty.fault_count(); ++call) {
    faults = static_cast<int>(scene_.faulty.fault_count());
    scene_.PutFile();
    scene_.faulty.AddRule({.occurrence = call, .status = absl::UnavailableError("injected")});
    const bool is_archived = scene_.backups().ArchiveNow().ok();
    scene_.faulty.ClearRules();
    if (!is_archived) {
      ASSERT_OK(scene_.backups().ArchiveNow());
    }
  }
  EXPECT_EQ(Restored(scene_.directory.CrashClone({}).get()), scene_.now());
}

TEST_F(BackupSweep, Prune) {
  const PruneBackupsOptions one{.keep_last = 1};
  const std::string before = scene_.directory.DumpTree();
  ASSERT_OK_AND_ASSIGN(const auto planned,
                       PruneBackups(&scene_.directory, {.keep_last = 1, .dry_run = true}));
  EXPECT_EQ(scene_.directory.DumpTree(), before);
  // The older backup is where a restore to that time starts.
  const absl::Time between = old_.time + absl::Seconds(1);
  EXPECT_EQ(PruneBackups(&scene_.directory, {.keep_since = between}).value().kept.size(), 2U);
  CreateBackupOptions pruning;
  storage::CancellationSource stop;
  pruning.control.cancellation = stop.get_token();
  pruning.control.progress = [&](const storage::Progress& progress) {
    if (progress.step != "syncing") return;
    EXPECT_THAT(PruneBackups(&scene_.faulty, one), StatusIs(StatusCode::kUnavailable));
    stop.request_stop();
  };
  EXPECT_THAT(scene_.backups().Create(&scene_.faulty, pruning), StatusIs(StatusCode::kCancelled));

  SweepErrors(3, [&](FaultFileSystem* fs) {
    EXPECT_TRUE(PruneBackups(fs, one).ok() || fs->fault_count() > 0);
  });
  const auto work = [&] {
    ASSERT_OK_AND_ASSIGN(const auto report, PruneBackups(&scene_.directory, one));
    EXPECT_EQ(report.removed.at(0).id, old_.id);
    EXPECT_EQ(report.bytes_freed, planned.bytes_freed);
  };
  SweepCrashes(&scene_.directory, 1, work, [&](MemoryFileSystem* fs) { ExpectWhole(fs); });
  EXPECT_EQ(FilesBelow(scene_.directory, backup::ArchiveDirectory()).size(), 2U);
  EXPECT_EQ(Restored(&scene_.directory), scene_.now());
}

TEST_F(BackupSweep, Restore) {
  scene_.faulty.AddRule({.operation = testing::FileOperation::kLock,
                         .status = storage::ErrnoStatus(ENOLCK, "flock"),
                         .is_sticky = true});
  EXPECT_EQ(Restored(&scene_.faulty), scene_.now());
  EXPECT_FALSE(PruneBackups(&scene_.faulty, {}).ok());
  MemoryFileSystem target;
  const auto work = [&] { ASSERT_OK(RestoreBackup(&scene_.directory, &target, {})); };
  SweepCrashes(&target, 41, work, [&](MemoryFileSystem* fs) {
    if (!fs->Stat(layout::StoreFile()).ok()) {
      if (!fs->List(StorePath())->empty()) {
        EXPECT_FALSE(World().OpenOn(fs).ok());
      }
      ASSERT_OK(RestoreBackup(&scene_.directory, fs, {}));
    }
    EXPECT_EQ(StateOfClosed(fs), scene_.now());
  });
  EXPECT_EQ(StateOfClosed(target.CrashClone({}).get()), scene_.now());
  for (int call = 1;; call += Campaign() == 0 ? 97 : 1) {
    MemoryFileSystem disk;
    FaultFileSystem fs(&disk);
    fs.AddRule({.occurrence = call, .status = absl::UnavailableError("injected")});
    const bool is_restored = RestoreBackup(&scene_.directory, &fs, {}).ok();
    if (is_restored || disk.Stat(layout::StoreFile()).ok()) {
      ASSERT_EQ(StateOfClosed(&disk), scene_.now()) << call;
    }
    if (fs.fault_count() == 0) break;
  }
}

TEST_F(BackupSweep, EachDamagedFileIsNamed) {
  for (const StorePath& path : FilesBelow(scene_.directory)) {
    const int64_t size = scene_.directory.Stat(path)->size;
    for (int how = 0; size > 0 && how < 3; ++how) {
      SCOPED_TRACE(absl::StrCat(path.text(), " ", how));
      const auto fs = CopyOf(scene_.directory);
      if (how == 0) {
        ASSERT_OK(fs->FlipBit(path, size / 2, 3));
      }
      if (how == 1) {
        ASSERT_OK(fs->OpenForWrite(path, storage::OpenMode::kExisting).value()->Truncate(size - 1));
      }
      if (how == 2) {
        ASSERT_OK(fs->Remove(path));
      }
      const bool is_data = path.IsWithin(backup::DataDirectory());
      const bool is_last =
          absl::StrContains(path.Name(), absl::StrCat("-", scene_.lsn().value(), "-"));
      if (how == 2 && is_last) continue;  // Nothing else in the directory knows of it.
      const std::string restored = Restored(fs.get());
      if (restored != scene_.now()) {
        EXPECT_THAT(restored, HasSubstr("DATA_LOSS"));
        EXPECT_THAT(restored, HasSubstr(how == 2 && !is_data ? "is missing" : path.text()));
      }
      ASSERT_OK_AND_ASSIGN(const auto report, VerifyBackups(fs.get(), {}));
      ASSERT_EQ(report.findings.size(), 1U);
      if (how != 2 || !path.IsWithin(backup::ArchiveDirectory())) {
        EXPECT_EQ(report.findings[0].file, path.text());
      }
      if (!is_data) continue;
      ASSERT_OK(scene_.backups().Create(fs.get(), {}));
      ASSERT_OK(PruneBackups(fs.get(), {.keep_last = 1}));
      EXPECT_TRUE(VerifyBackups(fs.get(), {}).value().ok());
    }
  }
}

TEST_F(BackupSweep, PruneKeepsTheLastGoodBackup) {
  const auto old_files = FilesBelow(scene_.directory, backup::DataDirectory());
  scene_.Backup({.full = true});
  for (const StorePath& path : FilesBelow(scene_.directory, backup::DataDirectory())) {
    if (std::count(old_files.begin(), old_files.end(), path) == 0) {
      ASSERT_OK(scene_.directory.FlipBit(path, 20, 0));
    }
  }
  EXPECT_THAT(PruneBackups(&scene_.directory, {.keep_last = 1}), StatusIs(StatusCode::kDataLoss));
  EXPECT_FALSE(VerifyBackups(&scene_.directory, {}).value().ok());
  ASSERT_OK(PruneBackups(&scene_.directory, {.keep_last = 1}));
  EXPECT_EQ(Restored(&scene_.directory, {.backup = new_.id}), scene_.states.at(new_.lsn));
}

TEST_F(BackupSweep, PruneKeepsWhatItCannotJudge) {
  scene_.faulty.AddRule({.operation = testing::FileOperation::kOpenForRead,
                         .path_prefix = backup::DescriptorPath(old_.id).text(),
                         .status = absl::UnavailableError("injected")});
  ASSERT_OK(PruneBackups(&scene_.faulty, {.keep_since = old_.time + absl::Seconds(1)}));
  EXPECT_THAT(ListBackups(&scene_.directory).value().backups, ::testing::SizeIs(2));
  ASSERT_OK(storage::RemoveTree(scene_.directory, backup::BackupsDirectory()));
  ASSERT_OK(storage::RemoveTree(scene_.directory, backup::CompletedDirectory()));
  EXPECT_EQ(PruneBackups(&scene_.directory, {}).value().files_removed, 0);
}

TEST(BackupRestore, OneRepositorySurvivesTheLossOfAnotherOnesFile) {
  Scene scene;
  const RepositoryId large = scene.world.Create("large");
  ASSERT_OK(storage::WriteFile(scene.world.fs(), layout::RepositoryDirectory(large) / "file",
                               std::string(16 << 20, 'x')));
  scene.Backup();
  for (const StorePath& path : FilesBelow(scene.directory)) {
    if (scene.directory.Stat(path)->size < 16 << 20) continue;
    ASSERT_OK(scene.directory.Remove(path));
  }
  EXPECT_THAT(Restored(&scene.directory, {.only_repository = "large"}), HasSubstr("is missing"));
  MemoryFileSystem target;
  ASSERT_OK_AND_ASSIGN(const auto report,
                       RestoreBackup(&scene.directory, &target, {.only_repository = "a"}));
  EXPECT_THAT(report.warnings, ::testing::Contains(HasSubstr("is missing")));
}

TEST(BackupFormat, RejectsPathsOutsideTheRepositories) {
  backup::Item item;
  item.file.path = StorePath::Literal("repositories/aa/x");
  const std::string good = backup::EncodeItem(item);
  ASSERT_OK(backup::DecodeItem(good));
  for (const char* path : {"repositories/../x", "/epositories/aa/x", "meta/aaaaaaaaaa/x"}) {
    std::string bad = good;
    bad.replace(bad.find("repositories"), item.file.path.text().size(), path);
    EXPECT_THAT(backup::DecodeItem(bad), StatusIs(StatusCode::kDataLoss)) << path;
  }
  std::string newer = backup::EncodeDescriptor({});
  newer[0] = backup::kBackupFormat + 1;
  EXPECT_THAT(backup::DecodeDescriptor(newer), StatusIs(StatusCode::kUnimplemented));
}

class BackupWithGit : public ::testing::Test {
 protected:
  BackupWithGit() {
    world_.git().Run(
        "git init -q -b main work; cd work\n"
        "for i in 0 1 2 3; do echo $i >f$i; git add .; git commit -qm $i; done");
    world_.Close();
    StoreOptions options = GitStore::Options();
    options.archive_directory = directory_;
    options.segment_bytes = 64 << 10;  // Packs then travel beside the log.
    world_.Open(options);
    id_ = world_.Create("app");
    EXPECT_OK(world_.Push("work", "main~3", "app", "refs/heads/main"));
  }
  Backups& backups() { return *world_.store().backups(); }
  // The refs of a restored repository, as stock Git shows them after fsck has passed.
  std::string RestoredRefs(const RestoreOptions& options, const std::string& path) {
    world_.git().Run("rm -rf restored");
    const auto report = RestoreBackup(directory_, world_.git().path() + "/restored", options);
    if (!report.ok()) return report.status().ToString();
    return world_.git().Run(
        absl::StrCat("cd restored/repositories/", path,
                     "; git fsck --full --strict >/dev/null 2>&1; git show-ref"));
  }
  std::string RefLine(const std::string& revision) {
    return world_.git().Oid("git -C work rev-parse " + revision).ToHex() + " refs/heads/main\n";
  }

  GitStore world_;
  const std::string directory_ = world_.git().path() + "/backups";
  RepositoryId id_;
};

TEST_F(BackupWithGit, RepacksForksAndAdoptionsDuringABackup) {
  world_.git().Run("git clone -q --bare --no-local work store/old.git");
  CreateBackupOptions busy;
  int calls = 0;
  RepositoryId fork;
  busy.control.progress = [&](const storage::Progress& progress) {
    if (progress.step != "copying the store" || ++calls != 12) return;
    ASSERT_OK(world_.Push("work", "main~2", "app", "refs/heads/main", "^main~3"));
    ASSERT_OK(world_.store().Adopt("old.git", GitStore::Path("old"), {}));
  };
  ASSERT_OK_AND_ASSIGN(const BackupInfo first, backups().Create(directory_, busy));
  ASSERT_GE(calls, 12);
  EXPECT_EQ(RestoredRefs({.backup = first.id}, "old.git"), RefLine("main"));

  ASSERT_OK(world_.Do([&](Transaction& txn) -> absl::Status {
    REPOTXN_ASSIGN_OR_RETURN(fork,
                             txn.ForkRepository(id_, GitStore::Path("fork"), {.network = false}));
    return absl::OkStatus();
  }));
  ASSERT_OK(world_.Push("work", "main~1", "fork", "refs/heads/main", "^main~2"));
  ASSERT_OK(world_.Do([&](Transaction& txn) {
    return txn.RepackObjects(id_, repotxn::testing::PruneAll()).status();
  }));
  const RepositoryId old =
      world_.store().Begin({}).value()->OpenRepository(GitStore::Path("old")).value();
  ASSERT_OK(world_.store().Unadopt(old, "old.git"));
  ASSERT_OK(backups().ArchiveNow());
  EXPECT_EQ(RestoredRefs({}, "fork.git"), RefLine("main~1"));
  ASSERT_OK_AND_ASSIGN(const auto verified, VerifyStore(world_.git().path() + "/restored", {}));
  for (const auto& finding : verified.findings) ADD_FAILURE() << finding.subject << finding.text;
  EXPECT_EQ(RestoredRefs({.only_repository = "fork"}, "fork.git"), RefLine("main~1"));
  EXPECT_EQ(RestoredRefs({.lsn = first.lsn, .only_repository = "app"}, "app.git"),
            RefLine("main~2"));
  world_.git().Run("test ! -e restored/" + layout::RepositoryDirectory(old).text());
  EXPECT_THAT(RestoredRefs({.only_repository = "old"}, ""), HasSubstr("no repository old"));

  ASSERT_OK(world_.store().Adopt("old.git", GitStore::Path("again"), {}));
  ASSERT_OK(backups().ArchiveNow());
  EXPECT_THAT(RestoredRefs({}, "app.git"), HasSubstr("a repository was adopted"));
  world_.git().Run("test ! -e restored");
  ASSERT_OK(world_.store().RunBackgroundWork());
  EXPECT_EQ(RestoredRefs({}, "again.git"), RefLine("main"));
}

TEST_F(BackupWithGit, ADamagedPackNeverDisplacesAGoodCopy) {
  EXPECT_THAT(backups().Create(world_.git().path() + "/store/x/y", {}),
              StatusIs(StatusCode::kInvalidArgument));
  ASSERT_OK_AND_ASSIGN(const BackupInfo good, backups().Create(directory_, {}));
  world_.git().Run(
      "cd " + GitStore::Directory(id_) +
      "/objects/pack; p=$(ls *.pack); touch -r $p time; chmod u+w $p\n"
      "printf X | dd of=$p bs=1 seek=30 conv=notrunc 2>/dev/null; touch -r time $p; rm time");
  ASSERT_OK(backups().Create(directory_, {}));  // It does not read the pack again.
  EXPECT_EQ(RestoredRefs({}, "app.git"), RefLine("main~3"));
  EXPECT_THAT(backups().Create(directory_, {.full = true}), StatusIs(StatusCode::kDataLoss));
  ASSERT_OK_AND_ASSIGN(const auto pruned, PruneBackups(directory_, {.keep_last = 1}));
  EXPECT_EQ(pruned.removed.at(0).id, good.id);
  ASSERT_EQ(pruned.kept.size(), 2U);
  EXPECT_THAT(pruned.kept[1].damaged_source, HasSubstr(".pack"));
  world_.git().Run("rm -rf " + GitStore::Directory(id_));
  EXPECT_THAT(backups().Create(directory_, {}), StatusIs(StatusCode::kDataLoss));
}

TEST(BackupFormat, TheStoredSampleRestores) {
  testing::GitSandbox git;
  git.Run("cp -r " REPOTXN_SOURCE_DIR "/tests/released/backup-1 backups");
  ASSERT_OK_AND_ASSIGN(const auto report,
                       RestoreBackup(git.path() + "/backups", git.path() + "/store", {}));
  EXPECT_GT(report.entries_replayed, 0U);
  EXPECT_EQ(git.Run("cd store/repositories/fork.git; git fsck --full; git log --format=%s main"),
            "2\n1\n0\n");
}

}  // namespace backup_test
}  // namespace repotxn::txn
