// The ref history against a serial model, through crashes, fail-overs, expiry and repacks.
#include "txn/ref_history.h"

#include <algorithm>
#include <fstream>
#include <iterator>
#include <map>
#include <random>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "storage/kv/metadata_store.h"
#include "storage/posix_file_system.h"
#include "tests/runner/labels.h"
#include "tests/txn/crash_sweep.h"
#include "tests/txn/repack_world.h"
#include "tests/txn/replicas.h"
#include "txn/history/history_row.h"

REPOTXN_LABEL("RefHistoryTest.*", kAlsoReftable);

namespace repotxn::testing::ref_history {
namespace {

using absl::StatusCode;
using ::testing::ElementsAre;
using ::testing::HasSubstr;
using Lines = std::vector<std::string>;
using Start = txn::RefLogStart::Reason;

constexpr absl::Duration kDay = absl::Hours(24);

// All pages, as "<lsn> <name> <old> <new>".
Lines LogOf(txn::Store& store, const RepositoryId& id, txn::RefLogQuery query = {},
            txn::RefLogStart* start = nullptr) {
  Lines lines;
  std::map<std::string, std::string> names;  // World::Name() is slow
  const auto name_of = [&names](const refs::RefValue& value) {
    std::string& name = names[value.ToString()];
    if (name.empty()) name = World::Name(value);
    return name;
  };
  while (true) {
    const auto page = store.ref_history()->Log(id, query);
    if (!page.ok()) return {page.status().ToString()};
    for (const txn::RefLogEntry& entry : page->entries) {
      lines.push_back(absl::StrCat(entry.lsn.value(), " ", entry.change.name.text(), " ",
                                   name_of(entry.change.old_value), " ",
                                   name_of(entry.change.new_value)));
    }
    EXPECT_NE(page->next.has_value(), page->start.has_value());
    if (start != nullptr && page->start) *start = *page->start;
    if (!page->next) return lines;
    query.from = *page->next;
  }
}

txn::CommitResult Restore(txn::Store& store, const RepositoryId& id,
                          const txn::RefRestoreOptions& options) {
  return store.Run({}, [&](txn::Transaction& txn) {
    return store.ref_history()->StageRestore(txn, id, options).status();
  });
}

// The refs of one repository after each LSN, and the log that follows from comparing them.
class SerialRefs {
 public:
  using Refs = std::map<std::string, std::string>;

  void Note(World& world, const RepositoryId& id) {
    Refs now = {{"HEAD", world.Read(id, refs::RefName::Head()).ToString()}};
    const auto listed = world.Begin()->ListRefs(id, "");
    for (const auto& [name, value] : *listed) now[name.text()] = World::Name(value);
    const wal::Lsn lsn = world.store().committed_lsn();
    Refs before = states.empty() ? now : states.rbegin()->second;
    states[lsn] = now;
    for (const auto& ref : now) before.try_emplace(ref.first, "absent");
    Lines changes;
    for (const auto& [name, old] : before) {
      const std::string& value = now.try_emplace(name, "absent").first->second;
      if (value != old)
        changes.push_back(absl::StrCat(lsn.value(), " ", name, " ", old, " ", value));
    }
    log.insert(log.begin(), changes.begin(), changes.end());
  }

  std::map<wal::Lsn, Refs> states;
  Lines log;
};

TEST(RefHistoryModelTest, EveryNodeAgreesWithASerialModelThroughCrashesAndFailOvers) {
  for (const uint32_t seed : {1U, 2U}) {
    SCOPED_TRACE(seed);
    std::mt19937 random(seed);
    Replicas nodes(3, seed);
    ASSERT_THAT(nodes.Found(), IsOk());
    const RepositoryId ids[] = {nodes.Create(0, "a"), nodes.Create(0, "b")};
    SerialRefs models[2];
    size_t owner = 0;
    const auto note = [&] {
      for (const size_t i : {0U, 1U}) models[i].Note(nodes.world(owner), ids[i]);
    };
    const auto change_refs = [&](txn::Transaction& txn) {
      const char* const names[] = {"x", "x/y", "x/y/z", "main", "w"};
      for (size_t n = 1 + random() % 4; n > 0; --n) {
        refs::RefUpdate update{.name = Branch(names[random() % 5]),
                               .value = refs::RefValue::Absent(),
                               .no_deref = true};
        if (random() % 3 != 0) update.value = World::At(static_cast<int>(random() % 10));
        if (random() % 8 == 0) update = {Ref("HEAD"), {}, refs::RefValue::Symbolic(update.name)};
        const absl::Status staged = txn.UpdateRef(ids[random() % 2], update);
        if (!absl::IsFailedPrecondition(staged)) REPOTXN_RETURN_IF_ERROR(staged);
      }
      return absl::OkStatus();
    };
    note();
    for (int step = 0; step < 70; ++step) {
      SCOPED_TRACE(step);
      const size_t node = random() % 3, which = random() % 2, action = random() % 12;
      txn::Store& store = nodes.world(owner).store();
      if (action == 0) {
        nodes.Crash(node, {CrashSurvival::kRandom, random(), 0});
        ASSERT_THAT(nodes.Open(node), IsOk());
        if (node == owner) {
          owner = (node + 1) % 3;
          ASSERT_THAT(nodes.replica(owner).TakeOver(), IsOk());
        }
      } else if (action < 3) {
        ASSERT_THAT(nodes.world(node).store().Checkpoint(), IsOk());
      } else if (action < 5) {
        const auto [lsn, wanted] =
            *std::next(models[which].states.begin(),
                       static_cast<std::ptrdiff_t>(random() % models[which].states.size()));
        ASSERT_THAT(Restore(store, ids[which], {.at = lsn}).status, IsOk());
        note();
        ASSERT_EQ(models[which].states.rbegin()->second, wanted);
      } else {
        ASSERT_THAT(store.Run({}, change_refs).status, IsOk());
      }
      note();
      ASSERT_THAT(nodes.Follow(node), IsOk());
      ASSERT_EQ(LogOf(nodes.world(node).store(), ids[which], {.limit = 7}), models[which].log);
    }
    const size_t copy = nodes.Grow();
    ASSERT_THAT(nodes.Copy(copy, owner), IsOk());
    ASSERT_THAT(nodes.Open(copy), IsOk());
    EXPECT_EQ(LogOf(nodes.world(copy).store(), ids[0]), models[0].log);
  }
}

class RefHistoryTest : public ::testing::Test {
 protected:
  RefHistoryTest() {
    EXPECT_THAT(world_.Open(), IsOk());
    id_ = world_.Create("r");
  }
  txn::Store& store() { return world_.store(); }
  wal::Lsn Set(absl::string_view branch, int commit) {
    world_.clock().Advance(absl::Seconds(1));
    const auto result =
        world_.Set(id_, Branch(branch), commit < 0 ? refs::RefValue::Absent() : World::At(commit));
    EXPECT_THAT(result.status, IsOk());
    return result.lsn;
  }
  absl::Status Do(absl::FunctionRef<absl::Status(txn::Transaction&)> body) {
    return store().Run({}, body).status;
  }
  std::string Refusal(const txn::RefRestoreOptions& options) {
    return Restore(store(), id_, options).status.ToString();
  }
  void Reopen(const txn::StoreOptions& options) {
    world_.Drop();
    ASSERT_THAT(world_.Open(options), IsOk());
  }
  // Closes the store.
  int StoredRows() {
    world_.Drop();
    const auto metadata = storage::MetadataStore::Open(&world_.fs(), txn::layout::Metadata());
    int rows = 0;
    EXPECT_THAT(
        (*metadata)->Scan(txn::kHistoryRowPrefix, storage::PrefixEnd(txn::kHistoryRowPrefix),
                          [&](auto, auto) { return ++rows > 0; }),
        IsOk());
    return rows;
  }

  World world_;
  RepositoryId id_;
};

TEST_F(RefHistoryTest, ListsEachChangeOnceAfterACrashAtAnyWriteOfACheckpoint) {
  Set("main", 1);
  ASSERT_THAT(store().Checkpoint(), IsOk());
  Set("main", 2);
  CrashSweep sweep(&world_.fs());
  sweep.Record([&] { EXPECT_THAT(store().Checkpoint(), IsOk()); });
  for (CrashSweep::Image& image : sweep.images()) {
    World after;
    after.owned_fs() = std::move(image.fs);
    ASSERT_THAT(after.Open(), IsOk());
    ASSERT_TRUE(after.Set(id_, Branch("main"), World::At(3)).committed());
    ASSERT_THAT(after.store().Checkpoint(), IsOk());
    txn::RefLogStart start;
    EXPECT_THAT(LogOf(after.store(), id_, {}, &start),
                ElementsAre("4 refs/heads/main c2 c3", "3 refs/heads/main c1 c2",
                            "2 refs/heads/main absent c1"))
        << image.when;
    EXPECT_EQ(start.reason, Start::kCreated) << image.when;
  }
}

TEST_F(RefHistoryTest, KeepsChangesWhileTheirRowsCannotBeWritten) {
  world_.Drop();
  FaultFileSystem faulty(&world_.fs());
  ASSERT_THAT(world_.OpenOn(&faulty), IsOk());
  Set("main", 1);
  ASSERT_THAT(store().Materialize(), IsOk());
  faulty.AddRule({.operation = FileOperation::kAppend,
                  .path_prefix = "meta/",
                  .status = absl::ResourceExhaustedError("no space"),
                  .is_sticky = true});
  EXPECT_FALSE(store().Checkpoint().ok());
  EXPECT_THAT(LogOf(store(), id_), ElementsAre("2 refs/heads/main absent c1"));
  faulty.ClearRules();
  EXPECT_THAT(store().Checkpoint(), IsOk());
  Reopen(World::Options());
  EXPECT_THAT(LogOf(store(), id_), ElementsAre("2 refs/heads/main absent c1"));
}

TEST_F(RefHistoryTest, PagesAndUndoesAnEntryOfManyRowsThatAreWrittenBeforeTheCheckpoint) {
  txn::StoreOptions options = World::Options();
  options.overlay_bytes_high = 64 << 10;
  Reopen(options);
  const wal::Lsn before = Set("main", 1);
  const std::string refs = world_.Refs(id_);
  const std::string part(240, 'n');
  const refs::RefValue value = World::At(0);
  Lines expected;
  ASSERT_THAT(Do([&](txn::Transaction& txn) {
                for (int n = 10'000; n < 10'400; ++n) {
                  const auto name = Branch(absl::StrCat(part, n));
                  expected.push_back(absl::StrCat("3 ", name.text(), " absent c0"));
                  REPOTXN_RETURN_IF_ERROR(txn.UpdateRef(id_, {.name = name, .value = value}));
                }
                return absl::OkStatus();
              }),
              IsOk());
  expected.push_back("2 refs/heads/main absent c1");
  EXPECT_TRUE(LogOf(store(), id_, {.limit = 33}) == expected);
  ASSERT_THAT(store().RunBackgroundWork(), IsOk());
  ASSERT_EQ(store().Metrics().applied_lsn, 1U);
  world_.CrashAndKeep({CrashSurvival::kEverything, 0, 0});
  ASSERT_THAT(world_.Open(), IsOk());
  Set("main", 2);
  expected.insert(expected.begin(), "4 refs/heads/main c1 c2");
  ASSERT_THAT(store().Checkpoint(), IsOk());
  EXPECT_TRUE(LogOf(store(), id_, {.limit = 33}) == expected);
  ASSERT_THAT(Restore(store(), id_, {.at = before}).status, IsOk());
  EXPECT_EQ(world_.Refs(id_), refs);
}

TEST_F(RefHistoryTest, RestoresOneRefAtATimeAndRefusesWhatItCannotKnow) {
  const absl::Time created = world_.clock().Now();
  const wal::Lsn first = Set("a", 1);
  const absl::Time then = world_.clock().Now();
  Set("a", -1);
  Set("a/b", 2);
  const wal::Lsn last = Set("other", 3);
  EXPECT_THAT(LogOf(store(), id_, {.ref = Branch("a"), .limit = 1}),
              ElementsAre("3 refs/heads/a c1 absent", "2 refs/heads/a absent c1"));
  EXPECT_THAT(Refusal({.at = wal::Lsn::Zero()}), HasSubstr("was not in the store"));
  EXPECT_THAT(Refusal({.at = created - absl::Seconds(1)}), HasSubstr("was not in the store"));
  EXPECT_THAT(Refusal({.at = last.Next()}), HasSubstr("in the future"));
  EXPECT_THAT(Refusal({.at = then + kDay}), HasSubstr("in the future"));
  EXPECT_THAT(Refusal({.at = first, .ref = Branch("typo")}), HasSubstr("NOT_FOUND"));
  EXPECT_THAT(Refusal({.at = first, .ref = Branch("a")}), HasSubstr("FAILED_PRECONDITION"));
  EXPECT_EQ(store().committed_lsn(), last);
  EXPECT_EQ(Refusal({.at = then, .ref = Branch("a/b")}), "OK");
  EXPECT_EQ(Refusal({.at = then, .ref = Branch("a")}), "OK");
  EXPECT_EQ(world_.Refs(id_), "HEAD ref: refs/heads/main\nrefs/heads/a c1\nrefs/heads/other c3\n");
}

TEST_F(RefHistoryTest, ARestoreConflictsWithChangesOfTheRefsThatItSelects) {
  const wal::Lsn point = Set("main", 1);
  Set("main", 2);
  const auto race = [&](std::optional<refs::RefName> ref, absl::string_view pushed) {
    const auto restoring = world_.Begin();
    EXPECT_THAT(store().ref_history()->StageRestore(*restoring, id_, {point, std::move(ref)}),
                IsOk());
    Set(pushed, 3);
    return restoring->Commit().status.code();
  };
  EXPECT_EQ(race(std::nullopt, "new"), StatusCode::kAborted);
  EXPECT_EQ(race(Branch("main"), "main"), StatusCode::kAborted);
  EXPECT_EQ(race(Branch("main"), "unrelated"), StatusCode::kOk);
}

TEST_F(RefHistoryTest, FollowsMovesAndUndeletionAndEndsWithAPurge) {
  Set("main", 1);
  ASSERT_THAT(store().Checkpoint(), IsOk());
  const auto remove = [&](txn::Transaction& txn) { return txn.DeleteRepository(id_); };
  ASSERT_THAT(Do([&](txn::Transaction& txn) { return txn.MoveRepository(id_, Path("s")); }),
              IsOk());
  ASSERT_THAT(Do(remove), IsOk());
  ASSERT_THAT(Do([&](txn::Transaction& txn) { return txn.UndeleteRepository(id_, Path("t")); }),
              IsOk());
  Set("main", 2);
  EXPECT_THAT(LogOf(store(), id_),
              ElementsAre("6 refs/heads/main c1 c2", "2 refs/heads/main absent c1"));
  ASSERT_THAT(Do(remove), IsOk());
  ASSERT_THAT(store().PurgeRepository(id_), IsOk());
  EXPECT_THAT(store().ref_history()->Log(id_, {}), StatusIs(StatusCode::kNotFound));
  EXPECT_EQ(StoredRows(), 0);
}

TEST_F(RefHistoryTest, DoesNotRestoreAcrossATimeWithoutHistory) {
  const wal::Lsn recorded = Set("main", 1);
  const absl::Time recorded_at = world_.clock().Now();
  txn::StoreOptions off = World::Options();
  off.ref_history_retention = absl::ZeroDuration();
  Reopen(off);
  const wal::Lsn unrecorded = Set("main", 2);
  EXPECT_THAT(Refusal({.at = recorded}), HasSubstr("turned off"));
  Reopen(World::Options());
  Set("main", 3);
  Reopen(World::Options());
  txn::RefLogStart start;
  EXPECT_THAT(LogOf(store(), id_, {}, &start),
              ElementsAre("4 refs/heads/main c2 c3", "2 refs/heads/main absent c1"));
  EXPECT_EQ(start.reason, Start::kUnrecorded);
  EXPECT_EQ(start.lsn, unrecorded);
  EXPECT_THAT(Refusal({.at = recorded}), HasSubstr("not recorded"));
  EXPECT_THAT(Refusal({.at = recorded_at}), HasSubstr("not recorded"));
  EXPECT_EQ(Refusal({.at = start.time}), "OK");
  EXPECT_EQ(world_.Read(id_, Branch("main")), World::At(2));
}

TEST_F(RefHistoryTest, AClockThatWasBehindMakesATimeAmbiguousAndHidesNothing) {
  const wal::Lsn wanted = Set("main", 1);
  const absl::Time time = world_.clock().Now();
  world_.clock().Advance(kDay);
  Set("main", 2);
  world_.clock().SetWallClock(time - 200 * kDay);
  Set("main", 3);
  world_.clock().SetWallClock(time + 2 * kDay);
  EXPECT_THAT(Refusal({.at = time}), HasSubstr(absl::StrCat("choose LSN ", wanted.value(), ",")));
  EXPECT_THAT(LogOf(store(), id_), ::testing::SizeIs(3));
  EXPECT_EQ(Refusal({.at = wanted}), "OK");
  EXPECT_EQ(world_.Read(id_, Branch("main")), World::At(1));
}

TEST_F(RefHistoryTest, AnOvertakenChangeDoesNotBringALaterOneAlong) {
  Set("main", 1);
  const absl::Time time = world_.clock().Now() + absl::Minutes(1);
  world_.clock().SetWallClock(time);
  Set("main", -1);
  world_.clock().SetWallClock(time - absl::Seconds(2));
  Set("slow", 2);
  world_.clock().Advance(kDay);
  EXPECT_EQ(Refusal({.at = time}), "OK");
  EXPECT_EQ(world_.Read(id_, Branch("main")), World::At(1));
  EXPECT_TRUE(world_.Read(id_, Branch("slow")).is_absent());
}

TEST_F(RefHistoryTest, ExpiresOnlyTheOldestChangesAndRemembersWhereTheyEnded) {
  const auto set_in_own_row = [&](int commit) {
    const wal::Lsn lsn = Set("main", commit);
    EXPECT_THAT(store().Checkpoint(), IsOk());
    return lsn;
  };
  const wal::Lsn first = set_in_own_row(1);
  set_in_own_row(2);
  const wal::Lsn expired = set_in_own_row(3);
  world_.clock().Advance(91 * kDay);
  set_in_own_row(4);
  const absl::Time now = world_.clock().Now();
  world_.clock().SetWallClock(now - 200 * kDay);
  set_in_own_row(5);
  world_.clock().SetWallClock(now);
  ASSERT_THAT(store().RunBackgroundWork(), IsOk());
  EXPECT_EQ(StoredRows(), 3);

  txn::StoreOptions longer = World::Options();
  longer.ref_history_retention = 1000 * kDay;
  Reopen(longer);
  txn::RefLogStart start;
  EXPECT_THAT(LogOf(store(), id_, {}, &start),
              ElementsAre("6 refs/heads/main c4 c5", "5 refs/heads/main c3 c4"));
  EXPECT_EQ(start.reason, Start::kExpired);
  EXPECT_EQ(start.lsn, expired);
  EXPECT_THAT(Refusal({.at = first}), HasSubstr("has expired"));
  EXPECT_EQ(Refusal({.at = expired}), "OK");
  EXPECT_EQ(world_.Read(id_, Branch("main")), World::At(3));
}

TEST(RefHistoryRowTest, WritesAndReadsTheStoredSample) {
  std::ifstream file(REPOTXN_SOURCE_DIR "/fuzz/corpus/history_row/changes", std::ios::binary);
  const std::string sample(std::istreambuf_iterator<char>(file), {});
  const auto records = txn::DecodeHistoryRow(sample);
  ASSERT_THAT(records, IsOk());
  ASSERT_EQ(records->size(), 2U);
  EXPECT_EQ(records->back().kind, txn::HistoryRecord::Kind::kCreated);
  const txn::HistoryRecord& record = records->front();
  EXPECT_EQ(txn::FormatRefLogTime(record.time), "2023-11-14T22:13:20.250000Z");

  wal::Manifest manifest;
  manifest.created_at = record.time;
  manifest.note.actor = "alice";
  manifest.note.origin = "192.0.2.1";
  using Kind = wal::LoggedRefValue::Kind;
  manifest.note.ref_changes = {
      {{},
       "HEAD",
       {Kind::kSymbolic, "refs/heads/main", ""},
       {Kind::kSymbolic, "refs/heads/next", ""}},
      {{}, "refs/heads/next", {}, {Kind::kObject, std::string(20, '\xab'), ""}}};
  txn::HistoryRow row;
  txn::SplitEntryHistory(
      txn::EncodeEntryHistory(manifest),
      [&](const RepositoryId& id, absl::string_view bytes) { row.Append(id, wal::Lsn(7), bytes); });
  EXPECT_THAT(sample, ::testing::EndsWith(row.value.substr(1)));
  EXPECT_THAT(txn::DecodeHistoryRow("\2" + sample.substr(1)), StatusIs(StatusCode::kDataLoss));
  EXPECT_THAT(txn::DecodeHistoryRow(sample.substr(0, sample.size() - 1)),
              StatusIs(StatusCode::kDataLoss));
}

// Without a grace period, so that only the history keeps objects.
class RefHistoryObjectsTest : public RepackWorld {
 protected:
  RefHistoryObjectsTest() : fs_(*storage::OpenPosixFileSystem(git().path() + "/store")) {
    txn::StoreOptions options = GitStore::Options();
    options.unreachable_grace = absl::ZeroDuration();
    options.ref_history_objects_kept = 30 * kDay;
    world_.Close();
    world_.OpenOn(fs_.get(), &clock_, options);
  }
  ~RefHistoryObjectsTest() override { world_.Close(); }

  void Housekeep(const std::string& path, std::optional<absl::Duration> grace = {}) {
    const auto results = store().RunHousekeeping(
        GitStore::Path(path), {.tasks = {txn::HousekeepingTask::kRepack}, .grace = grace});
    ASSERT_THAT(results, IsOk());
    for (const txn::TaskResult& result : *results) EXPECT_THAT(result.status, IsOk());
  }

  ScriptedClock clock_{absl::Now()};
  const std::unique_ptr<storage::FileSystem> fs_;
};
INSTANTIATE_TEST_SUITE_P(Sha256, RefHistoryObjectsTest, ::testing::Values(ObjectFormat::kSha256));

TEST_P(RefHistoryObjectsTest, AForkKeepsWhatItsHistoryNamesInItsPoolAndAfterAnUnlink) {
  Push(4, "refs/heads/topic", 2);
  const RepositoryId fork = Fork(id_, "fork");
  const wal::Lsn forked = store().committed_lsn();
  DeleteRef("refs/heads/topic");
  clock_.Advance(31 * kDay);
  ASSERT_THAT(SetRef(fork, "refs/heads/topic", refs::RefValue::Absent()), IsOk());
  clock_.Advance(29 * kDay);
  Housekeep("r");
  ASSERT_THAT(world_.Do([&](txn::Transaction& txn) {
    REPOTXN_RETURN_IF_ERROR(store().ref_history()->KeepObjects(txn, fork));
    return txn.UnlinkAlternate(fork, id_);
  }),
              IsOk());
  Housekeep("r");
  Housekeep("fork");
  EXPECT_FALSE(Exists(4));
  EXPECT_THAT(Restore(store(), fork, {.at = forked.Previous()}).status.ToString(),
              HasSubstr("was not in the store"));
  ASSERT_THAT(Restore(store(), fork, {.at = forked}).status, IsOk());
  ASSERT_THAT(store().RunBackgroundWork(), IsOk());
  EXPECT_EQ(world_.Fsck(fork), "");
  EXPECT_THAT(world_.RefsOf(fork), HasSubstr(commits_[4]));
}

TEST_P(RefHistoryObjectsTest, AnExplicitExpiryRemovesObjectsAndNeverBreaksARestore) {
  Push(4, "refs/heads/topic", 2);
  const txn::RefRestoreOptions undo{.at = store().committed_lsn()};
  DeleteRef("refs/heads/topic");
  // The restore comes first, and the repack has to give way.
  const auto repacking = StageRepack(id_);
  ASSERT_THAT(Restore(store(), id_, undo).status, IsOk());
  EXPECT_FALSE(repacking->Commit().committed());
  DeleteRef("refs/heads/topic");
  // The repack comes first.
  const auto restoring = *store().Begin({});
  ASSERT_THAT(store().ref_history()->StageRestore(*restoring, id_, undo), IsOk());
  Housekeep("r", absl::ZeroDuration());
  EXPECT_FALSE(restoring->Commit().committed());
  EXPECT_THAT(Restore(store(), id_, undo).status.ToString(),
              HasSubstr("removed: refs/heads/topic"));
  // The history still names the objects that are gone.
  EXPECT_EQ(LogOf(store(), id_, {.ref = Branch("topic")}).size(), 4U);
  Housekeep("r");
  ASSERT_THAT(store().RunBackgroundWork(), IsOk());
  EXPECT_EQ(world_.Fsck(id_), "");
}

}  // namespace
}  // namespace repotxn::testing::ref_history
