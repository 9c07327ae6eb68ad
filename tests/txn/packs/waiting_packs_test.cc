// Small packs wait in memory, and reach the disk before anything outside the process needs them.
// Stock Git judges the directories.
#include <atomic>
#include <cerrno>
#include <filesystem>
#include <fstream>
#include <functional>
#include <memory>
#include <string>
#include <thread>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/time/clock.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "storage/base/check.h"
#include "storage/base/errno_status.h"
#include "storage/fs/tree_walk.h"
#include "storage/posix_file_system.h"
#include "tests/runner/labels.h"
#include "tests/support/fault_file_system.h"
#include "tests/support/intact_store.h"
#include "tests/support/scripted_clock.h"
#include "tests/txn/git_store.h"
#include "tests/txn/replicas.h"
#include "txn/activity.h"
#include "txn/fork_network.h"
#include "txn/git_operations.h"
#include "txn/packs/pack_room.h"
#include "txn/repository_objects.h"
#include "txn/stored_objects.h"

REPOTXN_LABEL("*ReadersBesideMerges*", kThreads);

namespace repotxn::testing {
namespace waiting_packs_test {

using absl::StatusCode;
using Txn = txn::Transaction;

// What a commit of a short file takes on the disk: three files of one block.
constexpr int64_t kSmallPackBytes = int64_t{3} * 4096;

// Adds a commit that writes `content` to the file "f" of `branch`.
absl::StatusOr<ObjectId> CommitFile(txn::Store& store, const RepositoryId& id,
                                    const std::string& content,
                                    const std::string& branch = "refs/heads/main") {
  ObjectId tip;
  const auto body = [&](Txn& t) -> absl::Status {
    REPOTXN_ASSIGN_OR_RETURN(auto* git, t.Objects(id));
    const auto parent = git->Resolve(branch);
    if (!absl::IsNotFound(parent.status())) REPOTXN_RETURN_IF_ERROR(parent.status());
    const objects::Identity author{"A", "a@example.org", 1};
    objects::Commit commit{.author = author, .committer = author, .message = "change\n"};
    if (parent.ok()) commit.parents = {*parent};
    REPOTXN_ASSIGN_OR_RETURN(commit.tree, git->EditTree(parent.value_or(ObjectId()),
                                                        {objects::TreeEdit::Put("f", content)}));
    REPOTXN_ASSIGN_OR_RETURN(tip, git->WriteCommit(commit));
    return t.UpdateRef(id, {.name = Ref(branch), .value = refs::RefValue::Object(tip)});
  };
  REPOTXN_RETURN_IF_ERROR(store.Run({}, body).status);
  return tip;
}

absl::StatusOr<std::string> ReadFileOf(txn::Store& store, const RepositoryId& id) {
  REPOTXN_ASSIGN_OR_RETURN(const auto t, store.Begin({}));
  REPOTXN_ASSIGN_OR_RETURN(auto* git, t->Objects(id));
  return git->ReadPath("refs/heads/main", "f");
}

std::string Incompressible(size_t bytes) {
  std::string text(bytes, '\0');
  SeededRandom(bytes).Fill(text.data(), bytes);
  return text;
}

class WaitingPacksTest : public ::testing::TestWithParam<ObjectFormat> {
 protected:
  WaitingPacksTest() : world_(GetParam()), id_(world_.Create("r")) { Reopen(); }
  // The store must go before the file systems.
  void TearDown() override { world_.Close(); }

  txn::Store& store() { return world_.store(); }
  int64_t Waiting() { return store().Metrics().waiting_packs; }
  ObjectId Commit(const std::string& content) { return CommitTo(id_, content); }
  ObjectId CommitTo(const RepositoryId& id, const std::string& content) {
    const auto tip = CommitFile(store(), id, content);
    EXPECT_THAT(tip, IsOk());
    return tip.value_or(ObjectId());
  }
  std::string PackDirectory(const RepositoryId& id) {
    return absl::StrCat(world_.git().path(), "/", GitStore::Directory(id), "/objects/pack");
  }
  int PacksOnDisk(const RepositoryId& id) {
    int count = 0;
    for (const auto& file : std::filesystem::directory_iterator(PackDirectory(id)))
      count += file.path().extension() == ".idx" ? 1 : 0;
    return count;
  }
  // Whether Git finds all that `tip` reaches, in a repository or a snapshot directory.
  bool GitFinds(const std::string& directory, const ObjectId& tip) {
    std::string output;
    return world_.git().TryRun(absl::StrCat("git --git-dir=", directory, " rev-list --objects ",
                                            tip.ToHex(), " 2>&1"),
                               &output) == 0;
  }
  bool IsOnDisk(const ObjectId& tip) { return GitFinds(GitStore::Directory(id_), tip); }
  std::string MainOnDisk(const RepositoryId& id) {
    std::string hex;
    std::ifstream(PackDirectory(id) + "/../../refs/heads/main") >> hex;
    return hex;
  }
  void Merge() {
    ASSERT_OK(world_.Do([&](Txn& t) { return t.MergePacks(id_, {.all = true}).status(); }));
    ASSERT_OK(store().RunBackgroundWork());
  }
  RepositoryId Fork() {
    RepositoryId fork;
    EXPECT_THAT(world_.Do([&](Txn& t) -> absl::Status {
      REPOTXN_ASSIGN_OR_RETURN(fork, t.ForkRepository(id_, Path("fork"), {.network = false}));
      return absl::OkStatus();
    }),
                IsOk());
    return fork;
  }
  void Reopen(const txn::StoreOptions& options = GitStore::Options()) {
    world_.Close();
    disk_ = storage::OpenPosixFileSystem(world_.git().path() + "/store").value();
    faulty_ = std::make_unique<FaultFileSystem>(disk_.get());
    world_.OpenOn(faulty_.get(), &clock_, options);
  }
  txn::PackRoom::Size Room() {
    txn::PackRoom::Size size;
    const auto files = storage::ListOrEmpty(*disk_, txn::layout::PackReserve()).value();
    for (const auto& file : files) {
      size.bytes += disk_->Stat(txn::layout::PackReserve() / file.name)->size;
      size.files += file.name == "bytes" ? 0 : 1;
    }
    return size;
  }
  void FailWritesOfPacks(int error, const RepositoryId& id) {
    faulty_->AddRule({.operation = FileOperation::kOpenForWrite,
                      .path_prefix = txn::layout::RepositoryDirectory(id).text() + "/objects",
                      .status = storage::ErrnoStatus(error, "open"),
                      .is_sticky = true});
    faulty_->AddRule({.operation = FileOperation::kRename,
                      .path_prefix = txn::layout::RepositoryDirectory(id).text() + "/objects",
                      .status = storage::ErrnoStatus(error, "rename"),
                      .is_sticky = true});
  }

  ScriptedClock clock_{absl::Now()};  // Otherwise packs would not wait on a slow machine.
  std::unique_ptr<storage::FileSystem> disk_;
  std::unique_ptr<FaultFileSystem> faulty_;
  GitStore world_;
  const RepositoryId id_;
};

TEST_P(WaitingPacksTest, CommitsReadsAndMergesWriteNoPack) {
  for (int n = 0; n < 5; ++n) Commit(absl::StrCat(n));
  ASSERT_OK(store().RunBackgroundWork());
  EXPECT_EQ(Waiting(), 5);
  Merge();
  EXPECT_EQ(Waiting(), 1);
  EXPECT_EQ(ReadFileOf(store(), id_).value_or(""), "4");
  EXPECT_EQ(PacksOnDisk(id_), 0);
  ASSERT_OK(store().Checkpoint());
  EXPECT_EQ(store().Metrics().waiting_bytes, 0);
  EXPECT_EQ(PacksOnDisk(id_), 1);
  EXPECT_EQ(world_.Fsck(id_), "");
  EXPECT_EQ(ReadFileOf(store(), id_).value_or(""), "4");
}

TEST_P(WaitingPacksTest, RefsWaitWithTheirPacksUntilTheRepositoryIsIdle) {
  const auto round_after = [&](absl::Duration time) {
    clock_.Advance(time);
    EXPECT_OK(store().RunBackgroundWork());
    EXPECT_EQ(world_.Fsck(id_), "");
  };
  const ObjectId first = Commit("first");
  ASSERT_OK(store().Materialize());
  const uint64_t written = store().Metrics().committed_lsn;
  ObjectId tip;
  for (int n = 0; n < 3; ++n) {
    tip = Commit(absl::StrCat(n));
    round_after(absl::Seconds(2));
    EXPECT_EQ(MainOnDisk(id_), first.ToHex());
    EXPECT_EQ(store().Metrics().materialized_lsn, written);
  }
  EXPECT_EQ(PacksOnDisk(id_), 1);
  round_after(absl::Seconds(2));
  EXPECT_EQ(MainOnDisk(id_), tip.ToHex());
  EXPECT_EQ(Waiting(), 0);
  EXPECT_EQ(store().Metrics().materialized_lsn, store().Metrics().committed_lsn);
}

TEST_P(WaitingPacksTest, ManyRefsDoNotWaitWithTheirPacks) {
  const ObjectId tip = Commit("first");
  const auto add_branches = [&](Txn& t) -> absl::Status {
    for (int n = 0; n < 1100; ++n) {
      REPOTXN_RETURN_IF_ERROR(t.UpdateRef(id_, {.name = Ref(absl::StrCat("refs/heads/", n)),
                                                .value = refs::RefValue::Object(tip)}));
    }
    return absl::OkStatus();
  };
  ASSERT_OK(store().Run({}, add_branches).status);
  ASSERT_OK(store().RunBackgroundWork());
  EXPECT_EQ(Waiting(), 0);
  EXPECT_EQ(store().Metrics().materialized_lsn, store().Metrics().committed_lsn);
  EXPECT_EQ(world_.Fsck(id_), "");
}

TEST_P(WaitingPacksTest, AMergeDoesNotPutOffTheWriting) {
  Commit("one");
  const ObjectId tip = Commit("two");
  clock_.Advance(absl::Seconds(2));
  Merge();
  EXPECT_EQ(PacksOnDisk(id_), 0);
  clock_.Advance(absl::Seconds(2));
  ASSERT_OK(store().RunBackgroundWork());
  EXPECT_EQ(PacksOnDisk(id_), 1);
  EXPECT_EQ(MainOnDisk(id_), tip.ToHex());
}

TEST_P(WaitingPacksTest, TheMaterializedLsnFollowsRepositoriesThatTakeTurns) {
  const RepositoryId ids[] = {id_, world_.Create("second"), world_.Create("third")};
  ASSERT_OK(store().Materialize());
  for (const RepositoryId& id : ids) {
    const uint64_t before = store().Metrics().committed_lsn;
    CommitTo(id, "new");
    clock_.Advance(absl::Seconds(2));
    ASSERT_OK(store().RunBackgroundWork());
    EXPECT_EQ(store().Metrics().materialized_lsn, before);
  }
}

TEST_P(WaitingPacksTest, AnEntryWithOnlyAWaitingPackIsNotMaterialized) {
  ASSERT_OK(world_.Do([&](Txn& t) { return t.Objects(id_).value()->WriteBlob("b").status(); }));
  ASSERT_OK(store().RunBackgroundWork());
  ASSERT_EQ(Waiting(), 1);
  EXPECT_EQ(store().Metrics().materialized_lsn, store().Metrics().committed_lsn - 1);
}

TEST_P(WaitingPacksTest, ARefOfAForkComesAfterThePacksOfItsPool) {
  Commit("first");
  const RepositoryId fork = Fork();
  const ObjectId tip = Commit("borrowed");
  ASSERT_OK(world_.Do([&](Txn& t) {
    return t.UpdateRef(fork, {.name = Branch("main"), .value = refs::RefValue::Object(tip)});
  }));
  ASSERT_OK(store().RunBackgroundWork());
  EXPECT_EQ(MainOnDisk(fork), tip.ToHex());
  EXPECT_TRUE(GitFinds(GitStore::Directory(fork), tip));
}

TEST_P(WaitingPacksTest, AReaderInThisProcessWritesNothing) {
  Commit("kept");
  FailWritesOfPacks(EROFS, id_);
  EXPECT_OK(txn::KeepFilesInProcess(store(), Path("r")).status());
  EXPECT_EQ(faulty_->fault_count(), 0);
  faulty_->ClearRules();
}

TEST_P(WaitingPacksTest, ASmallPushWaitsAndCanBuildOnOneThatWaits) {
  world_.git().Run(
      absl::StrCat("git init -q -b main --object-format=", ObjectFormatName(GetParam()),
                   " work && cd work && for i in 1 2; do echo $i >f; git add f; git "
                   "commit -qm $i; done"));
  ASSERT_OK(world_.Push("work", "main~", "r", "refs/heads/main"));
  ASSERT_OK(world_.Push("work", "main", "r", "refs/heads/main", "^main~"));
  EXPECT_EQ(Waiting(), 2);
  ASSERT_OK(store().Materialize());
  EXPECT_EQ(PacksOnDisk(id_), 2);
  EXPECT_EQ(world_.Fsck(id_), "");
}

TEST_P(WaitingPacksTest, EachWayToTheFilesWritesThoseOfThePool) {
  Commit("first");
  const RepositoryId fork = Fork();
  const std::vector<std::function<absl::Status()>> ways = {
      [&] { return store().ReadSnapshot(Path("fork")).status(); },
      // The directory of the last call is still current, and is given out again.
      [&] { return store().ReadSnapshot(Path("fork")).status(); },
      [&] { return store().PinSnapshot(Path("fork")).status(); },
      [&] { return store().KeepFilesOf(Path("fork")).status(); },
      [&] { return store().KeepFilesById(fork).status(); },
      [&] { return store().KeepFiles().status(); },
      [&] { return world_.Do([&](Txn& t) { return txn::RunGit(t, fork, {"fsck"}).status(); }); },
      [&]() -> absl::Status {
        REPOTXN_ASSIGN_OR_RETURN(
            const auto staging,
            store().StageObjects(store().NewTransactionId(), Path("fork"), GetParam()));
        return staging->MakeDirectory();
      },
  };
  for (size_t way = 0; way < ways.size(); ++way) {
    const ObjectId tip = Commit(absl::StrCat(way));
    ASSERT_FALSE(IsOnDisk(tip)) << way;
    ASSERT_OK(ways[way]());
    EXPECT_TRUE(GitFinds(GitStore::Directory(fork), tip)) << way;
  }
  const ObjectId tip = Commit("last");
  const PlantedBug bug("waiting.path_without_packs");
  ASSERT_OK(ways.back()());
  EXPECT_FALSE(IsOnDisk(tip));
}

TEST_P(WaitingPacksTest, APackCanBuildOnOneThatIsNewerThanItsStagingDirectory) {
  // The first pack is indexed in the process, and the second by Git.
  for (const int bytes : {100, 2 << 20}) {
    ASSERT_OK_AND_ASSIGN(const auto staging,
                         store().StageObjects(store().NewTransactionId(), Path("r"), GetParam()));
    ASSERT_OK(staging->MakeDirectory());
    const std::string content = Incompressible(5000) + absl::StrCat(bytes);
    const ObjectId base = Commit(content);
    ASSERT_FALSE(IsOnDisk(base));
    std::ofstream(world_.git().path() + "/base") << content;
    std::ofstream(world_.git().path() + "/new") << content + "!";
    std::ofstream(world_.git().path() + "/filler") << Incompressible(static_cast<size_t>(bytes));
    const std::string pack = world_.git().Run(absl::StrCat(
        "rm -rf w && git init -q --object-format=", ObjectFormatName(GetParam()),
        " w && cd w && cp ../base f && git add . && git commit -qm 1 && cp ../new f && cp "
        "../filler . && git add . && git commit -qm 2 && printf 'HEAD\\n^HEAD~\\n' | git "
        "rev-list --objects-edge --stdin | grep -e '^-' -e ' f' | git pack-objects -q --stdout"));

    EXPECT_OK(staging->IndexPack(objects::TextSource(pack), {})) << bytes;
    EXPECT_TRUE(GitFinds(staging->absolute_path(), base)) << bytes;
  }
}

TEST_P(WaitingPacksTest, APackWaitsOnlyIfItFitsIntoItsEntry) {
  // An entry holds a sixteenth of a segment.
  const auto room = static_cast<size_t>(GitStore::Options().segment_bytes / 16);
  Commit(Incompressible(room - 2000));
  EXPECT_EQ(Waiting(), 1);
  const ObjectId tip = Commit(Incompressible(room - 1000));
  EXPECT_EQ(Waiting(), 0);
  EXPECT_TRUE(IsOnDisk(tip));
}

TEST_P(WaitingPacksTest, APackComesToTheDiskAfterThoseThatItRefersTo) {
  Commit("small");
  EXPECT_TRUE(IsOnDisk(Commit(Incompressible(100'000))));
  Commit("small again");
  const PlantedBug bug("txn.overtake_waiting_packs");
  EXPECT_FALSE(IsOnDisk(Commit(Incompressible(100'001))));
}

TEST_P(WaitingPacksTest, TheReplacementOfAPackOnTheDiskDoesNotWait) {
  const ObjectId seen = Commit("seen by Git");
  ASSERT_OK(store().Materialize());
  const ObjectId tip = Commit("in memory");
  auto merging = store().Begin({}).value();
  ASSERT_OK(merging->MergePacks(id_, {.all = true}).status());
  Commit("newer than the merge");
  ASSERT_OK(merging->Commit().status);
  merging.reset();
  ASSERT_OK(store().RunBackgroundWork());
  EXPECT_TRUE(IsOnDisk(tip));
  EXPECT_EQ(PacksOnDisk(id_), 1);
  EXPECT_EQ(Waiting(), 1);
  const PlantedBug bug("waiting.replacement_stays");
  Merge();
  EXPECT_FALSE(IsOnDisk(seen));
}

// A follower cannot tell which packs have the objects that such an entry keeps.
TEST_P(WaitingPacksTest, AllPacksAreWrittenBeforeARepackDeletesOne) {
  const auto waiting_after_deletion = [&](const std::string& content) {
    Commit(content);
    Commit(content + " again");
    EXPECT_OK(world_.Do([&](Txn& t) { return t.RepackObjects(id_, {}).status(); }));
    Commit(content + " at last");
    EXPECT_OK(store().RunBackgroundWork());
    EXPECT_EQ(store().Metrics().packs_condemned, 0);
    return Waiting();
  };
  EXPECT_EQ(waiting_after_deletion("sound"), 0);
  const PlantedBug bug("txn.delete_before_waiting_packs");
  EXPECT_EQ(waiting_after_deletion("planted"), 1);
}

TEST_P(WaitingPacksTest, MemoryHasOneBoundForAllRepositories) {
  txn::StoreOptions options = GitStore::Options();
  options.overlay_bytes_high = 4 * (8 * kSmallPackBytes);
  options.checkpoint_log_bytes = INT64_MAX;
  Reopen(options);
  const RepositoryId busy = world_.Create("busy");
  for (int n = 0; n < 4; ++n) Commit(absl::StrCat(n));
  for (int n = 0; n < 2; ++n) CommitTo(busy, absl::StrCat(n));
  ASSERT_OK(store().RunBackgroundWork());
  EXPECT_EQ(Waiting(), 6);
  // Above three quarters, the background writes the idlest repository.
  CommitTo(busy, "2");
  ASSERT_OK(store().RunBackgroundWork());
  EXPECT_EQ(PacksOnDisk(id_), 4);
  EXPECT_EQ(PacksOnDisk(busy), 0);
  for (int n = 3; n < 8; ++n) CommitTo(busy, absl::StrCat(n));
  EXPECT_EQ(store().Metrics().waiting_bytes, 8 * kSmallPackBytes);
  EXPECT_TRUE(IsOnDisk(Commit("beyond the bound")));
  EXPECT_EQ(Waiting(), 8);
}

TEST_P(WaitingPacksTest, AnAbortGivesItsClaimBack) {
  auto loser = store().Begin({}).value();
  ASSERT_OK(loser->ReadRef(id_, Branch("main")).status());
  ASSERT_OK(loser->Objects(id_).value()->WriteBlob("lost").status());
  Commit("winner");
  EXPECT_THAT(loser->Commit().status, StatusIs(StatusCode::kAborted));
  EXPECT_EQ(Waiting(), 1);
  loser.reset();
  EXPECT_EQ(store().Metrics().waiting_bytes, kSmallPackBytes);
}

TEST_P(WaitingPacksTest, APackThatCannotBeWrittenStaysReadableAndHoldsUpNoOtherRepository) {
  const RepositoryId other = world_.Create("other");
  const ObjectId tip = Commit("kept");
  FailWritesOfPacks(EIO, id_);
  EXPECT_THAT(store().ReadSnapshot(Path("r")), StatusIs(StatusCode::kUnavailable));
  EXPECT_THAT(store().Checkpoint(), StatusIs(StatusCode::kUnavailable));
  EXPECT_EQ(ReadFileOf(store(), id_).value_or(""), "kept");
  EXPECT_TRUE(GitFinds(GitStore::Directory(other), CommitTo(other, "goes to the disk")));
  ASSERT_OK(store().RunBackgroundWork());
  EXPECT_THAT(store().Readiness(), IsOk());
  EXPECT_TRUE(store().Metrics().background_is_failing);
  EXPECT_EQ(store().Metrics().repositories_set_aside, 1);
  EXPECT_THAT(store().activity()->RepositoriesSetAside(),
              ::testing::ElementsAre(::testing::HasSubstr("cannot write the committed")));
  faulty_->ClearRules();
  ASSERT_OK(store().RunBackgroundWork());
  EXPECT_FALSE(store().Metrics().background_is_failing);
  EXPECT_TRUE(IsOnDisk(tip));
}

TEST_P(WaitingPacksTest, RecoveryOnAFullDiskKeepsThePacksInMemory) {
  const ObjectId tip = Commit("kept");
  FailWritesOfPacks(ENOSPC, id_);
  EXPECT_THAT(store().Close(), StatusIs(StatusCode::kResourceExhausted));
  world_.Drop();
  world_.OpenOn(faulty_.get());
  EXPECT_EQ(store().Metrics().repositories_set_aside, 0);
  EXPECT_EQ(ReadFileOf(store(), id_).value_or(""), "kept");
  faulty_->ClearRules();
  ASSERT_OK(store().Checkpoint());
  EXPECT_TRUE(IsOnDisk(tip));
}

TEST_P(WaitingPacksTest, RoomIsHeldForThePacksAndGivenUpOneByOne) {
  txn::StoreOptions options = GitStore::Options();
  options.reserve_bytes = 1 << 20;
  Reopen(options);
  const RepositoryId other = world_.Create("other");
  CommitTo(other, "of the other");
  const ObjectId tip = Commit("first");
  const txn::PackRoom::Size before = Room();
  EXPECT_GE(before.bytes, 2 * kSmallPackBytes);
  EXPECT_EQ(before.files, 6);

  faulty_->AddRule({.operation = FileOperation::kAppend,
                    .path_suffix = ".pack",
                    .status = storage::ErrnoStatus(ENOSPC, "write"),
                    .partial_bytes = 10});
  ASSERT_OK(store().KeepFilesOf(Path("r")).status());
  EXPECT_TRUE(IsOnDisk(tip));
  EXPECT_EQ(Room().bytes, before.bytes - kSmallPackBytes);
  EXPECT_EQ(Room().files, 3);
  EXPECT_FALSE(store().Metrics().disk_is_full);

  // The room outlasts the release of the reserve, and a crash.
  FailWritesOfPacks(EIO, other);
  faulty_->SetFreeBytes(0);
  EXPECT_THAT(store().Readiness(), StatusIs(StatusCode::kResourceExhausted));
  EXPECT_EQ(Room().files, 3);
  faulty_->SetFreeBytes(-1);
  EXPECT_FALSE(store().Close().ok());
  world_.Drop();
  faulty_->ClearRules();
  world_.OpenOn(faulty_.get(), nullptr, options);
  EXPECT_EQ(Room().bytes, 0);
  EXPECT_EQ(PacksOnDisk(other), 1);
}

TEST_P(WaitingPacksTest, AnOwedPackIsNoDamage) {
  Commit("kept");
  FailWritesOfPacks(EIO, id_);
  EXPECT_FALSE(store().Materialize().ok());
  EXPECT_FALSE(store().Close().ok());
  world_.Drop();
  world_.OpenOn(faulty_.get());
  EXPECT_EQ(store().Metrics().repositories_set_aside, 1);
  EXPECT_OK(CheckScrubFindsNothing(store()));
  faulty_->ClearRules();
}

TEST_P(WaitingPacksTest, NothingWaitsOnADiskThatIsNearlyFull) {
  txn::StoreOptions options = GitStore::Options();
  options.reserve_bytes = 1 << 20;
  Reopen(options);
  faulty_->SetFreeBytes(4 * options.reserve_bytes);
  ASSERT_OK(store().RunBackgroundWork());
  Commit("waits");
  ASSERT_OK(store().RunBackgroundWork());
  EXPECT_EQ(Waiting(), 1);
  faulty_->SetFreeBytes(4 * options.reserve_bytes - 1);
  for (int round = 0; round < 2; ++round) ASSERT_OK(store().RunBackgroundWork());
  EXPECT_EQ(Waiting(), 0);
  EXPECT_EQ(Room().bytes + Room().files, 0);
  EXPECT_TRUE(IsOnDisk(Commit("does not wait")));
}

TEST_P(WaitingPacksTest, AFileInPlaceOfTheDirectoryIsMovedAway) {
  const ObjectId tip = Commit("kept");
  world_.git().Run(absl::StrCat("rmdir ", PackDirectory(id_), " && echo >", PackDirectory(id_)));
  ASSERT_OK(store().Checkpoint());
  EXPECT_TRUE(IsOnDisk(tip));
}

TEST_P(WaitingPacksTest, GitFindsEveryCommitWithReadersBesideMerges) {
  txn::StoreOptions options = GitStore::Options();
  options.background_thread = true;
  options.materialize_interval = absl::Milliseconds(1);
  options.packs_added_max = 2;
  Reopen(options);
  Commit("first");
  std::atomic<bool> is_done{false};
  std::thread writer([&] {
    for (int n = 0; n < 300 && !is_done.load(); ++n) Commit(absl::StrCat(n));
  });
  for (int n = 0; n < 10; ++n) {
    // This looks at every pack on the disk, also at those that came after its snapshot.
    EXPECT_THAT(world_.Do([&](Txn& t) { return txn::RunGit(t, id_, {"fsck"}).status(); }), IsOk());
    EXPECT_THAT(ReadFileOf(store(), id_), IsOk());
  }
  is_done.store(true);
  writer.join();
  Reopen();
  EXPECT_EQ(world_.Fsck(id_), "");
}

INSTANTIATE_TEST_SUITE_P(Formats, WaitingPacksTest,
                         ::testing::Values(ObjectFormat::kSha1, ObjectFormat::kSha256));

TEST(WaitingPacksOfAClusterTest, WaitOnEveryNodeAndSurviveItsCrash) {
  Replicas nodes(3);
  ASSERT_OK(nodes.Found());
  const RepositoryId id = nodes.Create(0, "r");
  ASSERT_OK(CommitFile(nodes.world(0).store(), id, "kept").status());
  ASSERT_OK(nodes.FollowAll());
  const storage::StorePath packs = txn::layout::RepositoryDirectory(id) / "objects/pack";
  for (size_t node = 0; node < nodes.size(); ++node) {
    EXPECT_EQ(nodes.world(node).store().Metrics().waiting_packs, 1) << node;
    EXPECT_THAT(*nodes.world(node).fs().List(packs), ::testing::IsEmpty()) << node;
    EXPECT_EQ(ReadFileOf(nodes.world(node).store(), id).value_or(""), "kept") << node;
  }
  ASSERT_OK(nodes.world(2).store().Checkpoint());
  for (const size_t node : {size_t{1}, size_t{2}}) {
    nodes.Crash(node);
    ASSERT_OK(nodes.Open(node));
    ASSERT_OK(nodes.Follow(node));
    EXPECT_EQ(ReadFileOf(nodes.world(node).store(), id).value_or(""), "kept") << node;
  }
}

// Two forks have the same pack. On the follower only the second has it on the disk.
TEST(WaitingPacksOfAClusterTest, AFollowerWritesThePoolsCopyBeforeItDeletesTheForks) {
  Replicas nodes(3);
  EXPECT_OK(nodes.Found());
  txn::Store& owner = nodes.world(0).store();
  txn::Store& follower = nodes.world(1).store();
  RepositoryId source, first, second;
  const auto run = [&](absl::FunctionRef<absl::Status(Txn&)> body) {
    EXPECT_OK(owner.Run({}, body).status);
    EXPECT_OK(nodes.FollowAll());
  };
  run([&](Txn& t) -> absl::Status {
    REPOTXN_ASSIGN_OR_RETURN(source, t.CreateRepository(Path("r"), {}));
    return absl::OkStatus();
  });
  for (RepositoryId* fork : {&first, &second}) {
    const auto path = Path(fork == &first ? "first" : "second");
    run([&](Txn& t) -> absl::Status {
      REPOTXN_ASSIGN_OR_RETURN(*fork, t.ForkRepository(source, path, {}));
      return absl::OkStatus();
    });
    EXPECT_OK(CommitFile(owner, *fork, "same").status());
    run([&](Txn& t) { return txn::SetSharing(t, *fork, true); });
  }
  EXPECT_OK(follower.KeepFilesById(second));
  for (const RepositoryId& fork : {first, second})
    run([&](Txn& t) { return t.SharePacks(fork).status(); });
  for (int round = 0; round < 2; ++round) EXPECT_OK(follower.RunBackgroundWork());
  const auto files = [&](const RepositoryId& id) {
    return nodes.world(1).fs().List(txn::layout::RepositoryDirectory(id) / "objects/pack")->size();
  };
  EXPECT_EQ(files(second), 0U);
  const auto pool = txn::NetworkOf(**owner.Begin({}), second).value();
  EXPECT_EQ(files(pool.value_or(RepositoryId())), 3U);
}

}  // namespace waiting_packs_test
}  // namespace repotxn::testing
