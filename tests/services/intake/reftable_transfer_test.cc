// Adoption, import and the catalogue's rebuild with reftable repositories, on in-memory disks.
// tests/e2e/server/import_export does the same with repositories that Git has written.
#include <cstdlib>
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <string>
#include <utility>
#include <vector>

#include "objects/config/ref_format_config.h"
#include "objects/write/repository_skeleton.h"
#include "refs/ref_backend.h"
#include "refs/reftable/table_writer.h"
#include "tests/objects/pack_builder.h"
#include "tests/support/current_git.h"
#include "tests/support/fault_file_system.h"
#include "tests/txn/crash_sweep.h"
#include "tests/txn/replicas.h"
#include "txn/import.h"
#include "txn/rebuild_catalogue.h"
#include "txn/state/stored_level.h"

namespace repotxn::testing {
namespace {

bool IsTransferSweepExhaustive() { return std::getenv("REPOTXN_TEST_EXHAUSTIVE") != nullptr; }

// A bare repository with two tables under names of the kind that Git chooses.
class TableSource {
 public:
  TableSource(storage::FileSystem* fs, absl::string_view directory)
      : fs_(*fs), directory_(storage::StorePath::Literal(directory)) {
    PackBuilder pack(ObjectFormat::kSha1);
    const std::string tree = pack.Add(objects::ObjectType::kTree, "").ToHex();
    for (const int n : {1, 2}) {
      commits_[n] =
          pack.Add(objects::ObjectType::kCommit,
                   absl::StrCat("tree ", tree, "\nauthor A <a@example.org> ", n,
                                " +0000\ncommitter A <a@example.org> ", n, " +0000\n\n", n, "\n"));
    }
    // Adoption would need Git to complete a pack, and an import to pack loose objects.
    if (absl::StartsWith(directory, "incoming/")) {
      for (const int n : {1, 2}) {
        const std::string hex = commits_[n].ToHex();
        Put(absl::StrCat("objects/", hex.substr(0, 2), "/", hex.substr(2)), MakeCommit(n).file);
      }
    } else {
      Put("objects/pack/any.pack", pack.Pack());
      Put("objects/pack/any.idx", pack.Index());
    }
    Put("HEAD", "ref: refs/heads/.invalid\n");
    Put("refs/heads", "this repository uses the reftable format\n");
    Put("config", kDeclaration);
    Append({{"HEAD", refs::RefValue::Symbolic(Branch("trunk"))},
            {"ORIG_HEAD", World::At(1)},
            {"refs/heads/gone", World::At(1)},
            {"refs/heads/trunk", World::At(1)}});
    Append({{"refs/heads/gone", refs::RefValue::Absent()}, {"refs/tags/v2", World::At(2)}});
  }

  static constexpr const char* kDeclaration =
      "[extensions]\n\trefstorage = reftable\n[core]\n\trepositoryformatversion = 1\n\tbare = "
      "true\n";
  static constexpr const char* kRefs =
      "HEAD ref: refs/heads/trunk\nrefs/heads/trunk c1\nrefs/tags/v2 c2\n";

  void Put(const std::string& path, absl::string_view content) {
    EXPECT_OK(storage::MakeDirectories(fs_, (directory_ / path).Parent()));
    EXPECT_OK(storage::WriteFile(fs_, directory_ / path, content));
  }
  void Remove(const std::string& path) { EXPECT_OK(storage::RemoveTree(fs_, directory_ / path)); }
  // With `compacts`, the new table replaces the others.
  void Append(const std::map<std::string, refs::RefValue>& changes, bool compacts = false) {
    ++index_;
    refs::reftable::TableWriter writer({ObjectFormat::kSha1, index_, index_});
    for (const auto& [name, value] : changes) writer.Add(name, value);
    Put(Table(index_), std::move(writer).Finish());
    if (compacts) list_.clear();
    absl::StrAppend(&list_, storage::StorePath::Literal(Table(index_)).Name(), "\n");
    Put("reftable/tables.list", list_);
    for (uint64_t old = 1; compacts && old < index_; ++old) Remove(Table(old));
  }
  static std::string Table(uint64_t index) {
    return absl::StrCat("reftable/0x", index, "-0x", index, "-1234abcd.ref");
  }

 private:
  storage::FileSystem& fs_;
  const storage::StorePath directory_;
  std::map<int, ObjectId> commits_;
  uint64_t index_ = 0;
  std::string list_;
};

std::map<std::string, std::string> TableFilesOf(storage::FileSystem& fs,
                                                const storage::StorePath& repository) {
  std::map<std::string, std::string> files;
  const auto entries = fs.List(repository / "reftable");
  for (const auto& entry : entries.value_or(std::vector<storage::DirectoryEntry>())) {
    files[entry.name] = storage::ReadFile(fs, repository / "reftable" / entry.name).value();
  }
  return files;
}

// The format and the refs of a directory, in the form of World::Refs().
std::string DirectoryRefsOf(storage::FileSystem& fs, const storage::StorePath& repository) {
  const auto image = refs::LoadRefImage(fs, repository, ObjectFormat::kSha1);
  if (!image.ok()) return image.status().ToString();
  std::string text = absl::StrCat(RefFormatName((*image)->backend().format()), "\n");
  (*image)->Walk("", "", [&text](absl::string_view name, const refs::RefValue& value) {
    absl::StrAppend(&text, name, " ", World::Name(value), "\n");
    return true;
  });
  return text;
}

class ReftableTransferTest : public ::testing::Test {
 protected:
  void SetUp() override {
    if (!git_.ok()) GTEST_SKIP() << CurrentGit::kMissing;
    world_.TakeNoCompactFormat();  // Some tests watch the level rise.
    ASSERT_OK(world_.Open(SmallOptions()));
  }
  static absl::StatusOr<txn::AdoptionReport> Adopt(World& world, bool dry_run = false) {
    return world.store().Adopt("incoming/a.git", Path("a"),
                               {.dry_run = dry_run, .lock_age_min = absl::ZeroDuration()});
  }
  absl::StatusOr<txn::ImportReport> Import(World& world,
                                           const txn::DirectoryImportOptions& options = {}) {
    return txn::ImportDirectory(host_, "/site/a.git", Path("a"), *world.store().imports(), options);
  }
  void Do(absl::FunctionRef<absl::Status(txn::Transaction&)> body) {
    ASSERT_OK(world_.store().Run({}, body).status);
  }
  static absl::Status LoseMetaAndRebuild(World& world) {
    REPOTXN_RETURN_IF_ERROR(storage::RemoveTree(world.fs(), txn::layout::Metadata()));
    REPOTXN_ASSIGN_OR_RETURN(
        const txn::RebuildReport report,
        txn::RebuildCatalogue({&world.fs(), &world.clock(), &world.random()}, SmallOptions()));
    EXPECT_THAT(report.notes,
                ::testing::Not(::testing::Contains(::testing::StartsWith("damaged"))));
    return world.Open(SmallOptions());
  }

  const CurrentGit git_;
  World world_;
  MemoryFileSystem host_;
};

TEST_F(ReftableTransferTest, AdoptionKeepsRefsAndOriginalTablesAtEveryCrash) {
  TableSource source(&world_.fs(), "incoming/a.git");
  source.Put("reftable/tables.list.lock", "");
  source.Put("reftable/0x9-0x9-unlisted.ref", "half a table");
  ASSERT_OK(world_.fs().SyncAll());
  const storage::StorePath incoming = storage::StorePath::Literal("incoming/a.git");
  const auto originals = TableFilesOf(world_.fs(), incoming);
  ASSERT_OK_AND_ASSIGN(const txn::AdoptionReport foretold, Adopt(world_, /*dry_run=*/true));
  EXPECT_THAT(foretold.refusals, ::testing::IsEmpty());
  EXPECT_EQ(foretold.refs, 2);
  EXPECT_EQ(foretold.set_aside.at(0).path, "reftable");
  EXPECT_EQ(foretold.notes.at(0).path, "ORIG_HEAD");
  EXPECT_EQ(txn::ReadStoredLevel(world_.fs()).value(), 1u);

  CrashSweep sweep(&world_.fs());
  sweep.Record([&] {
    ASSERT_OK(Adopt(world_).status());
    sweep.NoteAcknowledged();
  });
  int untouched = 0, adopted = 0;
  for (size_t i = 0; i < sweep.images().size(); i += IsTransferSweepExhaustive() ? 1 : 5) {
    CrashSweep::Image& image = sweep.images()[i];
    for (const bool loses_meta : {true, false}) {
      if (loses_meta && !IsTransferSweepExhaustive() && i % 4 != 0) continue;
      SCOPED_TRACE(absl::StrCat(image.when, loses_meta ? ", meta/ lost" : ""));
      World after(7);
      after.owned_fs() = image.fs->CrashClone({CrashSurvival::kEverything, 0, 0});
      ASSERT_OK(loses_meta ? LoseMetaAndRebuild(after) : after.Open(SmallOptions()));
      const auto id = after.Begin()->OpenRepository(Path("a"));
      if (!id.ok()) {
        ASSERT_FALSE(image.is_acknowledged);
        ASSERT_EQ(TableFilesOf(after.fs(), incoming), originals);
        ++untouched;
        continue;
      }
      ++adopted;
      ASSERT_EQ(after.Refs(*id), TableSource::kRefs);
      ASSERT_THAT(after.store().CheckFiles(*id, /*accept=*/false).value(), ::testing::IsEmpty());
      const storage::StorePath directory = txn::layout::RepositoryDirectory(*id);
      ASSERT_EQ(DirectoryRefsOf(after.fs(), directory),
                absl::StrCat("reftable\n", TableSource::kRefs));
      ASSERT_EQ(TableFilesOf(after.fs(), directory).size(), 2u);
      ASSERT_EQ(TableFilesOf(after.fs(), txn::layout::AdoptionTrash(*id)), originals);
      ASSERT_EQ(after.fs().List(txn::layout::LostFound())->size(), 1u);
      ASSERT_EQ(txn::ReadStoredLevel(after.fs()).value(), 3u);
    }
  }
  EXPECT_GT(untouched, 0);
  EXPECT_GT(adopted, 0);
}

TEST_F(ReftableTransferTest, UnadoptGivesBackTheNewestRefsInEitherFormat) {
  for (const RefFormat format : {RefFormat::kReftable, RefFormat::kFiles}) {
    TableSource source(&world_.fs(), "incoming/a.git");
    const storage::StorePath incoming = storage::StorePath::Literal("incoming/a.git");
    const auto originals = TableFilesOf(world_.fs(), incoming);
    const RepositoryId id = Adopt(world_).value().id;
    ASSERT_OK(world_.Set(id, Branch("trunk"), World::At(2)).status);
    Do([&](txn::Transaction& txn) { return txn.SetRefFormat(id, format); });
    CrashSweep sweep(&world_.fs());
    sweep.Record([&] { ASSERT_OK(world_.store().Unadopt(id, "incoming/a.git")); });
    for (size_t i = 0; i < sweep.images().size(); i += IsTransferSweepExhaustive() ? 1 : 11) {
      SCOPED_TRACE(sweep.images()[i].when);
      World after(7);
      after.owned_fs() = std::move(sweep.images()[i].fs);
      ASSERT_OK(after.Open(SmallOptions()));
      if (after.Begin()->OpenRepository(Path("a")).ok()) {
        ASSERT_OK(after.store().Unadopt(id, "incoming/a.git"));
      }
      ASSERT_EQ(
          DirectoryRefsOf(after.fs(), incoming),
          absl::StrCat(RefFormatName(format),
                       "\nHEAD ref: refs/heads/trunk\nrefs/heads/trunk c2\nrefs/tags/v2 c2\n"));
      ASSERT_EQ(TableFilesOf(after.fs(), txn::layout::AdoptionTrash(id)), originals);
      for (const auto& [name, content] : TableFilesOf(after.fs(), incoming)) {
        ASSERT_EQ(format, RefFormat::kReftable) << name;
        ASSERT_TRUE(name == "tables.list" || !originals.contains(name)) << name;
      }
    }
    // What a store has written has no reflogs to keep.
    EXPECT_THAT(Adopt(world_, /*dry_run=*/true).value().set_aside, ::testing::IsEmpty());
    ASSERT_OK(storage::RemoveTree(world_.fs(), incoming));
  }
}

TEST_F(ReftableTransferTest, AdoptionAndImportRefuseWhatCouldLoseRefs) {
  const std::string hex = World::At(1).oid().ToHex();
  const auto put = [](const std::string& path, const std::string& content) {
    return [=](TableSource& source) { source.Put(path, content); };
  };
  const auto remove = [](const std::string& path) {
    return [=](TableSource& source) { source.Remove(path); };
  };
  const std::vector<std::pair<std::string, std::function<void(TableSource&)>>> cases = {
      {"config declares the files format", remove("config")},
      {"config declares the files format",
       put("config", objects::SkeletonConfig(ObjectFormat::kSha1))},
      {"config declares the files format",
       [](TableSource& source) {
         source.Remove("config");
         source.Put("HEAD", "ref: refs/heads/trunk\n");
       }},
      {"reftable/tables.list: refs that Git ignores",
       [](TableSource& source) {
         source.Remove("config");
         source.Remove("refs/heads");
         source.Put("HEAD", "ref: refs/heads/trunk\n");
       }},
      {"HEAD is not its placeholder", put("HEAD", "ref: refs/heads/trunk\n")},
      {"core.repositoryformatversion = 1", put("config", "[extensions]\nrefStorage = reftable\n")},
      {"needs the extension refstorage",
       put("config",
           absl::StrCat(TableSource::kDeclaration, "[extensions]\nrefStorage = reftable:///x\n"))},
      {"ref_migration.aB3dE9: refs that Git ignores", put("ref_migration.aB3dE9/packed-refs", "")},
      {"packed-refs: refs that Git ignores", put("packed-refs", hex + " refs/heads/old\n")},
      {"refs/tags/old: refs that Git ignores", put("refs/tags/old", hex + "\n")},
      {"reftable/tables.list: damaged", remove("reftable")},
      {"reftable/tables.list: damaged", put("reftable/tables.list", "")},
      {TableSource::Table(1) + ": damaged", remove(TableSource::Table(1))},
      {TableSource::Table(2) + ": damaged", put(TableSource::Table(2), "REFT")},
      {"refs/heads/a.lock: a store cannot hold this ref",
       [](TableSource& source) {
         source.Append({{"refs/heads/a.lock", World::At(1)}});
       }},
      {"refs/heads/lost: points to a missing object",
       [](TableSource& source) {
         source.Append({{"refs/heads/lost", World::At(7)}});
       }},
      {"HEAD: points to a missing object",
       [](TableSource& source) {
         source.Append({{"HEAD", World::At(7)}});
       }},
  };
  for (const auto& [expected, spoil] : cases) {
    TableSource adopted(&world_.fs(), "incoming/a.git"), imported(&host_, "site/a.git");
    spoil(adopted);
    spoil(imported);
    const std::string before = world_.fs().DumpTree();
    EXPECT_THAT(Adopt(world_).status().ToString(), ::testing::HasSubstr(expected));
    EXPECT_THAT(Import(world_).value().ToStatus().ToString(), ::testing::HasSubstr(expected));
    EXPECT_TRUE(world_.fs().DumpTree() == before) << expected;
    ASSERT_OK(storage::RemoveTree(world_.fs(), storage::StorePath::Literal("incoming")));
    ASSERT_OK(storage::RemoveTree(host_, storage::StorePath::Literal("site")));
  }
}

TEST_F(ReftableTransferTest, AdoptionAcceptsDirectoriesThatHoldNoRefsOfAMigration) {
  TableSource source(&world_.fs(), "incoming/a.git");
  source.Remove("reftable");
  source.Remove("refs/heads");
  source.Put("config", objects::SkeletonConfig(ObjectFormat::kSha1));
  source.Put("HEAD", "ref: refs/heads/trunk\n");
  source.Put("refs/heads/trunk", World::At(1).oid().ToHex() + "\n");
  source.Put("ref_migration.notes/HEAD", "Git does not choose this name");
  source.Put("ref_migration.backup/plan.txt", "Git does not write this file");
  ASSERT_OK(world_.fs().MakeDirectory(
      storage::StorePath::Literal("incoming/a.git/ref_migration.aB3dE9")));
  ASSERT_OK_AND_ASSIGN(const txn::AdoptionReport report, Adopt(world_));
  EXPECT_EQ(world_.Refs(report.id), "HEAD ref: refs/heads/trunk\nrefs/heads/trunk c1\n");
}

TEST_F(ReftableTransferTest, ImportRaisesTheLevelOfAClusterOnlyForAReftableRepository) {
  TableSource source(&host_, "site/a.git");
  Replicas cluster(3);
  cluster.KeepNoInventories();
  ASSERT_OK(cluster.Found());
  txn::DirectoryImportOptions options;
  options.ref_format = RefFormat::kFiles;
  ASSERT_OK_AND_ASSIGN(const txn::ImportReport as_files,
                       txn::ImportDirectory(host_, "/site/a.git", Path("b"),
                                            *cluster.world(0).store().imports(), options));
  ASSERT_OK(as_files.ToStatus());
  EXPECT_OK(Import(cluster.world(0), {.dry_run = true})->ToStatus());
  EXPECT_EQ(txn::ReadStoredLevel(cluster.world(0).fs()).value(), 1u);

  ASSERT_OK_AND_ASSIGN(const txn::ImportReport report, Import(cluster.world(0)));
  ASSERT_OK(report.ToStatus());
  ASSERT_OK(cluster.FollowAll());
  for (size_t node = 0; node < 3; ++node) {
    World& world = cluster.world(node);
    ASSERT_OK(world.store().Materialize());
    EXPECT_EQ(txn::ReadStoredLevel(world.fs()).value(), 3u);
    for (const txn::ImportReport* each : {&report, &as_files}) {
      EXPECT_EQ(DirectoryRefsOf(world.fs(), txn::layout::RepositoryDirectory(each->id)),
                absl::StrCat(each == &report ? "reftable\n" : "files\n", TableSource::kRefs));
      EXPECT_EQ(absl::StrContains(world.Begin()->ReadFile(each->id, "config")->content, "reftable"),
                each == &report);
    }
  }
  EXPECT_EQ(Import(cluster.world(0))->verdict, txn::ImportVerdict::kAlreadyThere);
}

TEST_F(ReftableTransferTest, ImportStartsAgainIfTablesAreAddedOrCompacted) {
  for (const bool compacts : {false, true}) {
    MemoryFileSystem host;
    TableSource source(&host, "site/a.git");
    World world;
    ASSERT_OK(world.Open());
    // An import makes its directory after the source was listed and before it is read. The first
    // one only checks the path.
    int made = 0;
    world.fs().SetMutationHook([&](int64_t, absl::string_view op, const storage::StorePath& path) {
      if (op != "mkdir" || path.Parent() != txn::layout::Staging() || ++made != 2) return;
      source.Append({{"HEAD", World::At(2)},
                     {"refs/heads/trunk", World::At(2)},
                     {"refs/tags/v2", World::At(1)}},
                    compacts);
    });
    const auto report =
        txn::ImportDirectory(host, "/site/a.git", Path("a"), *world.store().imports(), {});
    world.fs().SetMutationHook({});
    ASSERT_OK(report.value().ToStatus());
    EXPECT_EQ(world.Refs(report->id), absl::StrCat("HEAD ", World::At(2).ToString(),
                                                   "\nrefs/heads/trunk c2\nrefs/tags/v2 c1\n"));
  }
}

TEST_F(ReftableTransferTest, RebuildReplaysMigrationsAtEveryCrash) {
  const bool is_long = IsTransferSweepExhaustive();
  const RepositoryId id = world_.Create("a");
  ASSERT_OK(world_.Set(id, Branch("old"), World::At(9)).status);
  // Drops the log so far. The new segment is large enough to retain all that follows.
  ASSERT_OK(world_.Reopen());
  const auto migrate = [&](RefFormat format) {
    Do([&](txn::Transaction& txn) { return txn.SetRefFormat(id, format); });
  };
  const auto set = [&](const char* name, const refs::RefValue& value) {
    ASSERT_OK(world_.Set(id, Branch(name), value).status);
  };
  const std::vector<std::function<void()>> steps = {
      [&] {
        Do([&](txn::Transaction& txn) {
          return txn.PutFile(id, "reftable/note", {"ordinary", 0644});
        });
      },
      [&] { ASSERT_OK(world_.store().Materialize()); },
      [&] {
        Do([&](txn::Transaction& txn) {
          REPOTXN_RETURN_IF_ERROR(txn.RemoveFile(id, "reftable/note"));
          return txn.RemoveDirectory(id, "reftable");
        });
      },
      [&] { set("a", World::At(1)); },
      [&] { migrate(RefFormat::kReftable); },
      [&] {
        Do([&](txn::Transaction& txn) {
          return txn.ForkRepository(id, Path("fork"), {.network = false}).status();
        });
      },
      [&] { ASSERT_OK(world_.store().Materialize()); },
      [&] { set("b", World::At(2)); },
      [&] { ASSERT_OK(world_.store().Checkpoint()); },
      [&] { set("a", refs::RefValue::Absent()); },
      [&] { migrate(RefFormat::kFiles); },
      // The checkpoint removes its payload, so the directory has the only copy.
      [&] {
        Do([&](txn::Transaction& txn) {
          return txn.PutFile(id, "reftable/large", {std::string(66'000, 'x'), 0644});
        });
      },
      [&] { ASSERT_OK(world_.store().Checkpoint()); },
      [&] { set("c", World::At(3)); },
  };
  const auto picture = [](World& world) {
    std::string text = Visible(world);
    const auto listed = world.store().ListRepositories("", "", 10);
    for (const txn::RepositoryInfo& info : listed.value()) {
      absl::StrAppend(&text, RefFormatName(world.Begin()->ReadRefFormat(info.id).value()), " ",
                      world.Begin()->ReadFile(info.id, "config").value().content);
    }
    return text;
  };
  std::string before = picture(world_);
  for (size_t step = 0; step < steps.size(); ++step) {
    CrashSweep sweep(&world_.fs());
    if (is_long) {
      sweep.Record(steps[step]);
    } else {
      std::mutex mutex;
      world_.fs().SetMutationHook(
          [&](int64_t index, absl::string_view op, const storage::StorePath& path) {
            if (index % 16 != 0) return;
            const std::lock_guard lock(mutex);
            sweep.images().push_back(
                {world_.fs().CrashClone({CrashSurvival::kRandom, static_cast<uint64_t>(index), 0}),
                 absl::StrCat(op, " ", path.text())});
          });
      steps[step]();
      world_.fs().SetMutationHook({});
    }
    for (const CrashSurvival survival : {CrashSurvival::kNothing, CrashSurvival::kEverything}) {
      sweep.images().push_back({world_.fs().CrashClone({survival, 0, 0}), "the next step", true});
    }
    const std::string after = picture(world_);
    for (CrashSweep::Image& image : sweep.images()) {
      SCOPED_TRACE(absl::StrCat("step ", step, ", crash before ", image.when));
      World rebuilt(7);
      rebuilt.owned_fs() = std::move(image.fs);
      ASSERT_OK(LoseMetaAndRebuild(rebuilt));
      const std::string seen = picture(rebuilt);
      if (image.is_acknowledged || seen != before) {
        ASSERT_EQ(seen, after);
      }
      ASSERT_THAT(rebuilt.store().Reconcile({}).value().found, ::testing::IsEmpty());
    }
    before = after;
  }
}

TEST_F(ReftableTransferTest, RebuildReconcilesConfigWithAMigrationThatWasSetAside) {
  const auto check = [](RefFormat from, RefFormat to, const char* stuck, bool edits_config) {
    SCOPED_TRACE(absl::StrCat("to ", RefFormatName(to), ", ", stuck, ", edit: ", edits_config));
    World world;
    ASSERT_OK(world.Open(SmallOptions()));
    const RepositoryId id = world.Create("a");
    const auto migrate = [&](RefFormat format) {
      const auto body = [&](txn::Transaction& txn) { return txn.SetRefFormat(id, format); };
      return world.store().Run({}, body).status;
    };
    ASSERT_OK(migrate(from));
    ASSERT_OK(world.Set(id, Branch("old"), World::At(9)).status);
    ASSERT_OK(world.store().Close());
    const storage::StorePath directory = txn::layout::RepositoryDirectory(id);
    FaultFileSystem faulty(&world.fs());
    faulty.AddRule({.operation = FileOperation::kRename,
                    .path_prefix = directory.text(),
                    .path_suffix = stuck,
                    .status = absl::PermissionDeniedError("stuck"),
                    .is_sticky = true});
    ASSERT_OK(world.OpenOn(&faulty, SmallOptions()));
    EXPECT_OK(migrate(to));
    // From here on only meta/ has the migration.
    EXPECT_OK(world.store().Close());
    ASSERT_OK(world.OpenOn(&faulty, SmallOptions()));
    const auto edit = [&](txn::Transaction& txn) -> absl::Status {
      REPOTXN_ASSIGN_OR_RETURN(txn::FileValue config, txn.ReadFile(id, "config"));
      config.content += "[x]\n\ty = z\n";
      return txn.PutFile(id, "config", std::move(config));
    };
    if (edits_config) {
      EXPECT_OK(world.store().Run({}, edit).status);
    }
    EXPECT_GT(faulty.fault_count(), 0);
    world.CrashAndKeep({CrashSurvival::kEverything, 0, 0});

    ASSERT_OK(LoseMetaAndRebuild(world));
    const RefFormat kept = edits_config || absl::EndsWith(stuck, "config") ? to : from;
    const std::string config = storage::ReadFile(world.fs(), directory / "config").value();
    EXPECT_EQ(objects::DeclaredRefFormat(config).value(), kept);
    EXPECT_EQ(absl::StrContains(config, "y = z"), edits_config);
    EXPECT_EQ(
        DirectoryRefsOf(world.fs(), directory),
        absl::StrCat(RefFormatName(kept), "\nHEAD ref: refs/heads/main\nrefs/heads/old c9\n"));
  };
  for (const bool edits_config : {false, true}) {
    check(RefFormat::kFiles, RefFormat::kReftable, "/tables.list", edits_config);
    check(RefFormat::kFiles, RefFormat::kReftable, "/config", edits_config);
    check(RefFormat::kReftable, RefFormat::kFiles, "/packed-refs", edits_config);
    check(RefFormat::kReftable, RefFormat::kFiles, "/config", edits_config);
  }
}

TEST_F(ReftableTransferTest, RebuildRaisesTheLevelForADirectoryThatWasCopiedIn) {
  const RepositoryId id = world_.Create("a");
  ASSERT_OK(world_.Reopen());
  world_.CrashAndKeep({CrashSurvival::kEverything, 0, 0});
  const storage::StorePath directory = txn::layout::RepositoryDirectory(id);
  TableSource source(&world_.fs(), "incoming/a.git");
  ASSERT_OK(storage::RemoveTree(world_.fs(), directory));
  ASSERT_OK(world_.fs().Rename(storage::StorePath::Literal("incoming/a.git"), directory));
  ASSERT_OK(LoseMetaAndRebuild(world_));
  EXPECT_EQ(world_.Refs(id), TableSource::kRefs);
  EXPECT_EQ(txn::ReadStoredLevel(world_.fs()).value(), 3u);
}

TEST_F(ReftableTransferTest, RebuildTakesTheObjectFormatFromTheLoggedConfig) {
  RepositoryId id;
  Do([&](txn::Transaction& txn) {
    id = txn.CreateRepository(Path("wide"), {.format = ObjectFormat::kSha256}).value();
    return absl::OkStatus();
  });
  ASSERT_OK(world_.Reopen());
  Do([&](txn::Transaction& txn) { return txn.SetRefFormat(id, RefFormat::kReftable); });
  ASSERT_OK(world_.store().Materialize());
  world_.CrashAndKeep({CrashSurvival::kEverything, 0, 0});
  ASSERT_OK(storage::WriteFile(world_.fs(), txn::layout::RepositoryDirectory(id) / "config", ""));
  ASSERT_OK(LoseMetaAndRebuild(world_));
  EXPECT_EQ(world_.Begin()->Describe(id)->format, ObjectFormat::kSha256);
  EXPECT_EQ(world_.Refs(id), "HEAD ref: refs/heads/main\n");
}

}  // namespace
}  // namespace repotxn::testing
