// What is searched for deltas, and when. The packs here have no deltas, so a search shows in their
// size.
#include "txn/staging/delta_records.h"

#include <algorithm>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "tests/txn/git_store.h"
#include "txn/export.h"
#include "txn/staging/active_transaction.h"

namespace repotxn::txn {
namespace {

class DeltaRecordsTest : public ::testing::Test {
 protected:
  DeltaRecordsTest() : id_(world_.Create("r")) {
    world_.git().Run(R"sh(git init -q -b main work && cd work && git config pack.window 0
        for n in $(seq 44); do
          printf 'commit refs/heads/main\ncommitter A <a@example.org> %d +0000\ndata 0\n' $n
          printf 'M 644 inline file\ndata <<END\n'; seq $n 3000; echo END
        done | git -c fastimport.unpackLimit=1000 fast-import --quiet)sh");
  }

  // Pushes the commits after main~`from` up to main~`to`; all of them if `from` is zero.
  void Push(int from, int to) {
    ASSERT_OK(world_.Push("work", absl::StrCat("main~", to), "r", "refs/heads/main",
                          from == 0 ? "" : absl::StrCat("^main~", from)));
  }
  RepositoryId Fork(const RepositoryId& source, const std::string& path) {
    const auto transaction = world_.store().Begin({}).value();
    const auto fork = transaction->ForkRepository(source, repotxn::testing::GitStore::Path(path),
                                                  {.network = false});
    EXPECT_OK(transaction->Commit().status);
    return fork.value();
  }
  // Returns whether the task has committed anything.
  bool Run(HousekeepingTask task, HousekeepingRun run = {}) {
    if (!run.all) run.tasks = {task};
    const auto results =
        world_.store().RunHousekeeping(repotxn::testing::GitStore::Path("r"), run).value();
    const TaskResult& result = results.at(run.all ? static_cast<size_t>(task) : 0);
    EXPECT_OK(result.status);
    return result.did_work;
  }
  std::vector<PackDeltas> Packs(const RepositoryId& id) {
    return ListPackDeltas(*world_.store().Begin({}).value(), id).value();
  }
  PackDeltas OnlyPack() {
    const std::vector<PackDeltas> packs = Packs(id_);
    EXPECT_EQ(packs.size(), 1U);
    return packs.at(0);
  }
  // Returns how many packs had a record.
  size_t LoseRecords() {
    const auto transaction = world_.store().Begin({}).value();
    ActiveTransaction& active = ActiveTransaction::Of(*transaction);
    StagedRepository& repository = *active.Touch(id_).value();
    EXPECT_OK(StageRemovalOfOrigins(active.committed(), transaction->snapshot_lsn(), &repository));
    EXPECT_OK(transaction->Commit().status);
    return static_cast<size_t>(std::ranges::count_if(repository.operations, [](const auto& each) {
      return std::get<wal::DeleteKey>(each).key.contains("/pack-");
    }));
  }

  static constexpr HousekeepingTask kRepack = HousekeepingTask::kRepack;
  static constexpr HousekeepingTask kMerge = HousekeepingTask::kMergePacks;
  repotxn::testing::GitStore world_;
  const RepositoryId id_;
};

TEST_F(DeltaRecordsTest, ALargePushIsTrustedUntilAnOperatorOrdersASearch) {
  Push(0, 0);
  const PackDeltas pushed = OnlyPack();
  EXPECT_EQ(pushed.origin, PackOrigin::kSearched);
  EXPECT_EQ(pushed.objects, 132);
  EXPECT_FALSE(Run(kRepack, {.all = true}));
  EXPECT_TRUE(Run(kRepack, {.all = true, .aggressive = true}));
  EXPECT_LT(OnlyPack().bytes, pushed.bytes / 5);
}

TEST_F(DeltaRecordsTest, AMergedPackIsSearchedOnceByARoutineRepack) {
  Push(0, 22);
  EXPECT_EQ(OnlyPack().origin, PackOrigin::kSmall);
  Push(22, 0);
  EXPECT_TRUE(Run(kMerge));
  const PackDeltas merged = OnlyPack();
  EXPECT_EQ(merged.origin, PackOrigin::kJoined);
  EXPECT_TRUE(Run(kRepack));
  EXPECT_LT(OnlyPack().bytes, merged.bytes / 5);
  world_.Close();
  world_.Open();
  EXPECT_EQ(OnlyPack().origin, PackOrigin::kSearched);
  EXPECT_FALSE(Run(kRepack, {.all = true}));
  EXPECT_EQ(LoseRecords(), 1U);
}

TEST_F(DeltaRecordsTest, AMergeSearchesWhatWouldBloatTheClonesOfASearchedHistory) {
  Push(0, 0);
  const int64_t searched = OnlyPack().bytes;
  const auto push_version = [this](int version) {
    world_.git().Run(absl::StrCat("cd work && git reset -q --hard && seq ", version,
                                  " 140000 >large && git add large && git commit -qm large"));
    Push(1, 0);
  };
  const auto merge = [&] {
    EXPECT_TRUE(Run(kMerge));
    return Packs(id_).at(0).bytes + Packs(id_).at(1).bytes - searched;
  };
  for (const int version : {1, 2}) push_version(version);
  const int64_t of_two = merge();
  for (const int version : {3, 4}) push_version(version);
  EXPECT_LT(merge(), of_two);
}

TEST_F(DeltaRecordsTest, AMergeKeepsSearchedPacksApartAndRemembersTheirSearch) {
  world_.git().Run(R"sh(for n in $(seq 1200); do
        printf 'commit refs/heads/main\ncommitter A <a@example.org> %d +0000\ndata 0\n' $n
        [ $n != 1 ] || echo 'from main^0'
      done | git -C work fast-import --quiet)sh");
  Push(0, 1200);
  for (int from = 1200; from > 100; from -= 100) Push(from, from - 100);
  for (const int from : {100, 99}) Push(from, from - 1);
  const auto count = [&](PackOrigin origin) {
    return std::ranges::count(Packs(id_), origin, &PackDeltas::origin);
  };
  EXPECT_TRUE(Run(kMerge));
  EXPECT_EQ(count(PackOrigin::kSearched), 9);
  EXPECT_EQ(count(PackOrigin::kSmall), 2);
  EXPECT_TRUE(Run(kMerge));
  EXPECT_EQ(count(PackOrigin::kSearched), 9);
  EXPECT_EQ(count(PackOrigin::kJoined), 1);
}

TEST_F(DeltaRecordsTest, ALargeMergeSearchesInPlaceOfTheRepack) {
  StoreOptions options = repotxn::testing::GitStore::Options();
  options.small_pack_bytes_max = 0;
  world_.Close();
  world_.Open(options);
  world_.git().Run(R"sh(cd work && git config core.compression 0 && git update-ref -d HEAD
      for n in 1 2 3 4; do seq $n 200000 >large && git add large && git commit -qm $n; done)sh");
  Push(0, 2);
  const int64_t of_two = OnlyPack().bytes;
  Push(2, 0);
  EXPECT_TRUE(Run(kMerge));
  EXPECT_LT(OnlyPack().bytes, of_two / 4);
  EXPECT_EQ(OnlyPack().origin, PackOrigin::kSearched);
  EXPECT_FALSE(Run(kRepack));
}

TEST_F(DeltaRecordsTest, AnExportSearchesAMergedPackAndTrustsTheOthers) {
  const auto exported_bytes = [&](const std::string& name) {
    EXPECT_OK(ExportRepository(world_.store(), repotxn::testing::GitStore::Path("r"),
                               world_.git().path() + "/" + name, {}));
    return std::stoll(world_.git().Run("cat " + name + "/objects/pack/*.pack | wc -c"));
  };
  Push(0, 10);
  const int64_t trusted = OnlyPack().bytes;
  Push(10, 5);
  Push(5, 0);
  EXPECT_TRUE(Run(kMerge));
  EXPECT_THAT(exported_bytes("copy"),
              ::testing::AllOf(::testing::Gt(trusted / 2), ::testing::Lt(trusted * 11 / 10)));
}

TEST_F(DeltaRecordsTest, AnUnlinkedForkSearchesWhatItsSourceHadNot) {
  Push(0, 22);
  Push(22, 0);
  EXPECT_TRUE(Run(kMerge));
  const RepositoryId fork = Fork(id_, "fork");
  ASSERT_OK(world_.Do([&](Transaction& txn) { return txn.UnlinkAlternate(fork, id_); }));
  EXPECT_EQ(Packs(fork).at(0).origin, PackOrigin::kJoined);
}

TEST_F(DeltaRecordsTest, ARepackObeysTheThresholdForBigFiles) {
  Push(0, 0);
  const int64_t whole = OnlyPack().bytes;
  ASSERT_OK(world_.Do([&](Transaction& txn) {
    return txn.PutFile(
        id_, "config",
        {.content = txn.ReadFile(id_, "config")->content + "[core]\nbigFileThreshold = 4k\n"});
  }));
  Run(kRepack, {.all = true, .aggressive = true});
  EXPECT_GT(OnlyPack().bytes, whole * 9 / 10);
}

// Git applies `-delta` only to a file whose whole path it is told, so no delta means that the
// versions which a fork names had their paths too.
TEST_F(DeltaRecordsTest, ARepackKnowsThePathsOfFilesThatAForkNames) {
  const RepositoryId middle = Fork(id_, "middle");
  const std::string folder(40, 'd');
  world_.git().Run("d=" + folder + R"sh(; cd work && git checkout -q --orphan deep && mkdir $d
      for n in 1 2 3; do
        seq $n 3000 >$d/file && git add $d && git commit -qm $n
        echo >$d/note && git add $d && git commit -qm note && git tag note$n
        git reset -q --hard HEAD^
      done)sh");
  for (const auto& each : {std::pair(middle, "middle"), std::pair(id_, "r")}) {
    const std::string path = each.second;
    ASSERT_OK(world_.Push("work", "deep", path, "refs/heads/main"));
    const int64_t whole = Packs(each.first).at(0).bytes;
    Fork(each.first, path + "-fork");
    for (const std::string tag : {"note1", "note2", "note3"})
      ASSERT_OK(world_.Push("work", tag, path + "-fork", "refs/tags/" + tag, "^deep"));
    const auto repacked_bytes = [&](const std::string& attributes) {
      EXPECT_OK(world_.Do([&](Transaction& txn) {
        return txn.PutFile(each.first, "info/attributes", {.content = attributes});
      }));
      EXPECT_OK(world_.Do([&](Transaction& txn) {
        return txn.RepackObjects(each.first, {.aggressive = true}).status();
      }));
      return Packs(each.first).at(0).bytes;
    };
    EXPECT_GT(repacked_bytes("/" + folder + "/file -delta\n"), whole * 9 / 10) << path;
    EXPECT_LT(repacked_bytes("other -delta\n"), whole / 2) << path;
  }
}

TEST_F(DeltaRecordsTest, APackWithoutARecordIsSearchedByTheNextFullRepackOnly) {
  Push(0, 1);
  LoseRecords();
  const int64_t bytes = OnlyPack().bytes;
  Push(1, 0);
  EXPECT_TRUE(Run(kRepack));
  EXPECT_EQ(OnlyPack().origin, PackOrigin::kUnknown);
  EXPECT_GT(OnlyPack().bytes, bytes / 2);
  EXPECT_TRUE(Run(kRepack, {.all = true}));
  EXPECT_LT(OnlyPack().bytes, bytes / 5);

  // A search that gains nothing keeps the pack, and is not repeated either.
  const std::string name = OnlyPack().name;
  LoseRecords();
  EXPECT_TRUE(Run(kRepack, {.all = true}));
  EXPECT_EQ(OnlyPack().name, name);
  EXPECT_FALSE(Run(kRepack, {.all = true}));
}

TEST_F(DeltaRecordsTest, ARecordFollowsItsPackIntoThePoolOfANetwork) {
  Push(0, 0);
  RepositoryId pool;
  ASSERT_OK(world_.Do([&](Transaction& txn) -> absl::Status {
    REPOTXN_ASSIGN_OR_RETURN(pool, txn.JoinNetwork(id_));
    return absl::OkStatus();
  }));
  EXPECT_EQ(Packs(pool).at(0).origin, PackOrigin::kSearched);
  EXPECT_EQ(LoseRecords(), 0U);
}

TEST_F(DeltaRecordsTest, AHostNeitherSeesRecordsNorConflictsWithThem) {
  const KeySpace keys = KeySpace::OfRepository(id_);
  const auto scan = world_.store().Begin({}).value();
  EXPECT_EQ(scan->ScanKeys(keys, "", "", 9)->size(), 0U);
  ASSERT_OK(scan->PutKey(keys, "\xff\xff\xff", "last"));
  Push(0, 0);
  EXPECT_OK(scan->Commit().status);
  EXPECT_THAT(world_.store().Begin({}).value()->ScanKeys(keys, "", "", 1).value(),
              ::testing::ElementsAre(::testing::Pair("\xff\xff\xff", "last")));
}

}  // namespace
}  // namespace repotxn::txn
