// RunGit(), and what it and write snapshots show of a transaction's own changes.
#include <stdexcept>
#include <string>
#include <thread>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/time/clock.h"
#include "objects/format/indexed_pack.h"
#include "tests/runner/labels.h"
#include "tests/txn/git_calls_world.h"
#include "txn/hook_directory.h"

REPOTXN_LABEL("*.CallbacksRunOnTheCallersThreadAndCanEndTheCommand/*", kThreads);
REPOTXN_LABEL("*/Sha1Files", kNoSanitizer);

namespace repotxn::testing {
namespace {

using ::testing::ElementsAre;
using ::testing::HasSubstr;

class GitCommandTest : public GitCallsWorld {
 protected:
  std::string InSnapshot(txn::WriteSnapshot& snapshot, std::vector<std::string> arguments) {
    const auto result = snapshot.Run(snapshot.Command(id_, std::move(arguments)));
    if (!result.ok()) return result.status().ToString();
    return absl::StrCat(absl::StripTrailingAsciiWhitespace(result->output), result->errors);
  }
  // Runs a shell command as an alias of Git.
  absl::StatusOr<txn::GitRun> Shell(const std::string& script, txn::GitOptions options = {}) {
    options.settings.push_back("alias.script=!" + script);
    return txn::RunGit(*t_, id_, {"script"}, options);
  }
};
INSTANTIATE_TEST_SUITE_P(Formats, GitCommandTest, ::testing::ValuesIn(kGitCallFormats),
                         NameOfGitCallFormats);

TEST_P(GitCommandTest, GitSeesStagedRefsFilesAndObjects) {
  Point("refs/heads/old/gone", base_);
  ASSERT_OK(t_->PutFile(id_, "info/gone", {"x"}));
  CommitAndBegin();
  const ObjectId next = Commit(base_, {Edit::Put("b", "new\n")});
  Point("refs/heads/main", next);
  Point("refs/heads/old/gone", ObjectId());
  Point("refs/heads/old", base_);
  ASSERT_OK(t_->RemoveFile(id_, "info/gone"));
  ASSERT_OK(t_->RemoveDirectory(id_, "info"));
  ASSERT_OK(t_->PutFile(id_, "info", {"a file now"}));
  ASSERT_OK(t_->PutFile(id_, "config", {t_->ReadFile(id_, "config")->content + "[x]\ny = z\n"}));

  EXPECT_EQ(RefNames(), "refs/heads/main\nrefs/heads/old");
  EXPECT_EQ(Git({"show", "main:b"}), "new");
  EXPECT_EQ(Shell("git config x.y; cat info")->output, "z\na file now");
  ASSERT_OK_AND_ASSIGN(txn::WriteSnapshot* const snapshot, t_->OpenWriteSnapshot({id_}, {}));
  EXPECT_EQ(InSnapshot(*snapshot, {"diff", "--name-only", "old", "main"}), "b");
  EXPECT_EQ(InSnapshot(*snapshot, {"config", "x.y"}), "z");

  // What was staged before is no change of the snapshot, even if Git rewrites all refs.
  EXPECT_EQ(InSnapshot(*snapshot, {"update-ref", "refs/heads/main", "old"}), "");
  EXPECT_OK(objects::RunGit(snapshot->Command(id_, {"pack-refs", "--all"}), nullptr, {}));
  ASSERT_OK_AND_ASSIGN(const auto captured, t_->Capture(snapshot));
  txn::CapturedChanges expected;
  expected.id = id_;
  expected.refs = {{Branch("main"), refs::RefValue::Object(next), refs::RefValue::Object(base_)}};
  EXPECT_EQ(captured.front(), expected);

  // The views shared files with the live repository, and have left them alone.
  Begin();
  EXPECT_EQ(RefNames(), "refs/heads/main\nrefs/heads/old/gone");
  EXPECT_EQ(Shell("git config x.y; cat info/gone")->output, "x");
}

TEST_P(GitCommandTest, GitSeesTheSnapshotAndDoesNotMoveIt) {
  Point("refs/heads/deleted", base_);
  ASSERT_OK(t_->PutFile(id_, "description", {"old"}));
  ASSERT_OK(t_->Commit().status);
  BeginReadOnly();
  const wal::Lsn lsn = t_->snapshot_lsn();
  EXPECT_EQ(Tip("refs/heads/main"), base_);
  Meanwhile([&] {
    Point("refs/heads/main", Commit(base_, {}));
    Point("refs/heads/deleted", ObjectId());
    Point("refs/heads/created", base_);
    ASSERT_OK(t_->PutFile(id_, "description", {"new"}));
    ASSERT_OK(t_->PutFile(id_, "notes/later", {"new"}));
    ASSERT_OK(t_->SetRefFormat(id_, RefFormat::kFiles));
  });

  EXPECT_EQ(RefNames(), "refs/heads/deleted\nrefs/heads/main");
  EXPECT_EQ(Git({"rev-parse", "main"}), base_.ToHex());
  EXPECT_EQ(Shell("cat description; test ! -e notes")->output, "old");
  EXPECT_EQ(t_->snapshot_lsn(), lsn);
}

TEST_P(GitCommandTest, GitSeesAForkAndAMigrationOfTheSameTransaction) {
  const RepositoryId source = id_;
  ASSERT_OK_AND_ASSIGN(const RepositoryId fork,
                       t_->ForkRepository(source, Path("fork"), {.network = false}));
  const ObjectId next = Commit(base_, {Edit::Put("c", "c\n")});
  id_ = fork;
  ASSERT_OK(t_->SetRefFormat(id_, RefFormat::kFiles));
  EXPECT_EQ(Git({"diff", "--name-only", "main", next.ToHex()}), "c");
  EXPECT_OK(txn::RunGit(*t_, id_, {"tag", "-m", "one", "v1", next.ToHex()}, Staging()));
  CommitAndFsck();
  EXPECT_EQ(Git({"show", "v1:c"}), "c");

  id_ = source;
  ASSERT_OK(t_->SetRefFormat(id_, RefFormat::kFiles));
  EXPECT_OK(txn::RunGit(*t_, id_, {"branch", "after", "main"}, Staging()));
  CommitAndFsck();
  EXPECT_EQ(RefNames(), "refs/heads/after\nrefs/heads/main");
}

TEST_P(GitCommandTest, CommandsBuildOnAPushedPackAndOnEachOther) {
  // A pack with a commit on top of main, from a transaction that is given up.
  const ObjectId pushed = Commit(base_, {Edit::Put("c", "c\n")});
  const std::string revisions = absl::StrCat(pushed.ToHex(), "\n^main\n");
  ASSERT_OK_AND_ASSIGN(const txn::GitRun pack,
                       txn::RunGit(*t_, id_, {"pack-objects", "--revs", "--stdout"},
                                   {.input = objects::TextSource(revisions)}));
  Begin();
  ASSERT_OK_AND_ASSIGN(const auto staging,
                       store().StageObjects(t_->id(), Path("a"), GetParam().objects));
  ASSERT_OK(staging->IndexPack(objects::TextSource(pack.output), {}));
  ASSERT_OK(t_->AddPack(id_, staging));

  EXPECT_EQ(Git({"diff", "--name-only", "main", pushed.ToHex()}), "c");
  const std::string top =
      Git({"commit-tree", "-m", "top", "-p", pushed.ToHex(), "main^{tree}"}, Staging());
  ASSERT_OK_AND_ASSIGN(const txn::GitRun run,
                       txn::RunGit(*t_, id_, {"tag", "-m", "one", "v1", top}, Staging()));
  EXPECT_EQ(run.changes.new_objects, 1);
  CommitAndFsck();
  EXPECT_EQ(Git({"rev-list", "--count", "v1"}), "3");
}

TEST_P(GitCommandTest, StagesNeitherIndexNorWorkTree) {
  const ObjectId pick = Commit(base_, {Edit::Put("c", "c\n")});
  Point("refs/heads/topic", Commit(base_, {Edit::Put("d", "d\n")}));
  ASSERT_OK_AND_ASSIGN(txn::GitRun run, txn::RunGit(*t_, id_, {"read-tree", "main"}, Staging()));
  EXPECT_TRUE(run.changes.empty());

  txn::GitOptions options = Staging();
  options.checkout = "refs/heads/topic";
  ASSERT_OK_AND_ASSIGN(run, txn::RunGit(*t_, id_, {"merge", "--no-edit", pick.ToHex()}, options));
  ASSERT_EQ(run.changes.refs.size(), 1u);
  EXPECT_EQ(run.changes.refs[0].name, Branch("topic"));
  CommitAndFsck();
  EXPECT_THAT(*t_->ListDirectory(id_, ""), ElementsAre("config"));
  EXPECT_EQ(Git({"ls-files"}, {.checkout = "topic"}), "a\nb\nc\nd");
  EXPECT_EQ(Git({"symbolic-ref", "HEAD"}), "refs/heads/main");
  const auto commit_on = [&](const std::string& checkout, const std::string& then = "") {
    return Shell("git -c user.name=a -c user.email=a@b commit -q --allow-empty -m m" + then,
                 {.stages_changes = true, .checkout = checkout})
        .status();
  };
  for (const char* name : {"HEAD", "heads/main", "main^0"}) {
    EXPECT_THAT(commit_on(name).message(), ::testing::HasSubstr("no ref names")) << name;
  }
  EXPECT_OK(commit_on("HEAD", " && git branch kept"));
  EXPECT_OK(commit_on(Git({"rev-parse", "main"})));
  EXPECT_THAT(Git({"status"}, {.stages_changes = true, .checkout = "topic"}),
              ::testing::HasSubstr("expected refs/heads/topic"));
  EXPECT_THAT(txn::RunGit(*t_, id_, {"status"}, {.checkout = "nothing"}),
              StatusIs(Code::kNotFound));
  t_.reset();
  EXPECT_EQ(Temporaries(), "");
}

TEST_P(GitCommandTest, ACheckedOutFileSetsNoThreads) {
  Point("refs/heads/topic", Commit(base_, {Edit::Put("config", "[pack]\nthreads = 1\n")}));
  EXPECT_EQ(Git({"config", "pack.threads"}, {.checkout = "topic"}),
            Git({"config", "pack.threads"}));
}

TEST_P(GitCommandTest, StagesNothingUnlessAskedAndSuccessful) {
  EXPECT_EQ(Git({"branch", "dropped", "main"}, {.discards_changes = true}), "");
  const std::string script = "git branch half main; echo why >&2; exit 3";
  const absl::Status failed = Shell(script, Staging()).status();
  EXPECT_THAT(failed, StatusIs(Code::kFailedPrecondition));
  EXPECT_EQ(failed.message(), "git \"script\" failed with exit code 3: why");
  EXPECT_THAT(Shell(script, {.stages_changes = true, .allows_failure = true}).status().message(),
              ::testing::HasSubstr("failed halfway"));
  ASSERT_OK_AND_ASSIGN(const txn::GitRun run,
                       Shell("echo new | git hash-object -w --stdin; echo why >&2; exit 3",
                             {.stages_changes = true, .allows_failure = true}));
  EXPECT_EQ(run.exit_code, 3);
  EXPECT_EQ(run.errors, "why\n");
  EXPECT_EQ(
      txn::ForeignChangesOf(Shell("git branch half main; ln -s x y", Staging()).status()).size(),
      1u);
  EXPECT_EQ(RefNames(), "refs/heads/main");

  EXPECT_THAT(txn::RunGit(*t_, id_, {"log", "--no-such-option"}),
              StatusIs(Code::kFailedPrecondition));
  EXPECT_THAT(txn::RunGit(*t_, id_, {"branch", "--no-such-option"}),
              StatusIs(Code::kFailedPrecondition));
  EXPECT_THAT(txn::RunGit(*t_, id_, {}), StatusIs(Code::kInvalidArgument));
  EXPECT_THAT(txn::RunGit(*t_, RepositoryId(), {"log"}), StatusIs(Code::kNotFound));
  EXPECT_THAT(txn::RunGit(*t_, id_, {"log"}, {.output_bytes_max = 9}),
              StatusIs(Code::kResourceExhausted));
  BeginReadOnly();
  EXPECT_THAT(txn::RunGit(*t_, id_, {"log"}, Staging()), StatusIs(Code::kPermissionDenied));
  t_->Abort();
  EXPECT_THAT(txn::RunGit(*t_, id_, {"log"}), StatusIs(Code::kFailedPrecondition));
}

TEST_P(GitCommandTest, ConflictsWithWhatItChangedOrDeclared) {
  const auto race = [&](const txn::GitOptions& options, const std::string& branch) {
    Begin();
    EXPECT_OK(txn::RunGit(*t_, id_, {"branch", "-f", branch, "main"}, options));
    Meanwhile([&] { Point("refs/heads/raced", Commit(base_, {}, branch)); });
    return t_->Commit().status;
  };
  txn::GitOptions command = Staging();
  command.tracking = txn::ReadTracking::kCommand;
  EXPECT_OK(race(command, "other"));
  EXPECT_THAT(race(command, "raced"), StatusIs(Code::kAborted));
  EXPECT_THAT(race(Staging(), "third"), StatusIs(Code::kAborted));
}

TEST_P(GitCommandTest, WhatGitReadsAbortsOnlyATransactionThatWrites) {
  for (const bool writes : {true, false}) {
    for (const bool uses_snapshot : {true, false}) {
      Begin();
      EXPECT_OK(uses_snapshot ? t_->OpenWriteSnapshot({id_}, {}).status()
                              : txn::RunGit(*t_, id_, {"branch", "--contains", "main"}).status());
      if (writes) Point("refs/heads/main", ObjectId());
      Meanwhile([&] { Point(absl::StrCat("refs/heads/new", writes, uses_snapshot), base_); });
      EXPECT_EQ(t_->Commit().status.code(), writes ? Code::kAborted : Code::kOk);
    }
  }
}

TEST_P(GitCommandTest, DoesNotCopyPackedRefs) {
  for (int i = 0; i < 300; ++i) Point(absl::StrCat("refs/tags/", i), base_);
  CommitAndBegin();
  Point("refs/heads/staged", base_);
  // Each large file has another link, which is the live one.
  const std::string script =
      "find . -size +2k -type f -links +1 | wc -l; find . -size +2k -type f -links 1 | wc -l";
  EXPECT_EQ(Shell(script)->output, "1\n0\n");
  EXPECT_EQ(Shell(script, Staging())->output, "1\n0\n");

  Point("refs/tags/7", ObjectId());
  EXPECT_OK(txn::RunGit(*t_, id_, {"tag", "-d", "8"}, Staging()));
  EXPECT_EQ(Git({"tag", "-l", "[6-9]"}), "6\n9");
  Begin();
  EXPECT_EQ(Git({"tag", "-l", "[6-9]"}), "6\n7\n8\n9");
}

TEST_P(GitCommandTest, CallbacksRunOnTheCallersThreadAndCanEndTheCommand) {
  const std::thread::id caller = std::this_thread::get_id();
  const objects::InputSource text = objects::TextSource(std::string(300'000, 'x'));
  size_t echoed = 0;
  EXPECT_OK(Shell("cat", {.input =
                              [&](absl::Span<char> out) {
                                EXPECT_EQ(std::this_thread::get_id(), caller);
                                return text(out);
                              },
                          .output =
                              [&](absl::string_view bytes) {
                                EXPECT_EQ(std::this_thread::get_id(), caller);
                                echoed += bytes.size();
                                return absl::OkStatus();
                              },
                          .output_bytes_max = 1}));
  EXPECT_EQ(echoed, 300'000u);

  // These commands never end by themselves, so their output is streamed.
  const auto refuse = [](absl::string_view) { return absl::UnknownError("enough"); };
  EXPECT_EQ(Shell("yes", {.output = refuse}).status(), absl::UnknownError("enough"));
  const auto throws = [](auto) -> absl::Status { throw std::runtime_error("thrown"); };
  EXPECT_THROW(Shell("yes", {.output = throws}).IgnoreError(), std::runtime_error);
  EXPECT_THROW(Shell("cat", {.input = throws}).IgnoreError(), std::runtime_error);
  const auto lies = [](absl::Span<char> out) { return out.size() + 1; };
  EXPECT_THAT(Shell("cat", {.input = lies}), StatusIs(Code::kInvalidArgument));
  const auto aborts = [&](absl::string_view) {
    t_->Abort();
    return absl::OkStatus();
  };
  EXPECT_THAT(Shell("git branch x main; echo", {.stages_changes = true, .output = aborts}),
              StatusIs(Code::kFailedPrecondition));
  EXPECT_EQ(Temporaries(), "");
}

TEST_P(GitCommandTest, DeadlineAndCancellationEndGit) {
  storage::CancellationSource source;
  txn::BeginOptions options;
  options.cancellation = source.get_token();
  Begin(options);
  const auto cancel = [&](absl::string_view) {
    source.request_stop();
    return absl::OkStatus();
  };
  EXPECT_THAT(Shell("echo; sleep 999", {.output = cancel}), StatusIs(Code::kCancelled));

  options = {};
  options.deadline = absl::Now() + absl::Milliseconds(100);
  Begin(options);
  EXPECT_THAT(Shell("sleep 999"), StatusIs(Code::kDeadlineExceeded));

  options.deadline = absl::Now() + absl::Milliseconds(100);
  Begin(options);
  ASSERT_OK_AND_ASSIGN(txn::WriteSnapshot* const snapshot, t_->OpenWriteSnapshot({id_}, {}));
  objects::GitCommand command = snapshot->Command(id_, {"wait"});
  command.settings = {"alias.wait=!sleep 999"};
  EXPECT_THAT(snapshot->Run(command), StatusIs(Code::kDeadlineExceeded));
}

TEST_P(GitCommandTest, AChangeThatIsNeitherStagedNorDiscardedFailsTheCall) {
  Point("refs/heads/topic", Commit(base_, {Edit::Put("c", "c\n")}));
  for (int i = 0; i < 100; ++i) Point(absl::StrCat("refs/tags/", i), base_);
  CommitAndBegin();
  const auto is_lost =
      ::testing::AllOf(StatusIs(Code::kFailedPrecondition),
                       ::testing::Property(&absl::Status::message, HasSubstr("would be lost")));
  const std::string writes_object = "echo text | git hash-object -w --stdin";
  for (const std::string& script :
       {std::string("git branch archive topic"), std::string("git tag -d 7"),
        std::string("git symbolic-ref HEAD refs/heads/topic"), std::string("git config x.y z"),
        std::string("git branch half main; false"), writes_object}) {
    EXPECT_THAT(Shell(script, {.allows_failure = true}).status(), is_lost) << script;
    EXPECT_OK(Shell(script, {.allows_failure = true, .discards_changes = true})) << script;
  }
  EXPECT_THAT(
      txn::RunGit(*t_, id_, {"reset", "--hard", "main"}, {.checkout = "refs/heads/topic"}).status(),
      is_lost);
  EXPECT_EQ(Git({"status", "--short"}, {.checkout = "refs/heads/topic"}), "");
  EXPECT_THAT(txn::RunGit(*t_, id_, {"log"}, {.stages_changes = true, .discards_changes = true}),
              StatusIs(Code::kInvalidArgument));
  EXPECT_EQ(t_->Commit().lsn, wal::Lsn::Zero());

  BeginReadOnly();
  EXPECT_OK(Shell(writes_object));
  EXPECT_THAT(Shell("git branch archive topic").status(), is_lost);
}

TEST_P(GitCommandTest, ACommitFailsIfItWouldLackAChangeInAWriteSnapshot) {
  const auto run = [&](std::vector<std::string> arguments) {
    Begin();
    EXPECT_OK(t_->PutFile(id_, "description", {arguments.back()}));
    txn::WriteSnapshot* const snapshot = t_->OpenWriteSnapshot({id_}, {}).value();
    InSnapshot(*snapshot, std::move(arguments));
    return snapshot;
  };
  run({"log"});
  EXPECT_OK(t_->Commit().status);
  txn::WriteSnapshot* snapshot = run({"branch", "captured"});
  EXPECT_OK(t_->Capture(snapshot));
  EXPECT_OK(t_->Commit().status);
  snapshot = run({"branch", "discarded"});
  EXPECT_OK(t_->Discard(snapshot));
  EXPECT_THAT(t_->Capture(snapshot), StatusIs(Code::kFailedPrecondition));
  EXPECT_OK(t_->Commit().status);

  run({"branch", "forgotten"});
  EXPECT_THAT(t_->Commit().status, StatusIs(Code::kFailedPrecondition));
  snapshot = run({"branch", "early"});
  EXPECT_OK(t_->Capture(snapshot));
  InSnapshot(*snapshot, {"branch", "late"});
  EXPECT_THAT(t_->Commit().status, StatusIs(Code::kFailedPrecondition));

  Begin();
  EXPECT_EQ(RefNames(), "refs/heads/captured\nrefs/heads/main");
  EXPECT_EQ(t_->ReadFile(id_, "description")->content, "discarded");
}

TEST_P(GitCommandTest, HandlesFailAfterTheirTransactionOrStore) {
  ASSERT_OK_AND_ASSIGN(txn::WriteSnapshot * snapshot, t_->OpenWriteSnapshot({id_}, {}));
  EXPECT_THAT(snapshot->Run(snapshot->Command(RepositoryId(), {"log"})),
              StatusIs(Code::kInvalidArgument));
  ASSERT_OK(t_->Commit().status);
  EXPECT_THAT(snapshot->repositories(), ElementsAre(id_));
  EXPECT_THAT(snapshot->Run(snapshot->Command(id_, {"log"})), StatusIs(Code::kFailedPrecondition));
  EXPECT_THAT(t_->Capture(snapshot), StatusIs(Code::kFailedPrecondition));

  Begin();
  ASSERT_OK_AND_ASSIGN(snapshot, t_->OpenWriteSnapshot({id_}, {}));
  ASSERT_OK_AND_ASSIGN(const auto staging,
                       store().StageObjects(t_->id(), Path("a"), GetParam().objects));
  ASSERT_OK_AND_ASSIGN(const auto hooks, txn::HookDirectory::Make(staging));
  ASSERT_OK(hooks->Collect(t_->id()));
  EXPECT_THAT(hooks->HasObject(base_), StatusIs(Code::kFailedPrecondition));
  ASSERT_OK(store().Close());
  const auto is_closed = StatusIs(Code::kUnavailable);
  EXPECT_THAT(snapshot->Run(snapshot->Command(id_, {"log"})), is_closed);
  EXPECT_THAT(txn::RunGit(*t_, id_, {"log"}), is_closed);
  EXPECT_THAT(hooks->Collect(t_->id()), is_closed);
  EXPECT_THAT(txn::HookDirectory::Make(staging), is_closed);
  EXPECT_THAT(staging->CompleteWithRefs(), is_closed);
  EXPECT_THAT(staging->IndexPack(objects::TextSource(""), {}), is_closed);
}

TEST_P(GitCommandTest, ASmallPushedPackGetsADirectoryOnlyWhenGitNeedsOne) {
  const ObjectId pushed = Commit(base_, {Edit::Put("c", "pushed\n")});
  ASSERT_OK_AND_ASSIGN(const txn::GitRun packed,
                       txn::RunGit(*t_, id_, {"pack-objects", "--revs", "--stdout"},
                                   {.input = objects::TextSource(pushed.ToHex() + "\n")}));
  Begin();
  ASSERT_OK_AND_ASSIGN(const auto staging,
                       store().StageObjects(t_->id(), Path("a"), pushed.format()));
  ASSERT_OK(staging->IndexPack(objects::TextSource(packed.output), {}));
  ASSERT_OK(t_->AddPack(id_, staging));
  Point("refs/heads/main", pushed);
  EXPECT_EQ(Objects().ReadPath(pushed, "c").value(), "pushed\n");
  EXPECT_EQ(
      world_.git().Run("cd store; find snapshots staging payload -mindepth 1 -type d").empty(),
      GitStore::Options().small_pack_bytes_max > 0);
  EXPECT_EQ(Git({"show", "main:c"}), "pushed");
  CommitAndFsck();
}

TEST_P(GitCommandTest, AnExceptionFromThePackSourceReachesTheCaller) {
  ASSERT_OK_AND_ASSIGN(const auto staging,
                       store().StageObjects(t_->id(), Path("a"), GetParam().objects));
  // The start of a pack with one blob of 1 GiB in uncompressed blocks. It is long enough for Git to
  // be running when the source throws.
  std::string pack = objects::StartPack();
  pack.back() = 1;
  objects::AppendPackEntryHeader(objects::PackEntryKind::kBlob, 1 << 30, &pack);
  pack += "\x78\x01";
  while (std::ssize(pack) < GitStore::Options().small_pack_bytes_max + (1 << 20))
    pack += std::string("\0\xff\xff\0\0", 5) + std::string(0xffff, 'x');
  const objects::InputSource start = objects::TextSource(pack);
  const auto source = [&](absl::Span<char> out) {
    absl::StatusOr<size_t> size = start(out);
    if (*size == 0) throw std::runtime_error("thrown");
    return size;
  };
  EXPECT_THROW(staging->IndexPack(source, {}).IgnoreError(), std::runtime_error);
  EXPECT_FALSE(staging->has_pack());
}

TEST_P(GitCommandTest, MaintenanceIsRefusedWithTheCallToUse) {
  CommitAndBegin();
  EXPECT_OK(txn::RunGit(*t_, id_, {"commit-graph", "verify"}));
  EXPECT_THAT(Git({"prune"}), HasSubstr("RepackObjects()"));
  EXPECT_THAT(Git({"repack", "-adq"}, Staging()), HasSubstr("RepackObjects()"));
  EXPECT_EQ(Git({"prune", "--dry-run"}, {.discards_changes = true}), "");
  ASSERT_OK_AND_ASSIGN(txn::WriteSnapshot* const snapshot, t_->OpenWriteSnapshot({id_}, {}));
  EXPECT_THAT(InSnapshot(*snapshot, {"pack-refs", "--all"}), HasSubstr("RunHousekeeping()"));

  const absl::Status hidden = Shell("git repack -adq", {.stages_changes = true}).status();
  EXPECT_THAT(std::string(hidden.message()), HasSubstr("RunHousekeeping()"));
  EXPECT_FALSE(txn::ForeignChangesOf(hidden).empty());
}

}  // namespace
}  // namespace repotxn::testing
