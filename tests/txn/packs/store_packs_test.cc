// Entries alone decide which packs a repository has, in whatever order their files come and go.
#include "txn/packs/store_packs.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <atomic>
#include <map>
#include <memory>
#include <string>
#include <thread>
#include <vector>

#include "storage/base/check.h"
#include "tests/objects/pack_builder.h"
#include "tests/support/fault_file_system.h"
#include "tests/support/memory_file_system.h"
#include "tests/support/status_matchers.h"
#include "txn/format/catalogue.h"
#include "txn/format/layout.h"

namespace repotxn::txn {
namespace store_packs_test {
namespace {

using repotxn::testing::FileOperation;
using repotxn::testing::IsOkAndHolds;
using repotxn::testing::StatusIs;
using ::testing::ElementsAre;
using ::testing::IsEmpty;
using Arrival = StorePacks::Arrival;
using Names = std::vector<std::string>;
using wal::Lsn;

class StorePacksTest : public ::testing::Test {
 protected:
  StorePacksTest() {
    for (const RepositoryId& id : {id_, pool_})
      EXPECT_OK(storage::MakeDirectories(fs_, layout::RepositoryDirectory(id) / "objects/pack"));
  }

  static ObjectId Blob(const std::string& content) {
    return repotxn::testing::OidOf(objects::ObjectType::kBlob, content, ObjectFormat::kSha1);
  }
  static wal::AddPack Pack(const RepositoryId& id, const std::string& name) {
    wal::AddPack pack;
    pack.id = id;
    pack.name = name;
    return pack;
  }
  void Write(const RepositoryId& id, const std::string& name, const Names& blobs) {
    repotxn::testing::PackBuilder builder(ObjectFormat::kSha1);
    for (const std::string& blob : blobs) builder.Add(objects::ObjectType::kBlob, blob);
    ASSERT_OK(storage::WriteFile(fs_, layout::PackFile(id, name, ".pack"), builder.Pack()));
    // As in a store, a reader of an announced pack must never find half an index.
    const storage::StorePath temporary = layout::RepositoryDirectory(id) / "index.tmp";
    ASSERT_OK(storage::WriteFile(fs_, temporary, builder.Index()));
    ASSERT_OK(fs_.Rename(temporary, layout::PackFile(id, name, ".idx")));
  }
  // Announces and places a pack, and returns the entry that is still to be published.
  EntryEffects Place(uint64_t lsn, const RepositoryId& id, const std::string& name,
                     const Names& blobs) {
    EntryEffects effects;
    packs_.Announce(effects.packs.emplace_back(Pack(id, name)), Lsn(lsn), /*is_created=*/false);
    Write(id, name, blobs);
    return effects;
  }
  void Merge(uint64_t lsn, const std::string& old, const std::string& name, const Names& blobs) {
    EntryEffects effects = Place(lsn, id_, name, blobs);
    effects.removed_packs = {{id_, old}};
    effects.only_merges_packs = true;
    packs_.Publish(effects, Lsn(lsn));
  }
  void Prune(uint64_t lsn, const std::string& name) {
    EntryEffects effects;
    effects.removed_packs = {{id_, name}};
    effects.objects_removed = {id_};
    packs_.Publish(effects, Lsn(lsn));
  }
  void SetPools(uint64_t lsn, const std::vector<RepositoryId>& pools) {
    EntryEffects effects;
    effects.alternates = {{id_, pools}};
    effects.has_unlink = pools.empty();
    packs_.Publish(effects, Lsn(lsn));
  }
  // Returns how many went.
  size_t DeleteRemoved() {
    std::vector<PackRecord> removed = packs_.RemovedUpTo(Lsn::Max());
    EXPECT_OK(packs_.DeleteFiles(id_, &removed));
    for (const PackRecord& pack : removed) packs_.Forget(id_, pack.name());
    return removed.size();
  }
  Names Newest() { return packs_.Newest(id_).value()->Names(); }
  Names Readable(uint64_t at, uint64_t held_since) {
    return packs_.Readable(id_, Lsn(at), Lsn(held_since)).value()->Names();
  }
  std::shared_ptr<objects::ObjectLookup> Lookup() {
    return packs_.OpenLookup(id_, ObjectFormat::kSha1).value();
  }
  // Runs `action` once, in the middle of the next listing.
  void DuringListing(const std::function<void()>& action) {
    fs_.SetReadWatcher([this, action](FileOperation operation, const storage::StorePath& path) {
      if (operation == FileOperation::kList && path.Name() == "pack" && !has_interrupted_) {
        has_interrupted_ = true;
        action();
      }
    });
  }

  const RepositoryId id_ = *RepositoryId::FromHex(std::string(32, 'a'));
  const RepositoryId pool_ = *RepositoryId::FromHex(std::string(32, 'b'));
  repotxn::testing::MemoryFileSystem memory_;
  repotxn::testing::FaultFileSystem fs_{&memory_};
  PackKeeper keeper_{&fs_, nullptr, nullptr, 0, false};
  StorePacks packs_{&fs_, &keeper_};
  bool has_interrupted_ = false;
};

TEST_F(StorePacksTest, AMissTouchesNoFileAlsoAfterCommitsAndInAPool) {
  Write(id_, "pack-1", {"a"});
  Write(pool_, "pack-2", {"b"});
  // Loose objects leave their directories behind.
  ASSERT_OK(storage::MakeDirectories(fs_, layout::RepositoryDirectory(id_) / "objects/ab"));
  SetPools(1, {pool_});
  const auto lookup = Lookup();
  Merge(2, "pack-1", "pack-3", {"a", "c"});
  ASSERT_THAT(lookup->Exists(Blob("opens every index")), IsOkAndHolds(false));
  const int64_t calls = fs_.TotalCallCount();
  for (int i = 0; i < 1000; ++i)
    ASSERT_THAT(lookup->Exists(Blob(std::to_string(i))), IsOkAndHolds(false));
  EXPECT_EQ(fs_.TotalCallCount(), calls);
  for (const char* blob : {"a", "b", "c"})
    EXPECT_THAT(lookup->Exists(Blob(blob)), IsOkAndHolds(true));
}

TEST_F(StorePacksTest, APackCountsFromItsPublicationEvenIfAListingSeesItBefore) {
  const EntryEffects entry = Place(5, id_, "pack-1", {"a"});
  packs_.Relist(id_);
  EXPECT_THAT(Newest(), IsEmpty());
  EXPECT_FALSE(packs_.HadPackAt(id_, "pack-1", Lsn(4)));
  EXPECT_THAT(Lookup()->Exists(Blob("a")), IsOkAndHolds(true)) << "Git finds it too";
  EXPECT_THAT(packs_.Publish(entry, Lsn(5)), IsEmpty());
  EXPECT_THAT(packs_.NamesAt(id_, Lsn(4)), IsOkAndHolds(IsEmpty()));
  EXPECT_THAT(packs_.NamesAt(id_, Lsn(5)), IsOkAndHolds(ElementsAre("pack-1")));
  // The same pack again keeps its age.
  packs_.Publish(Place(7, id_, "pack-1", {"a"}), Lsn(7));
  EXPECT_THAT(packs_.NamesAt(id_, Lsn(5)), IsOkAndHolds(ElementsAre("pack-1")));
}

TEST_F(StorePacksTest, WorkOnAllPacksLeavesOutOneThatWasLost) {
  for (const char* name : {"pack-1", "pack-2", "pack-3", "pack-4"}) Write(id_, name, {name});
  ASSERT_EQ(Newest().size(), 4);
  ASSERT_OK(fs_.Remove(layout::PackFile(id_, "pack-1", ".pack")));
  EXPECT_THAT(packs_.NamesAt(id_, Lsn(1)), IsOkAndHolds(ElementsAre("pack-2", "pack-3", "pack-4")));
  ASSERT_OK(fs_.Remove(layout::PackFile(id_, "pack-2", ".idx")));
  EXPECT_THAT(packs_.NewestNames(id_), IsOkAndHolds(ElementsAre("pack-3", "pack-4")));
  ASSERT_OK(fs_.Remove(layout::PackFile(id_, "pack-3", ".idx")));
  EXPECT_THAT(packs_.Lister()(layout::RepositoryDirectory(id_) / "objects").value()->Names(),
              ElementsAre("pack-4"));
}

// Hard cases A4 and A5.
TEST_F(StorePacksTest, ARemovedPackAnswersOnlyOlderSnapshotsUntilItIsAddedAgain) {
  Write(id_, "pack-1", {"a"});
  const auto lookup = Lookup();
  ASSERT_THAT(lookup->Exists(Blob("a")), IsOkAndHolds(true));
  Prune(7, "pack-1");
  EXPECT_THAT(lookup->Exists(Blob("a")), IsOkAndHolds(false));
  EXPECT_THAT(Readable(6, 9), ElementsAre("pack-1"));
  EXPECT_THAT(Readable(7, 7), IsEmpty());
  EXPECT_THAT(packs_.RemovedUpTo(Lsn(6)), IsEmpty());
  {
    PlantedBug bug("lookup answers from condemned files");
    packs_.Relist(id_);
    EXPECT_THAT(lookup->Exists(Blob("a")), IsOkAndHolds(true)) << "the plant has no effect";
  }
  EXPECT_EQ(packs_.Announce(Pack(id_, "pack-1"), Lsn(9), false), Arrival::kRemoved);
  EXPECT_EQ(DeleteRemoved(), 0u);
  EXPECT_EQ(packs_.Publish(Place(9, id_, "pack-1", {"a"}), Lsn(9)).size(), 1u);
  EXPECT_THAT(lookup->Exists(Blob("a")), IsOkAndHolds(true));
  EXPECT_EQ(packs_.removed_count(), 0);
  EXPECT_THAT(packs_.NamesAt(id_, Lsn(6), RemovedPacks::kLeftOut),
              StatusIs(absl::StatusCode::kAborted));
  EXPECT_THAT(packs_.NamesAt(id_, Lsn(8)), IsOkAndHolds(IsEmpty()));
}

TEST_F(StorePacksTest, AnAdditionOnItsWayOutlivesARemovalThatIsPublishedMeanwhile) {
  Write(id_, "pack-1", {"a"});
  const EntryEffects addition = Place(8, id_, "pack-1", {"a"});
  Prune(7, "pack-1");
  EXPECT_EQ(DeleteRemoved(), 0u);
  EXPECT_EQ(packs_.Publish(addition, Lsn(8)).size(), 1u);
  EXPECT_THAT(Lookup()->Exists(Blob("a")), IsOkAndHolds(true));
  // Work that is repeated after the publication announces nothing.
  packs_.Announce(addition.packs.front(), Lsn(8), false);
  Prune(9, "pack-1");
  EXPECT_EQ(DeleteRemoved(), 1u);
}

TEST_F(StorePacksTest, AMergedPackIsOnlyForHoldsAndStillAbortsARepackOnceItIsGone) {
  Write(id_, "pack-1", {"a"});
  Merge(5, "pack-1", "pack-2", {"a"});
  EXPECT_THAT(Readable(4, 4), ElementsAre("pack-1", "pack-2"));
  EXPECT_THAT(Readable(4, 5), ElementsAre("pack-2"));
  EXPECT_THAT(packs_.NamesAt(id_, Lsn(4), RemovedPacks::kIncluded),
              IsOkAndHolds(ElementsAre("pack-1")));
  ASSERT_EQ(DeleteRemoved(), 1u);
  packs_.CloseUnused(Lsn(4));
  EXPECT_THAT(packs_.NamesAt(id_, Lsn(4)), StatusIs(absl::StatusCode::kAborted));
  EXPECT_THAT(packs_.NamesAt(id_, Lsn(4), RemovedPacks::kLeftOut), IsOkAndHolds(IsEmpty()));
  EXPECT_THAT(packs_.NamesAt(id_, Lsn(5)), IsOkAndHolds(ElementsAre("pack-2")));
}

TEST_F(StorePacksTest, APackThatIsLeftToAPoolStaysForSnapshotsOlderThanTheLink) {
  Write(id_, "pack-1", {"a"});
  Write(pool_, "pack-1", {"a"});
  SetPools(5, {pool_});
  const auto lookup = Lookup();
  EntryEffects repack;
  repack.removed_packs = {{id_, "pack-1"}};
  packs_.Publish(repack, Lsn(7));
  EXPECT_THAT(Readable(4, 9), ElementsAre("pack-1"));
  EXPECT_THAT(Readable(5, 9), IsEmpty());
  EXPECT_THAT(lookup->Exists(Blob("a")), IsOkAndHolds(true));
}

TEST_F(StorePacksTest, ALookupFollowsALinkAndANewOneAnUnlink) {
  Write(pool_, "pack-1", {"borrowed"});
  const auto lookup = Lookup();
  ASSERT_THAT(lookup->Exists(Blob("borrowed")), IsOkAndHolds(false));
  SetPools(5, {pool_});
  EXPECT_THAT(lookup->Exists(Blob("borrowed")), IsOkAndHolds(true));
  SetPools(6, {});
  EXPECT_EQ(packs_.unlinks(), 1u);
  EXPECT_THAT(lookup->Exists(Blob("borrowed")), IsOkAndHolds(true));
  EXPECT_THAT(Lookup()->Exists(Blob("borrowed")), IsOkAndHolds(false));
}

TEST_F(StorePacksTest, ALookupFindsWhatIsMergedAndDeletedUnderIt) {
  Write(id_, "pack-1", {"a"});
  const auto lookup = Lookup();
  fs_.SetReadWatcher([this](FileOperation operation, const storage::StorePath&) {
    if (operation != FileOperation::kOpenForRead || std::exchange(has_interrupted_, true)) return;
    Merge(5, "pack-1", "pack-2", {"a"});
    EXPECT_EQ(DeleteRemoved(), 1u);
  });
  EXPECT_THAT(lookup->Exists(Blob("a")), IsOkAndHolds(true));
  EXPECT_TRUE(has_interrupted_);
}

TEST_F(StorePacksTest, AListingThatEntriesOvertakeNeitherRevivesNorLosesAPack) {
  const storage::StorePath objects = layout::RepositoryDirectory(id_) / "objects";
  Write(id_, "pack-1", {"a"});
  const objects::SharedPackSet early = objects::ListPackSet(fs_, objects).value();
  for (const bool is_deleted : {false, true}) {
    RepositoryPacks packs(id_);
    const uint64_t revision = packs.revision();
    packs.Add("pack-2", /*is_cruft=*/true, Lsn(5));
    packs.Remove("pack-1", Lsn(5), Lsn());
    if (is_deleted) packs.Forget("pack-1");
    packs.TakeListing(*early, {}, revision);
    ASSERT_EQ(packs.is_listed(), !is_deleted);
    if (is_deleted) continue;
    EXPECT_THAT(packs.Newest()->Names(), ElementsAre("pack-2"));
    EXPECT_TRUE(packs.Newest()->packs.front()->is_cruft);
  }
  DuringListing([this] {
    Merge(5, "pack-1", "pack-2", {"a"});
    EXPECT_EQ(DeleteRemoved(), 1u);
  });
  EXPECT_THAT(Newest(), ElementsAre("pack-2"));
  EXPECT_TRUE(has_interrupted_);
}

TEST_F(StorePacksTest, ARelistingFindsFilesThatWereLostOrPutBack) {
  const auto lookup = Lookup();
  Write(id_, "pack-1", {"a"});
  ASSERT_THAT(lookup->Exists(Blob("a")), IsOkAndHolds(false));
  packs_.Relist(id_);
  EXPECT_THAT(lookup->Exists(Blob("a")), IsOkAndHolds(true));
  ASSERT_OK(fs_.Remove(layout::PackFile(id_, "pack-1", ".pack")));
  EXPECT_THAT(lookup->Exists(Blob("a")), IsOkAndHolds(false));
  // A file that returns before anybody has noticed needs no listing.
  Write(id_, "pack-1", {"a"});
  EXPECT_THAT(lookup->Exists(Blob("a")), IsOkAndHolds(true));
  ASSERT_OK(fs_.Remove(layout::PackFile(id_, "pack-1", ".pack")));
  packs_.Reload(id_);
  EXPECT_THAT(Newest(), IsEmpty());
}

TEST_F(StorePacksTest, ALookupFindsWhatAnotherProgramHasRepacked) {
  SetPools(1, {pool_});
  Write(id_, "pack-1", {"a"});
  Write(pool_, "pack-1", {"b"});
  const auto lookup = Lookup();
  for (const auto& [id, blob] : {std::pair(id_, "a"), std::pair(pool_, "b")}) {
    ASSERT_THAT(lookup->Exists(Blob(blob)), IsOkAndHolds(true));
    Write(id, "pack-2", {blob});
    ASSERT_OK(fs_.Remove(layout::PackFile(id, "pack-1", ".pack")));
    ASSERT_OK(fs_.Remove(layout::PackFile(id, "pack-1", ".idx")));

    EXPECT_THAT(lookup->Exists(Blob(blob)), IsOkAndHolds(true));
  }
  EXPECT_THAT(Newest(), ElementsAre("pack-2"));
}

TEST_F(StorePacksTest, AMissIsAnErrorWhileAPoolOwesAPack) {
  SetPools(1, {pool_});
  const auto lookup = Lookup();
  EntryEffects owed;
  owed.packs = {Pack(pool_, "pack-1")};
  packs_.SetFault(pool_, absl::UnavailableError("set aside"));
  packs_.Publish(owed, Lsn(5));
  packs_.Relist(pool_);
  EXPECT_THAT(lookup->Exists(Blob("a")), StatusIs(absl::StatusCode::kUnavailable));
  Write(pool_, "pack-1", {"a"});
  packs_.SetFault(pool_, absl::OkStatus());
  EXPECT_THAT(lookup->Exists(Blob("a")), IsOkAndHolds(true));
  EXPECT_THAT(lookup->Exists(Blob("b")), IsOkAndHolds(false));
}

TEST_F(StorePacksTest, ClosesThePacksOfARepositoryThatNobodyUses) {
  Write(id_, "pack-1", {"a"});
  auto lookup = Lookup();
  ASSERT_THAT(lookup->Exists(Blob("a")), IsOkAndHolds(true));
  packs_.CloseUnused(Lsn(9));
  EXPECT_EQ(packs_.open_packs()->size(), 1);
  lookup.reset();
  packs_.CloseUnused(Lsn(9));
  EXPECT_EQ(packs_.open_packs()->size(), 0);
}

TEST_F(StorePacksTest, AnswersManyThreadsWhilePacksComeAndGo) {
  Write(id_, "pack-0", {"kept"});
  const auto lookup = Lookup();
  std::atomic<int> wrong = 0;
  {
    std::vector<std::jthread> threads;
    threads.reserve(3);
    for (int t = 0; t < 3; ++t) {
      threads.emplace_back([&] {
        for (int i = 0; i < 300; ++i) {
          if (!lookup->Exists(Blob("kept")).value_or(false)) ++wrong;
          if (lookup->Exists(Blob("never")).value_or(true)) ++wrong;
        }
      });
    }
    for (uint64_t i = 1; i <= 50; ++i) {
      Merge(i, "pack-" + std::to_string(i - 1), "pack-" + std::to_string(i), {"kept"});
      if (i % 2 == 0) packs_.Relist(id_);
      EXPECT_EQ(DeleteRemoved(), 1u);
    }
  }
  EXPECT_EQ(wrong, 0);
}

TEST_F(StorePacksTest, RowKeysComeBackAsTheyWere) {
  ASSERT_OK_AND_ASSIGN(const auto row, DecodeRemovedPackKey(RemovedPackKey(id_, "pack-1")));
  EXPECT_EQ(row.id, id_);
  EXPECT_EQ(row.pack, "pack-1");
  for (const std::string key : {"", "c/", "c/short", "d/aaaaaaaaaaaaaaaaaaaaaa"})
    EXPECT_THAT(DecodeRemovedPackKey(key), StatusIs(absl::StatusCode::kDataLoss)) << key;
}

}  // namespace
}  // namespace store_packs_test
}  // namespace repotxn::txn
