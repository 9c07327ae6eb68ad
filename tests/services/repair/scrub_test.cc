// Damage is found, repaired from other nodes, and not spread by copies or housekeeping.
#include "txn/scrub.h"

#include <string>
#include <vector>

#include "objects/format/indexed_pack.h"
#include "refs/ref_storage.h"
#include "services/repair/scrub_schedule.h"
#include "services/repair/scrubber.h"
#include "services/scan/damage_scan.h"
#include "services/scan/disputes.h"
#include "services/scan/ref_content.h"
#include "tests/runner/labels.h"
#include "tests/support/memory_metadata_store.h"
#include "tests/support/prune_all.h"
#include "tests/txn/git_store.h"
#include "tests/txn/replicas.h"
#include "txn/calls/pack_calls.h"
#include "wal/log/recovery.h"

REPOTXN_LABEL("*/[Ss]ha1", kSlow | kNoSanitizer);
REPOTXN_LABEL("*/sha1", kSlow | kNoSanitizer);

namespace repotxn::testing {
namespace {

enum class Harm { kDelete, kTruncate, kFlip };
constexpr Harm kAllHarms[] = {Harm::kDelete, Harm::kTruncate, Harm::kFlip};

void HarmFile(storage::FileSystem& fs, const storage::StorePath& path, Harm harm,
              std::optional<size_t> offset = std::nullopt) {
  ASSERT_OK_AND_ASSIGN(std::string content, storage::ReadFile(fs, path));
  ASSERT_THAT(fs.Remove(path), IsOk());
  if (harm == Harm::kDelete) return;
  const size_t at = offset.value_or(content.size() / 2);
  content[at] ^= 1;
  if (harm == Harm::kTruncate) content.resize(at);
  ASSERT_THAT(storage::WriteFile(fs, path, content), IsOk());
}

std::vector<std::string> FileNamesOf(storage::FileSystem& fs, const RepositoryId& id) {
  return txn::ListRepositoryFiles(fs, txn::layout::RepositoryDirectory(id),
                                  [](absl::string_view) { return true; })
      .value();
}

std::vector<std::string> ScrubAndNameDamage(txn::Store& store, bool repair = true) {
  const txn::ScrubReport report = store.Scrub({.repair = repair}).value();
  std::vector<std::string> names;
  for (const txn::RepositoryScrub& repository : report.damaged) {
    for (const txn::FileDamage& damage : repository.damage) names.push_back(damage.file);
  }
  return names;
}

// One node, with files that stock Git has written.
class ScrubTest : public ::testing::TestWithParam<ObjectFormat> {
 protected:
  void SetUp() override {
    world_.git().Write("history", RandomHistory(7, 8));
    world_.git().Run(
        absl::StrCat("git init -q --bare -b main --object-format=", ObjectFormatName(GetParam()),
                     " source.git\n", "git -C source.git fast-import --quiet --done < history"));
    fs_ = storage::OpenPosixFileSystem(world_.git().path() + "/store").value();
    id_ = world_.Create("r");
    ASSERT_THAT(world_.Push("source.git", "main~1", "r", "refs/heads/old"), IsOk());
    ASSERT_THAT(world_.Push("source.git", "main", "r", "refs/heads/main", "^main~1"), IsOk());
    ASSERT_THAT(world_.store().Checkpoint(), IsOk());
  }
  storage::StorePath Find(const RepositoryId& id, absl::string_view suffix) {
    for (const std::string& name : FileNamesOf(*fs_, id)) {
      if (absl::EndsWith(name, suffix)) return txn::layout::RepositoryDirectory(id) / name;
    }
    return {};
  }
  absl::Status Repack() {
    return world_.Do(
        [&](txn::Transaction& t) { return t.RepackObjects(id_, PruneAll()).status(); });
  }
  absl::Status WriteIndexes() {
    return world_.Do([&](txn::Transaction& t) { return t.WriteDerivedIndexes(id_).status(); });
  }
  absl::Status MakePool() {
    return world_.Do([&](txn::Transaction& t) { return t.CreatePool(id_, Path("pool")).status(); });
  }

  GitStore world_{GetParam()};
  std::unique_ptr<storage::FileSystem> fs_;
  RepositoryId id_;
};
INSTANTIATE_TEST_SUITE_P(BothFormats, ScrubTest,
                         ::testing::Values(ObjectFormat::kSha1, ObjectFormat::kSha256),
                         [](const auto& parameter) {
                           return std::string(ObjectFormatName(parameter.param));
                         });

TEST_P(ScrubTest, NamesEachDamagedFile) {
  ASSERT_THAT(WriteIndexes(), IsOk());
  world_.git().Run("seq 50000 | git -C " + GitStore::Directory(id_) + " hash-object -w --stdin");
  for (const std::string& name : FileNamesOf(*fs_, id_)) {
    const storage::StorePath path = txn::layout::RepositoryDirectory(id_) / name;
    ASSERT_OK_AND_ASSIGN(const std::string content, storage::ReadFile(*fs_, path));
    for (const Harm harm : kAllHarms) {
      // Nothing records which loose objects and derived files should exist.
      if (harm == Harm::kDelete && objects::IsObjectFile(name) && objects::PackOfFile(name).empty())
        continue;
      HarmFile(*fs_, path, harm);
      EXPECT_THAT(ScrubAndNameDamage(world_.store(), /*repair=*/false), ::testing::Contains(name))
          << static_cast<int>(harm);
      ASSERT_THAT(storage::WriteFile(*fs_, path, content), IsOk());
    }
  }
  EXPECT_THAT(ScrubAndNameDamage(world_.store()), ::testing::IsEmpty());

  HarmFile(*fs_, Find(id_, "multi-pack-index"), Harm::kFlip);
  HarmFile(*fs_, Find(id_, ".graph"), Harm::kFlip);
  ASSERT_THAT(WriteIndexes(), IsOk());
  EXPECT_THAT(ScrubAndNameDamage(world_.store()), ::testing::IsEmpty());
}

TEST_P(ScrubTest, MakesTheIndexesOfAnIntactPackAgain) {
  const storage::StorePath index = Find(id_, ".idx"), reverse = Find(id_, ".rev");
  const auto contents = [&] {
    return std::pair(storage::ReadFile(*fs_, index), storage::ReadFile(*fs_, reverse));
  };
  const auto intact = contents();
  for (const Harm harm : kAllHarms) {
    HarmFile(*fs_, index, harm);
    HarmFile(*fs_, reverse, harm);
    ASSERT_OK_AND_ASSIGN(const txn::ScrubReport report, world_.store().Scrub({}));
    EXPECT_EQ(report.files_repaired, 2);
    EXPECT_TRUE(report.damaged.empty());
    ASSERT_EQ(contents(), intact);
  }
  HarmFile(*fs_, reverse, Harm::kFlip);
  HarmFile(*fs_, Find(id_, ".pack"), Harm::kFlip);
  EXPECT_EQ(world_.store().Scrub({})->files_repaired, 0);
}

TEST_P(ScrubTest, DamagedDerivedFilesBlockNothingAndAreWrittenAgain) {
  ASSERT_THAT(WriteIndexes(), IsOk());
  for (const char* suffix : {"multi-pack-index", ".graph", ".bitmap"}) {
    HarmFile(*fs_, Find(id_, suffix), Harm::kFlip);
  }
  EXPECT_THAT(ScrubAndNameDamage(world_.store(), /*repair=*/false), ::testing::SizeIs(3));
  EXPECT_THAT(world_.Push("source.git", "main", "r", "refs/heads/new", "^main"), IsOk());
  ASSERT_OK_AND_ASSIGN(const txn::ScrubReport report, world_.store().Scrub({}));
  EXPECT_EQ(report.files_repaired, 3);
  EXPECT_TRUE(report.damaged.empty());
  EXPECT_OK(fs_->Stat(Find(id_, "multi-pack-index")));
}

TEST_P(ScrubTest, AnOverriddenPackedRefMayNameAPrunedObject) {
  txn::HousekeepingRun run;
  run.tasks = {txn::HousekeepingTask::kPackRefs};
  ASSERT_THAT(world_.store().RunHousekeeping(Path("r"), run), IsOk());
  ASSERT_THAT(world_.Push("source.git", "main~1", "r", "refs/heads/main"), IsOk());
  ASSERT_THAT(Repack(), IsOk());
  world_.Close();
  world_.Open();
  EXPECT_THAT(ScrubAndNameDamage(world_.store()), ::testing::IsEmpty());
}

TEST_P(ScrubTest, ARemovedConfigIsNotDamage) {
  const absl::Status removed =
      world_.Do([&](txn::Transaction& t) { return t.RemoveFile(id_, "config"); });
  EXPECT_EQ(removed.ok(), GetParam() == ObjectFormat::kSha1);
  ASSERT_THAT(world_.store().Checkpoint(), IsOk());
  EXPECT_THAT(ScrubAndNameDamage(world_.store()), ::testing::IsEmpty());
}

TEST_P(ScrubTest, AnAdoptedRepositoryIsNotDamaged) {
  world_.git().Run(
      "cp -r source.git store/in.git && cd store/in.git && git repack -qad\n"
      "rm -f objects/pack/*.rev && git symbolic-ref HEAD refs/heads/unborn\n"
      "git tag loose $(echo loose | git hash-object -w --stdin)");
  ASSERT_THAT(world_.store().Adopt("in.git", Path("in"), {.lock_age_min = absl::ZeroDuration()}),
              IsOk());
  // The first scrub records checksums and the second compares them.
  for (int i = 0; i < 2; ++i) EXPECT_THAT(ScrubAndNameDamage(world_.store()), ::testing::IsEmpty());
}

TEST_P(ScrubTest, HousekeepingRefusesADamagedIndex) {
  const size_t end_of_first_id = 1032 + ObjectIdBytes(GetParam()) - 1;
  HarmFile(*fs_, Find(id_, ".idx"), Harm::kFlip, end_of_first_id);
  const auto is_refused = StatusIs(absl::StatusCode::kDataLoss);
  EXPECT_THAT(
      world_.Do([&](txn::Transaction& t) { return t.MergePacks(id_, {.all = true}).status(); }),
      is_refused);
  EXPECT_THAT(Repack(), is_refused);
  EXPECT_THAT(WriteIndexes(), is_refused);
  EXPECT_THAT(MakePool(), is_refused);
}

TEST_P(ScrubTest, APoolReportsAMissingFileOfItsMemberAsDamage) {
  HarmFile(*fs_, Find(id_, ".rev"), Harm::kDelete);
  EXPECT_THAT(MakePool(), StatusIs(absl::StatusCode::kDataLoss));
}

TEST_P(ScrubTest, ARoutineMergeRefusesADamagedIndexThatItHasToRead) {
  world_.Close();
  HarmFile(*fs_, Find(id_, ".idx"), Harm::kFlip, 1032 + ObjectIdBytes(GetParam()) - 1);
  world_.Open();
  const auto merge = [&](txn::Transaction& t) {
    return txn::MergePacksWith(txn::ActiveTransaction::Of(t), id_, {.all = true},
                               {.is_incremental = true})
        .status();
  };
  EXPECT_THAT(world_.Do(merge), StatusIs(absl::StatusCode::kDataLoss));
}

TEST_P(ScrubTest, RepackKeepsObjectsWhoseCopyInThePoolIsDamaged) {
  ASSERT_THAT(MakePool(), IsOk());
  HarmFile(*fs_, Find(world_.store().ScrubStatus(Path("pool"))->id, ".pack"), Harm::kFlip);
  EXPECT_THAT(Repack(), StatusIs(absl::StatusCode::kDataLoss));
}

TEST_P(ScrubTest, RepackKeepsTheObjectsOfADamagedRef) {
  world_.Close();
  HarmFile(*fs_, Find(id_, "heads/main"), Harm::kTruncate);
  world_.Open();
  EXPECT_THAT(Repack(), StatusIs(absl::StatusCode::kDataLoss));
}

TEST(ScrubRecordsTest, SurviveAPowerFailure) {
  World world;
  ASSERT_THAT(world.Open(), IsOk());
  world.Create("good");
  const RepositoryId bad = world.Create("bad");
  HarmFile(world.fs(), txn::layout::RepositoryDirectory(bad) / FileNamesOf(world.fs(), bad).back(),
           Harm::kFlip);
  ASSERT_THAT(world.store().Scrub({}), IsOk());
  world.CrashAndKeep({CrashSurvival::kNothing});
  ASSERT_THAT(world.Open(), IsOk());

  EXPECT_EQ(world.store().ScrubStatus(Path("good"))->verified_at,
            absl::FromUnixSeconds(absl::ToUnixSeconds(world.clock().Now())));
  EXPECT_EQ(world.store().ScrubStatus(Path("bad"))->verified_at, std::nullopt);
  EXPECT_EQ(world.store().ScrubStatus().repositories_damaged, 1);
  EXPECT_FALSE(world.store().Scrub({.deadline = absl::InfinitePast()})->is_complete);
  ASSERT_THAT(world.store().Close(), IsOk());
  EXPECT_THAT(world.store().Scrub({}), StatusIs(absl::StatusCode::kUnavailable));
}

TEST(ScrubRecordsTest, ThatCannotBeReadAreReportedAndReadAgain) {
  World world;
  MemoryMetadata rows;
  const auto metadata = rows.Open();
  txn::Scrubber scrubber(&world.fs(), &world.clock(), metadata.get(), /*inspector=*/nullptr);
  rows.FailReads("");
  EXPECT_THAT(scrubber.Overview().metadata, StatusIs(absl::StatusCode::kUnavailable));
  rows.FailReads(std::nullopt);
  EXPECT_THAT(scrubber.Overview().metadata, IsOk());
}

TEST(ScrubRecordsTest, IncludeCorruptionThatACompactionFinds) {
  World world;
  const storage::StorePath directory = txn::layout::Metadata();
  ASSERT_THAT(storage::MakeDirectories(world.fs(), directory), IsOk());
  const auto metadata =
      storage::MetadataStore::OpenWith(&world.fs(), directory,
                                       {.create_if_missing = true, .is_synchronous = true})
          .value();
  const auto add_table = [&] {
    storage::MetadataBatch batch;
    batch.Put("key", "some value");
    return metadata->Write(batch, storage::MetadataSync::kSynced).ok() && metadata->Flush().ok();
  };
  ASSERT_TRUE(add_table());
  ASSERT_OK_AND_ASSIGN(const auto files, world.fs().List(directory));
  for (const storage::DirectoryEntry& entry : files) {
    if (!absl::EndsWith(entry.name, ".sst")) continue;
    ASSERT_OK_AND_ASSIGN(const auto table, world.fs().OpenForWrite(directory / entry.name,
                                                                   storage::OpenMode::kExisting));
    ASSERT_THAT(table->WriteAt(4, "damage"), IsOk());
  }
  txn::Scrubber scrubber(&world.fs(), &world.clock(), metadata.get(), /*inspector=*/nullptr);
  EXPECT_THAT(scrubber.Overview().metadata, IsOk());
  for (int tables = 1; add_table(); ++tables) ASSERT_LT(tables, 100);
  EXPECT_THAT(metadata->Resume(), StatusIs(absl::StatusCode::kDataLoss));
  EXPECT_THAT(scrubber.Overview().metadata, StatusIs(absl::StatusCode::kDataLoss));
}

// Three nodes in memory. Node 0 owns the log. The repository has no inventory, so they vote.
class ClusterScrubTest : public ::testing::Test {
 protected:
  void SetUp() override {
    nodes_.KeepNoInventories();
    ASSERT_THAT(nodes_.Found(), IsOk());
    id_ = nodes_.Create(0, "r");
    ASSERT_TRUE(nodes_.world(0).Set(id_, Branch("main"), World::At(1)).committed());
    ASSERT_THAT(nodes_.FollowAll(), IsOk());
    std::string entry;
    objects::AppendPackEntryHeader(objects::PackEntryKind::kBlob, 4, &entry);
    entry += Deflate("blob");
    std::string bytes = std::string("PACK\0\0\0\2\0\0\0\0", 12) + entry;
    ASSERT_TRUE(objects::FinishPack(1, ObjectFormat::kSha1, &bytes));
    const objects::PackedEntry packed{MakeLooseObject("blob", "blob").oid, 12,
                                      objects::PackedCrc(entry)};
    const objects::IndexedPack pack =
        objects::IndexPackedEntries(bytes, {packed}, ObjectFormat::kSha1).value();
    stem_ = "objects/pack/" + pack.name;
    for (size_t i = 0; i < 3; ++i) {
      Write(i, stem_ + ".pack", pack.pack);
      Write(i, stem_ + ".idx", pack.index);
      Write(i, stem_ + ".rev", pack.reverse_index);
      ASSERT_THAT(store(i).Checkpoint(), IsOk());
    }
    good_ = Contents(0);
    good_files_ = Files(0);
  }
  txn::Store& store(size_t node) { return nodes_.world(node).store(); }
  MemoryFileSystem& fs(size_t node) { return nodes_.world(node).fs(); }
  storage::StorePath PathOf(const std::string& name) {
    return txn::layout::RepositoryDirectory(id_) / name;
  }
  void Write(size_t node, const std::string& name, const std::string& content) {
    ASSERT_THAT(storage::RemoveTree(fs(node), PathOf(name)), IsOk());
    ASSERT_THAT(storage::WriteFile(fs(node), PathOf(name), content), IsOk());
  }
  void DeletePack(size_t node) {
    for (const char* suffix : {".pack", ".idx", ".rev"})
      HarmFile(fs(node), PathOf(stem_ + suffix), Harm::kDelete);
  }
  std::map<std::string, std::string> Files(size_t node) {
    std::map<std::string, std::string> files;
    for (const std::string& name : FileNamesOf(fs(node), id_))
      files[name] = storage::ReadFile(fs(node), PathOf(name)).value();
    return files;
  }
  // A repair packs the refs, so they count by their values.
  std::map<std::string, std::string> Contents(size_t node) {
    std::map<std::string, std::string> files = Files(node);
    std::erase_if(files, [](const auto& file) { return refs::MayBeRefStorage(file.first); });
    files[txn::kRefsItem] =
        txn::ReadRefContent(fs(node), txn::layout::RepositoryDirectory(id_), ObjectFormat::kSha1)
            .value_or("unreadable");
    return files;
  }

  Replicas nodes_{3};
  RepositoryId id_;
  std::string stem_;
  std::map<std::string, std::string> good_, good_files_;
};

TEST_F(ClusterScrubTest, RepairsEachFileOnOwnerAndFollower) {
  for (const size_t node : {size_t{0}, size_t{2}}) {
    for (const auto& [name, content] : good_files_) {
      for (const Harm harm : kAllHarms) {
        SCOPED_TRACE(absl::StrCat(node, " ", name, " ", static_cast<int>(harm)));
        HarmFile(fs(node), PathOf(name), harm);
        ASSERT_THAT(ScrubAndNameDamage(store(1)), ::testing::IsEmpty());
        ASSERT_THAT(ScrubAndNameDamage(store(node)), ::testing::IsEmpty());
        ASSERT_EQ(Contents(node), good_);
        // The next harm needs the loose ref again.
        ASSERT_THAT(storage::RemoveTree(fs(node), PathOf("packed-refs")), IsOk());
        Write(node, "refs/heads/main", good_files_["refs/heads/main"]);
      }
    }
  }
  EXPECT_EQ(store(1).ScrubStatus().files_repaired, 0);
}

TEST_F(ClusterScrubTest, RestoresAWholePackOrRepositoryDurably) {
  DeletePack(2);
  EXPECT_EQ(store(2).Scrub({})->files_repaired, 3);
  ASSERT_THAT(storage::RemoveTree(fs(2), txn::layout::RepositoryDirectory(id_)), IsOk());
  ASSERT_THAT(fs(2).SyncAll(), IsOk());
  EXPECT_THAT(ScrubAndNameDamage(store(2)), ::testing::IsEmpty());
  nodes_.Crash(2);
  EXPECT_EQ(Contents(2), good_);
}

TEST_F(ClusterScrubTest, TheOnlyGoodCopyWins) {
  for (size_t node = 0; node < 2; ++node) {
    HarmFile(fs(node), PathOf(stem_ + ".pack"), Harm::kFlip);
    HarmFile(fs(node), PathOf("refs/heads/main"), Harm::kTruncate);
  }
  for (size_t node = 3; node-- > 0;) {
    EXPECT_THAT(ScrubAndNameDamage(store(node)), ::testing::IsEmpty());
    EXPECT_EQ(Contents(node), good_);
  }
}

TEST_F(ClusterScrubTest, AWrongRefWaitsForAMajority) {
  nodes_.Crash(2);
  Write(2, "refs/heads/main", MakeCommit(2).oid.ToHex() + "\n");
  ASSERT_THAT(nodes_.Open(2), IsOk());
  nodes_.Crash(1);
  for (const size_t node : {size_t{0}, size_t{2}}) {
    EXPECT_THAT(ScrubAndNameDamage(store(node)), ::testing::ElementsAre(txn::kRefsItem));
  }
  EXPECT_EQ(Contents(0), good_);
  EXPECT_EQ(nodes_.world(2).Read(id_, Branch("main")), World::At(2));

  ASSERT_THAT(nodes_.Open(1), IsOk());
  for (size_t node = 0; node < 3; ++node)
    EXPECT_THAT(ScrubAndNameDamage(store(node)), ::testing::IsEmpty());
  EXPECT_EQ(nodes_.world(2).Read(id_, Branch("main")), World::At(1));
}

TEST_F(ClusterScrubTest, LagIsNotDamage) {
  for (size_t node = 0; node < 3; ++node) {
    ASSERT_TRUE(nodes_.world(0).Set(id_, Branch(absl::StrCat(node)), World::At(3)).committed());
    ASSERT_THAT(store(0).Materialize(), IsOk());
    if (node > 0) {
      ASSERT_THAT(nodes_.Follow(3 - node), IsOk());
      ASSERT_THAT(store(3 - node).Materialize(), IsOk());
    }
    EXPECT_THAT(ScrubAndNameDamage(store(node)), ::testing::IsEmpty());
    EXPECT_EQ(store(node).ScrubStatus().files_repaired, 0);
  }
}

TEST_F(ClusterScrubTest, RepairDoesNotUndoAConcurrentCommit) {
  HarmFile(fs(0), PathOf("refs/heads/main"), Harm::kDelete);
  HarmFile(fs(0), PathOf("config"), Harm::kDelete);  // Only a file is fetched into staging/.
  bool has_committed = false;
  fs(0).SetMutationHook([&](int64_t, absl::string_view, const storage::StorePath& path) {
    if (!absl::StrContains(path.text(), "staging/repair-") || std::exchange(has_committed, true))
      return;
    ASSERT_TRUE(nodes_.world(0).Set(id_, Branch("main"), World::At(5)).committed());
    ASSERT_THAT(store(0).Materialize(), IsOk());
  });
  EXPECT_THAT(ScrubAndNameDamage(store(0)), ::testing::IsEmpty());
  fs(0).SetMutationHook({});
  EXPECT_TRUE(has_committed);
  EXPECT_EQ(nodes_.world(0).Read(id_, Branch("main")), World::At(5));
}

TEST_F(ClusterScrubTest, CopyKeepsGoodFilesWhenTheSourceIsDamaged) {
  nodes_.Crash(2);
  for (const Harm harm : kAllHarms) {
    for (const std::string& name :
         {stem_ + ".pack", std::string("config"), std::string("refs/heads/main")}) {
      Write(0, name, good_files_[name]);
      HarmFile(fs(0), PathOf(name), harm);
    }
    ASSERT_THAT(nodes_.Copy(2, 0, {Node(1)}), IsOk());
    EXPECT_EQ(Contents(2), good_);
  }
}

TEST_F(ClusterScrubTest, CopyToAnEmptyDiskFallsBackToAWitness) {
  nodes_.LoseDisk(2);
  HarmFile(fs(0), PathOf(stem_ + ".pack"), Harm::kFlip);
  HarmFile(fs(0), PathOf("refs/heads/main"), Harm::kTruncate);
  HarmFile(fs(0), PathOf("config"), Harm::kDelete);
  ASSERT_THAT(nodes_.Copy(2, 0, {Node(1)}), IsOk());
  EXPECT_EQ(Contents(2), good_);
}

TEST_F(ClusterScrubTest, CopyDoesNotBreakATieUntilTheOperatorChooses) {
  const auto copy = [&](size_t node, size_t from, const wal::NodeName& chosen) {
    ASSERT_THAT(txn::AskForCopy(&fs(node), chosen), IsOk());
    ASSERT_THAT(nodes_.Copy(node, from, {Node(3 - node - from)}), IsOk());
    nodes_.Crash(node);
  };
  for (const char* name : {"refs/heads/main", "refs/heads/stray"}) {
    for (const size_t source : {size_t{0}, size_t{1}}) {
      for (const size_t repaired : {size_t{1}, size_t{2}}) {
        SCOPED_TRACE(absl::StrCat(name, " ", source, " ", repaired));
        nodes_.world(1).clock().Advance(absl::Seconds(1));  // Backups are named after the time.
        Write(1, name, MakeCommit(2).oid.ToHex() + "\n");
        nodes_.UseDisk(2, std::make_unique<MemoryFileSystem>());
        // The second copy must not count what the first one brought.
        for (int i = 0; i < 2; ++i) copy(2, source, {});
        ASSERT_THAT(nodes_.Open(2), IsOk());
        for (size_t node = 0; node < 3; ++node)
          EXPECT_THAT(ScrubAndNameDamage(store(node)), ::testing::ElementsAre(txn::kRefsItem));
        ASSERT_EQ(Contents(0), good_);

        nodes_.Crash(repaired);
        copy(repaired, 0, Node(0));
        ASSERT_THAT(nodes_.Open(repaired), IsOk());
        for (size_t node = 0; node < 3; ++node) {
          EXPECT_THAT(ScrubAndNameDamage(store(node)), ::testing::IsEmpty());
          ASSERT_EQ(Contents(node), good_);
          EXPECT_FALSE(txn::Disputes(&fs(node)).Contains(id_).value());
        }
      }
    }
  }
}

TEST_F(ClusterScrubTest, ADisputeThatACommitCausedEndsByItself) {
  nodes_.UseDisk(2, std::make_unique<MemoryFileSystem>());
  ASSERT_TRUE(nodes_.world(0).Set(id_, Branch("main"), World::At(2)).committed());
  ASSERT_THAT(nodes_.Copy(2, 0, {Node(1)}), IsOk());
  ASSERT_THAT(nodes_.Open(2), IsOk());
  EXPECT_TRUE(txn::Disputes(&fs(2)).Contains(id_).value());
  ASSERT_THAT(txn::Disputes(&fs(1)).Add(id_), IsOk());
  for (const size_t node : {size_t{2}, size_t{1}}) {
    EXPECT_THAT(ScrubAndNameDamage(store(node)), ::testing::IsEmpty());
    EXPECT_FALSE(txn::Disputes(&fs(node)).Contains(id_).value());
  }
}

TEST_F(ClusterScrubTest, CopyOverADamagedStoreKeepsCommitsThatTheSourceLacks) {
  ASSERT_TRUE(nodes_.world(0).Set(id_, Branch("main"), World::At(2)).committed());
  const RepositoryId created = nodes_.world(0).Create("new");
  ASSERT_THAT(store(0).Checkpoint(), IsOk());
  const wal::Lsn newest = store(0).committed_lsn();
  nodes_.Crash(0);
  HarmFile(fs(0), txn::layout::Metadata() / "CURRENT", Harm::kFlip);
  ASSERT_THAT(nodes_.Copy(0, 1, {Node(2)}), IsOk());
  nodes_.Crash(0);

  ASSERT_OK_AND_ASSIGN(const auto kept, fs(0).List(txn::layout::LostFound()));
  ASSERT_EQ(kept.size(), 1u);
  const storage::StorePath backup = txn::layout::LostFound() / kept[0].name;
  EXPECT_EQ(storage::ReadFile(fs(0), backup / PathOf("refs/heads/main").text()).value(),
            MakeCommit(2).oid.ToHex() + "\n");
  EXPECT_THAT(fs(0).Stat(backup / txn::layout::RepositoryDirectory(created).text() / "HEAD"),
              IsOk());
  EXPECT_THAT(fs(0).Stat(backup / "meta/CURRENT"), IsOk());
  ASSERT_OK_AND_ASSIGN(const auto segments, wal::ScanLog(&fs(0), backup / "log"));
  ASSERT_EQ(segments.size(), 1u);
  EXPECT_EQ(segments[0].scan.next_lsn, newest.Next());
  EXPECT_THAT(nodes_.Open(0), IsOk());
}

TEST_F(ClusterScrubTest, CopyReportsAFileWithoutAGoodSource) {
  nodes_.LoseDisk(2);
  HarmFile(fs(0), PathOf(stem_ + ".pack"), Harm::kFlip);
  EXPECT_EQ(nodes_.Copy(2, 0).value().files_damaged, 1);
  ASSERT_THAT(nodes_.Open(2), IsOk());
  EXPECT_EQ(store(2).ScrubStatus().repositories_damaged, 1);
}

TEST_F(ClusterScrubTest, CopyKeepsTheLastCopyOfAPackUnlessItIsRedundant) {
  nodes_.Crash(2);
  DeletePack(0);
  ASSERT_THAT(nodes_.Copy(2, 0), IsOk());
  ASSERT_OK_AND_ASSIGN(const auto kept, fs(2).List(txn::layout::LostFound()));
  ASSERT_EQ(kept.size(), 1u);
  const storage::StorePath backup = txn::layout::LostFound() / kept[0].name;
  EXPECT_EQ(storage::ReadFile(fs(2), backup / PathOf(stem_ + ".pack").text()).value(),
            good_files_[stem_ + ".pack"]);

  nodes_.Crash(1);
  nodes_.world(0).PutObject(id_, MakeLooseObject("blob", "blob"));
  ASSERT_THAT(nodes_.Copy(1, 0), IsOk());
  EXPECT_TRUE(fs(1).List(txn::layout::LostFound()).value().empty());
}

TEST_F(ClusterScrubTest, CopyWithoutASourceChangesNothing) {
  nodes_.Crash(1);
  nodes_.Crash(2);
  EXPECT_FALSE(nodes_.Copy(2, 1).ok());
  EXPECT_THAT(nodes_.Open(2), IsOk());
}

TEST_F(ClusterScrubTest, NodeDirectoryIsReadOnlyOutsideTheCluster) {
  // Node 1 acknowledges the payload of an entry that it has not applied.
  const auto write = [&](txn::Transaction& t) {
    return t.PutFile(id_, "description", {.content = std::string(300'000, 'x')});
  };
  ASSERT_THAT(store(0).Run({}, write).status, IsOk());
  nodes_.Crash(1);
  ASSERT_OK_AND_ASSIGN(const auto payload, fs(1).List(txn::layout::Payload()));
  ASSERT_FALSE(payload.empty());

  World& alone = nodes_.world(1);
  ASSERT_THAT(alone.Open(), IsOk());
  const wal::Lsn lsn = alone.store().committed_lsn();
  EXPECT_EQ(alone.Read(id_, Branch("main")), World::At(1));
  EXPECT_THAT(alone.Set(id_, Branch("main"), World::At(2)).status,
              StatusIs(absl::StatusCode::kFailedPrecondition));
  EXPECT_THAT(alone.store().Unadopt(id_, "out.git"),
              StatusIs(absl::StatusCode::kFailedPrecondition));
  EXPECT_EQ(alone.store().OutcomeOf(alone.store().NewTransactionId()).outcome,
            txn::CommitOutcome::kUnknown);
  EXPECT_THAT(alone.store().RunBackgroundWork(), IsOk());
  ASSERT_THAT(alone.Reopen(), IsOk());
  EXPECT_EQ(alone.store().committed_lsn(), lsn);
  EXPECT_EQ(fs(1).List(txn::layout::Payload()).value(), payload);

  ASSERT_THAT(fs(1).Remove(txn::layout::NodeFile()), IsOk());
  ASSERT_THAT(alone.Reopen(), IsOk());
  EXPECT_TRUE(alone.Set(id_, Branch("main"), World::At(2)).committed());
}

RepositoryId IdStartingWith(int byte) { return RepositoryId({static_cast<uint8_t>(byte)}); }

TEST(ScrubCostTest, DiscountsWaitingButNotWork) {
  EXPECT_EQ(txn::ScrubCost(absl::Seconds(1), absl::Seconds(1)), absl::Seconds(1));
  EXPECT_EQ(txn::ScrubCost(absl::Seconds(3), absl::Seconds(1)), absl::Seconds(1));
  EXPECT_EQ(txn::ScrubCost(absl::Seconds(10), absl::ZeroDuration()), absl::Seconds(2));
}

TEST(ScrubScheduleTest, SpreadsAPassOverTheInterval) {
  txn::ScrubPass pass(absl::Seconds(256), RepositoryId(), absl::ZeroDuration());
  for (int i = 1; i < 256; ++i) {
    ASSERT_EQ(pass.DueAt(IdStartingWith(i)),
              absl::Seconds(std::max(0, i - txn::ScrubPass::kInitialRepositories)));
    pass.Advance(IdStartingWith(i));
  }
}

TEST(ScrubScheduleTest, CoversASmallStoreOnceAtTheStart) {
  txn::ScrubPass pass(absl::Seconds(256), IdStartingWith(64), absl::ZeroDuration());
  for (const auto& next : std::vector<std::optional<RepositoryId>>{
           IdStartingWith(128), std::nullopt, IdStartingWith(64)}) {
    EXPECT_EQ(pass.DueAt(next), absl::ZeroDuration());
    pass.Advance(next);
  }
  EXPECT_EQ(pass.DueAt(IdStartingWith(128)), absl::Seconds(64));
}

TEST(ScrubScheduleTest, RepairsDamageAtOnceAfterAFalseAlarmButKeepsItsOwnBackoff) {
  const txn::ScrubQueue::Task damaged = {IdStartingWith(1), txn::ScrubQueue::Reason::kDamaged};
  txn::ScrubQueue queue;
  queue.CoolDown(damaged.id, absl::ZeroDuration(), absl::Seconds(1));
  queue.Add({damaged.id}, absl::Seconds(2));
  queue.Add(damaged, absl::Seconds(5));
  EXPECT_EQ(queue.TakeDue(absl::Seconds(5)).value().reason, damaged.reason);

  queue.Retry(damaged, absl::Seconds(6), absl::Seconds(1));
  queue.Add(damaged, absl::Seconds(7));
  EXPECT_EQ(queue.NextDue(), absl::Seconds(16));
}

TEST(ScrubScheduleTest, DelaysASuspicionAfterAFalseAlarm) {
  txn::ScrubQueue queue;
  queue.CoolDown(IdStartingWith(1), absl::ZeroDuration(), absl::Seconds(1));
  queue.CoolDown(IdStartingWith(2), absl::ZeroDuration(), absl::Seconds(1));
  queue.Add({IdStartingWith(2)}, absl::Seconds(5));
  EXPECT_FALSE(queue.TakeDue(absl::Seconds(99)));
  EXPECT_EQ(queue.TakeDue(absl::Seconds(100)).value().id, IdStartingWith(2));
  EXPECT_EQ(queue.NextDue(), absl::InfiniteDuration());
}

}  // namespace

}  // namespace repotxn::testing
