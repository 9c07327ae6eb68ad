// An expunge reports success only when no file of the store has the secret. The oracle is grep: the
// secret is stored without compression.
#include "services/expunge.h"

#include <memory>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "storage/posix_file_system.h"
#include "tests/refs/read_hook_file_system.h"
#include "tests/runner/labels.h"
#include "tests/support/fault_file_system.h"
#include "tests/txn/repack_world.h"
#include "txn/backup.h"
#include "txn/format/layout.h"
#include "txn/verify.h"

REPOTXN_LABEL("*/[Ss]ha1", kSlow | kNoSanitizer);
REPOTXN_LABEL("*/sha1", kSlow | kNoSanitizer);

namespace repotxn::testing {
namespace {

class ExpungeTest : public RepackWorld {
 protected:
  using Names = std::vector<std::string>;

  // The secret is in a subdirectory of the first commit of two on the branch `leak`.
  ExpungeTest() {
    git().Run(absl::StrCat(
        "cd work; git config pack.compression 0; git checkout -q -b leak ", commits_[2],
        "\nmkdir deep; echo leaked-password >deep/key; git add .; git commit -qm leak\n",
        "echo x >other; git add .; git commit -qm later"));
    secret_ = git().Oid("git -C work rev-parse leak:deep/key");
    named_ = {secret_};
  }

  ObjectId Parse(const std::string& revision) {
    return git().Oid("git -C work rev-parse " + revision);
  }

  void Leak(const std::string& path = "r") {
    ASSERT_OK(world_.Push("work", "leak", path, "refs/heads/leak", "^" + commits_[2]));
    ASSERT_NE(FilesWithSecret(), "");
  }
  void LeakAndDeleteRef() {
    Leak();
    DeleteRef("refs/heads/leak");
  }
  std::string FilesWithSecret(const std::string& directory = "store") {
    return git().Run("grep -rl leaked-password " + directory + " || true");
  }
  txn::ExpungeReport Expunge(bool dry_run = false, const std::string& path = "r") {
    auto report = store().expunger()->Expunge(GitStore::Path(path), named_,
                                              {.dry_run = dry_run, .wait = absl::ZeroDuration()});
    EXPECT_OK(report);
    return report.value_or(txn::ExpungeReport());
  }
  static Names HoldersOf(const txn::ExpungeReport& report) {
    Names names;
    for (const txn::ExpungeHolder& holder : report.holders) {
      names.push_back(absl::StrCat(txn::ExpungeHolderKindName(holder.kind), " ", holder.name));
      if (holder.kind == txn::ExpungeHolder::Kind::kRef) names.back() += " " + holder.detail;
    }
    EXPECT_TRUE(names.empty() || !report.is_gone);
    return names;
  }
  bool Has(const ObjectId& oid, const std::string& path = "r") {
    auto txn = store().Begin({}).value();
    return txn->ObjectExists(txn->OpenRepository(GitStore::Path(path)).value(), oid).value();
  }
  void ExpectExpungeSucceeds(const std::string& path = "r") {
    const txn::ExpungeReport report = Expunge(false, path);
    EXPECT_EQ(HoldersOf(report), Names());
    EXPECT_TRUE(report.is_gone);
    EXPECT_EQ(FilesWithSecret(), "");
    EXPECT_FALSE(Has(secret_, path));
  }

  ObjectId secret_;
  std::vector<ObjectId> named_;
};

TEST_P(ExpungeTest, RemovesTheObjectAndItsReferrersAndNoOtherGarbage) {
  LeaveBehind();
  LeakAndDeleteRef();
  const wal::Lsn before = store().committed_lsn();

  const txn::ExpungeReport plan = Expunge(/*dry_run=*/true);

  EXPECT_FALSE(plan.is_gone);
  EXPECT_EQ(HoldersOf(plan), Names());
  ASSERT_EQ(plan.removals.size(), 1U);
  // The blob, its directory, two root trees and two commits.
  EXPECT_EQ(plan.removals.front().objects, 6);
  EXPECT_EQ(store().committed_lsn(), before);

  ExpectExpungeSucceeds();

  EXPECT_FALSE(Has(git().Oid("git -C work rev-parse leak")));
  EXPECT_TRUE(Has(git().Oid("git -C work rev-parse leak:other")));
  EXPECT_TRUE(Exists(4));
  EXPECT_TRUE(Expunge(/*dry_run=*/true).is_gone);
  ExpectSoundAtRest();
  EXPECT_EQ(FilesWithSecret(), "");
}

TEST_P(ExpungeTest, ACommitTakesItsFilesAndThoseOfLaterCommits) {
  LeaveBehind();
  LeakAndDeleteRef();
  named_ = {Parse("leak~")};

  EXPECT_EQ(Expunge(/*dry_run=*/true).removals.at(0).objects, 7);
  ExpectExpungeSucceeds();

  EXPECT_FALSE(Has(Parse("leak:other")));
  EXPECT_TRUE(Exists(4));
  ExpectSoundAtRest();
}

TEST_P(ExpungeTest, NamesAHistoryThatALaterCommitHasMergedAndChangesNothing) {
  git().Run(absl::StrCat("cd work; git checkout -qb merged ", commits_[2],
                         "\necho y >third; git add .; git commit -qm third\n",
                         "git checkout -q leak; git merge -q -m merge merged"));
  LeakAndDeleteRef();
  named_ = {Parse("leak~2")};

  const txn::ExpungeReport report = Expunge();

  ASSERT_EQ(HoldersOf(report), Names({"repository r"}));
  EXPECT_THAT(report.holders[0].detail, ::testing::EndsWith("are " + Parse("merged").ToHex()));
  EXPECT_TRUE(Has(Parse("merged:third")));
  named_.push_back(Parse("merged"));
  ExpectExpungeSucceeds();
}

TEST_P(ExpungeTest, ATagTakesTheHistoryThatNoRefOfTheNetworkReaches) {
  // The fork has `other` too, but only in a commit below its tip.
  git().Run(absl::StrCat("cd work; git tag -am t t; git checkout -qb fork ", commits_[2],
                         "\necho x >other; git add .; git commit -qm add\n",
                         "git rm -q other; git commit -qm remove"));
  Leak();
  const RepositoryId fork = Fork(id_, "fork");
  ASSERT_OK(world_.Push("work", "fork", "fork", "refs/heads/leak", "^" + commits_[2]));
  ASSERT_OK(world_.Push("work", "t", "fork", "refs/tags/t", "^leak"));
  ASSERT_OK(SetRef(fork, "refs/tags/t", refs::RefValue::Absent()));
  DeleteRef("refs/heads/leak");
  named_ = {Parse("t")};

  ExpectExpungeSucceeds();

  EXPECT_FALSE(Has(Parse("leak~")));
  EXPECT_TRUE(Has(Parse("leak:other"), "fork"));
  ExpectSoundAtRest({fork});
}

TEST_P(ExpungeTest, NamesAnotherUnreachableCommitWithTheSameFilesAndChangesNothing) {
  git().Run("cd work; git checkout -qb amended leak~; git commit -q --amend -m amended");
  Leak();
  ASSERT_OK(world_.Push("work", "amended", "r", "refs/heads/leak", "^" + commits_[2]));
  DeleteRef("refs/heads/leak");
  named_ = {Parse("leak")};
  const wal::Lsn before = store().committed_lsn();

  const txn::ExpungeReport report = Expunge();

  ASSERT_EQ(HoldersOf(report), Names({"repository r"}));
  EXPECT_THAT(report.holders[0].detail, ::testing::EndsWith("are " + Parse("amended").ToHex()));
  EXPECT_EQ(store().committed_lsn(), before);
  named_.push_back(Parse("amended"));
  ExpectExpungeSucceeds();
}

TEST_P(ExpungeTest, AnUnrelatedRepositoryKeepsACommonFileButNotTheCommit) {
  git().Run("cd work; git checkout -q --orphan common; git rm -qrf deep; git commit -qm common");
  LeakAndDeleteRef();
  world_.Create("common");
  ASSERT_OK(world_.Push("work", "common", "common", "refs/heads/main"));
  const RepositoryId copy = world_.Create("copy");
  ASSERT_OK(world_.Push("work", "leak", "copy", "refs/heads/leak"));
  named_ = {Parse("leak")};

  const txn::ExpungeReport report = Expunge();

  EXPECT_EQ(HoldersOf(report), Names({"repository copy"}));
  EXPECT_THAT(report.warnings, ::testing::ElementsAre(::testing::StartsWith("common is outside")));
  ASSERT_OK(SetRef(copy, "refs/heads/leak", refs::RefValue::Absent()));
  ExpectExpungeSucceeds("copy");
  EXPECT_TRUE(Has(Parse("leak:other"), "common"));
  EXPECT_TRUE(Exists(2));
}

TEST_P(ExpungeTest, NamesRefsAndDeletedForksAndChangesNothingUntilTheyAreGone) {
  Leak();
  const RepositoryId live = Fork(id_, "live");
  const RepositoryId deleted = Fork(live, "deleted");
  ASSERT_OK(world_.Do([&](txn::Transaction& txn) { return txn.DeleteRepository(deleted); }));
  DeleteRef("refs/heads/leak");
  const wal::Lsn before = store().committed_lsn();

  EXPECT_EQ(HoldersOf(Expunge()), Names({"deleted fork deleted", "ref live refs/heads/leak"}));
  EXPECT_EQ(store().committed_lsn(), before);
  EXPECT_EQ(RepackNow().deleted_borrowers, Names({"deleted"}));

  ASSERT_OK(store().PurgeRepository(deleted));
  // The fork's own commit refers to the secret too.
  git().Run("git -C work commit -q --allow-empty -m more");
  ASSERT_OK(world_.Push("work", "leak", "live", "refs/heads/leak", "^leak~"));
  ASSERT_OK(SetRef(live, "refs/heads/leak", refs::RefValue::Absent()));
  ExpectExpungeSucceeds("live");
  ExpectSoundAtRest({live});
}

TEST_P(ExpungeTest, NamesEachReaderConsumerAndStrayCopy) {
  ASSERT_OK(store().CreateConsumer("mirror", {}));
  LeakAndDeleteRef();
  const RepositoryId other = world_.Create("other");
  ASSERT_OK(world_.Push("work", "leak", "other", "refs/heads/leak"));
  auto reader = store().ReadSnapshot(GitStore::Path("r")).value();
  git().Run(
      "mkdir -p store/lost-found; cd store/lost-found; echo part >tmp_obj_a; echo x >harmless\n"
      "echo leak | git -C ../../work pack-objects -q --revs --stdout >renamed");

  EXPECT_THAT(HoldersOf(Expunge()), ::testing::UnorderedElementsAre(
                                        "reader r", "repository other", "consumer mirror",
                                        "file lost-found/tmp_obj_a", "file lost-found/renamed"));
  EXPECT_FALSE(Has(secret_));

  reader.reset();
  git().Run("rm store/lost-found/*");
  ASSERT_OK(SetRef(other, "refs/heads/leak", refs::RefValue::Absent()));
  EXPECT_EQ(HoldersOf(Expunge(false, "other")), Names({"consumer mirror"}));
  ASSERT_OK_AND_ASSIGN(const auto entries, store().NextEntries("mirror", {}));
  ASSERT_OK(store().AcknowledgeEntries("mirror", entries.back().lsn));
  ExpectExpungeSucceeds();
}

TEST_P(ExpungeTest, ClearsReusedLogFilesAndTellsListeners) {
  LeakAndDeleteRef();
  ASSERT_EQ(RepackNow().removed, 7);
  // Recovery turns the segment into a spare, with its bytes.
  ExpectSoundAtRest();
  ASSERT_NE(FilesWithSecret("store/log"), "");
  Names told;
  auto listening = store().expunger()->Listen(
      [&](const auto& network) { told.push_back(network.front().path); });

  ExpectExpungeSucceeds();

  EXPECT_EQ(told, Names({"r"}));
  listening.reset();
  EXPECT_THAT(Expunge().warnings, ::testing::ElementsAre(::testing::HasSubstr(secret_.ToHex())));
  EXPECT_EQ(told.size(), 1U);
}

TEST_P(ExpungeTest, RemovesFromAShallowRepositoryInSpiteOfItsSettings) {
  LeakAndDeleteRef();
  ASSERT_OK(world_.Do([&](txn::Transaction& txn) -> absl::Status {
    REPOTXN_ASSIGN_OR_RETURN(const auto config, txn.ReadFile(id_, "config"));
    REPOTXN_RETURN_IF_ERROR(
        txn.PutFile(id_, "config", {config.content + "[gc]\npruneExpire = never\n"}));
    return txn.PutFile(id_, "shallow", {commits_[1] + "\n"});
  }));

  ExpectExpungeSucceeds();

  EXPECT_TRUE(Exists(0));
  ExpectSoundAtRest();
}

TEST_P(ExpungeTest, WaitsForTheArchiveAndListsTheBackupsThatHaveTheObject) {
  world_.Close();
  txn::StoreOptions options = GitStore::Options();
  options.archive_directory = git().path() + "/backups";
  world_.Open(options);
  txn::Backups* const backups = store().backups();
  ASSERT_OK(backups->Create(options.archive_directory, {}));
  LeakAndDeleteRef();
  ASSERT_OK_AND_ASSIGN(const auto tainted, backups->Create(options.archive_directory, {}));
  git().Run("mv backups away; touch backups");

  EXPECT_EQ(HoldersOf(Expunge()), Names({"archive log"}));

  git().Run("rm backups; mv away backups");
  ExpectExpungeSucceeds();
  EXPECT_THAT(Expunge().backups,
              ::testing::ElementsAre(tainted.id + " in " + options.archive_directory,
                                     ::testing::StartsWith("archive ")));
  ASSERT_OK(backups->Create(options.archive_directory, {.full = true}));
  ASSERT_OK(txn::PruneBackups(options.archive_directory, {.keep_last = 1}));
  EXPECT_EQ(Expunge().backups, Names());
  EXPECT_EQ(FilesWithSecret("backups"), "");
  ASSERT_OK(txn::RestoreBackup(options.archive_directory, git().path() + "/restored", {}));
}

TEST_P(ExpungeTest, NeverReportsSuccessWhileAFileCannotBeDeleted) {
  LeakAndDeleteRef();
  world_.Close();
  ASSERT_OK_AND_ASSIGN(const auto disk, storage::OpenPosixFileSystem(git().path() + "/store"));
  FaultFileSystem faulty(disk.get());
  world_.OpenOn(&faulty);
  faulty.AddRule({.operation = FileOperation::kRemove,
                  .path_prefix = "log/",
                  .status = absl::InternalError("EIO")});

  const auto report = store().expunger()->Expunge(GitStore::Path("r"), {secret_}, {});

  EXPECT_EQ(faulty.fault_count(), 1);
  EXPECT_THAT(report, StatusIs(absl::StatusCode::kInternal));
  ExpectExpungeSucceeds();
  world_.Close();
}

TEST_P(ExpungeTest, FindsACopyThatLandsBehindTheSearch) {
  LeakAndDeleteRef();
  world_.Close();
  ASSERT_OK_AND_ASSIGN(const auto disk, storage::OpenPosixFileSystem(git().path() + "/store"));
  ReadHookFileSystem hooked(*disk);
  bool is_armed = false;
  // The repositories are searched after lost-found, so this search would find nothing.
  hooked.SetHook([&](absl::string_view operation, const storage::StorePath& path) {
    if (operation != "list" || path != txn::layout::RepositoryDirectories()) return;
    if (!is_armed || !FilesWithSecret().empty()) return;
    git().Run(
        "mkdir -p store/lost-found\n"
        "echo leak | git -C work pack-objects -q --revs --stdout >store/lost-found/copy");
  });
  world_.OpenOn(&hooked);
  is_armed = true;

  for (const bool dry_run : {false, true}) {
    EXPECT_EQ(HoldersOf(Expunge(dry_run)), Names({"file lost-found/copy"}));
    git().Run("rm store/lost-found/copy");
  }

  is_armed = false;
  ExpectExpungeSucceeds();
  world_.Close();
}

TEST_P(ExpungeTest, APackThatIsReplacedDuringEverySearchIsNotGone) {
  const RepositoryId other = world_.Create("other");
  ASSERT_OK(world_.Push("work", "leak", "other", "refs/heads/leak"));
  world_.Close();
  ASSERT_OK_AND_ASSIGN(const auto disk, storage::OpenPosixFileSystem(git().path() + "/store"));
  ReadHookFileSystem hooked(*disk);
  world_.OpenOn(&hooked);
  ASSERT_EQ(HoldersOf(Expunge()), Names({"repository other"}));
  storage::StorePath opened;
  char digit = '0';
  hooked.SetHook([&](absl::string_view operation, const storage::StorePath& path) {
    if (!path.IsWithin(txn::layout::RepositoryDirectory(other))) return;
    if (operation == "open" && path.text().ends_with(".idx")) opened = path;
    if (operation != "stat" || path != opened) return;
    git().Run(absl::StrCat("cd store/", path.Parent().text(), "; for f in *; do mv $f pack-",
                           std::string(secret_.ToHex().size(), ++digit), ".${f#*.}; done"));
  });

  EXPECT_THAT(HoldersOf(Expunge(/*dry_run=*/true)),
              ::testing::ElementsAre(::testing::EndsWith(".idx")));

  hooked.SetHook(nullptr);
  world_.Close();
}

TEST_P(ExpungeTest, NamesAStagingDirectoryThatCannotBeDeleted) {
  LeakAndDeleteRef();
  world_.Close();
  ASSERT_OK_AND_ASSIGN(const auto disk, storage::OpenPosixFileSystem(git().path() + "/store"));
  FaultFileSystem faulty(disk.get());
  world_.OpenOn(&faulty);
  const std::string pack = git().Run(
      "cd work; seq 100000 >large; git add .; git commit -qm large\n"
      "echo leak | git pack-objects -q --revs --stdout");
  auto staging =
      store().StageObjects(store().NewTransactionId(), GitStore::Path("r"), GetParam()).value();
  EXPECT_OK(staging->IndexPack(objects::TextSource(pack), {}));
  EXPECT_OK(staging->MakeDirectory());
  faulty.AddRule({.operation = FileOperation::kRemove,
                  .path_prefix = "staging/",
                  .path_suffix = ".pack",
                  .status = absl::InternalError("EIO"),
                  .is_sticky = true});
  staging.reset();
  git().Run("find store/staging -name '*.idx' -delete");
  EXPECT_NE(FilesWithSecret("store/staging"), "");

  EXPECT_THAT(HoldersOf(Expunge()), ::testing::Contains(::testing::StartsWith("file staging/")));

  faulty.ClearRules();
  ExpectExpungeSucceeds();
  world_.Close();
}

TEST_P(ExpungeTest, NamesAPackWhoseIndexIsGoneOrDamaged) {
  LeakAndDeleteRef();
  auto reader = store().ReadSnapshot(GitStore::Path("r")).value();
  ASSERT_EQ(HoldersOf(Expunge()), Names({"reader r"}));
  const std::string pack = git().Run(
      absl::StrCat("grep -rl leaked-password ", GitStore::Directory(id_), " | tr -d '\\n'"));
  const std::string index = pack.substr(0, pack.size() - 4) + "idx";
  // The deletion of a pack leaves this state if it fails halfway.
  git().Run(absl::StrCat("mv ", index, " ."));

  EXPECT_EQ(HoldersOf(Expunge()), Names({"file " + pack.substr(pack.find('/') + 1)}));

  git().Run(absl::StrCat("mkdir -p store/lost-found; cp ", pack, " store/lost-found\n",
                         "head -c 1000 pack-*.idx >store/lost-found/$(ls pack-*.idx)"));
  reader.reset();
  EXPECT_EQ(HoldersOf(Expunge()), Names({"file lost-found" + pack.substr(pack.rfind('/'))}));
  git().Run("rm store/lost-found/*");
  ExpectExpungeSucceeds();
}

TEST_P(ExpungeTest, RefusesBadIdsAndPaths) {
  const ObjectFormat other =
      GetParam() == ObjectFormat::kSha1 ? ObjectFormat::kSha256 : ObjectFormat::kSha1;
  const ObjectId foreign = ObjectId::FromBytes(std::string(ObjectIdBytes(other), 'x')).value();
  for (const std::vector<ObjectId>& ids :
       {std::vector<ObjectId>(), {secret_, foreign}, {ObjectId()}, {ObjectId::Zero(GetParam())}}) {
    EXPECT_THAT(store().expunger()->Expunge(GitStore::Path("r"), ids, {}),
                StatusIs(absl::StatusCode::kInvalidArgument));
  }
  EXPECT_THAT(store().expunger()->Expunge(GitStore::Path("none"), {secret_}, {}),
              StatusIs(absl::StatusCode::kNotFound));
  ASSERT_OK(store().Close());
  EXPECT_THAT(store().expunger()->Expunge(GitStore::Path("r"), {secret_}, {}),
              StatusIs(absl::StatusCode::kUnavailable));
}

INSTANTIATE_TEST_SUITE_P(BothFormats, ExpungeTest,
                         ::testing::Values(ObjectFormat::kSha1, ObjectFormat::kSha256),
                         [](const auto& each) {
                           return std::string(ObjectFormatName(each.param));
                         });

}  // namespace
}  // namespace repotxn::testing
