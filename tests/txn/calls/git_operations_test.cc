// Merge(), Rebase(), MergeBase(), CopyCommits() and streamed blobs. merge_agreement_test.cc
// compares the results with those of stock Git.
#include <algorithm>
#include <cstring>
#include <stdexcept>
#include <string>
#include <vector>

#include "absl/cleanup/cleanup.h"
#include "absl/functional/function_ref.h"
#include "absl/strings/str_cat.h"
#include "objects/child/git_program.h"
#include "tests/runner/labels.h"
#include "tests/support/prune_all.h"
#include "tests/txn/git_calls_world.h"
#include "txn/read_only.h"
#include "txn/ref_history.h"

REPOTXN_LABEL("*/Sha1Files", kNoSanitizer);

namespace repotxn::testing {
namespace {

using ::testing::ElementsAre;
using txn::MergeMethod;
using txn::MergeOutcome;

class GitOperationsTest : public GitCallsWorld {
 protected:
  txn::MergeResult Merged(const ObjectId& ours, const ObjectId& theirs,
                          txn::MergeOptions options = {}) {
    options.message = "merge\n";
    options.author = me_;
    const auto result = txn::Merge(*t_, id_, ours, theirs, options);
    EXPECT_OK(result);
    return result.value_or(txn::MergeResult{MergeOutcome::kUnrelated});
  }
  // How often `body` has Git merge trees.
  std::string CountGitMerges(absl::FunctionRef<void()> body) {
    const std::string git = objects::GitProgram(), here = world_.git().path();
    world_.git().Write("spy", absl::StrCat("#!/bin/sh\necho \"$*\" >>'", here, "/calls'\nexec '",
                                           git, "' \"$@\"\n"));
    world_.git().Run("chmod +x spy && : >calls");
    EXPECT_OK(objects::SetGitProgram(here + "/spy"));
    const absl::Cleanup restore = [&] { EXPECT_OK(objects::SetGitProgram(git)); };
    body();
    return world_.git().Line("grep -c merge-tree calls || :");
  }
  std::string CountPacks() {
    return world_.git().Line("ls " + GitStore::Directory(id_) + "/objects/pack/*.pack | wc -l");
  }
  // A source of `size` bytes, in which each byte tells the mebibyte that it is in.
  static txn::ByteSource Numbered(size_t size) {
    return [size, at = size_t{0}](absl::Span<char> out) mutable -> absl::StatusOr<size_t> {
      const size_t count = std::min({out.size(), size - at, (1 << 20) - at % (1 << 20)});
      std::memset(out.data(), static_cast<int>(at >> 20), count);
      at += count;
      return count;
    };
  }
  void ExpectNumbered(const ObjectId& blob, size_t size) {
    const txn::ByteSource expected = Numbered(size);
    size_t total = 0;
    EXPECT_OK(txn::ReadBlobStream(*t_, id_, blob, [&](absl::string_view bytes) {
      std::string piece(bytes.size(), '\0');
      for (size_t at = 0; at < piece.size() && total + at < size;)
        at += *expected(absl::MakeSpan(piece).subspan(at));
      total += bytes.size();
      return piece == bytes ? absl::OkStatus() : absl::UnknownError("the content differs");
    }));
    EXPECT_EQ(total, size);
  }
};
INSTANTIATE_TEST_SUITE_P(Formats, GitOperationsTest, ::testing::ValuesIn(kGitCallFormats),
                         NameOfGitCallFormats);

TEST_P(GitOperationsTest, MergesFollowEachOtherAndCommitAsOnePack) {
  const ObjectId ours = Commit(base_, {Edit::Put("a", "one\n2\n3\n4\n5\n")});
  const ObjectId first = Commit(base_, {Edit::Put("a", "1\n2\nthree\n4\n5\n")});
  const ObjectId second = Commit(base_, {Edit::Put("a", "1\n2\n3\n4\nfive\n")});
  const ObjectId third = Commit(base_, {Edit::Put("dir/c", "c\n")});
  const ObjectId merge = Merged(ours, first).commit;
  const ObjectId squash = Merged(merge, second, {.method = MergeMethod::kSquash}).commit;
  ASSERT_OK_AND_ASSIGN(const auto rebased,
                       txn::Rebase(*t_, id_, squash, third, {.committer = me_}));
  Point("refs/heads/main", rebased.commit);
  CommitAndFsck();

  EXPECT_THAT(Objects().ReadCommit(merge)->parents, ElementsAre(ours, first));
  EXPECT_THAT(Objects().ReadCommit(squash)->parents, ElementsAre(merge));
  EXPECT_EQ(Objects().Resolve("main^").value(), squash);
  EXPECT_EQ(Git({"show", "main:a", "main:dir/c"}), "one\n2\nthree\n4\nfive\nc");
  EXPECT_EQ(CountPacks(), "2");
}

TEST_P(GitOperationsTest, OutcomesAreValuesAndStageNothing) {
  const ObjectId ours = Commit(base_, {Edit::Put("b", "ours\n"), Edit::Put("new\nline", "1")});
  const ObjectId clean = Commit(base_, {Edit::Put("c", "c\n")});
  const ObjectId theirs = Commit(clean, {Edit::Remove("b"), Edit::Put("new\nline", "2")});
  const ObjectId unrelated = Commit({}, {Edit::Put("u", "u\n")});
  CommitAndBegin();

  const txn::MergeResult conflict = Merged(ours, theirs);
  EXPECT_EQ(conflict.outcome, MergeOutcome::kConflict);
  EXPECT_THAT(conflict.conflicts, ElementsAre("b", "new\nline"));
  ASSERT_OK_AND_ASSIGN(const auto stopped, txn::Rebase(*t_, id_, ours, theirs, {.committer = me_}));
  EXPECT_EQ(stopped.conflicts, conflict.conflicts);
  EXPECT_EQ(stopped.stopped_at, theirs);
  EXPECT_TRUE(stopped.commit.empty());
  const txn::MergeOptions forward{.method = MergeMethod::kFastForwardOnly};
  EXPECT_EQ(Merged(ours, clean, forward).outcome, MergeOutcome::kNotFastForward);
  EXPECT_EQ(Merged(base_, theirs, forward).commit, theirs);
  EXPECT_EQ(Merged(ours, base_).outcome, MergeOutcome::kUpToDate);
  EXPECT_EQ(Merged(ours, base_).commit, ours);
  EXPECT_EQ(txn::Rebase(*t_, id_, base_, theirs, {})->commit, theirs);
  EXPECT_EQ(txn::Rebase(*t_, id_, theirs, clean, {})->outcome, MergeOutcome::kUpToDate);
  EXPECT_EQ(Merged(ours, unrelated).outcome, MergeOutcome::kUnrelated);
  EXPECT_THAT(*txn::MergeBase(*t_, id_, ours, unrelated), ElementsAre());
  EXPECT_THAT(*txn::MergeBase(*t_, id_, ours, theirs), ElementsAre(base_));
  ASSERT_OK(t_->Commit().status);
  EXPECT_EQ(CountPacks(), "2");

  BeginReadOnly();
  EXPECT_TRUE(Merged(ours, unrelated, {.allows_unrelated_histories = true, .only_checks = true})
                  .succeeded());
  EXPECT_EQ(txn::Rebase(*t_, id_, ours, theirs, {.only_checks = true})->stopped_at, theirs);
  EXPECT_EQ(txn::Rebase(*t_, id_, ours, clean, {.only_checks = true})->outcome,
            MergeOutcome::kMerged);
  EXPECT_THAT(txn::Merge(*t_, id_, ours, clean, {}), StatusIs(Code::kPermissionDenied));
}

TEST_P(GitOperationsTest, AConflictOfLinesNeedsNoGit) {
  const ObjectId ours = Commit(base_, {Edit::Put("b", "ours\n")});
  const ObjectId theirs =
      Commit(Commit(base_, {Edit::Put("c", "c\n")}), {Edit::Put("b", "theirs\n")});
  const auto conflict = [&] {
    EXPECT_THAT(Merged(ours, theirs).conflicts, ElementsAre("b"));
    ASSERT_OK_AND_ASSIGN(const auto result,
                         txn::Rebase(*t_, id_, ours, theirs, {.committer = me_}));
    EXPECT_THAT(result.conflicts, ElementsAre("b"));
    EXPECT_EQ(result.stopped_at, theirs);
  };
  EXPECT_EQ(CountGitMerges(conflict), "0");
}

TEST_P(GitOperationsTest, GitContinuesARebaseFromTreesThatItDidNotMake) {
  const ObjectId start = Commit(base_, {Edit::Put("d/e/f", "1\n2\n3\n4\n5\n")});
  const ObjectId onto = Commit(start, {Edit::Put("d/e/f", "one\n2\n3\n4\n5\n")});
  const std::string text = "1\n2\n3\n4\nfive\n";
  // Only the two renames need Git. The second starts from a tree that the first has made.
  const std::vector<std::vector<Edit>> series = {{Edit::Put("d/e/f", text)},
                                                 {Edit::Remove("d/e/f"), Edit::Put("d/e/g", text)},
                                                 {Edit::Put("c", "c\n")},
                                                 {Edit::Remove("c")},
                                                 {Edit::Remove("d/e/g"), Edit::Put("h", text)},
                                                 {Edit::Put("h", "1\n2\nthree\n4\nfive\n")}};
  ObjectId head = start;
  for (const std::vector<Edit>& edits : series) head = Commit(head, edits);
  CommitAndBegin();
  for (const bool only_checks : {true, false}) {
    const auto rebase = [&] {
      ASSERT_OK_AND_ASSIGN(
          const auto result,
          txn::Rebase(*t_, id_, onto, head, {.committer = me_, .only_checks = only_checks}));
      ASSERT_EQ(result.outcome, MergeOutcome::kMerged);
      if (!only_checks) Point("refs/heads/main", result.commit);
    };
    EXPECT_EQ(CountGitMerges(rebase), "2");
  }
  CommitAndFsck();
  EXPECT_EQ(Git({"show", "main:h"}), "one\n2\nthree\n4\nfive");
}

TEST_P(GitOperationsTest, AConflictBetweenDirectoriesNamesAPath) {
  const ObjectId start = Commit(base_, {Edit::Put("old/x", "x\n"), Edit::Put("old/y", "y\n")});
  const ObjectId split =
      Commit(start, {Edit::Remove("old"), Edit::Put("left/x", "x\n"), Edit::Put("right/y", "y\n")});
  const txn::MergeResult result = Merged(split, Commit(start, {Edit::Put("old/z", "z\n")}));
  EXPECT_EQ(result.outcome, MergeOutcome::kConflict);
  EXPECT_THAT(result.conflicts, ElementsAre("old"));
}

TEST_P(GitOperationsTest, AFileAgainstADirectoryConflictsAtItsOwnPath) {
  const ObjectId file = Commit(base_, {Edit::Put("d", "file\n")});
  const ObjectId directory = Commit(base_, {Edit::Put("d/x", "x\n")});
  EXPECT_THAT(Merged(file, directory).conflicts, ElementsAre("d"));
  EXPECT_THAT(Merged(directory, file).conflicts, ElementsAre("d"));
  EXPECT_THAT(txn::Rebase(*t_, id_, file, directory, {.committer = me_})->conflicts,
              ElementsAre("d"));
}

// Git before 2.51.1 reports this conflict, drops the guide and exits with 0.
TEST_P(GitOperationsTest, OppositeMovesConflict) {
  const std::string guide = "first step\nsecond step\nthird step\nfourth step\n";
  const ObjectId start =
      Commit(base_, {Edit::Put("docs/guide", guide), Edit::Put("docs/old/notes", "notes\n")});
  const ObjectId down =
      Commit(start, {Edit::Remove("docs/guide"), Edit::Put("docs/old/guide", guide)});
  const ObjectId up = Commit(start, {Edit::Put("docs/guide", guide + "more\n"),
                                     Edit::Remove("docs/old"), Edit::Put("docs/notes", "notes\n")});
  for (const auto& [ours, theirs] : {std::pair(up, down), std::pair(down, up)}) {
    EXPECT_THAT(Merged(ours, theirs).conflicts, ::testing::Contains("docs/guide"));
    ASSERT_OK_AND_ASSIGN(const auto rebased,
                         txn::Rebase(*t_, id_, ours, theirs, {.committer = me_}));
    EXPECT_EQ(rebased.outcome, MergeOutcome::kConflict);
    EXPECT_EQ(rebased.stopped_at, theirs);
  }
}

// Git prints a conflict here too, although the result is right.
TEST_P(GitOperationsTest, AFileMayMoveIntoADirectoryOfItsName) {
  const ObjectId moved = Commit(base_, {Edit::Remove("a"), Edit::Put("a/a", "1\n2\n3\n4\n5\n"),
                                        Edit::Remove("b"), Edit::Put("c", "b\n")});
  const txn::MergeResult result = Merged(Commit(base_, {Edit::Put("b", "edited\n")}), moved);
  ASSERT_EQ(result.outcome, MergeOutcome::kMerged);
  EXPECT_EQ(Git({"show", result.commit.ToHex() + ":c"}), "edited");
}

TEST_P(GitOperationsTest, ARenameCannotMakeAFaultyGitmodules) {
  const std::string modules = "[submodule \"a\"]\n\tpath = a\n\turl = ../a.git\n";
  const ObjectId start = Commit(base_, {Edit::Put("list", modules)});
  const ObjectId renamed = Commit(start, {Edit::Remove("list"), Edit::Put(".gitmodules", modules)});
  const ObjectId broken = Commit(start, {Edit::Put("list", modules + "[broken\n")});
  for (const auto& result : {txn::Merge(*t_, id_, broken, renamed, {.author = me_}),
                             txn::Rebase(*t_, id_, broken, renamed, {.committer = me_})}) {
    EXPECT_EQ(result.status().code(), absl::StatusCode::kInvalidArgument);
    EXPECT_THAT(std::string(result.status().message()), ::testing::HasSubstr(".gitmodules"));
  }
  const ObjectId sound = Commit(start, {Edit::Put("list", modules + "\tbranch = main\n")});
  EXPECT_EQ(Merged(sound, renamed).outcome, MergeOutcome::kMerged);
}

TEST_P(GitOperationsTest, JoinedLinesCannotMakeAFaultyGitmodules) {
  const auto modules = [](const char* section, const char* url) {
    return Edit::Put(".gitmodules",
                     absl::StrCat("[", section, " \"a\"]\n\tpath = a\n\turl = ", url, "\n"));
  };
  const ObjectId start = Commit(base_, {modules("unused", "../a.git")});
  const ObjectId ours = Commit(start, {modules("submodule", "../a.git")});
  const ObjectId theirs = Commit(start, {modules("unused", "-option")});
  for (const auto& result : {txn::Merge(*t_, id_, ours, theirs, {.author = me_}),
                             txn::Rebase(*t_, id_, ours, theirs, {.committer = me_})}) {
    EXPECT_EQ(result.status().code(), absl::StatusCode::kInvalidArgument);
    EXPECT_THAT(std::string(result.status().message()), ::testing::HasSubstr(".gitmodules"));
  }
}

TEST_P(GitOperationsTest, ALargeFileThatBothSidesChangeIsAConflict) {
  // Git could merge these lines, so the conflicts show that it has not read them.
  const std::string text = "1\n2\n3\n4\n5\n";
  const txn::ByteSource source = [&text, left = size_t{objects::kObjectBytesMax} + 1,
                                  at = size_t{0}](absl::Span<char> out) mutable {
    size_t count = text.copy(out.data(), out.size(), at);
    at += count;
    if (count == 0) {
      left -= count = std::min(out.size(), left);
      std::memset(out.data(), 'x', count);
    }
    return absl::StatusOr<size_t>(count);
  };
  ASSERT_OK_AND_ASSIGN(const ObjectId blob, txn::WriteBlobStream(*t_, id_, source));
  const ObjectId start = Commit(base_, {Edit::Put("d/f", text + "x")});
  const ObjectId large =
      Commit(start, {Edit::Set("d/f", blob, objects::EntryMode::kFile), Edit::Put("b", "ours\n")});
  const ObjectId edited =
      Commit(start, {Edit::Put("d/f", "one\n2\n3\n4\n5\nx"), Edit::Put("b", "theirs\n")});
  EXPECT_THAT(Merged(large, edited).conflicts, ElementsAre("b", "d/f"));
  EXPECT_THAT(txn::Rebase(*t_, id_, edited, large, {.committer = me_})->conflicts,
              ElementsAre("b", "d/f"));

  // A rename needs no content, and the result has the real file.
  const ObjectId renamed = Commit(start, {Edit::Remove("d/f"), Edit::Put("d/g", text + "x")});
  const txn::MergeResult result = Merged(renamed, large);
  ASSERT_EQ(result.outcome, MergeOutcome::kMerged);
  EXPECT_EQ(Objects().FindPath(result.commit, "d/g").value().oid, blob);
}

TEST_P(GitOperationsTest, MergesFollowTheAttributesOfOurSide) {
  const ObjectId start = Commit(base_, {Edit::Put("objects/.gitattributes", "log merge=union\n"),
                                        Edit::Put("objects/log", "start\n")});
  const ObjectId theirs = Commit(
      start, {Edit::Put("objects/log", "start\ntheirs\n"), Edit::Put("a", "1\n2\n3\n4\nfive\n")});
  const ObjectId ours = Commit(
      start, {Edit::Put("objects/log", "start\nours\n"), Edit::Put("a", "one\n2\n3\n4\n5\n")});
  EXPECT_EQ(Objects().ReadPath(Merged(ours, theirs).commit, "objects/log").value(),
            "start\nours\ntheirs\n");
  const ObjectId binary = Commit(ours, {Edit::Put(".gitattributes", "a binary\n")});
  EXPECT_THAT(Merged(binary, theirs).conflicts, ElementsAre("a"));
}

TEST_P(GitOperationsTest, RebaseKeepsAuthorsAndLetsTheHostEditCommits) {
  const ObjectId onto = Commit(base_, {Edit::Put("c", "c\n")});
  const ObjectId left_out = Commit(base_, {Edit::Put("d", "d\n")});
  objects::Commit signed_commit = *Objects().ReadCommit(Commit(left_out, {Edit::Put("e", "e\n")}));
  signed_commit.author.name = "Author";
  signed_commit.extra_headers = {{"gpgsig", "stale"}};
  const ObjectId head = *Objects().WriteCommit(signed_commit);
  txn::RebaseOptions options{.committer = {"Rebaser", "r@example.org", 1800000000},
                             .upstream = left_out};
  options.edit_commit = [](objects::Commit& commit) {
    EXPECT_TRUE(commit.extra_headers.empty());
    commit.message += "edited\n";
    return absl::OkStatus();
  };
  ASSERT_OK_AND_ASSIGN(const auto result, txn::Rebase(*t_, id_, onto, head, options));
  EXPECT_EQ(Git({"show", "--name-only", "--format=%an %cn %P %s", result.commit.ToHex()}),
            absl::StrCat("Author Rebaser ", onto.ToHex(), " m edited\n\ne"));
  EXPECT_THAT(Objects().ReadPath(result.commit, "d"), StatusIs(Code::kNotFound));

  options.edit_commit = [](objects::Commit& commit) {
    commit.parents.clear();
    return absl::OkStatus();
  };
  EXPECT_THAT(txn::Rebase(*t_, id_, onto, head, options), StatusIs(Code::kInvalidArgument));
  options.edit_commit = [](objects::Commit&) -> absl::Status {
    throw std::runtime_error("thrown");
  };
  EXPECT_THROW(txn::Rebase(*t_, id_, onto, head, options).IgnoreError(), std::runtime_error);
  CommitAndFsck();
  EXPECT_EQ(Temporaries(), "");
}

TEST_P(GitOperationsTest, RefusesBadArguments) {
  const ObjectId other = Commit(base_, {Edit::Put("c", "c\n")});
  const ObjectId blob = *Objects().Resolve("main:a");
  const ObjectId missing = *ObjectId::FromHex(std::string(base_.ToHex().size(), '1'));
  EXPECT_THAT(txn::Merge(*t_, id_, base_, other, {}), StatusIs(Code::kInvalidArgument));
  EXPECT_THAT(txn::Merge(*t_, id_, base_, {}, {}), StatusIs(Code::kInvalidArgument));
  EXPECT_THAT(txn::Merge(*t_, id_, base_, missing, {}), StatusIs(Code::kNotFound));
  EXPECT_THAT(txn::Rebase(*t_, id_, blob, other, {}), StatusIs(Code::kFailedPrecondition));
  EXPECT_THAT(txn::MergeBase(*t_, id_, base_, missing), StatusIs(Code::kNotFound));
  const RepositoryId empty = Create("empty");
  EXPECT_THAT(txn::CopyCommits(*t_, id_, empty, {missing}), StatusIs(Code::kNotFound));
  EXPECT_THAT(txn::CopyCommits(*t_, id_, empty, {blob}), StatusIs(Code::kFailedPrecondition));
  const ObjectFormat foreign =
      GetParam().objects == ObjectFormat::kSha1 ? ObjectFormat::kSha256 : ObjectFormat::kSha1;
  const RepositoryId different = *t_->CreateRepository(Path("different"), {.format = foreign});
  EXPECT_THAT(txn::CopyCommits(*t_, id_, different, {base_}), StatusIs(Code::kInvalidArgument));
  const auto drop = [](absl::string_view) { return absl::OkStatus(); };
  EXPECT_THAT(txn::ReadBlobStream(*t_, id_, base_, drop), StatusIs(Code::kFailedPrecondition));
  EXPECT_THAT(txn::ReadBlobStream(*t_, id_, blob, nullptr), StatusIs(Code::kInvalidArgument));
  EXPECT_THAT(txn::WriteBlobStream(*t_, id_, nullptr), StatusIs(Code::kInvalidArgument));
}

TEST_P(GitOperationsTest, AMergeStagesObjectsThatOnlyARemovedPackHolds) {
  const ObjectId ours = Commit(base_, {Edit::Put("a", "one\n2\n3\n4\n5\n")});
  const ObjectId theirs = Commit(base_, {Edit::Put("a", "1\n2\n3\n4\nfive\n")});
  Point("refs/heads/main", ours);
  Point("refs/heads/topic", theirs);
  const ObjectId merge = Merged(ours, theirs).commit;
  CommitAndBegin();
  // This reader keeps the pack with the unreachable merge on disk, where Git finds it.
  const std::unique_ptr<txn::Transaction> reader = std::move(t_);
  Meanwhile([&] { ASSERT_OK(t_->RepackObjects(id_, PruneAll())); });
  Begin();
  ASSERT_FALSE(*t_->ObjectExists(id_, merge));

  EXPECT_EQ(Merged(ours, theirs).commit, merge);
  Point("refs/heads/main", merge);
  CommitAndBegin();
  EXPECT_EQ(Objects().ReadPath("main", "a").value(), "one\n2\n3\n4\nfive\n");
}

TEST_P(GitOperationsTest, CopiesOnlyWhatTheTargetLacks) {
  const RepositoryId upstream = id_;
  ASSERT_OK_AND_ASSIGN(const RepositoryId fork,
                       t_->ForkRepository(upstream, Path("fork"), {.network = false}));
  id_ = fork;
  const ObjectId committed = Commit(base_, {Edit::Put("c", "c\n")});
  const ObjectId secret = Commit(base_, {Edit::Put("secret", "s\n")});
  CommitAndBegin();
  const ObjectId staged = Commit(committed, {Edit::Put("d", "d\n")});
  ASSERT_OK_AND_ASSIGN(const ObjectId tag,
                       Objects().WriteTag({.target = staged, .name = "v1", .tagger = me_}));

  id_ = upstream;
  EXPECT_EQ(txn::CopyCommits(*t_, fork, upstream, {tag, committed}).value(), 2);
  EXPECT_EQ(txn::CopyCommits(*t_, fork, upstream, {staged}).value(), 0);
  EXPECT_EQ(txn::CopyCommits(*t_, upstream, fork, {base_}).value(), 0);
  Point("refs/tags/v1", tag);
  Point("refs/heads/main", Merged(Commit(base_, {Edit::Put("e", "e\n")}), tag).commit);
  const RepositoryId copy = Create("copy");
  EXPECT_EQ(txn::CopyCommits(*t_, upstream, copy, {Tip("refs/heads/main")}).value(), 5);
  CommitAndFsck();
  EXPECT_FALSE(*t_->ObjectExists(upstream, secret));
  EXPECT_EQ(Git({"ls-tree", "--name-only", "main"}), "a\nb\nc\nd\ne");
  id_ = copy;
  CommitAndFsck();
}

TEST_P(GitOperationsTest, ACopyNeverLeavesAHoleInTheHistory) {
  const ObjectId tip = Commit(base_, {Edit::Put("c", "c\n")});
  ASSERT_OK(t_->PutFile(id_, "shallow", {tip.ToHex() + "\n"}));
  const RepositoryId copy = Create("copy");
  EXPECT_THAT(txn::CopyCommits(*t_, id_, copy, {tip}), StatusIs(Code::kFailedPrecondition));
  EXPECT_FALSE(*t_->ObjectExists(copy, tip));
  ASSERT_OK(t_->PutFile(copy, "shallow", {tip.ToHex() + "\n"}));
  EXPECT_EQ(txn::CopyCommits(*t_, id_, copy, {tip}).value(), 1);
  id_ = copy;
  Point("refs/heads/main", tip);
  CommitAndFsck();
}

TEST_P(GitOperationsTest, ACopyLosesToAPruneOfWhatItBuildsOn) {
  const ObjectId unreachable = Commit(base_, {Edit::Put("c", "c\n")});
  const RepositoryId target = id_;
  id_ = Create("source");
  ASSERT_OK(txn::CopyCommits(*t_, target, id_, {unreachable}));
  const ObjectId tip = Commit(unreachable, {Edit::Put("d", "d\n")});
  CommitAndBegin();

  EXPECT_EQ(txn::CopyCommits(*t_, id_, target, {tip}).value(), 1);
  Meanwhile([&] { ASSERT_OK(t_->RepackObjects(target, PruneAll())); });
  EXPECT_THAT(t_->Commit().status, StatusIs(Code::kAborted));
}

TEST_P(GitOperationsTest, StreamsBlobsOfAnySize) {
  // One run above the limit of whole objects is enough; the other only passes through Git.
  const size_t large =
      GetParam().objects == ObjectFormat::kSha1 ? size_t{objects::kObjectBytesMax} + 1 : 5 << 20;
  for (const size_t size : {size_t{0}, size_t{70'000}}) {
    ASSERT_OK_AND_ASSIGN(const ObjectId blob, txn::WriteBlobStream(*t_, id_, Numbered(size)));
    EXPECT_EQ(Objects().WriteBlob(std::string(size, '\0')).value(), blob);
    ExpectNumbered(blob, size);
  }
  ASSERT_OK_AND_ASSIGN(const ObjectId blob, txn::WriteBlobStream(*t_, id_, Numbered(large)));
  Point("refs/heads/main", Commit(base_, {Edit::Set("large", blob, objects::EntryMode::kFile)}));
  const auto throws = [](auto) -> absl::Status { throw std::runtime_error("thrown"); };
  EXPECT_THROW(txn::ReadBlobStream(*t_, id_, blob, throws).IgnoreError(), std::runtime_error);
  const txn::ByteSource start = Numbered(5 << 20);
  const auto breaks_off = [&](absl::Span<char> out) -> absl::StatusOr<size_t> {
    const size_t size = *start(out);
    if (size == 0) throw std::runtime_error("thrown");
    return size;
  };
  EXPECT_THROW(txn::WriteBlobStream(*t_, id_, breaks_off).IgnoreError(), std::runtime_error);
  ASSERT_OK(t_->Commit().status);

  BeginReadOnly();
  ExpectNumbered(*Objects().Resolve("main:large"), large);
  EXPECT_THAT(txn::WriteBlobStream(*t_, id_, Numbered(1)), StatusIs(Code::kPermissionDenied));
  // The first commit, the small blobs, the large one and its commit. The broken one left nothing.
  EXPECT_EQ(CountPacks(), "4");
  EXPECT_EQ(Temporaries(), "");
}

TEST_P(GitOperationsTest, OnlyAnExplicitDeletionDeletesARef) {
  const ObjectId ours = Commit(base_, {Edit::Put("b", "ours\n")});
  const ObjectId theirs = Commit(base_, {Edit::Put("b", "theirs\n")});
  ASSERT_OK_AND_ASSIGN(const txn::MergeResult merge,
                       txn::Merge(*t_, id_, ours, theirs, {.message = "m\n", .author = me_}));
  for (const refs::RefValue& unset : {refs::RefValue::Object(merge.commit), refs::RefValue()}) {
    EXPECT_THAT(t_->UpdateRef(id_, {.name = Branch("main"), .value = unset}),
                StatusIs(Code::kInvalidArgument));
  }
  EXPECT_THAT(t_->UpdateRef(id_, {.name = Branch("main")}), StatusIs(Code::kInvalidArgument));

  const refs::RefValue absent = t_->ReadRef(id_, Branch("missing")).value();
  const refs::RefValue symbolic = refs::RefValue::Symbolic(Branch("main"));
  ASSERT_OK(t_->UpdateRef(id_, {.name = Branch("alias"), .value = symbolic}));
  for (const refs::RefName& name : {refs::RefName::Head(), Branch("alias")}) {
    EXPECT_THAT(t_->UpdateRef(id_, {.name = name, .value = absent}),
                StatusIs(Code::kFailedPrecondition));
  }
  EXPECT_OK(t_->UpdateRef(id_, {.name = Branch("alias"), .value = absent, .no_deref = true}));
  CommitAndBegin();
  EXPECT_EQ(RefNames(), "refs/heads/main");

  const auto zero = refs::RefValue::Object(ObjectId::Zero(GetParam().objects));
  EXPECT_OK(t_->UpdateRef(id_, {.name = Branch("main"), .value = zero}));
  EXPECT_EQ(RefNames(), "");
}

TEST_P(GitOperationsTest, AFileKeepsItsModeUnlessOneIsGiven) {
  ASSERT_OK(t_->PutFile(id_, "hooks/update", {"one", 0755}));
  ASSERT_OK(t_->PutFile(id_, "hooks/update", {.content = "two"}));
  CommitAndBegin();
  ASSERT_OK(t_->PutFile(id_, "hooks/update", {.content = "three"}));
  ASSERT_OK(t_->PutFile(id_, "description", {.content = "new"}));
  CommitAndBegin();
  EXPECT_EQ(t_->ReadFile(id_, "hooks/update")->mode, 0755U);
  EXPECT_EQ(t_->ReadFile(id_, "description")->mode, 0644U);
  ASSERT_OK(t_->PutFile(id_, "hooks/update", {"four", 0644}));
  EXPECT_EQ(t_->ReadFile(id_, "hooks/update")->mode, 0644U);
  txn::FileValue hook{.content = "five"};
  hook.mode |= 0111;
  ASSERT_OK(t_->PutFile(id_, "hooks/update", hook));
  EXPECT_EQ(t_->ReadFile(id_, "hooks/update")->mode, 0755U);
}

TEST_P(GitOperationsTest, AForkIsRefusedAfterChangesThatItWouldLack) {
  const auto fork = [&](bool network) {
    return t_->ForkRepository(id_, Path("fork"), {.network = network}).status();
  };
  for (const bool network : {false, true}) {
    Begin();
    Point("refs/heads/main", ObjectId());
    EXPECT_THAT(fork(network), StatusIs(Code::kFailedPrecondition));
    Begin();
    Commit(base_, {Edit::Put("c", "c\n")});
    EXPECT_THAT(fork(network), StatusIs(Code::kFailedPrecondition));
  }
  Begin();
  const RepositoryId other = Create("other");
  ASSERT_OK(t_->JoinNetwork(id_));
  CommitAndBegin();
  ASSERT_OK(t_->LinkAlternate(id_, other));
  EXPECT_THAT(fork(false), StatusIs(Code::kFailedPrecondition));

  Begin();
  ASSERT_OK(t_->PutFile(id_, "description", {"text"}));
  EXPECT_OK(fork(false));
  Point("refs/heads/main", ObjectId());
  EXPECT_OK(t_->Commit().status);
}

TEST_P(GitOperationsTest, NothingChangesARepositoryThatTheTransactionHasMadeReadOnly) {
  const RepositoryId other = Create("other");
  ASSERT_OK(t_->PutFile(id_, "notes/one", {"1"}));
  ASSERT_OK(txn::SetReadOnly(*t_, id_, true));
  const std::vector<absl::Status> refused = {
      t_->UpdateRef(id_, {.name = Branch("new"), .value = refs::RefValue::Object(base_)}),
      t_->PutFile(id_, "description", {"text"}),
      t_->RemoveFile(id_, "notes/one"),
      t_->MakeDirectory(id_, "more"),
      t_->LinkAlternate(id_, other),
      Objects().WriteBlob("blob").status(),
      txn::WriteBlobStream(*t_, id_, objects::TextSource("blob")).status(),
      txn::RunGit(*t_, id_, {"commit-tree", "-m", "m", "main^{tree}"}, Staging()).status()};
  EXPECT_THAT(refused, ::testing::Each(StatusIs(Code::kPermissionDenied)));
  EXPECT_OK(t_->PutKey(txn::KeySpace::OfRepository(id_), "key", "value"));
  CommitAndBegin();

  ASSERT_OK(txn::SetReadOnly(*t_, id_, false));
  ASSERT_OK(t_->RemoveFile(id_, "notes/one"));
  ASSERT_OK(txn::SetReadOnly(*t_, id_, true));
  EXPECT_OK(t_->Commit().status);
}

TEST_P(GitOperationsTest, AnUndoWorksAfterAnUnlinkAndAfterAPrune) {
  const ObjectId work = Commit(base_, {Edit::Put("c", "c\n")});
  Point("refs/heads/main", work);
  CommitAndBegin();
  const RepositoryId source = id_;
  ASSERT_OK_AND_ASSIGN(id_, t_->ForkRepository(source, Path("fork"), {.network = false}));
  CommitAndBegin();
  const wal::Lsn before = store().committed_lsn();
  Point("refs/heads/main", base_);
  CommitAndBegin();

  ASSERT_OK(t_->UnlinkAlternate(id_, source));
  CommitAndBegin();
  ASSERT_OK_AND_ASSIGN(const txn::Repack repack,
                       t_->RepackObjects(id_, {.expire_before = absl::InfiniteFuture()}));
  EXPECT_EQ(repack.removed, 0);
  CommitAndBegin();
  ASSERT_OK(store().ref_history()->StageRestore(*t_, id_, {.at = before}));
  CommitAndFsck();
  EXPECT_EQ(Tip("refs/heads/main"), work);
}

TEST_P(GitOperationsTest, APruneKeepsPreciousObjects) {
  ASSERT_OK_AND_ASSIGN(const ObjectId blob, Objects().WriteBlob("unreachable"));
  const std::string config = t_->ReadFile(id_, "config")->content;
  ASSERT_OK(t_->PutFile(id_, "config", {config + "[extensions]\npreciousObjects = true\n"}));
  CommitAndBegin();
  txn::RepackOptions options = {.expire_before = absl::InfiniteFuture()};
  ASSERT_OK(t_->RepackObjects(id_, options));
  CommitAndBegin();
  EXPECT_THAT(t_->ObjectExists(id_, blob), IsOkAndHolds(true));

  Begin();
  options.honors_prune_expire = false;
  EXPECT_EQ(t_->RepackObjects(id_, options)->removed, 1);
}

}  // namespace
}  // namespace repotxn::testing
