// Damage to a reftable repository is named, stays with it, and never leads to a prune.
#include <atomic>
#include <optional>
#include <thread>

#include "absl/strings/str_join.h"
#include "objects/config/ref_format_config.h"
#include "tests/runner/labels.h"
#include "tests/support/current_git.h"
#include "tests/support/prune_all.h"
#include "tests/txn/git_store.h"
#include "tests/txn/reftable_harm.h"
#include "tests/txn/replicas.h"
#include "txn/verify.h"

REPOTXN_LABEL("*.CompactionsAndMigrationsBesideAScrubAreNotDamage", kThreads);

namespace repotxn::testing {
namespace {

using ::testing::HasSubstr;

// One node in memory. The repository "r" has two tables.
class ReftableDamageTest : public ::testing::Test {
 protected:
  void SetUp() override {
    if (!git_.ok()) GTEST_SKIP() << CurrentGit::kMissing;
    ASSERT_OK(world_.Open());
    id_ = world_.Create("r");
    other_ = world_.Create("other");
    for (const RepositoryId& id : {id_, other_}) {
      ASSERT_OK(MigrateTo(store(), id, RefFormat::kReftable));
      ASSERT_OK(AddManyBranches(store(), id, World::At(0)));
      ASSERT_OK(store().Materialize());
      ASSERT_OK(world_.Set(id, Branch("main"), World::At(1)).status);
    }
    ASSERT_OK(store().Checkpoint());
    ASSERT_EQ(disk().Tables().size(), 2u);
  }
  txn::Store& store() { return world_.store(); }
  RepositoryOnDisk disk() { return {world_.fs(), id_}; }
  std::string Checked() { return absl::StrJoin(store().CheckFiles(id_).value(), "\n"); }

  // A list with a flipped name is reported together with the table that it seems to lack.
  void ExpectNamed(const std::string& file) {
    const std::string scrubbed = ScrubFindings(store());
    EXPECT_THAT(scrubbed, HasSubstr(absl::StrCat("r ", file, ": ")));
    EXPECT_THAT(scrubbed, ::testing::Not(HasSubstr("other ")));
    EXPECT_THAT(Checked(), HasSubstr(absl::StrCat(file, " ")));
    EXPECT_THAT(MigrateTo(store(), id_, RefFormat::kFiles), ::testing::Not(IsOk()));
  }
  void ExpectSound() {
    EXPECT_EQ(ScrubFindings(store()), "");
    EXPECT_EQ(Checked(), "");
  }

  const CurrentGit git_;
  World world_;
  RepositoryId id_, other_;
};

TEST_F(ReftableDamageTest, NamesEachDamagedFile) {
  const auto files = disk().Files();
  ASSERT_EQ(files.size(), 6u);
  int trial = 0;
  for (const auto& [name, content] : files) {
    for (const Injury injury : kAllInjuries) {
      SCOPED_TRACE(absl::StrCat(name, " ", static_cast<int>(injury)));
      EXPECT_EQ(world_.Read(id_, Branch("main")), World::At(1));
      disk().Injure(name, injury);
      ExpectNamed(name);  // with the refs in memory
      ASSERT_OK(world_.Reopen());
      ExpectNamed(name);
      ASSERT_OK(world_.Set(other_, Branch("main"), World::At(++trial % 10)).status);
      EXPECT_THAT(store().CheckFiles(id_, /*accept=*/true), StatusIs(absl::StatusCode::kDataLoss));
      disk().Write(name, content);
      ExpectSound();
    }
  }
}

TEST_F(ReftableDamageTest, FindsEveryFlippedByteOfATable) {
  const std::string table = disk().Tables().back();
  const std::string content = disk().Read(table);
  for (size_t at = 0; at < content.size(); ++at) {
    std::string flipped = content;
    flipped[at] ^= 0x10;
    disk().Write(table, flipped);
    ASSERT_THAT(Checked(), ::testing::StartsWith(table + " is damaged")) << at;
  }
}

TEST_F(ReftableDamageTest, AShortenedListStaysNamedUntilItIsAccepted) {
  const std::string lost = disk().Read(disk().Tables().back());
  disk().DropLastListedTable();
  ASSERT_OK(world_.Reopen());
  ExpectNamed(kTableListFile);
  EXPECT_THAT(world_.Set(id_, Branch("next"), World::At(2)).status,
              StatusIs(absl::StatusCode::kDataLoss));
  ExpectNamed(kTableListFile);
  ASSERT_OK(store().CheckFiles(id_, /*accept=*/true));
  ASSERT_OK(world_.Set(id_, Branch("next"), World::At(2)).status);
  ExpectSound();
  ASSERT_OK_AND_ASSIGN(const auto kept, world_.fs().List(txn::layout::LostFound()));
  ASSERT_EQ(kept.size(), 1u);
  EXPECT_EQ(storage::ReadFile(world_.fs(), txn::layout::LostFound() / kept[0].name).value(), lost);
}

TEST_F(ReftableDamageTest, WithoutBothStubsTheRepositoryDoesNotLookEmpty) {
  const auto files = disk().Files();
  for (const char* stub : {"HEAD", "refs/heads"}) disk().Remove(stub);
  ASSERT_OK(world_.Reopen());
  EXPECT_THAT(world_.Begin()->ListRefs(id_, ""), StatusIs(absl::StatusCode::kDataLoss));
  EXPECT_FALSE(world_.Set(id_, Branch("main"), World::At(2)).committed());
  EXPECT_THAT(ScrubFindings(store()), HasSubstr("r HEAD: file is missing"));
  EXPECT_THAT(Checked(), HasSubstr("HEAD is missing"));
  for (const char* stub : {"HEAD", "refs/heads"}) disk().Write(stub, files.at(stub));
  ExpectSound();
  EXPECT_EQ(world_.Read(id_, Branch("main")), World::At(1));
}

TEST_F(ReftableDamageTest, AnOperatorCanGiveUpADamagedTable) {
  disk().Injure(disk().Tables().back(), Injury::kFlip);
  ASSERT_OK(world_.Reopen());
  EXPECT_THAT(world_.Begin()->ListRefs(id_, ""), StatusIs(absl::StatusCode::kDataLoss));
  disk().DropLastListedTable();
  ASSERT_OK(store().CheckFiles(id_, /*accept=*/true));
  EXPECT_EQ(world_.Read(id_, Branch("many/0")), World::At(0));
  ASSERT_OK(world_.Set(id_, Branch("main"), World::At(1)).status);
  ExpectSound();
}

TEST_F(ReftableDamageTest, NamesAConfigThatDeclaresTheOtherFormat) {
  for (const RefFormat declared : {RefFormat::kFiles, RefFormat::kReftable}) {
    const std::string config = disk().Read("config");
    disk().Write("config", objects::ConfigWithRefFormat(config, declared).value());
    EXPECT_THAT(ScrubFindings(store()), HasSubstr("r config: file declares the ref format"));
    EXPECT_THAT(Checked(), ::testing::StartsWith("config declares the ref format"));
    disk().Write("config", config);
    ExpectSound();
    ASSERT_OK(MigrateTo(store(), id_, declared));
    ExpectSound();
  }
}

TEST_F(ReftableDamageTest, NamesTheTableOfARefToAMissingObject) {
  const std::vector<std::string> tables = disk().Tables();
  for (const int n : {1, 0}) {
    disk().Remove(absl::StrCat("objects/", MakeCommit(n).oid.ToHex().insert(2, "/")));
    EXPECT_THAT(
        ScrubFindings(store()),
        HasSubstr(absl::StrCat(tables[static_cast<size_t>(n)],
                               n == 1 ? ": refs/heads/main" : ": refs/heads/many/0",
                               " refers to the missing object ", MakeCommit(n).oid.ToHex())));
    world_.PutObject(id_, MakeCommit(n));
  }
}

TEST_F(ReftableDamageTest, UnlistedTablesAndHiddenValuesAreNotDamage) {
  disk().Write("reftable/0x000000000009-0x000000000009-0123456789abcdef.ref", "torn");
  disk().Write("reftable/0x000000000009-0x000000000009-01234567.ref", "torn");
  ExpectSound();
  ASSERT_OK(world_.Set(id_, Branch("many/0"), World::At(7)).status);
  ASSERT_OK(store().Materialize());
  ExpectSound();
  ASSERT_OK(world_.Set(id_, Branch("many/0"), World::At(8)).status);
  ASSERT_OK(store().Materialize());
  disk().Remove(absl::StrCat("objects/", MakeCommit(7).oid.ToHex().insert(2, "/")));
  ExpectSound();
}

TEST_F(ReftableDamageTest, AConversionThatFailsHalfWayIsNotDamage) {
  world_.Drop();
  FaultFileSystem faulty(&world_.fs());
  ASSERT_OK(world_.OpenOn(&faulty));
  for (const RefFormat format : {RefFormat::kFiles, RefFormat::kReftable}) {
    ASSERT_OK(MigrateTo(store(), id_, format));
    faulty.AddRule({.operation = FileOperation::kRename,
                    .path_suffix = "/config",
                    .status = absl::UnavailableError("rename"),
                    .is_sticky = true});
    EXPECT_FALSE(store().Materialize().ok());
    EXPECT_EQ(ScrubFindings(store()), "");
    faulty.ClearRules();
    ExpectSound();
  }
  world_.Drop();
}

TEST_F(ReftableDamageTest, CompactionsAndMigrationsBesideAScrubAreNotDamage) {
  std::atomic<bool> is_done = false;
  std::thread writer([&] {
    for (int i = 0; i < 120; ++i) {
      if (i % 15 == 0) {
        EXPECT_OK(MigrateTo(store(), id_, i % 2 == 0 ? RefFormat::kFiles : RefFormat::kReftable));
      }
      EXPECT_OK(world_.Set(id_, Branch(absl::StrCat("b", i % 7)), World::At(i % 10)).status);
      EXPECT_OK(store().Materialize());
    }
    is_done = true;
  });
  while (!is_done) {
    EXPECT_EQ(ScrubFindings(store()), "");
    EXPECT_OK(store().PlanHousekeeping(Path("r")));
  }
  writer.join();
  ExpectSound();
}

TEST_F(ReftableDamageTest, TheStubIsNoLooseRefAndGetsNoNeighbours) {
  ASSERT_OK(store().Close());
  world_.Drop();
  // A store without this directory is taken for a copy that has lost its empty ones.
  ASSERT_OK(storage::RemoveTree(world_.fs(), txn::layout::PendingDelete()));
  ASSERT_OK(storage::RemoveTree(world_.fs(), txn::layout::Staging()));
  disk().Remove("objects/pack");
  ASSERT_OK(world_.Open());
  EXPECT_EQ(store().PlanHousekeeping(Path("r"))->sizes.loose_refs, 0);
  const storage::StorePath directory = txn::layout::RepositoryDirectory(id_);
  EXPECT_OK(world_.fs().Stat(directory / "objects/pack"));
  EXPECT_EQ(world_.fs().List(directory / "refs")->size(), 1u);
}

// On a real disk, with Git. "pool" uses files and lends to "fork", which uses reftable. Only the
// fork's newest table refers to the second commit, and nothing refers to the third.
class ReftableUpkeepTest : public ::testing::Test {
 protected:
  void SetUp() override {
    if (!git_->ok()) GTEST_SKIP() << CurrentGit::kMissing;
    site_.git().Run(
        "git init -q -b main work; cd work\n"
        "for i in 1 2 3; do echo $i >f; git add f; git commit -qm $i; done");
    fs_ = storage::OpenPosixFileSystem(root()).value();
    pool_ = site_.Create("pool");
    ASSERT_OK(site_.Push("work", "main", "pool", "refs/heads/main"));
    ASSERT_OK(site_.Do([&](txn::Transaction& txn) -> absl::Status {
      REPOTXN_ASSIGN_OR_RETURN(
          fork_, txn.ForkRepository(pool_, Path("fork"),
                                    {.ref_format = RefFormat::kReftable, .network = false}));
      return absl::OkStatus();
    }));
    const refs::RefValue first =
        refs::RefValue::Object(site_.git().Oid("git -C work rev-parse main~2"));
    second_ = site_.git().Oid("git -C work rev-parse main~1");
    ASSERT_OK(AddManyBranches(store(), fork_, first));
    for (const RepositoryId& id : {pool_, fork_}) Set(id, first);
    ASSERT_OK(store().Materialize());
    Set(fork_, refs::RefValue::Object(second_));
    ASSERT_OK(store().Checkpoint());
  }
  txn::Store& store() { return site_.store(); }
  std::string root() { return site_.git().path() + "/store"; }
  RepositoryOnDisk fork() { return {*fs_, fork_}; }
  void Set(const RepositoryId& id, const refs::RefValue& value) {
    ASSERT_OK(site_.Do([&](txn::Transaction& txn) {
      return txn.UpdateRef(id, {.name = Branch("main"), .value = value});
    }));
  }
  absl::StatusOr<int64_t> Prune(const RepositoryId& id) {
    int64_t removed = 0;
    REPOTXN_RETURN_IF_ERROR(site_.Do([&](txn::Transaction& txn) -> absl::Status {
      REPOTXN_ASSIGN_OR_RETURN(const auto repack, txn.RepackObjects(id, PruneAll()));
      removed = repack.removed;
      return absl::OkStatus();
    }));
    return removed;
  }
  void RunAllTasks() {
    for (const char* path : {"pool", "fork"}) {
      ASSERT_OK_AND_ASSIGN(
          const auto results,
          store().RunHousekeeping(Path(path), {.all = true, .grace = absl::ZeroDuration()}));
      for (const txn::TaskResult& result : results) EXPECT_OK(result.status) << path;
      EXPECT_THAT(store().PlanHousekeeping(Path(path))->needs, ::testing::IsEmpty());
    }
  }
  static std::string Lines(const absl::StatusOr<txn::VerifyReport>& report) {
    if (!report.ok()) return report.status().ToString();
    std::string lines;
    for (const txn::VerifyFinding& finding : report->findings) {
      absl::StrAppend(&lines, finding.subject, ": ", finding.text, "\n");
    }
    return lines;
  }

  std::optional<CurrentGit> git_{std::in_place};
  GitStore site_;
  std::unique_ptr<storage::FileSystem> fs_;
  RepositoryId pool_, fork_;
  ObjectId second_;
};

TEST_F(ReftableUpkeepTest, NothingIsPrunedWhileABorrowerIsDamaged) {
  const auto files = fork().Files();
  const std::string newest = fork().Tables().back();
  const std::vector<std::function<void()>> injuries = {
      [&] { fork().DropLastListedTable(); }, [&] { fork().Injure(newest, Injury::kFlip); },
      [&] { fork().Injure(kTableListFile, Injury::kEmpty); },
      [&] {
        fork().Remove("HEAD");
        fork().Remove("refs/heads");
      }};
  for (size_t i = 0; i < injuries.size(); ++i) {
    SCOPED_TRACE(i);
    ASSERT_OK((*store().Begin({}))->ListRefs(fork_, ""));
    injuries[i]();
    EXPECT_THAT(Prune(pool_), StatusIs(absl::StatusCode::kDataLoss));
    site_.Close();
    site_.Open();
    EXPECT_THAT(Prune(pool_), StatusIs(absl::StatusCode::kDataLoss));
    site_.Close();
    for (const auto& [name, content] : files) fork().Write(name, content);
    site_.Open();
  }
  EXPECT_EQ(Prune(pool_).value_or(-1), 3);
  EXPECT_EQ(Lines(store().Verify({})), "");
}

TEST_F(ReftableUpkeepTest, NothingIsPrunedWhileTheRepositoryIsDamaged) {
  ASSERT_OK(site_.Do(
      [&](txn::Transaction& txn) { return txn.SetRefFormat(pool_, RefFormat::kReftable); }));
  ASSERT_OK(MigrateTo(store(), fork_, RefFormat::kFiles));
  ASSERT_OK(store().Materialize());
  const RepositoryOnDisk pool(*fs_, pool_);
  const std::string table = pool.Tables().front();
  const std::string content = pool.Read(table);
  pool.Injure(table, Injury::kTruncate);
  EXPECT_THAT(Prune(pool_).status().message(), HasSubstr(table));
  pool.Write(table, content);
  EXPECT_EQ(ScrubFindings(store()), "");
  RunAllTasks();
  EXPECT_TRUE(pool.Read("objects/pack/multi-pack-index").starts_with("MIDX"));
  site_.Close();
  EXPECT_EQ(Lines(txn::VerifyStore(root())), "");
}

TEST_F(ReftableUpkeepTest, HousekeepingNeedsNoCurrentGit) {
  git_.reset();
  RunAllTasks();
  EXPECT_TRUE(*(*store().Begin({}))->ObjectExists(fork_, second_));
  EXPECT_EQ(ScrubFindings(store()), "");
  git_.emplace();
  EXPECT_EQ(Lines(store().Verify({})), "");
}

TEST_F(ReftableUpkeepTest, VerifyNamesTheFileOnceInAnOpenAndAClosedStore) {
  const auto files = fork().Files();
  for (const std::string& name :
       {fork().Tables().front(), std::string("refs/heads"), std::string("config")}) {
    fork().Injure(name, name == "config" ? Injury::kDelete : Injury::kFlip);
    const std::string open = Lines(store().Verify({.repository = Path("fork")}));
    EXPECT_THAT(open, ::testing::StartsWith(absl::StrCat("fork: ", name, " is ")));
    EXPECT_EQ(std::count(open.begin(), open.end(), '\n'), 1) << open;
    site_.Close();
    EXPECT_EQ(Lines(txn::VerifyStore(root())), open);
    fork().Write(name, files.at(name));
    site_.Open();
  }
}

TEST_F(ReftableUpkeepTest, AnOperatorCanStartAgainWithAnEmptyStack) {
  site_.Close();
  site_.git().Run(absl::StrCat(git_->program(),
                               " init -q --bare -b main --ref-format=reftable empty.git\n", "mv ",
                               GitStore::Directory(fork_), "/reftable damaged\n",
                               "mv empty.git/reftable ", GitStore::Directory(fork_)));
  EXPECT_THAT(Lines(txn::VerifyStore(root())), HasSubstr("tables.list differs"));
  const txn::VerifyOptions accept{.repository = Path("fork"), .accept_files = true};
  EXPECT_EQ(Lines(txn::VerifyStore(root(), accept)), "");
  site_.Open();
  Set(fork_, refs::RefValue::Object(second_));
  EXPECT_EQ(Lines(store().Verify({})), "");
}

}  // namespace
}  // namespace repotxn::testing
