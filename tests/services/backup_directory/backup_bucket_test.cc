// Backups in a bucket, with an outage, a lost reply or a long pause at each request in turn.
#include <algorithm>
#include <atomic>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <random>
#include <string>
#include <thread>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "services/backup_directory/bucket_lease.h"
#include "storage/bucket/open_bucket.h"
#include "storage/fs/tree_walk.h"
#include "storage/status_macros.h"
#include "tests/support/memory_bucket.h"
#include "tests/support/sampling.h"
#include "tests/support/temp_directory.h"
#include "tests/txn/world.h"
#include "txn/backup.h"
#include "txn/restore_repository.h"

namespace repotxn::txn {
namespace backup_bucket_test {

using absl::StatusCode;
using testing::MemoryBucket;
using testing::StatusIs;
using testing::World;
using Call = MemoryBucket::Call;
using Objects = std::map<std::string, std::string>;

constexpr const char* kUrl = "s3://backups";

// What kUrl opens.
std::shared_ptr<MemoryBucket>& TheBucket() {
  static auto* const bucket = new std::shared_ptr<MemoryBucket>();
  return *bucket;
}

class BackupBucketTest : public ::testing::Test {
 protected:
  // The bucket has two backups that share no data, each followed by an archived entry.
  BackupBucketTest() {
    storage::SetS3Opener([](absl::string_view, const storage::BucketOptions&) {
      return absl::StatusOr<std::shared_ptr<storage::Bucket>>(TheBucket());
    });
    Fill({{"packs/a.pack", "of the pack cache"}, {"data/packs/0000000000000001.data", "nested"}});
    StoreOptions options = World::Options();
    options.archive_directory = kUrl;
    EXPECT_OK(world_.Open(options));
    world_.Create("app");
    for (int i = 0; i < 2; ++i) {
      EXPECT_OK(backups().Create(kUrl, {.full = true}));
      Commit();
      EXPECT_OK(backups().ArchiveNow());
    }
  }
  ~BackupBucketTest() override {
    Heal();
    EXPECT_OK(world_.store().Close());
    storage::SetS3Opener(nullptr);
    TheBucket().reset();
  }

  static MemoryBucket& bucket() { return *TheBucket(); }
  Backups& backups() { return *world_.store().backups(); }
  wal::Lsn lsn() { return world_.store().committed_lsn(); }

  void Fill(const Objects& objects) {
    TheBucket() = std::make_shared<MemoryBucket>(&bucket_clock_);
    for (const auto& [name, bytes] : objects) bucket().Overwrite(name, bytes);
  }
  static void Heal() {
    bucket().SetHook({});
    bucket().SetAfterHook({});
  }
  static Objects Below(const std::string& prefix) {
    Objects objects = bucket().objects();
    std::erase_if(objects, [&](const auto& each) { return !each.first.starts_with(prefix); });
    return objects;
  }
  // Then one backup may run inside a request of another, since neither looks at the bucket after.
  void StopArchiving() {
    ASSERT_OK(world_.store().Close());
    ASSERT_OK(world_.Open());
  }
  void Commit(const std::string& key = "key", size_t bytes = 8) {
    world_.clock().Advance(absl::Minutes(1));
    std::string value(bytes, '\0');
    for (char& byte : value) byte = static_cast<char>(random_());
    const auto put = [&](Transaction& txn) { return txn.PutKey(KeySpace::OfStore(), key, value); };
    ASSERT_TRUE(world_.store().Run({}, put).committed());
  }

  static absl::StatusOr<RestoreReport> Restore(const RestoreOptions& options = {}) {
    const testing::TempDirectory target;
    return RestoreBackup(kUrl, target.path(), options);
  }
  // The bucket is intact and reaches the store's newest entry.
  void ExpectWhole() {
    EXPECT_EQ(Below("damaged/"), Objects());
    ASSERT_OK_AND_ASSIGN(const auto report, VerifyBackups(kUrl, {}));
    for (const auto& finding : report.findings) ADD_FAILURE() << finding.file << finding.problem;
    ASSERT_EQ(report.listing.ranges.size(), 1U);
    EXPECT_EQ(report.listing.ranges[0].last, lsn());
  }
  static bool IsComplete(const BackupInfo& wanted) {
    return std::ranges::any_of(ListBackups(kUrl).value().backups, [&](const BackupInfo& each) {
      return each.id == wanted.id && each.problem.empty();
    });
  }

  // Fails each request of `work` in turn: alone, with all that follow, and after its effect.
  void SweepFaults(const std::function<absl::Status()>& work, bool starts_afresh = true) {
    enum Fault : uint8_t { kOnce, kOutage, kLostReply };
    const Objects before = bucket().objects();
    for (const Fault fault : {kOnce, kOutage, kLostReply}) {
      for (int at = 1; !HasFailure(); at += testing::SweepStride()) {
        SCOPED_TRACE(absl::StrCat("fault ", fault, " at request ", at));
        if (starts_afresh) Fill(before);
        std::atomic<int> requests = 0;
        const auto fail = [&](Call, absl::string_view) {
          const int request = ++requests;
          const bool fails = fault == kOutage ? request >= at : request == at;
          return fails ? absl::UnavailableError("injected") : absl::OkStatus();
        };
        fault == kLostReply ? bucket().SetAfterHook(fail) : bucket().SetHook(fail);
        const absl::Status status = work();
        Heal();
        if (!status.ok()) {
          EXPECT_THAT(status, StatusIs(StatusCode::kUnavailable));
        }
        bucket_clock_.Advance(backup::kLeaseTime);
        if (!starts_afresh) {
          EXPECT_OK(backups().ArchiveNow());
        }
        ExpectWhole();
        if (requests >= at) continue;
        EXPECT_OK(status);
        break;
      }
    }
  }

  // Before each request of `work` in turn, its lease runs out and `meanwhile` runs.
  void SweepPauses(const std::function<void()>& work, const std::function<void()>& meanwhile) {
    const Objects before = bucket().objects();
    for (int at = 1; !HasFailure(); at += testing::SweepStride()) {
      SCOPED_TRACE(at);
      Fill(before);
      std::atomic<int> requests = 0;
      bucket().SetHook([&](Call, absl::string_view name) {
        if (absl::EndsWith(name, ".alive") || ++requests != at) return absl::OkStatus();
        bucket_clock_.Advance(backup::kLeaseTime);
        meanwhile();
        return absl::OkStatus();
      });
      work();
      Heal();
      if (requests < at) return;
    }
  }

  testing::ScriptedClock bucket_clock_{absl::UnixEpoch()};  // It need not agree with any other.
  World world_;
  std::mt19937 random_{1};  // NOLINT(cert-msc32-c,cert-msc51-cpp)
};

TEST_F(BackupBucketTest, ACopyInEitherDirectionIsABackup) {
  testing::MemoryFileSystem disk, target;
  for (const auto& [name, bytes] : bucket().objects()) {
    const auto path = storage::StorePath::Literal(name);
    ASSERT_OK(storage::MakeDirectories(disk, path.Parent()));
    ASSERT_OK(storage::WriteFile(disk, path, bytes));
  }
  EXPECT_EQ(RestoreBackup(&disk, &target, {}).value().lsn, lsn());
  Commit();
  ASSERT_OK(backups().Create(&disk, {}));
  Fill({{"tmp/backup-0000000000000001.0000000000000002", "of a killed command"}});
  for (storage::TreeWalk walk(disk, {}); walk.Next();) {
    if (walk.kind() != storage::FileKind::kRegular) continue;
    bucket().Overwrite(walk.relative(), storage::ReadFile(disk, walk.path()).value());
  }
  EXPECT_EQ(PruneBackups(kUrl, {.keep_last = 1}).value().removed.size(), 2U);
  EXPECT_EQ(Restore().value().lsn, lsn());
  EXPECT_EQ(Below("tmp/"), Objects());
  EXPECT_EQ(Below("packs/").size() + Below("data/packs/").size(), 2U);
}

TEST_F(BackupBucketTest, FaultsInABackup) {
  StopArchiving();
  SweepFaults([&] { return backups().Create(kUrl, {}).status(); });
}

TEST_F(BackupBucketTest, FaultsInTheArchive) {
  const auto archive = [&] {
    Commit();
    return backups().ArchiveNow();
  };
  SweepFaults(archive, /*starts_afresh=*/false);
  EXPECT_EQ(Restore().value().lsn, lsn());
}

TEST_F(BackupBucketTest, FaultsInAPrune) {
  SweepFaults([] { return PruneBackups(kUrl, {.keep_last = 1}).status(); });
  EXPECT_EQ(Below("backups/").size(), 1U);
  EXPECT_EQ(Below("archive/").size(), 1U);
}

TEST_F(BackupBucketTest, FaultsAreNoVerdict) {
  SweepFaults([&]() -> absl::Status {
    REPOTXN_ASSIGN_OR_RETURN(const auto report, VerifyBackups(kUrl, {}));
    EXPECT_TRUE(report.ok() && report.listing.problems.empty() && report.listing.gaps.empty());
    return absl::OkStatus();
  });
  SweepFaults([&]() -> absl::Status {
    REPOTXN_ASSIGN_OR_RETURN(const auto listing, ListBackups(kUrl));
    EXPECT_TRUE(listing.problems.empty() && listing.gaps.empty() && listing.backups.size() == 2);
    return absl::OkStatus();
  });
  SweepFaults([&]() -> absl::Status {
    REPOTXN_ASSIGN_OR_RETURN(const auto listing, ListBackedUpRepositories(kUrl, {}));
    EXPECT_TRUE(listing.problems.empty() && listing.spans.size() == 1);
    return absl::OkStatus();
  });
}

TEST_F(BackupBucketTest, FaultsInARestore) {
  SweepFaults([&]() -> absl::Status {
    REPOTXN_ASSIGN_OR_RETURN(const auto report, Restore({.allow_damaged = true}));
    EXPECT_TRUE(report.lsn == lsn() && report.repositories.empty() && report.warnings.empty());
    return absl::OkStatus();
  });
}

TEST_F(BackupBucketTest, DamageIsMarkedAndWrittenAgain) {
  ASSERT_OK(PruneBackups(kUrl, {.keep_last = 1}));
  for (auto [name, bytes] : Below("data/")) {
    bytes.back() ^= 1;
    bucket().Overwrite(name, bytes);
  }
  EXPECT_FALSE(VerifyBackups(kUrl, {}).value().ok());
  EXPECT_NE(Below("damaged/"), Objects());
  ASSERT_OK(backups().Create(kUrl, {}));
  ASSERT_OK(PruneBackups(kUrl, {.keep_last = 1}));
  ExpectWhole();
}

TEST_F(BackupBucketTest, APausedBackupFailsOrIsComplete) {
  StopArchiving();
  for (const int newer_backups : {0, 2}) {
    bool was_noted = false;
    const auto work = [&] {
      const auto info = backups().Create(kUrl, {});
      Heal();
      EXPECT_TRUE(info.ok() ? IsComplete(*info) || was_noted : absl::IsUnavailable(info.status()));
      ExpectWhole();
    };
    const size_t completed = Below("completed/").size();
    SweepPauses(work, [&] {
      // A backup that was complete may make way for newer ones.
      was_noted = newer_backups > 0 && Below("completed/").size() > completed;
      for (int i = 0; i < newer_backups; ++i) EXPECT_OK(backups().Create(kUrl, {.full = true}));
      EXPECT_OK(PruneBackups(kUrl, {.keep_last = 1}));
    });
  }
}

TEST_F(BackupBucketTest, APausedPruneSparesLaterBackups) {
  StopArchiving();
  std::optional<BackupInfo> later;
  const auto work = [&] {
    later.reset();
    const absl::Status pruned = PruneBackups(kUrl, {.keep_last = 1}).status();
    Heal();
    EXPECT_TRUE(pruned.ok() || absl::IsUnavailable(pruned)) << pruned;
    EXPECT_TRUE(!later || IsComplete(*later));
    ExpectWhole();
  };
  SweepPauses(work, [&] { later = backups().Create(kUrl, {}).value(); });
}

TEST_F(BackupBucketTest, APausedReaderFindsNoDamage) {
  const auto prune = [] { EXPECT_OK(PruneBackups(kUrl, {.keep_last = 1})); };
  const auto verify = [&] {
    const auto report = VerifyBackups(kUrl, {});
    EXPECT_TRUE(report.ok() ? report->ok() : absl::IsUnavailable(report.status()));
    EXPECT_EQ(Below("damaged/"), Objects());
  };
  SweepPauses(verify, prune);
  const auto restore = [&] {
    const auto report = Restore();
    EXPECT_TRUE(report.ok() ? report->lsn == lsn() : absl::IsUnavailable(report.status()));
  };
  SweepPauses(restore, prune);
}

// Its writer lost the lease and was killed, and the prune that took over is stalled in turn.
TEST_F(BackupBucketTest, NothingReliesOnADescriptorThatCameLate) {
  const Objects earlier = Below("data/");
  ASSERT_OK_AND_ASSIGN(const auto late, backups().Create(kUrl, {.full = true}));
  ASSERT_OK(bucket().Delete("completed/" + late.id, {}));
  Objects doomed = Below("data/");
  std::erase_if(doomed, [&](const auto& each) { return earlier.contains(each.first); });
  EXPECT_EQ(PruneBackups(kUrl, {.keep_last = 1}).value().kept.size(), 2U);
  ASSERT_OK_AND_ASSIGN(const auto next, backups().Create(kUrl, {}));
  for (const auto& [name, bytes] : doomed) ASSERT_OK(bucket().Delete(name, {}));
  EXPECT_TRUE(IsComplete(next));
  EXPECT_EQ(PruneBackups(kUrl, {}).value().removed.at(0).id, late.id);
  ExpectWhole();
}

TEST_F(BackupBucketTest, ALeaseLastsWhileItIsRenewed) {
  using backup::BucketLease;
  using enum backup::DirectorySession::Purpose;
  {
    ASSERT_OK_AND_ASSIGN(const auto lease,
                         BucketLease::Take(&bucket(), kPrune, {}, absl::Milliseconds(1)));
    bucket_clock_.Advance(2 * backup::kLeaseTime);
    const int64_t puts = bucket().count(Call::kPut);
    while (bucket().count(Call::kPut) < puts + 2) std::this_thread::yield();
    EXPECT_THAT(backups().Create(kUrl, {}), StatusIs(StatusCode::kUnavailable));
    EXPECT_THAT(PruneBackups(kUrl, {}), StatusIs(StatusCode::kUnavailable));
    Commit();
    EXPECT_OK(backups().ArchiveNow());
    EXPECT_OK(lease->Confirm());
  }
  EXPECT_EQ(Below("locks/"), Objects());

  ASSERT_OK_AND_ASSIGN(const auto stalled,
                       BucketLease::Take(&bucket(), kRead, {}, absl::InfiniteDuration()));
  const std::string name = Below("locks/").begin()->first;
  EXPECT_THAT(PruneBackups(kUrl, {}), StatusIs(StatusCode::kUnavailable));
  bucket_clock_.Advance(backup::kLeaseTime);
  EXPECT_OK(PruneBackups(kUrl, {}));
  bucket().Overwrite(name, "");  // A delayed request does not revive it.
  EXPECT_THAT(stalled->Confirm(), StatusIs(StatusCode::kUnavailable));
  bucket_clock_.Advance(absl::Hours(8 * 24));
  EXPECT_OK(PruneBackups(kUrl, {}));
  EXPECT_EQ(Below("locks/"), Objects());
  EXPECT_THAT(stalled->Confirm(), StatusIs(StatusCode::kUnavailable));
}

TEST_F(BackupBucketTest, ACancelledCommandReleasesItsLease) {
  storage::CancellationSource stop;
  const BackupControl control{[&](const auto&) { stop.request_stop(); }, stop.get_token()};
  EXPECT_THAT(VerifyBackups(kUrl, control), StatusIs(StatusCode::kCancelled));
  EXPECT_EQ(Below("locks/"), Objects());
}

TEST_F(BackupBucketTest, ReadingNeedsNoRightToWrite) {
  bucket().SetHook([](Call call, absl::string_view) {
    const bool writes = call == Call::kPut || call == Call::kDelete;
    return writes ? absl::PermissionDeniedError("read-only") : absl::OkStatus();
  });
  ExpectWhole();
  EXPECT_EQ(Restore().value().lsn, lsn());
  EXPECT_THAT(PruneBackups(kUrl, {}), StatusIs(StatusCode::kPermissionDenied));
}

TEST_F(BackupBucketTest, TheStatusTellsAnOutageFromAMissingBackup) {
  const auto next_status = [&] {
    Commit();
    EXPECT_OK(world_.store().RunBackgroundWork());
    return backups().Status();
  };
  bucket().SetHook([](Call, absl::string_view) { return absl::UnavailableError("down"); });
  BackupStatus status = next_status();
  EXPECT_EQ(status.unreachable, "down");
  EXPECT_EQ(status.archive_error, "down");
  EXPECT_EQ(status.missing_backup, "");
  Heal();
  status = next_status();
  EXPECT_EQ(status.unreachable + status.archive_error + status.missing_backup, "");
  ExpectWhole();
  EXPECT_EQ(Below("backups/").size(), 2U);
  Fill({});
  EXPECT_NE(next_status().missing_backup, "");
}

TEST_F(BackupBucketTest, RequestsDoNotGrowWithRecordsOrTheArchive) {
  for (int i = 0; i < 40; ++i) {
    Commit(absl::StrCat(i), 50'000);
    ASSERT_OK(backups().ArchiveNow());
  }
  ASSERT_OK(backups().Create(kUrl, {}));
  // The rows of the next backup alternate between two data files.
  for (int i = 0; i < 40; i += 2) Commit(absl::StrCat(i), 50'000);
  Fill(bucket().objects());
  ASSERT_OK(backups().Create(kUrl, {}));
  EXPECT_LE(bucket().count(Call::kPut), 6);
  ASSERT_OK(world_.store().RunBackgroundWork());
  EXPECT_LE(bucket().count(Call::kGet), 20);

  Fill(bucket().objects());
  for (int i = 0; i < 5; ++i) Commit();
  ASSERT_OK(world_.store().RunBackgroundWork());
  EXPECT_EQ(bucket().count(Call::kPut), 1);
  EXPECT_EQ(bucket().count(Call::kGet), 0);
  EXPECT_EQ(bucket().count(Call::kList), 6);

  ASSERT_OK(PruneBackups(kUrl, {.keep_last = 1}));
  Fill(bucket().objects());
  EXPECT_EQ(Restore().value().lsn, lsn());
  EXPECT_LE(bucket().count(Call::kGet), 35);
  EXPECT_LE(bucket().count(Call::kList), 8);
}

}  // namespace backup_bucket_test
}  // namespace repotxn::txn
