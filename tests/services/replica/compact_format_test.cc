// When a store and a cluster take the compact format, and that the level implies nothing else.
#include <string>
#include <utility>
#include <vector>

#include "absl/cleanup/cleanup.h"
#include "services/bucket_cache.h"
#include "services/scan/offline_options.h"
#include "storage/log.h"
#include "tests/support/fault_file_system.h"
#include "tests/txn/crash_sweep.h"
#include "tests/txn/replicas.h"
#include "txn/backup.h"
#include "txn/commit/feature_level.h"
#include "txn/format/outcome_block.h"
#include "txn/read_only.h"
#include "txn/rebuild_catalogue.h"
#include "txn/state/stored_level.h"
#include "wal/format/manifest_codec.h"

namespace repotxn::testing {
namespace {

using ::testing::Each;
using ::testing::HasSubstr;
using ::testing::Not;

class CompactFormatTest : public ::testing::Test {
 protected:
  static constexpr wal::FormatLevel kCompact = wal::kCompactFormatLevel;

  static wal::FormatLevel LevelOf(World& world) { return txn::ReadStoredLevel(world.fs()).value(); }
  static txn::CommitResult Move(World& world, const RepositoryId& id, int commit) {
    txn::CommitResult result = world.Set(id, Branch("main"), World::At(commit));
    EXPECT_OK(result.status);
    return result;
  }
  // Whether the log spells out the file of a ref at `commit`.
  static bool LogsRefFile(World& world, int commit) {
    const std::string content = World::At(commit).oid().ToHex() + "\n";
    const auto segments = world.fs().List(txn::layout::Log()).value();
    return std::ranges::any_of(segments, [&](const storage::DirectoryEntry& segment) {
      return absl::StrContains(*storage::ReadFile(world.fs(), txn::layout::Log() / segment.name),
                               content);
    });
  }
  // These two read a closed store.
  static std::unique_ptr<storage::MetadataStore> MetadataOf(World& world) {
    return storage::MetadataStore::OpenWith(&world.fs(), txn::layout::Metadata(),
                                            {.start_read_only = true})
        .value();
  }
  static bool HasBlocks(World& world) {
    bool has_blocks = false;
    EXPECT_OK(MetadataOf(world)->Scan(txn::kOutcomeBlockPrefix,
                                      storage::PrefixEnd(txn::kOutcomeBlockPrefix),
                                      [&](auto, auto) { return !(has_blocks = true); }));
    return has_blocks;
  }
  static wal::FormatLevel FeatureLevelOf(World& world) {
    world.Drop();
    return txn::ReadFeatureLevel(*MetadataOf(world), LevelOf(world)).value();
  }
  static void ExpectOutcome(World& world, const txn::CommitResult& result) {
    EXPECT_EQ(world.store().OutcomeOf(result.transaction_id).lsn, result.lsn);
  }
  static absl::Status CreateDotGroup(World& world) {
    return world.store().Run({}, [](auto& txn) { return txn.EnsureGroup(".a"); }).status;
  }
  // Makes an empty store at level 1, and opens it on `fs` with the default options.
  static void OpenOldStore(World& world, storage::FileSystem* fs) {
    txn::StoreOptions kept = World::Options();
    kept.take_compact_format = false;
    ASSERT_OK(world.Open(kept));
    world.Drop();
    ASSERT_OK(world.OpenOn(fs));
  }
  template <typename Work>
  static std::string LogOf(Work work) {
    std::string lines;
    storage::SetLogLevel(storage::LogLevel::kInfo);
    storage::SetLogSink([&](auto, absl::string_view line) { absl::StrAppend(&lines, line, "\n"); });
    const absl::Cleanup restore = [] { storage::SetLogSink(nullptr); };
    work();
    return lines;
  }
  static void Rebuild(World& world) {
    world.Drop();
    ASSERT_OK(storage::RemoveTree(world.fs(), txn::layout::Metadata()));
    ASSERT_OK(
        txn::RebuildCatalogue({&world.fs(), &world.clock(), &world.random()}, World::Options()));
  }

  // Each refused transaction would need the levels of a dot name, and in a cluster those of an
  // inventory and of the journal. `reopen` gives `world` the default options.
  template <typename Reopen>
  static void RefuseWrites(World& world, const RepositoryId& id, const RepositoryId& frozen,
                           Reopen reopen) {
    ASSERT_OK(world.store()
                  .Run({}, [&](auto& txn) { return txn::SetReadOnly(txn, frozen, true); })
                  .status);
    reopen();
    const auto begin = [&](const RepositoryId& written, const txn::BeginOptions& options) {
      auto txn = world.store().Begin(options).value();
      EXPECT_OK(txn->CreateRepository(Path(".new"), {}));
      EXPECT_OK(
          txn->PutFile(written, "large", {std::string(wal::kInlineContentBytesMax + 1, 'x')}));
      return txn;
    };
    EXPECT_THAT(begin(frozen, {})->Commit().status, StatusIs(absl::StatusCode::kPermissionDenied));
    storage::CancellationSource source;
    txn::BeginOptions options;
    options.cancellation = source.get_token();
    const auto cancelled = begin(id, options);
    source.request_stop();
    EXPECT_THAT(cancelled->Commit().status, StatusIs(absl::StatusCode::kCancelled));
  }

  World world_;
};

TEST_F(CompactFormatTest, ANewStoreStartsWithItAndLogsNothing) {
  const std::string log = LogOf([&] {
    ASSERT_OK(world_.Open());
    EXPECT_EQ(LevelOf(world_), wal::kNewestFormatLevel);
    Move(world_, world_.Create("a"), 1);
  });
  EXPECT_EQ(log, "");
  EXPECT_FALSE(LogsRefFile(world_, 1));
}

TEST_F(CompactFormatTest, NoCrashDuringTheCreationLeavesAStoreThatPaysForUnusedFeatures) {
  CrashSweep sweep(&world_.fs());
  sweep.Record([&] { ASSERT_OK(world_.Open()); });
  ASSERT_FALSE(sweep.images().empty());
  for (CrashSweep::Image& image : sweep.images()) {
    SCOPED_TRACE(image.when);
    World after(7);
    after.owned_fs() = std::move(image.fs);
    ASSERT_OK(after.Open());
    EXPECT_EQ(LevelOf(after), kCompact);
    EXPECT_FALSE(after.store().cache()->is_in_use());
    EXPECT_EQ(FeatureLevelOf(after), wal::kBaseFormatLevel);
  }
}

TEST_F(CompactFormatTest, ARefusedWriteRaisesNoLevel) {
  txn::StoreOptions kept = World::Options();
  kept.take_compact_format = false;
  ASSERT_OK(world_.Open(kept));
  const RepositoryId id = world_.Create("a"), frozen = world_.Create("b");
  RefuseWrites(world_, id, frozen, [&] { ASSERT_OK(world_.Reopen()); });
  EXPECT_EQ(LevelOf(world_), wal::kBaseFormatLevel);
  Move(world_, id, 1);
  EXPECT_EQ(LevelOf(world_), kCompact);
}

TEST_F(CompactFormatTest, AWriteThatHasLostAConflictRaisesNoLevel) {
  FaultFileSystem fault(&world_.fs());
  OpenOldStore(world_, &fault);
  // The winner commits during the pause after a failed raise.
  fault.AddRule({.operation = FileOperation::kRename, .status = absl::UnavailableError("rename")});
  const RepositoryId id = world_.Create("a");
  {
    const auto loser = world_.Begin();
    ASSERT_OK(loser->ReadRef(id, Branch("main")));
    ASSERT_OK(loser->UpdateRef(id, {.name = Branch("main"), .value = World::At(2)}));
    Move(world_, id, 1);
    world_.clock().Advance(absl::Seconds(10));
    EXPECT_THAT(loser->Commit().status, StatusIs(absl::StatusCode::kAborted));
  }
  EXPECT_EQ(LevelOf(world_), wal::kBaseFormatLevel);
  world_.Drop();
}

TEST_F(CompactFormatTest, TheFirstCommitTakesItAndOlderOutcomesStay) {
  txn::StoreOptions kept = World::Options();
  kept.take_compact_format = false;
  ASSERT_OK(world_.Open(kept));
  const RepositoryId id = world_.Create("a");
  const txn::CommitResult old = Move(world_, id, 1);
  EXPECT_TRUE(LogsRefFile(world_, 1));
  world_.Drop();
  EXPECT_FALSE(HasBlocks(world_));

  // A transaction that changes nothing does not raise it.
  ASSERT_OK(world_.Open());
  EXPECT_OK(world_.Begin()->Commit().status);
  ASSERT_OK(world_.Reopen());
  EXPECT_EQ(LevelOf(world_), wal::kBaseFormatLevel);

  txn::CommitResult compact;
  EXPECT_THAT(LogOf([&] { compact = Move(world_, id, 2); }), HasSubstr("0.7.0 cannot open"));
  EXPECT_EQ(LevelOf(world_), kCompact);
  EXPECT_FALSE(LogsRefFile(world_, 2));
  world_.Drop();
  EXPECT_TRUE(HasBlocks(world_));

  // Once the way back is gone, the option no longer matters.
  ASSERT_OK(world_.Open(kept));
  ExpectOutcome(world_, old);
  ExpectOutcome(world_, compact);
  txn::BeginOptions again;
  again.transaction_id = compact.transaction_id;
  EXPECT_FALSE(world_.store().Begin(again).ok());
  Move(world_, id, 3);
  EXPECT_FALSE(LogsRefFile(world_, 3));
}

TEST_F(CompactFormatTest, IsNotTakenByAnOfflineTool) {
  EXPECT_FALSE(txn::OfflineStoreOptions().take_compact_format);
}

TEST_F(CompactFormatTest, AFailedRaiseFailsNoCommitAndIsRepeatedAfterAPause) {
  FaultFileSystem fault(&world_.fs());
  OpenOldStore(world_, &fault);
  fault.AddRule({.operation = FileOperation::kRename, .status = absl::UnavailableError("rename")});
  const RepositoryId id = world_.Create("a");
  world_.clock().Advance(absl::Seconds(9));
  Move(world_, id, 1);
  EXPECT_EQ(LevelOf(world_), wal::kBaseFormatLevel);
  EXPECT_TRUE(LogsRefFile(world_, 1));
  world_.clock().Advance(absl::Seconds(1));
  Move(world_, id, 2);
  EXPECT_EQ(LevelOf(world_), kCompact);
  world_.Drop();
}

TEST_F(CompactFormatTest, NoCrashLosesAnOutcomeOrLeavesCompactDataAtALowerLevel) {
  txn::StoreOptions kept = SmallOptions();
  kept.take_compact_format = false;
  ASSERT_OK(world_.Open(kept));
  const RepositoryId id = world_.Create("a");
  world_.Drop();
  ASSERT_OK(world_.Open(SmallOptions()));
  ASSERT_OK(world_.fs().SyncAll());
  txn::CommitResult moved;
  CrashSweep sweep(&world_.fs());
  sweep.Record([&] {
    moved = Move(world_, id, 1);
    sweep.NoteAcknowledged();
    ASSERT_OK(world_.store().Materialize());
  });
  for (CrashSweep::Image& image : sweep.images()) {
    SCOPED_TRACE(image.when);
    World after(7);
    after.owned_fs() = std::move(image.fs);
    ASSERT_OK(after.Open(kept));
    const bool has_moved = !after.Read(id, Branch("main")).is_absent();
    EXPECT_TRUE(has_moved || !image.is_acknowledged);
    EXPECT_TRUE(!has_moved || LevelOf(after) == kCompact);
    EXPECT_EQ(after.store().OutcomeOf(moved.transaction_id).committed(), has_moved);
    EXPECT_FALSE(after.store().cache()->is_in_use());
  }
}

TEST_F(CompactFormatTest, TheFeatureLevelRisesAsTheFormatLevelDid) {
  ASSERT_OK(world_.Open());
  world_.Create("a");
  EXPECT_EQ(FeatureLevelOf(world_), wal::kBaseFormatLevel);
  ASSERT_OK(world_.Open());
  EXPECT_FALSE(world_.store().cache()->is_in_use());
  ASSERT_OK(CreateDotGroup(world_));
  world_.CrashAndKeep({CrashSurvival::kNothing});
  EXPECT_EQ(FeatureLevelOf(world_), wal::kDotPathFormatLevel);
}

TEST_F(CompactFormatTest, ARebuildKeepsLoggedOutcomesAndStartsNoCache) {
  ASSERT_OK(world_.Open());
  const RepositoryId id = world_.Create("a");
  const txn::CommitResult moved = Move(world_, id, 1);
  Rebuild(world_);
  ASSERT_OK(world_.Open());
  ExpectOutcome(world_, moved);
  EXPECT_EQ(World::Name(world_.Read(id, Branch("main"))), "c1");
  EXPECT_EQ(LevelOf(world_), kCompact);
  EXPECT_FALSE(world_.store().cache()->is_in_use());
}

TEST_F(CompactFormatTest, ARestoreKeepsOutcomesAndFindsTheFeatureLevel) {
  txn::StoreOptions options = World::Options();
  options.archive_directory = "/dev/null/archive";
  MemoryFileSystem backups;
  ASSERT_OK(world_.Open(options));
  world_.store().backups()->SetArchiveFileSystem(&backups);
  const RepositoryId id = world_.Create("a");
  const txn::CommitResult in_backup = Move(world_, id, 1);
  ASSERT_OK(world_.store().backups()->Create(&backups, {}));
  const txn::CommitResult in_archive = Move(world_, id, 2);
  ASSERT_OK(CreateDotGroup(world_));
  ASSERT_OK(world_.store().backups()->ArchiveNow());
  world_.Drop();

  World restored(7);
  ASSERT_OK(txn::RestoreBackup(&backups, &restored.fs(), {}));
  EXPECT_EQ(LevelOf(restored), kCompact);
  EXPECT_EQ(FeatureLevelOf(restored), wal::kDotPathFormatLevel);
  ASSERT_OK(restored.Open());
  ExpectOutcome(restored, in_backup);
  ExpectOutcome(restored, in_archive);
  EXPECT_EQ(World::Name(restored.Read(id, Branch("main"))), "c2");
  EXPECT_FALSE(restored.store().cache()->is_in_use());
}

TEST_F(CompactFormatTest, ARefusedWriteRaisesNoNodeOfACluster) {
  Replicas nodes(3);
  nodes.KeepNoInventories();
  ASSERT_OK(nodes.Found());
  const RepositoryId id = nodes.Create(0, "a"), frozen = nodes.Create(0, "b");
  RefuseWrites(nodes.world(0), id, frozen, [&] {
    nodes.world(0).Drop();
    nodes.KeepInventories();
    ASSERT_OK(nodes.Open(0));
    ASSERT_OK(nodes.replica(0).TakeOver());
  });
  for (size_t node = 0; node < nodes.size(); ++node)
    EXPECT_EQ(LevelOf(nodes.world(node)), wal::kBaseFormatLevel);

  // An absent member refuses the dot name. It only costs an ordinary repository its inventory.
  nodes.link(2)->Serve("format.newest_level", nullptr);
  EXPECT_THAT(CreateDotGroup(nodes.world(0)), StatusIs(absl::StatusCode::kUnavailable));
  Move(nodes.world(0), nodes.Create(0, "c"), 1);
  EXPECT_EQ(LevelOf(nodes.world(0)), wal::kBaseFormatLevel);
}

class NewClusterTest : public CompactFormatTest {
 protected:
  void ExpectLevels(wal::FormatLevel level) {
    for (size_t node = 0; node < nodes_.size(); ++node)
      EXPECT_EQ(LevelOf(nodes_.world(node)), level) << node;
  }
  void OpenAll() {
    for (size_t node = 0; node < nodes_.size(); ++node) ASSERT_OK(nodes_.Open(node));
  }
  void FoundOpenNodes() {
    ASSERT_OK(nodes_.replica(0).Found(nodes_.names()));
    ASSERT_OK(nodes_.replica(0).TakeOver());
  }

  Replicas nodes_{3};
};

TEST_F(NewClusterTest, StartsWithItAndNeedsNoFurtherAnswer) {
  const std::string log = LogOf([&] {
    ASSERT_OK(nodes_.Found());
    ExpectLevels(wal::kNewestFormatLevel);
    nodes_.Crash(2);
    EXPECT_OK(CreateDotGroup(nodes_.world(0)));
  });
  EXPECT_THAT(log, Not(HasSubstr("format level")));
}

TEST_F(NewClusterTest, StopsAtTheJournalIfItKeepsItsLevel) {
  nodes_.TakeNoCompactFormat();
  ASSERT_OK(nodes_.Found());
  Move(nodes_.world(0), nodes_.Create(0, "a"), 1);
  ExpectLevels(wal::kJournalFormatLevel);
}

TEST_F(NewClusterTest, IsFoundedWhileAMemberIsStartingAndRisesSilently) {
  OpenAll();
  nodes_.link(2)->Serve("format.newest_level", nullptr);
  FoundOpenNodes();
  ExpectLevels(wal::kBaseFormatLevel);

  nodes_.LetRead(2, kCompact);
  EXPECT_THAT(LogOf([&] { nodes_.Create(0, "a"); }), Not(HasSubstr("format level")));
  ExpectLevels(kCompact);
}

TEST_F(NewClusterTest, DoesNotLockAnOlderMemberOut) {
  OpenAll();
  nodes_.LetRead(2, kCompact - 1);
  FoundOpenNodes();
  Move(nodes_.world(0), nodes_.Create(0, "a"), 1);
  ExpectLevels(kCompact - 1);
}

TEST_F(NewClusterTest, AnEmptyNodeDoesNotRaiseTheClusterThatItJoins) {
  txn::StoreOptions kept = World::Options();
  kept.take_compact_format = false;
  for (size_t node = 0; node < nodes_.size(); ++node) ASSERT_OK(nodes_.Open(node, kept));
  FoundOpenNodes();
  const size_t joining = nodes_.Grow();
  ASSERT_OK(nodes_.Open(joining));

  EXPECT_THAT(nodes_.replica(joining).Found(nodes_.names()),
              StatusIs(absl::StatusCode::kAlreadyExists));
  ASSERT_OK(nodes_.replica(0).ChangeMembers({Node(joining), {}}));

  ExpectLevels(wal::kJournalFormatLevel);
}

class CompactClusterTest : public CompactFormatTest {
 protected:
  void SetUp() override { ASSERT_OK(nodes_.FoundAtBaseLevel()); }
  void LetRead(size_t node, wal::FormatLevel level) {
    nodes_.link(node)->Serve("format.newest_level", [this, level](const auto&...) {
      ++questions_;
      return absl::StatusOr<std::string>(absl::StrCat(level));
    });
  }
  std::vector<wal::FormatLevel> Levels() {
    std::vector<wal::FormatLevel> levels;
    levels.reserve(nodes_.size());
    for (size_t i = 0; i < nodes_.size(); ++i) levels.push_back(LevelOf(nodes_.world(i)));
    return levels;
  }
  // Commits on `owner`, and tells whether the entry is compact.
  bool WritesCompact(size_t owner, const RepositoryId& id, int commit) {
    Move(nodes_.world(owner), id, commit);
    EXPECT_OK(nodes_.replica(owner).log()->WriteWaiting());
    return !LogsRefFile(nodes_.world(owner), commit);
  }

  int questions_ = 0;
  Replicas nodes_{3};
};

TEST_F(CompactClusterTest, WaitsForAnOldMemberWithoutAskingAtEachCommit) {
  LetRead(2, kCompact - 1);
  const RepositoryId id = nodes_.Create(0, "a");
  questions_ = 0;
  for (const int commit : {1, 2, 3}) EXPECT_FALSE(WritesCompact(0, id, commit));
  EXPECT_EQ(questions_, 0);
  nodes_.world(0).clock().Advance(absl::Seconds(10));
  EXPECT_FALSE(WritesCompact(0, id, 4));
  EXPECT_EQ(questions_, 1);
  ASSERT_OK(nodes_.FollowAll());
  EXPECT_THAT(Levels(), Each(wal::kJournalFormatLevel));
  EXPECT_OK(nodes_.world(0).store().Inventory(Path("a")));

  LetRead(2, kCompact);
  nodes_.world(0).clock().Advance(absl::Seconds(10));
  EXPECT_TRUE(WritesCompact(0, id, 5));
  EXPECT_THAT(Levels(), Each(kCompact));

  // The next owner needs no answer from a member that is down.
  ASSERT_OK(nodes_.FollowAll());
  nodes_.Crash(0);
  ASSERT_OK(nodes_.replica(1).TakeOver());
  EXPECT_TRUE(WritesCompact(1, id, 6));
}

TEST_F(CompactClusterTest, TheFirstRepositoryHasAnInventory) {
  nodes_.Create(0, "a");
  EXPECT_THAT(Levels(), Each(kCompact));
  EXPECT_OK(nodes_.world(0).store().Inventory(Path("a")));
}

TEST_F(CompactClusterTest, AnAbsentMemberCostsARepositoryOnlyItsInventory) {
  nodes_.Crash(2);
  nodes_.world(0).Create("a");
  EXPECT_THAT(nodes_.world(0).store().Inventory(Path("a")),
              StatusIs(absl::StatusCode::kFailedPrecondition));
  EXPECT_THAT(Levels(), Each(wal::kBaseFormatLevel));

  ASSERT_OK(nodes_.Open(2));
  nodes_.world(0).clock().Advance(absl::Seconds(10));
  nodes_.Create(0, "b");
  EXPECT_OK(nodes_.world(0).store().Inventory(Path("b")));
}

TEST_F(CompactClusterTest, ANodeThatWasRaisedAloneKeepsTheOldEncoding) {
  nodes_.Crash(0);
  ASSERT_OK(txn::RaiseStoredLevel(nodes_.world(0).fs(), kCompact));
  ASSERT_OK(nodes_.Open(0));
  ASSERT_OK(nodes_.replica(0).TakeOver());
  LetRead(2, kCompact - 1);
  EXPECT_FALSE(WritesCompact(0, nodes_.Create(0, "a"), 1));
}

TEST_F(CompactClusterTest, ACompactEntryRaisesANodeThatIsNoMember) {
  const RepositoryId id = nodes_.Create(0, "a");
  const size_t joining = nodes_.Grow();
  ASSERT_OK(nodes_.Open(joining));
  ASSERT_OK(nodes_.Follow(joining));
  EXPECT_LT(LevelOf(nodes_.world(joining)), kCompact);
  Move(nodes_.world(0), id, 1);
  ASSERT_OK(nodes_.Follow(joining));
  EXPECT_EQ(LevelOf(nodes_.world(joining)), kCompact);
}

TEST_F(CompactClusterTest, EachNodeAndACopyKnowTheOutcomesFromTheirOwnBlocks) {
  const RepositoryId id = nodes_.Create(0, "a");
  std::vector<txn::CommitResult> results;
  for (const int commit : {1, 2, 3}) {
    results.push_back(Move(nodes_.world(0), id, commit));
    ASSERT_OK(nodes_.world(0).store().Checkpoint());
  }
  ASSERT_OK(nodes_.FollowAll());
  ASSERT_OK(nodes_.world(1).store().Checkpoint());
  const size_t copy = nodes_.Grow();
  ASSERT_OK(nodes_.Copy(copy, 0));
  EXPECT_EQ(LevelOf(nodes_.world(copy)), kCompact);
  ASSERT_OK(nodes_.Open(copy));
  for (size_t node = 0; node < nodes_.size(); ++node) {
    for (const txn::CommitResult& result : results) ExpectOutcome(nodes_.world(node), result);
  }
}

}  // namespace
}  // namespace repotxn::testing
