#include "txn/packs/hold_rules.h"

#include <atomic>
#include <memory>
#include <string>
#include <utility>

#include "gtest/gtest.h"
#include "txn/state/file_hold.h"

namespace repotxn::txn {
namespace {

class HoldRulesTest : public ::testing::Test {
 protected:
  using Kind = FileRemoval::Kind;
  using Lsn = wal::Lsn;

  // The strengths with which a hold prevents the removal.
  static std::string KeptBy(const FileRemoval& removal, uint64_t since,
                            std::optional<RepositoryId> scope = {}) {
    using enum HoldStrength;
    std::string names;
    for (const HoldStrength strength :
         {kObjects, kFiles, kOnDisk, kEntries, kLargeFiles, kPayload}) {
      const HoldTerms hold{HoldOwner::kReader, strength, Lsn(since), scope};
      if (FindHolder(removal, {hold})) names += std::string(HoldStrengthName(strength)) + ";";
    }
    return names;
  }

  const RepositoryId own_ = *RepositoryId::FromHex(std::string(32, 'a'));
  const RepositoryId other_ = *RepositoryId::FromHex(std::string(32, 'b'));
  std::atomic<uint64_t> committed_{3};
  std::shared_ptr<SnapshotRegistry> registry_ = std::make_shared<SnapshotRegistry>(&committed_);
};

TEST_F(HoldRulesTest, AReplacedPackWaitsForOlderHoldsOfItsRepository) {
  const FileRemoval pack{Kind::kDeletion, own_, Lsn(10), /*objects_removed=*/Lsn(5)};
  EXPECT_EQ(KeptBy(pack, 4, own_), "objects;files;files on disk;");
  EXPECT_EQ(KeptBy(pack, 5, own_), "files;files on disk;");
  EXPECT_EQ(KeptBy(pack, 9), "files;files on disk;");
  EXPECT_EQ(KeptBy(pack, 10, own_), "");
  EXPECT_EQ(KeptBy(pack, 4, other_), "");
}

TEST_F(HoldRulesTest, AnEvictionWaitsOnlyForHoldsOnTheDisk) {
  EXPECT_EQ(KeptBy({Kind::kEviction, own_}, kCurrentFiles.value(), own_), "files on disk;");
  EXPECT_EQ(KeptBy({Kind::kEviction, own_}, 1, other_), "");
}

TEST_F(HoldRulesTest, PayloadWaitsForThoseWhoWillReadIt) {
  FileRemoval payload{.kind = Kind::kPayload, .lsn = Lsn(10)};
  EXPECT_EQ(KeptBy(payload, 9), "payload;");
  payload.needed_by = HoldStrength::kLargeFiles;
  EXPECT_EQ(KeptBy(payload, 9), "large files;payload;");
  payload.needed_by = HoldStrength::kEntries;
  EXPECT_EQ(KeptBy(payload, 9), "log entries;large files;payload;");
  EXPECT_EQ(KeptBy(payload, 10), "");
}

TEST_F(HoldRulesTest, TheOldestHolderIsNamedUntilItsHoldEnds) {
  const auto holder = [this](const RepositoryId& id) {
    const auto found = registry_->HolderOf({Kind::kDeletion, id, Lsn(5)});
    return found ? HoldOwnerName(found->owner) : "nobody";
  };
  // A snapshot may still begin before an entry that is being published.
  EXPECT_EQ(holder(own_), "snapshot");
  FileHold hook(registry_.get(), {own_}, {HoldOwner::kHook, HoldStrength::kFiles, Lsn(3)});
  committed_ = 4;
  FileHold backup(registry_.get(), HoldOwner::kBackup);
  committed_ = 5;
  EXPECT_EQ(holder(own_), "hook");
  EXPECT_EQ(holder(other_), "backup");

  backup = FileHold();
  auto shared = std::move(hook).Share();
  EXPECT_EQ(holder(own_), "hook");
  EXPECT_EQ(holder(other_), "nobody");
  shared = nullptr;
  EXPECT_EQ(holder(own_), "nobody");
}

}  // namespace
}  // namespace repotxn::txn
