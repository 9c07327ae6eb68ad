#include <algorithm>
#include <filesystem>
#include <memory>

#include "tests/txn/git_store.h"
#include "tests/txn/world.h"
#include "txn/packs/store_packs.h"
#include "txn/state/inventory_table.h"
#include "txn/state/repository_table.h"

namespace repotxn::testing {
namespace {

using txn::Transaction;

// A store with thousands of repositories keeps in memory those that are used. The others are read again when somebody asks, and
// nobody can tell the difference.
class UnusedRepositoriesTest : public ::testing::Test {
 protected:
  void SetUp() override {
    txn::StoreOptions options = World::Options();
    options.unused_repositories_kept = absl::Seconds(30);
    ASSERT_THAT(world_.Open(options), IsOk());
    for (int n = 0; n < 3; ++n) {
      ids_[n] = world_.Create(absl::StrCat("r", n));
      ASSERT_TRUE(world_.Set(ids_[n], Branch("main"), World::At(n)).committed());
    }
  }
  // The first period ends their use, the second them.
  void PassTwoPeriods() {
    for (int n = 0; n < 2; ++n) {
      world_.clock().Advance(absl::Seconds(30));
      ASSERT_THAT(world_.store().RunBackgroundWork(), IsOk());
    }
  }
  int64_t Open() { return world_.store().Metrics().repositories; }

  World world_;
  RepositoryId ids_[3];
};

TEST_F(UnusedRepositoriesTest, ClosesThemAndReadsThemAgainWhenSomebodyAsks) {
  EXPECT_EQ(Open(), 3);
  PassTwoPeriods();
  EXPECT_EQ(Open(), 0);

  EXPECT_EQ(world_.Refs(ids_[1]), "HEAD ref: refs/heads/main\nrefs/heads/main c1\n");
  EXPECT_EQ(Open(), 1);
  EXPECT_TRUE(world_.Set(ids_[2], Branch("main"), World::At(5)).committed());
  EXPECT_EQ(world_.Refs(ids_[2]), "HEAD ref: refs/heads/main\nrefs/heads/main c5\n");
  EXPECT_EQ(Open(), 2);
  ASSERT_THAT(world_.Reopen(), IsOk());
  EXPECT_EQ(world_.Refs(ids_[2]), "HEAD ref: refs/heads/main\nrefs/heads/main c5\n");
}

TEST_F(UnusedRepositoriesTest, KeepsWhatAnOpenTransactionStillSees) {
  auto reader = world_.Begin();
  auto writer = world_.Begin();
  ASSERT_THAT(writer->UpdateRef(ids_[0], {.name = Branch("main"), .expected = World::At(0), .value = World::At(8)}), IsOk());
  ASSERT_TRUE(world_.Set(ids_[0], Branch("main"), World::At(9)).committed());
  PassTwoPeriods();

  // The one with an older version stays; the conflict is found though the others' states are gone.
  EXPECT_EQ(Open(), 1);
  EXPECT_TRUE(reader->ReadRef(ids_[0], Branch("main"))->SameAs(World::At(0)));
  EXPECT_TRUE(reader->ReadRef(ids_[1], Branch("main"))->SameAs(World::At(1)));
  EXPECT_THAT(writer->Commit().status, StatusIs(absl::StatusCode::kAborted));
  reader.reset();
  writer.reset();
  PassTwoPeriods();
  EXPECT_EQ(Open(), 0);
  EXPECT_EQ(world_.Refs(ids_[0]), "HEAD ref: refs/heads/main\nrefs/heads/main c9\n");
}

TEST_F(UnusedRepositoriesTest, FindsTheConflictWithACommitToOneThatWasClosedSince) {
  auto late = world_.Begin();
  ASSERT_THAT(late->UpdateRef(ids_[0], {.name = Branch("new"), .expected = refs::RefValue::Absent(), .value = World::At(1)}),
              IsOk());
  ASSERT_TRUE(world_.Set(ids_[0], Branch("new"), World::At(2)).committed());
  PassTwoPeriods();
  EXPECT_THAT(late->Commit().status, StatusIs(absl::StatusCode::kAborted));
  EXPECT_EQ(world_.Refs(ids_[0]), "HEAD ref: refs/heads/main\nrefs/heads/main c0\nrefs/heads/new c2\n");
}

TEST_F(UnusedRepositoriesTest, ALongerTimeIsKeptTo) {
  txn::StoreOptions options = World::Options();
  options.unused_repositories_kept = absl::Seconds(140);
  world_.Drop();
  ASSERT_THAT(world_.Open(options), IsOk());
  world_.Refs(ids_[0]);
  PassTwoPeriods();
  world_.Refs(ids_[1]);
  PassTwoPeriods();
  EXPECT_EQ(Open(), 2);
  PassTwoPeriods();
  EXPECT_EQ(Open(), 1);
  PassTwoPeriods();
  EXPECT_EQ(Open(), 0);
}

TEST_F(UnusedRepositoriesTest, HousekeepingDoesNotWakeASuspendedOne) {
  txn::StoreOptions options = World::Options();
  options.unused_repositories_kept = absl::Seconds(140);
  world_.Drop();
  ASSERT_THAT(world_.Open(options), IsOk());
  world_.Refs(world_.Create("idle"));
  ASSERT_THAT(world_.store().Checkpoint(), IsOk());
  for (int n = 0; n < 2; ++n) PassTwoPeriods();
  ASSERT_EQ(Open(), 1);
  ASSERT_THAT(world_.store().PlanHousekeeping(*txn::RepositoryPath::Parse("idle")), IsOk());
  PassTwoPeriods();
  EXPECT_EQ(Open(), 0);
}

TEST_F(UnusedRepositoriesTest, OneWithoutAnInventoryIsClosedWhateverTheBudget) {
  txn::StoreOptions options = World::Options();
  options.unused_repositories_kept = absl::InfiniteDuration();
  world_.Drop();
  world_.KeepNoInventories();
  ASSERT_THAT(world_.Open(options), IsOk());
  world_.Refs(ids_[0]);
  world_.Refs(world_.Create("older"));
  PassTwoPeriods();
  EXPECT_EQ(Open(), 1);
}

TEST(SuspendedRepositoryTest, HoldsNoDescriptorAndNoticesALostPack) {
  GitStore site;
  const RepositoryId id = site.Create("r");
  site.git().Run("git init -q w && git -C w commit -q --allow-empty -m one");
  const ObjectId tip = site.git().Oid("git -C w rev-parse HEAD");
  ASSERT_THAT(site.Push("w", "HEAD", "r", "refs/heads/main"), IsOk());
  site.Close();
  ASSERT_OK_AND_ASSIGN(const auto fs, storage::OpenPosixFileSystem(site.git().path() + "/store"));
  ScriptedClock clock;
  txn::StoreOptions options = GitStore::Options();
  options.unused_repositories_kept = absl::InfiniteDuration();
  site.OpenOn(fs.get(), &clock, options);
  const auto exists = [&] { return site.store().Begin({}).value()->ObjectExists(id, tip); };
  const auto open_packs = [&] {
    return std::ranges::count_if(std::filesystem::directory_iterator("/proc/self/fd"), [&](const auto& descriptor) {
      std::error_code closed;
      return std::filesystem::read_symlink(descriptor, closed).string().contains(id.ToHex() + ".git/objects/pack/");
    });
  };
  const auto lie_idle = [&] {
    for (int n = 0; n < 2; ++n) {
      clock.Advance(absl::Seconds(30));
      EXPECT_THAT(site.store().RunBackgroundWork(), IsOk());
    }
  };

  for (int use = 0; use < 2; ++use) {
    EXPECT_THAT(exists(), IsOkAndHolds(true));
    EXPECT_GT(open_packs(), 0);
    lie_idle();
    EXPECT_EQ(open_packs(), 0);
    EXPECT_EQ(site.store().Metrics().repositories, 1);
  }
  site.git().Run(absl::StrCat("rm -f ", GitStore::Directory(id), "/objects/pack/*"));
  EXPECT_THAT(exists(), StatusIs(absl::StatusCode::kDataLoss));
  site.Drop();
}

TEST_F(UnusedRepositoriesTest, TheLeastRecentlyUsedGoBeyondTheBudget) {
  world_.Drop();
  ASSERT_OK_AND_ASSIGN(const auto metadata, storage::MetadataStore::Open(&world_.fs(), txn::layout::Metadata()));
  txn::InventoryTable inventories(metadata.get(), &world_.clock());
  ASSERT_THAT(inventories.Open(wal::Lsn::Zero(), {}), IsOk());
  txn::StorePacks packs{&world_.fs()};
  txn::RepositoryTable table(&world_.fs(), &packs, &inventories);
  const auto use = [&](int n) {
    const auto state = table.Get(ids_[n], {});
    EXPECT_THAT(state->CheckReadable(), IsOk());
    return state;
  };
  int64_t bytes_max = 0;
  for (int n = 0; n < 3; ++n) bytes_max = std::max(bytes_max, 2 * use(n)->Suspend().value());
  absl::Duration now;
  const auto round = [&] { table.CloseUnused(now += absl::Seconds(30), -absl::InfiniteDuration(), bytes_max); };

  for (const int n : {2, 0, 1}) {
    use(n);
    round();
  }
  EXPECT_EQ(table.open_count(), 3) << "one in use does not count";
  for (int n = 0; n < 3; ++n) round();
  EXPECT_TRUE(table.IsOpen(ids_[0]) && table.IsOpen(ids_[1]));
  EXPECT_FALSE(table.IsOpen(ids_[2]));
  use(2);
  round();
  round();
  EXPECT_TRUE(table.IsOpen(ids_[1]) && table.IsOpen(ids_[2]));
  EXPECT_FALSE(table.IsOpen(ids_[0]));
}

// What is known of its packs decides about merging and repacking, and is not on disk.
TEST(RepositoryTableTest, ClosesOnlyWhatNobodyHoldsAndForgetsNoFact) {
  MemoryFileSystem fs;
  txn::StorePacks packs{&fs};
  txn::RepositoryTable table(&fs, &packs);
  const RepositoryId id = *RepositoryId::FromHex("0123456789abcdef0123456789abcdef");
  EXPECT_EQ(table.Find(id), nullptr);
  auto held = table.Get(id, txn::RepositoryRow{.path = "a", .partition = 7, .format = ObjectFormat::kSha256});
  held->CountAddedPack();
  held->NotePacksCounted();
  held->NoteObjectsRemoved(wal::Lsn(5));
  held->Publish({}, wal::Lsn(6));

  // The caller's pointer keeps it open.
  const txn::RepositoryState* const first = held.get();
  table.CloseUnused();
  table.CloseUnused();
  EXPECT_EQ(table.All().size(), 1);
  held = table.Find(id);
  EXPECT_EQ(held.get(), first);
  held.reset();
  table.CloseUnused();
  EXPECT_EQ(table.All().size(), 1) << "asked for since the call before";
  table.CloseUnused();
  EXPECT_TRUE(table.All().empty());

  const auto again = table.Find(id);
  ASSERT_NE(again, nullptr);
  EXPECT_EQ(again->partition(), wal::PartitionId(7));
  EXPECT_EQ(again->format(), ObjectFormat::kSha256);
  EXPECT_EQ(again->packs_added(), 1);
  EXPECT_TRUE(again->were_packs_counted());
  EXPECT_EQ(again->objects_removed(), wal::Lsn(5));
  EXPECT_EQ(again->changed_lsn(), wal::Lsn(6));
  table.Remove(id);
  EXPECT_EQ(table.Find(id), nullptr);
}

}  // namespace
}  // namespace repotxn::testing
