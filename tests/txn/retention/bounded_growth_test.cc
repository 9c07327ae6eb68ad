// Memory and meta/ stay bounded, and background work follows what is due. Work is counted.
#include <atomic>
#include <functional>
#include <set>
#include <thread>

#include "locks/check_result.h"
#include "locks/verdict.h"
#include "services/housekeeping/task_records.h"
#include "services/repair/reconcile_scan.h"
#include "tests/runner/labels.h"
#include "tests/support/fault_file_system.h"
#include "tests/support/memory_metadata_store.h"
#include "tests/support/prune_all.h"
#include "tests/txn/repack_world.h"
#include "txn/commit/outcome_expiry.h"
#include "txn/commit/partition.h"
#include "txn/format/transaction_id.h"
#include "txn/state/recent_outcomes.h"
#include "txn/state/repository_table.h"

REPOTXN_LABEL("*", kThreads);

namespace repotxn::testing {
namespace {

// Counts scans, and the deleted keys that they pass as RocksDB would.
class TombstoneCounter final : public storage::MetadataStore {
 public:
  absl::StatusOr<std::string> Get(absl::string_view key) override { return base_->Get(key); }
  absl::Status Sync() override { return base_->Sync(); }
  absl::Status Close() override { return base_->Close(); }
  absl::Status Write(const storage::MetadataBatch& batch, storage::MetadataSync sync) override {
    REPOTXN_RETURN_IF_ERROR(write_status);
    for (const auto& edit : batch.edits()) {
      if (edit.kind == storage::MetadataBatch::Edit::Kind::kDelete) deleted_.insert(edit.key);
    }
    return base_->Write(batch, sync);
  }
  absl::Status Scan(absl::string_view begin, absl::string_view end, const Visitor& visit) override {
    ++scans;
    std::string stop(end);
    REPOTXN_RETURN_IF_ERROR(
        base_->Scan(begin, end, [&](absl::string_view key, absl::string_view value) {
          if (visit(key, value)) return true;
          stop = std::string(key);
          return false;
        }));
    for (auto it = deleted_.lower_bound(std::string(begin)); it != deleted_.end() && *it < stop;
         ++it)
      ++tombstones_passed;
    return absl::OkStatus();
  }
  int Rows(absl::string_view prefix) {
    int rows = 0;
    EXPECT_THAT(
        base_->Scan(prefix, storage::PrefixEnd(prefix), [&](auto, auto) { return ++rows > 0; }),
        IsOk());
    return rows;
  }

  int scans = 0, tombstones_passed = 0;
  absl::Status write_status;

 private:
  MemoryMetadata memory_;
  std::unique_ptr<storage::MetadataStore> base_ = memory_.Open();
  std::set<std::string> deleted_;
};

class OutcomeExpiryTest : public ::testing::Test {
 protected:
  static constexpr absl::Duration kRetention = absl::Minutes(1);

  void Commit(const std::string& request = "", absl::Duration ahead = {}) {
    lsn_ = lsn_.Next();
    const absl::Time now = clock_.Now() + ahead;
    const TransactionId id = txn::DrawTransactionId(random_, now);
    const std::string row = txn::WithVersion(lsn_, Encode(txn::OutcomeRow{now, id, request}));
    storage::MetadataBatch batch;
    batch.Put(txn::OutcomeKey(lsn_), row);
    batch.Put(txn::TransactionKey(id), row);
    if (!request.empty())
      batch.Put(txn::RequestKey(request), txn::WithVersion(lsn_, Encode(txn::RequestRow{id})));
    ASSERT_TRUE(metadata_.Write(batch, storage::MetadataSync::kUnsynced).ok());
  }
  absl::Status ExpireAfter(absl::Duration time) {
    clock_.Advance(time);
    return expiry_.ExpireIfDue(lsn_);
  }

  ScriptedClock clock_;
  SeededRandom random_{1};
  TombstoneCounter metadata_;
  txn::RowSpace rows_{&metadata_};
  txn::EmptyCommits empty_;
  txn::LiveTransactions live_;
  txn::OutcomeExpiry expiry_{kRetention, &clock_, &metadata_, &rows_, &empty_, &live_};
  wal::Lsn lsn_;
};

TEST_F(OutcomeExpiryTest, KeepsUpAndPassesATombstoneAtMostOnce) {
  constexpr int kCommits = 9 * txn::OutcomeExpiry::kBatchOutcomes;
  for (int n = 0; n < kCommits; ++n) Commit();
  ASSERT_THAT(ExpireAfter(2 * kRetention), IsOk());
  EXPECT_EQ(metadata_.Rows("o/") + metadata_.Rows("t/"), 0);
  for (int round = 0; round < 5; ++round) {
    Commit();
    ASSERT_THAT(ExpireAfter(absl::Seconds(1)), IsOk());
  }
  EXPECT_LE(metadata_.tombstones_passed, kCommits);
  EXPECT_EQ(metadata_.Rows("t/"), 5);
}

TEST_F(OutcomeExpiryTest, KeepsEachOutcomeForTheRetentionWhateverItsIdSays) {
  const auto publish = [&](absl::Duration id_ahead, absl::Duration age = {}) {
    const absl::Time time = clock_.Now() - age;
    const TransactionId id = txn::DrawTransactionId(random_, time + id_ahead);
    lsn_ = lsn_.Next();
    rows_.outcomes()->Add({time, id, ""}, lsn_);
    EXPECT_EQ(rows_.Get(txn::TransactionKey(id), lsn_)->value().version, lsn_);
    EXPECT_FALSE(*rows_.Get(txn::TransactionKey(id), wal::Lsn(lsn_.value() - 1)));
  };
  for (const int hours : {0, -5, 0, 5, 0, 0}) publish(absl::Hours(hours));
  ASSERT_THAT(rows_.Materialize(lsn_, lsn_, nullptr), IsOk());
  EXPECT_EQ(rows_.bytes(), 0);
  EXPECT_EQ(metadata_.Rows("o/"), 3);
  ASSERT_THAT(ExpireAfter(kRetention), IsOk());
  EXPECT_EQ(metadata_.Rows("t/"), 6);
  ASSERT_THAT(ExpireAfter(absl::Seconds(1)), IsOk());
  EXPECT_EQ(metadata_.Rows("o/") + metadata_.Rows("t/"), 0);

  // A follower that was away applies entries from before the cursor.
  for (int n = 0; n < 3; ++n) publish({}, absl::Hours(9));
  ASSERT_THAT(rows_.Materialize(lsn_, lsn_, nullptr), IsOk());
  ASSERT_THAT(ExpireAfter(absl::Seconds(1)), IsOk());
  EXPECT_EQ(metadata_.Rows("o/") + metadata_.Rows("t/"), 0);
}

TEST_F(OutcomeExpiryTest, RepeatsAFailedBatch) {
  Commit("request");
  empty_.Add(txn::DrawTransactionId(random_, clock_.Now()));
  ASSERT_THAT(empty_.Flush(metadata_, 1, clock_.Now()), IsOk());
  metadata_.write_status = absl::ResourceExhaustedError("disk full");
  EXPECT_EQ(ExpireAfter(2 * kRetention), metadata_.write_status);
  metadata_.write_status = absl::OkStatus();
  ASSERT_THAT(ExpireAfter(absl::Seconds(1)), IsOk());
  EXPECT_EQ(metadata_.Rows("t/") + metadata_.Rows("q/"), 0);
}

TEST_F(OutcomeExpiryTest, KeepsARequestIdThatWasUsedAgain) {
  Commit("request");
  clock_.Advance(2 * kRetention);
  Commit("request");
  ASSERT_THAT(ExpireAfter(absl::Seconds(1)), IsOk());
  EXPECT_EQ(metadata_.Rows("o/"), 1);
  EXPECT_EQ(metadata_.Rows("q/"), 1);
}

TEST_F(OutcomeExpiryTest, IsNotHeldUpByARowFromTheFuture) {
  Commit("", absl::Hours(1000));
  Commit();
  ASSERT_THAT(ExpireAfter(2 * kRetention), IsOk());
  EXPECT_EQ(metadata_.Rows("o/"), 1);
  ASSERT_THAT(ExpireAfter(absl::Hours(1000)), IsOk());
  EXPECT_EQ(metadata_.Rows("o/"), 0);
}

TEST(BoundedGrowthTest, ScansRemovedRepositoriesOnlyWhenOneIsDue) {
  TombstoneCounter metadata;
  txn::RowSpace rows(&metadata);
  rows.Publish({{txn::RemovedKey(100, RepositoryId()), ""}}, wal::Lsn(1));
  EXPECT_TRUE(rows.ScanRemoved(100, wal::Lsn(0), 16)->empty());
  for (int due = 0; due < 100; ++due) EXPECT_TRUE(rows.ScanRemoved(due, wal::Lsn(1), 16)->empty());
  EXPECT_EQ(metadata.scans, 2);
  rows.Publish({{txn::RemovedKey(50, RepositoryId()), ""}}, wal::Lsn(2));
  EXPECT_EQ(rows.ScanRemoved(50, wal::Lsn(2), 16)->size(), 1u);
  EXPECT_EQ(rows.ScanRemoved(100, wal::Lsn(2), 16)->size(), 2u);
}

TEST(BoundedGrowthTest, FreesPartitionsWithoutMissingAConflict) {
  const locks::Footprint write({locks::Lock::Exclusive(locks::LockKey::Request("r"))});
  txn::PartitionTable table(wal::Lsn(0));
  for (uint64_t n = 1; n <= 100; ++n) table.Pin(n)->history.Record(write, wal::Lsn(n), {});
  for (int round = 0; round < 10; ++round) table.Evict(wal::Lsn(0), INT64_MAX);
  EXPECT_EQ(table.visits(), 100);
  table.Evict(wal::Lsn(10), INT64_MAX);
  EXPECT_EQ(table.visits(), 110);
  EXPECT_EQ(table.size(), 90u);
  EXPECT_EQ(table.Pin(10)->history.Check(write, wal::Lsn(9)).verdict, locks::Verdict::kTooOld);
  EXPECT_TRUE(table.Pin(10)->history.Check(write, wal::Lsn(10)).ok());

  auto pin = table.Pin(1);
  table.Evict(wal::Lsn(100), INT64_MAX);
  pin->history.Record(write, wal::Lsn(101), {});
  pin.reset();
  EXPECT_GT(table.Evict(wal::Lsn(100), INT64_MAX), 0);
  EXPECT_EQ(table.Pin(1)->history.Check(write, wal::Lsn(100)).verdict, locks::Verdict::kConflict);
  EXPECT_EQ(table.Evict(wal::Lsn(101), INT64_MAX), 0);
  EXPECT_EQ(table.size(), 0u);
}

TEST(BoundedGrowthTest, TrimsOnlyTheRepositoriesThatAreDue) {
  World world;
  txn::StorePacks packs{&world.fs()};
  txn::RepositoryTable table(&world.fs(), &packs);
  for (uint64_t n = 1; n <= 100; ++n) {
    const auto id = storage::NewId<RepositoryId>(world.random());
    txn::RepositoryState* const state = table.Get(id, {}).get();
    ASSERT_THAT(storage::MakeDirectories(world.fs(), state->directory() / "refs"), IsOk());
    state->Publish({id, {{"refs/heads/main", {World::At(1)}}}, {}}, wal::Lsn(n));
    table.MarkDirty(id);
    const storage::MutexLock latch(state->latch());
    ASSERT_OK_AND_ASSIGN(const auto batch, state->CollectBatch(wal::Lsn(n)));
    state->FinishBatch(batch, batch.disk, wal::Lsn(0));
  }
  const int64_t bytes = table.Trim(wal::Lsn(0)).bytes;
  EXPECT_GT(bytes, 0);
  EXPECT_EQ(table.Trim(wal::Lsn(0)).visited, 0);
  EXPECT_EQ(table.Trim(wal::Lsn(50)).visited, 50);
  EXPECT_EQ(table.Trim(wal::Lsn(50)).bytes, bytes / 2);
  EXPECT_EQ(table.Trim(wal::Lsn(100)).bytes, 0);
}

TEST(BoundedGrowthTest, AnIdleStoreExpiresOutcomes) {
  World world;
  ASSERT_THAT(world.Open(), IsOk());
  const txn::CommitResult result = world.Set(world.Create("r"), Branch("main"), World::At(1));
  ASSERT_THAT(world.store().Checkpoint(), IsOk());
  world.clock().Advance(2 * World::Options().outcome_retention);
  ASSERT_THAT(world.store().RunBackgroundWork(), IsOk());
  EXPECT_EQ(world.store().OutcomeOf(result.transaction_id).outcome, txn::CommitOutcome::kUnknown);
  EXPECT_EQ(world.store().Metrics().history_bytes, 0);
}

TEST(BoundedGrowthTest, ALargeStoreIsReconciledInStepsAndKeepsFewRecords) {
  MemoryFileSystem disk;
  FaultFileSystem fs(&disk);
  World world;
  txn::StoreOptions options = World::Options();
  options.segment_bytes = 1 << 20;
  ASSERT_THAT(world.OpenOn(&fs, options), IsOk());
  txn::Store& store = world.store();
  std::vector<txn::RepositoryPath> paths;
  for (size_t n = 0; n <= txn::TaskRecords::kRecentRecords; ++n) {
    const auto creation = world.Begin();
    ASSERT_TRUE(
        creation->CreateRepository(paths.emplace_back(Path(absl::StrCat("r", n))), {}).ok());
    ASSERT_TRUE(creation->Commit().committed());
  }
  ASSERT_THAT(store.RunBackgroundWork(), IsOk());
  ASSERT_THAT(disk.Remove(txn::layout::RepositoryLink("r999")), IsOk());
  for (int step = 0; step < 5; ++step) {
    const int64_t before = fs.CallCount(FileOperation::kReadLink);
    world.clock().Advance(options.reconcile_interval);
    ASSERT_THAT(store.RunBackgroundWork(), IsOk());
    EXPECT_LE(fs.CallCount(FileOperation::kReadLink) - before, txn::ReconcileScan::kItemsPerStep);
  }
  EXPECT_EQ(store.Metrics().discrepancies, 1);

  for (const auto& path : paths)
    ASSERT_TRUE(store.RunHousekeeping(path, {.tasks = {txn::HousekeepingTask::kPackRefs}}).ok());
  EXPECT_FALSE(store.HousekeepingStatus(paths[0])->tasks[0].last);
  EXPECT_TRUE(store.HousekeepingStatus(paths[1])->tasks[0].last);
}

class LongStepTest : public RepackWorld {
 protected:
  LongStepTest() {
    // Reachable objects in two packs, so that a repack writes a new one. c4 and c5 are unreachable.
    Push(3, "refs/heads/main", 2);
    Push(5, "refs/heads/topic", 3);
    DeleteRef("refs/heads/topic");
    world_.Close();
    txn::StoreOptions options = GitStore::Options();
    options.old_versions_bytes_max = options.overlay_bytes_max = 50'000;
    options.small_pack_bytes_max = 0;
    world_.OpenOn(&fs_, nullptr, options);
  }
  ~LongStepTest() override { world_.Close(); }

  // Runs `call` without retries. When it first writes to a path that contains `where`, runs `race`
  // and then commits several times what an old snapshot may keep.
  absl::Status Interrupt(
      absl::string_view where, const std::function<absl::Status(txn::Transaction&)>& call,
      const std::function<void()>& race = [] {}) {
    std::atomic<bool> is_armed{true};
    fs_.SetWatcher([&](FileOperation, const storage::StorePath& path) {
      if (!absl::StrContains(path.text(), where) || !is_armed.exchange(false)) return;
      // On a thread that holds no mutex of the interrupted call.
      std::thread([&] {
        race();
        for (char fill = 'a'; fill < 'k'; ++fill) {
          EXPECT_THAT(world_.Do([&](txn::Transaction& txn) {
            return txn.PutFile(id_, "f", {std::string(20'000, fill), 0644});
          }),
                      IsOk());
          EXPECT_THAT(store().RunBackgroundWork(), IsOk());
        }
      }).join();
    });
    absl::Status status = store().Run({.begin = {}, .retries_max = 0}, call).status;
    fs_.SetWatcher(nullptr);
    EXPECT_FALSE(is_armed.load());
    EXPECT_EQ(store().Metrics().oldest_snapshot_lsn, store().Metrics().committed_lsn);
    return status;
  }
  absl::Status RepackDuring(const std::function<void()>& race) {
    const auto repack = [&](txn::Transaction& txn) {
      return txn.RepackObjects(id_, PruneAll()).status();
    };
    return Interrupt("payload/", repack, race);
  }

  std::unique_ptr<storage::FileSystem> disk_ =
      *storage::OpenPosixFileSystem(git().path() + "/store");
  FaultFileSystem fs_{disk_.get()};
};

TEST_P(LongStepTest, ARepackOutlivesTheMemoryBounds) {
  EXPECT_THAT(RepackDuring([&] { Push(4, "refs/heads/main", 3); }), IsOk());
  EXPECT_TRUE(Exists(4));
  EXPECT_FALSE(Exists(5));
  ExpectSoundAtRest();
}

TEST_P(LongStepTest, SoDoTheOtherLongCalls) {
  EXPECT_THAT(
      Interrupt("payload/", [&](auto& txn) { return txn.MergePacks(id_, {.all = true}).status(); }),
      IsOk());
  EXPECT_THAT(Interrupt(".idx", [&](auto& txn) { return txn.WriteDerivedIndexes(id_).status(); }),
              IsOk());
  const RepositoryId fork = Fork(id_, "fork");
  EXPECT_THAT(Interrupt("payload/", [&](auto& txn) { return txn.UnlinkAlternate(fork, id_); }),
              IsOk());
  EXPECT_THAT(
      Interrupt("payload/", [&](auto& txn) { return txn.CreatePool(id_, Path("pool")).status(); }),
      IsOk());
  ExpectSoundAtRest({fork});
}

TEST_P(LongStepTest, ARepackStillSeesNewUsesOfWhatItRemoves) {
  const auto is_used_again = ::testing::ResultOf(
      [](const absl::Status& status) { return std::string(status.message()); },
      ::testing::StartsWith("an object that would be removed is referenced again: object "));
  const refs::RefValue c4 = refs::RefValue::Object(Oid(4));
  EXPECT_THAT(RepackDuring([&] { EXPECT_THAT(SetRef(id_, "refs/heads/back", c4), IsOk()); }),
              is_used_again);
  DeleteRef("refs/heads/back");
  RepositoryId fork;
  EXPECT_THAT(RepackDuring([&] {
                fork = Fork(id_, "fork");
                Push(5, "refs/heads/main", 4, "fork");
              }),
              is_used_again);
  ExpectSoundAtRest({fork});
}

TEST_P(LongStepTest, ARepackStillConflictsWithAMergeAndALink) {
  const RepositoryId pool = world_.Create("pool");
  const std::function<absl::Status(txn::Transaction&)> races[] = {
      [&](auto& txn) { return txn.MergePacks(id_, {.all = true}).status(); },
      [&](auto& txn) { return txn.LinkAlternate(id_, pool); }};
  for (const auto& race : races) {
    const auto conflict =
        locks::ConflictDetailOf(RepackDuring([&] { EXPECT_THAT(world_.Do(race), IsOk()); }));
    ASSERT_TRUE(conflict);
    EXPECT_EQ(conflict->rule, locks::ConflictRule::kEntryWritten);
  }
  ExpectSoundAtRest();
}

INSTANTIATE_TEST_SUITE_P(Sha1, LongStepTest, ::testing::Values(ObjectFormat::kSha1));

}  // namespace
}  // namespace repotxn::testing
