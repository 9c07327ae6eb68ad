#include "txn/capture.h"

#include <cstdlib>
#include <functional>
#include <random>

#include "tests/support/current_git.h"
#include "tests/txn/git_world.h"

namespace repotxn::testing {
namespace {

using txn::CapturedChanges;
using txn::Transaction;
using txn::WriteSnapshot;

// Real Git commands in a write snapshot. Each story runs twice: in a plain copy of the repository, by stock Git alone,
// and in a transaction. It fails when, after commit and clean close, stock Git sees anything else in the store's
// repository than in the copy, or when the live repository changed before the commit.
class CaptureGitTest : public ::testing::Test {
 protected:
  void SetUp() override {
    id_ = world_.Import("r");
    const refs::RefValue tip = world_.Read(id_, "refs/heads/main");
    ASSERT_TRUE(world_.Set(id_, "refs/remotes/origin/main", tip).committed());
    ASSERT_TRUE(world_.Set(id_, "refs/remotes/origin/HEAD",
                           refs::RefValue::Symbolic(Ref("refs/remotes/origin/main"))).committed());
    ASSERT_TRUE(world_.Put(id_, "description", "about\n").committed());
    ASSERT_TRUE(world_.Put(id_, "hooks/update", "#!/bin/sh\nexit 1\n", 0755).committed());
    ASSERT_TRUE(world_.Put(id_, "worktrees/gone/gitdir", "/nonexistent/gone/.git\n").committed());
    ASSERT_TRUE(world_.Put(id_, "worktrees/gone/HEAD", tip.oid().ToHex() + "\n").committed());
    ASSERT_TRUE(world_.Put(id_, "worktrees/gone/commondir", "../..\n").committed());
  }

  // Runs the story both ways; returns what was captured.
  CapturedChanges Compare(const std::vector<GitStep>& steps) {
    EXPECT_THAT(world_.Close(), IsOk());
    const std::string live = world_.DirectoryOf(id_), copy = world_.Outside("copy");
    std::filesystem::copy(live, copy, std::filesystem::copy_options::recursive);
    GitWorld::RunPlain(copy, steps);
    EXPECT_THAT(world_.Open(), IsOk());
    const auto before = GitWorld::Tree(live);
    CapturedChanges captured;

    const txn::CommitResult result = world_.store().Run({}, [&](Transaction& txn) -> absl::Status {
      REPOTXN_ASSIGN_OR_RETURN(WriteSnapshot * snapshot, txn.OpenWriteSnapshot({id_}, {}));
      GitWorld::RunIn(*snapshot, id_, steps);
      REPOTXN_ASSIGN_OR_RETURN(const std::vector<CapturedChanges> all, txn.Capture(snapshot));
      EXPECT_EQ(all.size(), 1u);
      captured = all[0];
      EXPECT_EQ(GitWorld::Tree(live), before) << "the live repository changed before the commit";
      return absl::OkStatus();
    });

    EXPECT_THAT(result.status, IsOk());
    EXPECT_EQ(result.attempts, 1);
    EXPECT_THAT(*world_.fs().List(txn::layout::Snapshots()), ::testing::IsEmpty());
    EXPECT_THAT(*world_.fs().List(txn::layout::Staging()), ::testing::IsEmpty());
    EXPECT_THAT(world_.Close(), IsOk());
    EXPECT_EQ(GitWorld::Describe(live), GitWorld::Describe(copy));
    EXPECT_EQ(GitWorld::Git(live, {"fsck", "--full", "--no-dangling"}), "");
    EXPECT_THAT(world_.Open(), IsOk());
    return captured;
  }

  GitWorld world_;
  RepositoryId id_;
};

TEST_F(CaptureGitTest, UpdatesCreatesAndDeletesRefs) {
  const CapturedChanges captured = Compare({{{"rev-parse", "main~1"}, "", {}},
                                            {{"update-ref", "--stdin"},
                                             "update refs/heads/main $OUT\n"
                                             "create refs/heads/new/one $OUT\n"
                                             "delete refs/heads/feature\n"
                                             "delete refs/heads/nested/deep\n",
                                             {}}});

  EXPECT_EQ(captured.refs.size(), 4u);
  EXPECT_EQ(captured.new_objects, 0);
}

// B6
TEST_F(CaptureGitTest, CommitsNothingWhenRefsWereOnlyPacked) {
  const CapturedChanges captured = Compare({{{"pack-refs", "--all"}, "", {}}});

  EXPECT_TRUE(captured.empty());
}

TEST_F(CaptureGitTest, SeesChangesOfRefsThatWerePackedInTheSnapshot) {
  const CapturedChanges captured = Compare({{{"pack-refs", "--all"}, "", {}},
                                            {{"update-ref", "-d", "refs/heads/feature"}, "", {}},
                                            {{"update-ref", "refs/tags/light", "main"}, "", {}},
                                            {{"pack-refs", "--all"}, "", {}}});

  EXPECT_EQ(captured.refs.size(), 2u);
}

// B6
TEST_F(CaptureGitTest, ReplacesARefByOneBelowItsName) {
  Compare({{{"branch", "-m", "feature", "feature/below"}, "", {}},
           {{"branch", "-m", "nested/deep", "nested"}, "", {}}});
}

TEST_F(CaptureGitTest, RenamesABranchWithItsConfigurationAndHead) {
  const CapturedChanges captured = Compare({{{"config", "branch.main.description", "the trunk"}, "", {}},
                                            {{"branch", "-m", "main", "trunk"}, "", {}}});

  EXPECT_THAT(captured.put_files, ::testing::ElementsAre("config"));
  EXPECT_EQ(captured.refs.size(), 3u);
}

TEST_F(CaptureGitTest, SetsSymbolicRefs) {
  const CapturedChanges captured =
      Compare({{{"symbolic-ref", "HEAD", "refs/heads/feature"}, "", {}},
               {{"symbolic-ref", "refs/heads/alias", "refs/heads/main"}, "", {}},
               {{"symbolic-ref", "--delete", "refs/remotes/origin/HEAD"}, "", {}}});

  EXPECT_EQ(captured.refs.size(), 3u);
}

TEST_F(CaptureGitTest, DetachesHead) {
  Compare({{{"rev-parse", "main"}, "", {}}, {{"update-ref", "--no-deref", "HEAD", "$OUT"}, "", {}}});
}

TEST_F(CaptureGitTest, WritesConfiguration) {
  const CapturedChanges captured = Compare({{{"config", "x.y", "z"}, "", {}},
                                            {{"config", "--add", "remote.origin.url", "https://example.org/r"}, "", {}}});

  EXPECT_THAT(captured.put_files, ::testing::ElementsAre("config"));
  EXPECT_TRUE(captured.refs.empty());
}

TEST_F(CaptureGitTest, TakesNewObjectsOfCommits) {
  const CapturedChanges captured =
      Compare({{{"commit-tree", "main^{tree}", "-p", "main", "-m", "next"}, "", {}},
               {{"update-ref", "refs/heads/main", "$OUT"}, "", {}}});

  EXPECT_EQ(captured.new_objects, 1);
}

TEST_F(CaptureGitTest, TakesObjectsThatNoRefNames) {
  const CapturedChanges captured = Compare({{{"commit-tree", "main^{tree}", "-m", "alone"}, "", {}}});

  EXPECT_TRUE(captured.refs.empty());
  EXPECT_EQ(captured.new_objects, 1);
}

TEST_F(CaptureGitTest, AddsNotes) {
  const CapturedChanges captured = Compare({{{"notes", "add", "-m", "seen", "main"}, "", {}},
                                            {{"notes", "append", "-m", "again", "main"}, "", {}}});

  ASSERT_EQ(captured.refs.size(), 1u);
  EXPECT_EQ(captured.refs[0].name.text(), "refs/notes/commits");
}

TEST_F(CaptureGitTest, TagsAndPeels) {
  Compare({{{"tag", "-a", "v2", "-m", "second", "main"}, "", {}},
           {{"tag", "-a", "of-a-tag", "-m", "third", "v2"}, "", {}},
           {{"tag", "-d", "v1"}, "", {}}});

  EXPECT_EQ(GitWorld::Git(world_.DirectoryOf(id_), {"rev-parse", "of-a-tag^{}"}),
            GitWorld::Git(world_.DirectoryOf(id_), {"rev-parse", "main"}));
}

TEST_F(CaptureGitTest, FetchesLooseObjects) {
  const std::string remote = world_.MakePlain("remote", "theirs");
  const CapturedChanges captured =
      Compare({{{"fetch", "-q", remote, "+refs/heads/*:refs/remotes/theirs/*"}, "", {}}});

  EXPECT_EQ(captured.refs.size(), 3u);
  EXPECT_GT(captured.new_objects, 3);
}

TEST_F(CaptureGitTest, FetchesPacks) {
  const std::string first = world_.MakePlain("first", "theirs"), second = world_.MakePlain("second", "others");
  const std::vector<std::string> keep_packs = {"fetch.unpackLimit=1"};
  Compare({{{"fetch", "-q", first, "+refs/heads/*:refs/remotes/first/*"}, "", keep_packs},
           {{"fetch", "-q", second, "+refs/heads/*:refs/remotes/second/*"}, "", keep_packs},
           {{"commit-tree", "main^{tree}", "-m", "loose"}, "", {}}});
}

TEST_F(CaptureGitTest, TakesAPackWithAnyName) {
  const CapturedChanges captured = Compare({{{"commit-tree", "main^{tree}", "-m", "loose"}, "", {}},
                                            {{"maintenance", "run", "--quiet", "--task=loose-objects"}, "", {}},
                                            {{"prune-packed"}, "", {}}});
  EXPECT_EQ(captured.new_objects, 1);
}

TEST_F(CaptureGitTest, FetchesOnePackAsItIs) {
  const std::string remote = world_.MakePlain("remote", "theirs");
  Compare({{{"fetch", "-q", "--prune", remote, "+refs/heads/*:refs/heads/*"}, "", {"fetch.unpackLimit=1"}}});
}

TEST_F(CaptureGitTest, PrunesWorktrees) {
  const CapturedChanges captured = Compare({{{"worktree", "prune", "--expire=now"}, "", {}}});

  EXPECT_THAT(captured.removed_files, ::testing::SizeIs(3));
  EXPECT_THAT(captured.removed_directories, ::testing::ElementsAre("worktrees", "worktrees/gone"));
}

TEST_F(CaptureGitTest, KeepsAFileThatWasWrittenAgainAsItWas) {
  const CapturedChanges captured =
      Compare({{{"config", "x.y", "z"}, "", {}}, {{"config", "--unset", "x.y"}, "", {}}});

  EXPECT_TRUE(captured.empty());
}

TEST_F(CaptureGitTest, ImportsIntoARepositoryThatTheTransactionCreates) {
  const std::string remote = world_.MakePlain("remote", "theirs");
  RepositoryId made;
  const txn::CommitResult result = world_.store().Run({}, [&](Transaction& txn) -> absl::Status {
    REPOTXN_ASSIGN_OR_RETURN(made, txn.CreateRepository(Path("new"), {}));
    REPOTXN_ASSIGN_OR_RETURN(WriteSnapshot * snapshot, txn.OpenWriteSnapshot({made}, {}));
    GitWorld::RunIn(*snapshot, made,
                    {{{"fetch", "-q", remote, "+refs/*:refs/*"}, "", {}},
                     {{"symbolic-ref", "HEAD", "refs/heads/feature"}, "", {}}});
    return txn.Capture(snapshot).status();
  });
  ASSERT_THAT(result.status, IsOk());
  ASSERT_THAT(world_.Close(), IsOk());

  const std::string format = "--format=%(refname) %(objectname)";
  EXPECT_EQ(GitWorld::Git(world_.DirectoryOf(made), {"for-each-ref", format}),
            GitWorld::Git(remote, {"for-each-ref", format}));
  EXPECT_EQ(GitWorld::FileText(world_.DirectoryOf(made) + "/HEAD"), "ref: refs/heads/feature\n");
  EXPECT_EQ(GitWorld::Git(world_.DirectoryOf(made), {"fsck", "--full"}), "");
}

TEST_F(CaptureGitTest, DeepensAShallowRepository) {
  const std::string remote = world_.MakePlain("remote", "theirs");
  const std::string url = absl::StrCat("file://", remote);
  const std::vector<std::string> refspec = {"+refs/heads/main:refs/remotes/theirs/main"};
  Compare({{{"fetch", "-q", "--depth=1", url, refspec[0]}, "", {}}});
  ASSERT_EQ(GitWorld::Git(world_.DirectoryOf(id_), {"rev-list", "--count", "theirs/main"}), "1");
  std::filesystem::remove_all(world_.Outside("copy"));

  const CapturedChanges captured = Compare({{{"fetch", "-q", "--unshallow", url, refspec[0]}, "", {}}});

  EXPECT_THAT(captured.removed_files, ::testing::ElementsAre("shallow"));
  EXPECT_EQ(GitWorld::Git(world_.DirectoryOf(id_), {"rev-list", "--count", "theirs/main"}), "3");
}

// One repository in each ref format, with the same content.
class CaptureFormatsTest : public ::testing::Test {
 protected:
  void SetUp() override {
    if (!git_.ok()) GTEST_SKIP() << CurrentGit::kMissing;
    plain_ = world_.MakePlain("plain");
    files_ = world_.Import("files", plain_);
    tables_ = world_.Import("tables", plain_);
    Migrate(tables_, RefFormat::kReftable);
    first_ = world_.Read(files_, "refs/heads/nested/deep");
    // Enough refs that Git appends to the oldest table instead of merging with it.
    for (const RepositoryId& id : {files_, tables_}) {
      const auto body = [&](Transaction& txn) -> absl::Status {
        for (int i = 0; i < 60; ++i) {
          REPOTXN_RETURN_IF_ERROR(txn.UpdateRef(id, {.name = Ref(absl::StrCat("refs/pull/", i)), .value = first_}));
        }
        return absl::OkStatus();
      };
      ASSERT_OK(world_.store().Run({}, body).status);
    }
    ASSERT_OK(world_.store().Materialize());
  }

  void Migrate(const RepositoryId& id, RefFormat format) {
    ASSERT_OK(world_.store().Run({}, [&](Transaction& txn) { return txn.SetRefFormat(id, format); }).status);
  }
  // Begins `txn_` and runs the steps in a write snapshot of it.
  WriteSnapshot* Play(const RepositoryId& id, const std::vector<GitStep>& steps) {
    txn_ = world_.store().Begin({}).value();
    WriteSnapshot* const snapshot = txn_->OpenWriteSnapshot({id}, {.tracking = txn::ReadTracking::kCommand}).value();
    GitWorld::RunIn(*snapshot, id, steps);
    return snapshot;
  }
  absl::Status CaptureAndCommit(WriteSnapshot* snapshot) {
    REPOTXN_RETURN_IF_ERROR(txn_->Capture(snapshot).status());
    return txn_->Commit().status;
  }
  static GitStep Step(absl::string_view words) { return {absl::StrSplit(words, ' '), "", {}}; }
  static std::string ShownRefs(const std::string& directory) {
    return GitWorld::Git(directory, {"for-each-ref", "--include-root-refs",
                                     "--format=%(refname) %(objectname) %(*objectname) %(symref)"});
  }
  std::string StoredRefs(absl::string_view path) {
    return ShownRefs(world_.store().ReadSnapshot(Path(path)).value()->absolute_path());
  }

  const CurrentGit git_;
  GitWorld world_;
  std::string plain_;
  RepositoryId files_, tables_;
  refs::RefValue first_;
  std::unique_ptr<Transaction> txn_;
};

// REPOTXN_CAPTURE_ROUNDS lengthens it.
TEST_F(CaptureFormatsTest, CapturesTheSameChangesAsWithFiles) {
  const std::string remote = world_.MakePlain("remote", "theirs");
  std::vector<std::vector<GitStep>> rounds = {
      {Step("branch -m main trunk"), Step("branch -m nested/deep nested"), Step("tag -m m of-a-tag v1"),
       Step("notes add -m seen trunk"), Step("symbolic-ref refs/heads/alias refs/heads/trunk"),
       Step("config x.y z"), Step(absl::StrCat("fetch -q ", remote, " +refs/heads/*:refs/remotes/theirs/*"))},
      {Step("update-ref -d refs/pull/7"), Step("pack-refs --all"), Step("update-ref --no-deref HEAD feature"),
       Step("symbolic-ref --delete refs/heads/alias")},
      {Step("branch brief feature"), Step("pack-refs --all"), Step("branch -D brief")}};
  const char* const more = std::getenv("REPOTXN_CAPTURE_ROUNDS");
  std::mt19937 random(20);  // NOLINT(cert-msc32-c,cert-msc51-cpp)
  for (int64_t n = more != nullptr ? std::strtol(more, nullptr, 10) : 2; n > 0; --n) {
    rounds.emplace_back();
    for (int i = 0; i < 6; ++i) {
      const std::string name = absl::StrCat("refs/pull/", 55 + random() % 10);
      const std::string choices[] = {absl::StrCat("update-ref --no-deref ", name, " trunk~", random() % 3),
                                     absl::StrCat("update-ref --no-deref ", name, " of-a-tag"),
                                     absl::StrCat("update-ref --no-deref -d ", name),
                                     absl::StrCat("symbolic-ref ", name, " refs/heads/feature"), "pack-refs --all"};
      rounds.back().push_back(Step(choices[random() % std::size(choices)]));
    }
  }
  const auto described = [](const CapturedChanges& changes) {
    std::string text = absl::StrCat(changes.new_objects, " ", ::testing::PrintToString(changes.put_files));
    for (const txn::CapturedRef& ref : changes.refs) {
      absl::StrAppend(&text, "\n", ref.name.text(), " ", ref.before.ToString(), " ", ref.after.ToString());
    }
    return text;
  };
  for (size_t round = 0; round < rounds.size(); ++round) {
    SCOPED_TRACE(round);
    WriteSnapshot* snapshot = Play(files_, rounds[round]);
    ASSERT_OK_AND_ASSIGN(const auto expected, txn_->Capture(snapshot));
    ASSERT_OK(txn_->Commit().status);
    const std::string shown = StoredRefs("files");

    for (GitStep& step : rounds[round]) {
      if (round % 2 == 0) step.settings = {"core.logAllRefUpdates=always"};
    }
    snapshot = Play(tables_, rounds[round]);
    EXPECT_EQ(ShownRefs(snapshot->absolute_path(tables_)), shown);
    ASSERT_OK_AND_ASSIGN(const auto found, txn_->Capture(snapshot));
    ASSERT_OK(txn_->Commit().status);
    EXPECT_EQ(described(found[0]), described(expected[0]));
    if (round < 3) {
      EXPECT_EQ(found[0].empty(), round == 2);
    }
    EXPECT_EQ(StoredRefs("tables"), shown);
  }
}

TEST_F(CaptureFormatsTest, ConflictsOnlyOnRefsThatDiffer) {
  int count = 0;
  for (const RepositoryId& id : {files_, tables_}) {
    for (const bool extends : {false, true}) {
      for (const bool is_same_ref : {false, true}) {
        const std::string name = absl::StrCat("refs/pull/", ++count), other = absl::StrCat("refs/pull/", ++count);
        SCOPED_TRACE(name);
        WriteSnapshot* const snapshot = Play(id, {Step(absl::StrCat("update-ref ", name, " main")), Step("pack-refs --all")});
        ASSERT_OK(world_.Set(id, is_same_ref ? name : other, refs::RefValue::Absent()).status);
        ASSERT_OK(world_.store().Materialize());
        if (extends) {
          ASSERT_OK(txn_->Extend());
        }
        EXPECT_EQ(CaptureAndCommit(snapshot).code(), is_same_ref ? absl::StatusCode::kAborted : absl::StatusCode::kOk);
        EXPECT_EQ(world_.Read(id, name).is_absent(), is_same_ref);
        EXPECT_EQ(world_.Read(id, other).is_absent(), !is_same_ref);
      }
    }
  }
}

TEST_F(CaptureFormatsTest, RefusesACopyWhoseRefsCannotBeTrusted) {
  namespace fs = std::filesystem;
  using txn::ForeignKind;
  // The newest table has an update and a creation, which losing it would take back.
  const auto body = [&](Transaction& txn) -> absl::Status {
    REPOTXN_RETURN_IF_ERROR(txn.UpdateRef(tables_, {.name = Branch("feature"), .value = first_}));
    return txn.UpdateRef(tables_, {.name = Branch("late"), .value = first_});
  };
  ASSERT_OK(world_.store().Run({}, body).status);
  ASSERT_OK(world_.store().Materialize());
  const std::vector<std::string> names = absl::StrSplit(
      GitWorld::FileText(world_.DirectoryOf(tables_) + "/reftable/tables.list"), '\n', absl::SkipEmpty());
  ASSERT_EQ(names.size(), 2u);

  std::string at;
  const auto git = [&](absl::string_view words) { GitWorld::Git(at, Step(words).arguments); };
  const auto write = [&](absl::string_view path, const std::string& content) {
    GitWorld::Write(absl::StrCat(at, "/", path), content);
  };
  const auto table = [&](size_t i) { return absl::StrCat(at, "/reftable/", names[i]); };
  const auto keep_only = [&](size_t i) {
    write("reftable/tables.list", names[i] + "\n");
    fs::remove(table(1 - i));
  };
  const auto expect = [&](const RepositoryId& id, ForeignKind kind, absl::string_view what,
                          const std::function<void()>& damage) {
    SCOPED_TRACE(what);
    WriteSnapshot* const snapshot = Play(id, {});
    at = snapshot->absolute_path(id);
    damage();
    const auto captured = txn_->Capture(snapshot);
    ASSERT_THAT(captured, StatusIs(absl::StatusCode::kFailedPrecondition));
    EXPECT_THAT(txn::ForeignChangesOf(captured.status()),
                ::testing::ElementsAre(::testing::Field(&txn::ForeignChange::kind, kind)))
        << captured.status();
    const wal::Lsn newest = world_.store().committed_lsn();
    EXPECT_OK(txn_->Discard(snapshot));
    EXPECT_OK(txn_->Commit().status);
    EXPECT_EQ(world_.store().committed_lsn(), newest);
  };
  const ForeignKind unreadable = ForeignKind::kUnreadableRef;
  expect(tables_, unreadable, "newest table lost", [&] { keep_only(0); });
  expect(tables_, unreadable, "oldest table lost", [&] { keep_only(1); });
  expect(tables_, unreadable, "lost, then written and merged", [&] {
    keep_only(0);
    git("branch one main");
    git("branch two main");
    git("pack-refs");
  });
  expect(tables_, unreadable, "list cut", [&] { write("reftable/tables.list", names[0] + "\n"); });
  expect(tables_, unreadable, "list reversed",
         [&] { write("reftable/tables.list", absl::StrCat(names[1], "\n", names[0], "\n")); });
  expect(tables_, unreadable, "list emptied", [&] { write("reftable/tables.list", ""); });
  expect(tables_, unreadable, "directory removed", [&] { fs::remove_all(at + "/reftable"); });
  expect(tables_, unreadable, "table removed", [&] { fs::remove(table(1)); });
  expect(tables_, unreadable, "table truncated", [&] { GitWorld::Write(table(0), GitWorld::FileText(table(0)).substr(0, 100)); });
  const auto misspell = [&] {
    GitWorld::Write(table(1), absl::StrReplaceAll(GitWorld::FileText(table(1)), {{"late", "lata"}}));
  };
  expect(tables_, unreadable, "table edited", misspell);
  expect(tables_, unreadable, "table edited and merged", [&] {
    misspell();
    git("pack-refs");
  });
  expect(tables_, unreadable, "HEAD deleted", [&] { git("update-ref --no-deref -d HEAD"); });
  expect(tables_, unreadable, "HEAD written", [&] { write("HEAD", "ref: refs/heads/feature\n"); });
  expect(tables_, unreadable, "HEAD removed", [&] { fs::remove(at + "/HEAD"); });
  expect(tables_, unreadable, "refs removed", [&] { fs::remove_all(at + "/refs"); });
  expect(tables_, ForeignKind::kReservedPath, "packed-refs", [&] { write("packed-refs", ""); });
  expect(tables_, ForeignKind::kReservedPath, "loose ref", [&] { write("refs/x", first_.ToString() + "\n"); });
  expect(tables_, ForeignKind::kReservedPath, "stray file", [&] { write("reftable/x", "x"); });
  expect(tables_, ForeignKind::kReservedPath, "root ref", [&] { git("update-ref ORIG_HEAD main"); });
  expect(tables_, ForeignKind::kLockFile, "lock", [&] { write("reftable/tables.list.lock", ""); });
  expect(tables_, ForeignKind::kConfiguration, "config", [&] { git("config --unset extensions.refStorage"); });
  expect(files_, unreadable, "migrated", [&] { git("refs migrate --ref-format=reftable"); });
  expect(files_, unreadable, "half migrated", [&] { git("refs migrate --ref-format=reftable --dry-run"); });

  WriteSnapshot* const snapshot = Play(tables_, {Step("refs migrate --ref-format=files")});
  EXPECT_THAT(txn_->Capture(snapshot).status().message(), ::testing::HasSubstr("only `repo migrate`"));
}

TEST_F(CaptureFormatsTest, AStoredDirectoryNamedLikeAMigrationIsOrdinary) {
  for (const RepositoryId& id : {files_, tables_}) {
    ASSERT_OK(world_.Put(id, "ref_migration.aB3dE9/HEAD", "left by a dry run").status);
    WriteSnapshot* snapshot = Play(id, {});
    GitWorld::Write(snapshot->absolute_path(id) + "/ref_migration.aB3dE9/note", "obsolete");
    ASSERT_OK(CaptureAndCommit(snapshot));
    EXPECT_OK(world_.store().Begin({}).value()->ReadFile(id, "ref_migration.aB3dE9/note").status());

    snapshot = Play(id, {});
    std::filesystem::remove_all(snapshot->absolute_path(id) + "/ref_migration.aB3dE9");
    ASSERT_OK(CaptureAndCommit(snapshot));
    EXPECT_THAT(world_.store().Begin({}).value()->ReadFile(id, "ref_migration.aB3dE9/HEAD"),
                StatusIs(absl::StatusCode::kNotFound));
  }
}

TEST_F(CaptureFormatsTest, AMigrationMeanwhileConflictsOnlyWithConfigAndItsOwnDirectory) {
  RefFormat format = RefFormat::kFiles;
  const auto migrate_and_commit = [&](WriteSnapshot* snapshot, bool extends) {
    format = format == RefFormat::kFiles ? RefFormat::kReftable : RefFormat::kFiles;
    Migrate(files_, format);
    EXPECT_OK(world_.store().Materialize());
    if (extends) {
      EXPECT_OK(txn_->Extend());
    }
    return CaptureAndCommit(snapshot).code();
  };
  const auto play_with_file = [&] {
    WriteSnapshot* const snapshot = Play(files_, {});
    std::filesystem::create_directory(snapshot->absolute_path(files_) + "/reftable");
    GitWorld::Write(snapshot->absolute_path(files_) + "/reftable/x", "ordinary");
    return snapshot;
  };
  int count = 0;
  for (const bool extends : {false, true}) {
    EXPECT_EQ(migrate_and_commit(play_with_file(), extends), absl::StatusCode::kAborted);
    for (int direction = 0; direction < 2; ++direction) {
      const std::string name = absl::StrCat("refs/pull/", ++count);
      WriteSnapshot* const snapshot = Play(files_, {Step(absl::StrCat("update-ref -d ", name))});
      EXPECT_EQ(migrate_and_commit(snapshot, extends), absl::StatusCode::kOk);
      EXPECT_TRUE(world_.Read(files_, name).is_absent());
    }
    EXPECT_EQ(migrate_and_commit(Play(files_, {Step("config x.y z")}), extends), absl::StatusCode::kAborted);
  }
  ASSERT_OK(CaptureAndCommit(play_with_file()));
  EXPECT_EQ(world_.store().Begin({}).value()->ReadFile(files_, "reftable/x").value().content, "ordinary");
}

TEST_F(CaptureFormatsTest, FillsANewReftableRepositoryAndOneThatIsBeingMigrated) {
  txn_ = world_.store().Begin({}).value();
  ASSERT_OK(txn_->SetRefFormat(files_, RefFormat::kReftable));
  ASSERT_OK_AND_ASSIGN(WriteSnapshot* const migrated, txn_->OpenWriteSnapshot({files_}, {}));
  EXPECT_EQ(GitWorld::Git(migrated->absolute_path(files_), {"rev-parse", "--show-ref-format"}), "reftable");
  EXPECT_EQ(ShownRefs(migrated->absolute_path(files_)), ShownRefs(world_.DirectoryOf(files_)));
  GitWorld::RunIn(*migrated, files_, {Step("branch added main")});
  ASSERT_OK(CaptureAndCommit(migrated));
  EXPECT_TRUE(world_.Read(files_, "refs/heads/added").SameAs(world_.Read(files_, "refs/heads/main")));

  txn_ = world_.store().Begin({}).value();
  txn::CreateOptions options;
  options.ref_format = RefFormat::kReftable;
  ASSERT_OK_AND_ASSIGN(const RepositoryId made, txn_->CreateRepository(Path("new"), options));
  ASSERT_OK_AND_ASSIGN(WriteSnapshot* const snapshot, txn_->OpenWriteSnapshot({made}, {}));
  GitWorld::RunIn(*snapshot, made,
                  {Step(absl::StrCat("fetch -q ", plain_, " +refs/*:refs/*")), Step("config x.y z"),
                   Step("symbolic-ref HEAD refs/heads/feature")});
  ASSERT_OK(CaptureAndCommit(snapshot));

  GitWorld::Git(plain_, {"symbolic-ref", "HEAD", "refs/heads/feature"});
  EXPECT_EQ(StoredRefs("new"), ShownRefs(plain_));
  EXPECT_EQ(GitWorld::Git(world_.DirectoryOf(made), {"rev-parse", "--show-ref-format"}), "reftable");
  EXPECT_EQ(GitWorld::Git(world_.DirectoryOf(made), {"config", "x.y"}), "z");
}

}  // namespace
}  // namespace repotxn::testing
