// Once a fault has passed and its readers have left, the store returns to rest by itself.
#include <memory>
#include <string>
#include <vector>

#include "absl/cleanup/cleanup.h"
#include "absl/strings/str_cat.h"
#include "absl/time/clock.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "storage/kv/metadata_store.h"
#include "storage/posix_file_system.h"
#include "tests/runner/labels.h"
#include "tests/support/fault_file_system.h"
#include "tests/support/prune_all.h"
#include "tests/txn/repack_world.h"
#include "tests/txn/world.h"
#include "txn/activity.h"
#include "txn/backup.h"
#include "txn/format/catalogue.h"
#include "txn/hook_directory.h"
#include "txn/state/usability.h"
#include "txn/verify.h"
#include "txn/write_snapshot.h"

REPOTXN_LABEL("*.ScrubsAgainWhatAFailedScrubHasTakenForDamage", kThreads);
REPOTXN_LABEL("*/[Ss]ha1", kSlow | kNoSanitizer);
REPOTXN_LABEL("*/sha1", kSlow | kNoSanitizer);

namespace repotxn::testing {
namespace {

using txn::CommitOutcome;

class RestTest : public ::testing::Test {
 protected:
  void SetUp() override { ASSERT_OK(world_.Open()); }

  txn::Store& store() { return world_.store(); }
  absl::Status Do(absl::FunctionRef<absl::Status(txn::Transaction&)> body) {
    return store().Run({}, body).status;
  }
  void Delete(const RepositoryId& id) {
    ASSERT_OK(Do([&](txn::Transaction& txn) { return txn.DeleteRepository(id); }));
  }
  void RunRounds(int count) {
    for (int round = 0; round < count; ++round) ASSERT_OK(store().RunBackgroundWork());
  }
  RepositoryId CreateWithKeys(const std::string& path, int count) {
    const RepositoryId id = world_.Create(path);
    EXPECT_OK(Do([&](txn::Transaction& txn) {
      absl::Status status;
      for (int n = 0; n < count; ++n)
        status.Update(txn.PutKey(txn::KeySpace::OfRepository(id), absl::StrCat(n), "v"));
      return status;
    }));
    return id;
  }
  // Closes the store.
  int CountKeyRows() {
    EXPECT_OK(store().Close());
    world_.Drop();
    const auto metadata = storage::MetadataStore::Open(&world_.fs(), txn::layout::Metadata());
    int count = 0;
    EXPECT_OK((*metadata)->Scan("k/", "k0", [&](auto, auto) { return ++count > 0; }));
    EXPECT_OK((*metadata)->Close());
    return count;
  }
  void Rewrite(const RepositoryId& id, char letter) {
    const std::string content(100'000, letter);
    ASSERT_OK(Do([&](txn::Transaction& txn) { return txn.PutFile(id, "large", {content}); }));
  }

  World world_;
};

TEST_F(RestTest, RepositoriesThatAreHeldDoNotStopThePurgeOfOthers) {
  std::vector<std::shared_ptr<const wal::Lsn>> readers;
  for (int n = 0; n < 20; ++n) {
    const RepositoryId id = world_.Create(absl::StrCat("r", n));
    if (n < 18) readers.push_back(store().KeepFilesOf(Path(absl::StrCat("r", n))).value());
    Delete(id);
    world_.clock().Advance(absl::Seconds(1));
  }
  world_.clock().Advance(World::Options().undelete_retention);

  RunRounds(2);
  EXPECT_EQ(store().ListDeletedRepositories()->size(), 18U);
  readers.clear();
  RunRounds(3);
  EXPECT_EQ(store().ListDeletedRepositories()->size(), 0U);
}

TEST_F(RestTest, APurgeDeletesManyKeysInStepsAndGoesOnAfterACrash) {
  CreateWithKeys("kept", 3);
  Delete(CreateWithKeys("gone", 9000));
  world_.clock().Advance(2 * World::Options().undelete_retention);
  RunRounds(1);
  EXPECT_EQ(store().ListDeletedRepositories()->size(), 0U);
  const wal::Lsn before = store().committed_lsn();

  world_.CrashAndKeep({CrashSurvival::kEverything});
  ASSERT_OK(world_.Open());
  RunRounds(3);

  EXPECT_EQ(store().committed_lsn(), before.Next());
  EXPECT_EQ(CountKeyRows(), 3);
}

TEST_F(RestTest, APurgeOnDemandDeletesAllKeysBeforeItReturns) {
  const RepositoryId id = CreateWithKeys("gone", 9000);
  Delete(id);

  ASSERT_OK(store().PurgeRepository(id));

  EXPECT_EQ(CountKeyRows(), 0);
}

TEST_F(RestTest, PayloadCountsTowardACheckpoint) {
  for (const auto limit :
       {&txn::StoreOptions::checkpoint_log_bytes, &txn::StoreOptions::overlay_bytes_high}) {
    txn::StoreOptions options = World::Options();
    options.*limit = 1'000'000;
    World world;
    ASSERT_OK(world.Open(options));
    const RepositoryId id = world.Create("r");
    for (int n = 0; n < 25; ++n) {
      const std::string content(100'000, static_cast<char>('a' + n));
      ASSERT_OK(
          world.store()
              .Run({}, [&](txn::Transaction& txn) { return txn.PutFile(id, "large", {content}); })
              .status);
      ASSERT_OK(world.store().RunBackgroundWork());
    }
    EXPECT_EQ(world.store().Metrics().checkpoints, 2);
  }
}

TEST_F(RestTest, RecoveryKeepsOnlyTheNewestVersionsOfAFile) {
  const RepositoryId id = world_.Create("r");
  for (char letter = 'a'; letter <= 'z'; ++letter) Rewrite(id, letter);
  world_.CrashAndKeep({CrashSurvival::kNothing});
  txn::StoreOptions options = World::Options();
  options.overlay_bytes_high = 500'000;

  ASSERT_OK(world_.Open(options));

  EXPECT_LE(store().Metrics().overlay_bytes, options.overlay_bytes_high);
  EXPECT_EQ(world_.Begin()->ReadFile(id, "large")->content, std::string(100'000, 'z'));
  ASSERT_OK(store().Checkpoint());
  EXPECT_THAT(store().CheckFiles(id, /*accept=*/false), IsOkAndHolds(::testing::IsEmpty()));
}

TEST_F(RestTest, OpenTransactionsFailAfterClose) {
  const RepositoryId id = world_.Create("r");
  const auto txn = world_.Begin();
  ASSERT_OK(txn->ReadRef(id, Branch("main")));

  ASSERT_OK(store().Close());

  const auto is_refused = StatusIs(absl::StatusCode::kUnavailable);
  EXPECT_THAT(txn->ReadRef(id, Branch("main")), is_refused);
  EXPECT_THAT(txn->ReadFile(id, "config"), is_refused);
  EXPECT_THAT(txn->PutFile(id, "f", {"x"}), is_refused);
  EXPECT_THAT(txn->Commit().status, is_refused);
}

TEST_F(RestTest, RunWithAUsedIdGivesTheTrueOutcome) {
  const RepositoryId id = world_.Create("r");
  txn::RunOptions options;
  options.begin.transaction_id = store().NewTransactionId();
  options.begin.repositories = {Path("r")};  // A repetition cannot open it.
  int bodies = 0;
  const auto run = [&] {
    return store().Run(options, [&](txn::Transaction& txn) {
      ++bodies;
      return txn.DeleteRepository(id);
    });
  };
  {
    const auto live = store().Begin(options.begin);
    EXPECT_EQ(run().outcome, CommitOutcome::kPending);
  }
  const txn::CommitResult first = run();
  ASSERT_TRUE(first.committed());

  const txn::CommitResult second = run();
  EXPECT_TRUE(second.committed());
  EXPECT_EQ(second.lsn, first.lsn);

  world_.clock().Advance(3 * World::Options().outcome_retention);
  ASSERT_OK(store().Checkpoint());
  EXPECT_NE(run().outcome, CommitOutcome::kNotCommitted);
  EXPECT_EQ(bodies, 1);
}

TEST_F(RestTest, ARepeatedBatchLeavesNoEmptyPackedRefs) {
  const RepositoryId id = world_.Create("r");
  ASSERT_OK(store().Close());
  FaultFileSystem faulty(&world_.fs());
  ASSERT_OK(world_.OpenOn(&faulty));
  const absl::Cleanup drop = [this] { world_.Drop(); };
  ASSERT_OK(Do([&](txn::Transaction& txn) {
    return txn.UpdateRef(
        id, {.name = Branch("main"), .value = refs::RefValue::Object(MakeCommit(1).oid)});
  }));
  faulty.AddRule({.operation = FileOperation::kOpenForWrite,
                  .path_prefix = "staging/",
                  .status = absl::UnavailableError("EIO")});
  ASSERT_FALSE(store().Materialize().ok());

  ASSERT_OK(store().Materialize());

  EXPECT_THAT(storage::Exists(faulty, txn::layout::RepositoryDirectory(id) / "packed-refs"),
              IsOkAndHolds(false));
  EXPECT_THAT(store().CheckFiles(id, /*accept=*/false), IsOkAndHolds(::testing::IsEmpty()));
}

TEST_F(RestTest, ScrubsAgainWhatAFailedScrubHasTakenForDamage) {
  Rewrite(world_.Create("r"), 'a');
  ASSERT_OK(store().Close());
  FaultFileSystem faulty(&world_.fs());
  txn::StoreOptions options = World::Options();
  options.background_thread = true;
  ASSERT_OK(world_.OpenOn(&faulty, options));
  const absl::Cleanup drop = [this] { world_.Drop(); };
  ASSERT_OK(Do([](txn::Transaction& txn) { return txn.OpenRepository(Path("r")).status(); }));
  faulty.AddRule({.operation = FileOperation::kReadAt,
                  .path_suffix = "/large",
                  .status = absl::UnavailableError("EIO"),
                  .is_sticky = true});
  faulty.AddRule({.operation = FileOperation::kOpenForRead,
                  .path_suffix = "/config",
                  .status = absl::ResourceExhaustedError("EMFILE"),
                  .is_sticky = true});
  ASSERT_FALSE(store().Scrub({}).ok());
  ASSERT_EQ(store().ScrubStatus().repositories_damaged, 1);

  faulty.ClearRules();

  // The scrubber's thread gives no signal. The clock stays short of its first pass.
  for (int step = 0; step < 2000 && store().ScrubStatus().repositories_damaged > 0; ++step) {
    world_.clock().Advance(absl::Milliseconds(20));
    absl::SleepFor(absl::Milliseconds(10));
  }
  EXPECT_EQ(store().ScrubStatus().repositories_damaged, 0);
}

class RestWithGitTest : public RepackWorld {
 protected:
  void Housekeep(const std::string& path) {
    ASSERT_OK_AND_ASSIGN(
        const auto results,
        store().RunHousekeeping(Path(path), {.tasks = {txn::HousekeepingTask::kRepack},
                                             .grace = absl::ZeroDuration()}));
    ASSERT_OK(results.front().status);
  }
  int64_t CondemnedAtRest() {
    EXPECT_OK(store().Materialize());
    EXPECT_OK(store().RunBackgroundWork());
    return store().Metrics().packs_condemned;
  }
  absl::Status PutShallow(const RepositoryId& id, const std::string& content) {
    return world_.Do([&](txn::Transaction& txn) {
      return content.empty() ? txn.RemoveFile(id, "shallow")
                             : txn.PutFile(id, "shallow", {content + "\n"});
    });
  }
  bool IsShallow(const RepositoryId& id) {
    return (*store().Begin({}))->ReadFile(id, "shallow").ok();
  }
};

TEST_P(RestWithGitTest, AReaderHoldsOnlyItsRepositoryAndPoolsAndOnlyWhileItStays) {
  Fork(id_, "fork");
  const RepositoryId other = world_.Create("other");
  Push(1, "refs/heads/main", -1, "other");
  Push(2, "refs/heads/main", 1, "other");
  LeaveBehind();
  auto reader = store().ReadSnapshot(Path("fork")).value();

  ASSERT_OK(TryRepack(other));
  EXPECT_EQ(CondemnedAtRest(), 0);
  ASSERT_EQ(RepackNow().removed, 8);
  EXPECT_GT(CondemnedAtRest(), 0);

  const auto later = store().ReadSnapshot(Path("fork")).value();
  EXPECT_EQ(later->path(), reader->path());
  reader.reset();
  EXPECT_EQ(CondemnedAtRest(), 0);
}

TEST_P(RestWithGitTest, AHookHoldsOnlyItsRepositoryAndIsNamed) {
  const RepositoryId other = world_.Create("other");
  Push(1, "refs/heads/main", -1, "other");
  Push(2, "refs/heads/main", 1, "other");
  Push(3, "refs/heads/main", 2);
  auto hook = txn::HookDirectory::Make(Stage(4, 3).staging).value();

  ASSERT_OK(TryRepack(other));
  EXPECT_EQ(CondemnedAtRest(), 0);
  RepackNow();
  EXPECT_EQ(CondemnedAtRest(), 2);
  EXPECT_THAT(store().activity()->Holds(),
              ::testing::Contains(::testing::FieldsAre("hook", "files", "r", ::testing::_, 2)));

  hook.reset();
  EXPECT_EQ(CondemnedAtRest(), 0);
  EXPECT_TRUE(store().activity()->Holds().empty());
}

TEST_P(RestWithGitTest, ATransactionThatWasEndedAsIdleHoldsNothingOfOthers) {
  txn::StoreOptions options = GitStore::Options();
  options.idle_lease = absl::Nanoseconds(1);
  options.undelete_retention = absl::ZeroDuration();
  world_.Close();
  world_.Open(options);
  const RepositoryId other = world_.Create("other");
  Pushing idle = Stage(3, 2);
  ASSERT_OK(Begin(&idle, 3, "refs/heads/main"));
  ASSERT_OK(idle.transaction->OpenWriteSnapshot({id_}, {}));
  ASSERT_OK(world_.Do([&](txn::Transaction& txn) { return txn.DeleteRepository(other); }));

  for (int round = 0; round < 2; ++round) ASSERT_OK(store().RunBackgroundWork());

  EXPECT_THAT(idle.transaction->Describe(id_), StatusIs(absl::StatusCode::kAborted));
  EXPECT_THAT(store().PurgeRepository(other), StatusIs(absl::StatusCode::kNotFound));
}

TEST_P(RestWithGitTest, ARefusalHasATypedReason) {
  world_.Close();
  git().Run("rm -f " + GitStore::Directory(id_) + "/objects/pack/*.pack");
  world_.Open();
  EXPECT_EQ(txn::WhyUnusable(SetRef(id_, "refs/heads/new", refs::RefValue::Object(Oid(1)))),
            txn::Unusable::kReadsBlocked);

  const RepositoryId other = world_.Create("other");
  const auto older = store().Begin({}).value();
  ASSERT_OK(older->OpenRepository(Path("other")));
  ASSERT_OK(world_.Do([&](txn::Transaction& txn) { return txn.DeleteRepository(other); }));
  ASSERT_OK(store().PurgeRepository(other));
  EXPECT_EQ(txn::WhyUnusable(older->MergePacks(other, {}).status()), txn::Unusable::kPurged);
  EXPECT_EQ(txn::WhyUnusable(older->OpenRepository(Path("absent")).status()), std::nullopt);
}

TEST_P(RestWithGitTest, RecoversFromOneErrorWhileAnIndexIsPutInPlace) {
  world_.Close();
  ASSERT_OK_AND_ASSIGN(const auto disk, storage::OpenPosixFileSystem(git().path() + "/store"));
  FaultFileSystem faulty(disk.get());
  world_.OpenOn(&faulty);
  faulty.AddRule({.operation = FileOperation::kRename,
                  .path_prefix = "repositories/",
                  .status = absl::InternalError("EIO")});

  ASSERT_OK(
      world_.Do([&](txn::Transaction& txn) { return txn.WriteDerivedIndexes(id_).status(); }));

  EXPECT_EQ(faulty.fault_count(), 1);
  EXPECT_OK(store().Checkpoint());
  EXPECT_EQ(store().Metrics().repositories_set_aside, 0);
  Push(3, "refs/heads/main", 2);
  world_.Close();
  EXPECT_EQ(git().Run("ls store/payload"), "");
}

TEST_P(RestWithGitTest, APinKeepsPrunedObjectsButNoMergedPacks) {
  Push(4, "refs/heads/topic", 2);
  auto objects = store().PinObjectsOf(Path("r")).value();
  auto snapshot = store().PinSnapshot(Path("r")).value();
  ASSERT_OK(world_.Do(
      [&](txn::Transaction& txn) { return txn.MergePacks(id_, {.all = true}).status(); }));
  EXPECT_GT(store().Metrics().packs_condemned, 0);
  EXPECT_EQ(CondemnedAtRest(), 0);

  DeleteRef("refs/heads/topic");
  Housekeep("r");

  EXPECT_FALSE(Exists(4));
  EXPECT_EQ(CondemnedAtRest(), 1);
  git().Run("git -C " + snapshot->absolute_path() + " rev-list --objects topic");
  snapshot.reset();
  EXPECT_EQ(CondemnedAtRest(), 1);
  objects.reset();
  EXPECT_EQ(CondemnedAtRest(), 0);
}

TEST_P(RestWithGitTest, RemovesTemporaryFilesOnceThatWorksAgain) {
  world_.Close();
  ASSERT_OK_AND_ASSIGN(const auto disk, storage::OpenPosixFileSystem(git().path() + "/store"));
  FaultFileSystem faulty(disk.get());
  world_.OpenOn(&faulty);
  const auto left = [this] {
    return git().Run(
        "cd store; find staging snapshots payload -mindepth 1 -prune | cut -d/ -f1 | uniq");
  };
  faulty.AddRule({.operation = FileOperation::kRemoveDirectory,
                  .status = absl::UnavailableError("EIO"),
                  .is_sticky = true});
  EXPECT_OK(store().ReadSnapshot(Path("r")));
  Push(3, "refs/heads/main", 2);
  // Neither a small push nor a small merge has a payload directory, but a pack from Git does.
  EXPECT_OK(world_.Do([&](txn::Transaction& t) { return t.RepackObjects(id_, {}).status(); }));
  EXPECT_OK(store()
                .StageObjects(store().NewTransactionId(), Path("r"), GetParam())
                .value()
                ->MakeDirectory());
  EXPECT_OK(store().ReadSnapshot(Path("r")));
  EXPECT_EQ(left(), "staging\nsnapshots\npayload\n");

  faulty.ClearRules();
  for (int round = 0; round < 25; ++round) EXPECT_OK(store().RunBackgroundWork());

  EXPECT_EQ(left(), "");
  world_.Close();
}

TEST_P(RestWithGitTest, ARepackDoesNotTakeAForkThatIsPurgedMeanwhileForDamaged) {
  const RepositoryId fork = Fork(id_, "fork");
  LeaveBehind();
  ASSERT_OK(world_.Do([&](txn::Transaction& txn) { return txn.DeleteRepository(fork); }));
  const auto repack = store().Begin({}).value();
  ASSERT_OK(store().PurgeRepository(fork));

  EXPECT_THAT(repack->RepackObjects(id_, PruneAll()), StatusIs(absl::StatusCode::kAborted));

  EXPECT_EQ(store().ScrubStatus().repositories_damaged, 0);
}

TEST_P(RestWithGitTest, PrunesAShallowRepositoryAndItsStaleLines) {
  Push(5, "refs/heads/topic", 2);
  ASSERT_OK(PutShallow(id_, commits_[4]));
  Housekeep("r");
  EXPECT_FALSE(Exists(3));
  EXPECT_TRUE(Exists(4) && IsShallow(id_));
  ExpectSoundAtRest();

  DeleteRef("refs/heads/topic");
  Housekeep("r");

  EXPECT_FALSE(Exists(4) || IsShallow(id_));
  EXPECT_TRUE(Exists(2));
  ExpectSoundAtRest();
}

TEST_P(RestWithGitTest, KeepsHistoryThatOnlyThePoolCutsOff) {
  const RepositoryId fork = Fork(id_, "fork");
  ASSERT_OK(PutShallow(id_, commits_[2]));

  Housekeep("r");

  EXPECT_TRUE(Exists(0, "fork") && Exists(1, "fork"));
  ExpectSoundAtRest({fork});
}

TEST_P(RestWithGitTest, APruneBehindTheBoundaryLosesToANewBorrower) {
  ASSERT_OK(PutShallow(id_, commits_[2]));
  const RepositoryId member = world_.Create("member");
  const auto prune = StageRepack(id_);

  ASSERT_OK(world_.Do([&](txn::Transaction& txn) { return txn.LinkAlternate(member, id_); }));

  EXPECT_THAT(prune->Commit().status, StatusIs(absl::StatusCode::kAborted));
}

TEST_P(RestWithGitTest, ANewBorrowerLosesToAPruneBehindTheBoundary) {
  ASSERT_OK(PutShallow(id_, commits_[2]));
  const RepositoryId member = world_.Create("member");
  const auto link = store().Begin({}).value();
  ASSERT_OK(link->LinkAlternate(member, id_));

  EXPECT_GT(RepackNow().removed, 0);

  EXPECT_EQ(link->Commit().outcome, CommitOutcome::kNotCommitted);
}

TEST_P(RestWithGitTest, ABackupLeavesOutPacksThatOnlyReadersKeep) {
  LeaveBehind();
  auto reader = store().ReadSnapshot(Path("r")).value();
  ASSERT_GT(RepackNow().removed, 0);
  const std::string backups = git().path() + "/backups";

  ASSERT_OK_AND_ASSIGN(const auto held, store().backups()->Create(backups, {}));

  EXPECT_GT(CondemnedAtRest(), 0);
  reader.reset();
  EXPECT_EQ(CondemnedAtRest(), 0);
  ASSERT_OK_AND_ASSIGN(const auto at_rest, store().backups()->Create(backups, {}));
  EXPECT_EQ(held.files, at_rest.files);
}

TEST_P(RestWithGitTest, ARestoreLeavesOutADamagedCommitGraph) {
  ASSERT_OK(
      world_.Do([&](txn::Transaction& txn) { return txn.WriteDerivedIndexes(id_).status(); }));
  git().Run("rm " + GitStore::Directory(id_) + "/objects/info/commit-graphs/graph-*");
  const std::string backups = git().path() + "/backups", restored = git().path() + "/restored";
  ASSERT_OK(store().backups()->Create(backups, {}));

  ASSERT_OK(txn::RestoreBackup(backups, restored, {}));

  ASSERT_OK_AND_ASSIGN(const auto report, txn::VerifyStore(restored, {}));
  EXPECT_THAT(report.findings, ::testing::IsEmpty());
}

TEST_P(RestWithGitTest, KeepsHistoryThatIsOnlyCutOffOnDisk) {
  ASSERT_OK(PutShallow(id_, commits_[2]));
  ASSERT_OK(store().Materialize());
  ASSERT_OK(PutShallow(id_, ""));
  // A pool makes Git do the walk.
  const RepositoryId pool = world_.Create("pool");
  ASSERT_OK(world_.Do([&](txn::Transaction& txn) { return txn.LinkAlternate(id_, pool); }));

  EXPECT_EQ(RepackNow().removed, 0);

  ExpectSoundAtRest();
}

TEST_P(RestWithGitTest, AnUnlinkCopiesHistoryThatIsOnlyCutOffOnDisk) {
  const RepositoryId fork = Fork(id_, "fork");
  ASSERT_OK(PutShallow(fork, commits_[2]));
  ASSERT_OK(store().Materialize());
  ASSERT_OK(PutShallow(fork, ""));

  ASSERT_OK(world_.Do([&](txn::Transaction& txn) { return txn.UnlinkAlternate(fork, id_); }));

  EXPECT_TRUE(Exists(0, "fork"));
  ExpectSoundAtRest({fork});
}

INSTANTIATE_TEST_SUITE_P(BothFormats, RestWithGitTest,
                         ::testing::Values(ObjectFormat::kSha1, ObjectFormat::kSha256),
                         [](const auto& each) {
                           return std::string(ObjectFormatName(each.param));
                         });

}  // namespace
}  // namespace repotxn::testing
