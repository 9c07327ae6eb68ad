// The edges of ranges, diffs, picks, sizes, edits and loans. history_agreement_test.cc and
// merge_agreement_test.cc compare the usual results with those of stock Git.
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "tests/runner/labels.h"
#include "tests/txn/git_calls_world.h"
#include "txn/object_loan.h"
#include "txn/quota.h"

REPOTXN_LABEL("*/Sha1Files", kNoSanitizer);

namespace repotxn::testing {
namespace {

class PullRequestTest : public GitCallsWorld {
 protected:
  using Mode = objects::EntryMode;

  absl::StatusOr<txn::MergeResult> Pick(const ObjectId& onto, const ObjectId& commit,
                                        txn::CherryPickOptions options = {}) {
    options.committer = me_;
    return txn::CherryPick(*t_, id_, onto, commit, options);
  }
  ObjectId Join(const ObjectId& ours, const ObjectId& theirs) {
    return txn::Merge(*t_, id_, ours, theirs, {.message = "Join\n", .author = me_})->commit;
  }
  // Commits a fork with two more commits, of which only the first has a secret.
  RepositoryId ForkWithSecret(bool network, ObjectId* secret, ObjectId* head) {
    const RepositoryId own = id_;
    id_ =
        t_->ForkRepository(own, Path(absl::StrCat("fork", network)), {.network = network}).value();
    CommitAndBegin();
    *secret = Commit(base_, {Edit::Put("key", absl::StrCat("secret", network))});
    *head = Commit(*secret,
                   {Edit::Remove("key"), Edit::Put(absl::StrCat("d", network, "/e/f"), "new\n"),
                    Edit::Move("b", "c")});
    Point("refs/heads/topic", *head);
    CommitAndBegin();
    return std::exchange(id_, own);
  }
};
INSTANTIATE_TEST_SUITE_P(Formats, PullRequestTest, ::testing::ValuesIn(kGitCallFormats),
                         NameOfGitCallFormats);

TEST_P(PullRequestTest, AnyValueOfARefCanBeExcluded) {
  const ObjectId tip = Commit(base_, {Edit::Put("b", "new\n")});
  const ObjectId tag = Objects().WriteTag({.target = base_, .name = "v", .tagger = me_}).value();
  const ObjectId blob = Objects().WriteBlob("x").value();
  EXPECT_THAT(Objects().Log(tip, {.exclude = {{}, ObjectId::Zero(tip.format()), blob}}),
              IsOkAndHolds(std::vector{tip, base_}));
  EXPECT_THAT(Objects().Log(tip, {.exclude = {tag}}), IsOkAndHolds(std::vector{tip}));
  EXPECT_THAT(Objects().Log(tip, {.exclude = {tip}}), IsOkAndHolds(std::vector<ObjectId>()));
  // A later page of the whole log must not answer for the range.
  EXPECT_THAT(Objects().Log(tip, {.limit = 5, .skip = 1}), IsOkAndHolds(std::vector{base_}));
  EXPECT_THAT(Objects().Log(tip, {.limit = 5, .skip = 1, .exclude = {base_}}),
              IsOkAndHolds(std::vector<ObjectId>()));
  const ObjectId absent = *ObjectId::FromHex(std::string(tip.ToHex().size(), '7'));
  EXPECT_THAT(Objects().Log(tip, {.exclude = {absent}}), StatusIs(Code::kNotFound));
  EXPECT_THAT(Objects().CountAheadBehind(tip, tag), IsOkAndHolds(objects::AheadBehind{1, 0}));
  EXPECT_THAT(Objects().CountAheadBehind(tip, base_, -1), StatusIs(Code::kInvalidArgument));
}

TEST_P(PullRequestTest, ADiffSeesWhatIsStagedAndConflictsWithNoPush) {
  const ObjectId tip = Commit(base_, {Edit::Move("a", "d/a"), Edit::Put("b", "b\nc\n"),
                                      Edit::Put("nul", std::string(3, '\0'))});
  ASSERT_OK_AND_ASSIGN(const txn::DiffResult diff,
                       txn::Diff(*t_, id_, base_, tip, {.makes_patch = true}));
  ASSERT_EQ(diff.files.size(), 3U);
  EXPECT_EQ(diff.files[0].additions, 1);
  EXPECT_EQ(diff.files[1].old_path + " " + diff.files[1].path, "a d/a");
  EXPECT_TRUE(diff.files[2].is_binary);
  EXPECT_THAT(diff.patch, ::testing::HasSubstr("\n b\n+c\n"));
  EXPECT_EQ(txn::Diff(*t_, id_, {}, tip, {.path = "d/"})->files.size(), 1U);
  Point("refs/heads/topic", tip);
  Meanwhile([&] { Point("refs/heads/main", Commit(base_, {Edit::Put("z", "z")})); });
  CommitAndFsck();
}

TEST_P(PullRequestTest, ADiffKeepsItsLimits) {
  const ObjectId tip = Commit(base_, {Edit::Put("d/1", "1\n"), Edit::Put("d/2", "2\n")});
  const auto diff = [&](const txn::DiffOptions& options) {
    return txn::Diff(*t_, id_, base_, tip, options);
  };
  EXPECT_OK(diff({.entries_max = 3}));
  EXPECT_THAT(diff({.entries_max = 2}), StatusIs(Code::kOutOfRange));
  const int64_t bytes = std::ssize(diff({.makes_patch = true})->patch);
  EXPECT_OK(diff({.makes_patch = true, .patch_bytes_max = bytes}));
  EXPECT_THAT(diff({.makes_patch = true, .patch_bytes_max = bytes - 1}),
              StatusIs(Code::kOutOfRange));
  for (const std::string& path : {std::string("/"), std::string("../d"), std::string("d\0", 2)})
    EXPECT_THAT(diff({.path = path}), StatusIs(Code::kInvalidArgument)) << path;
  EXPECT_THAT(txn::Diff(*t_, id_, base_, {}), StatusIs(Code::kInvalidArgument));
  // These trees describe 2 ** 40 files.
  objects::TreeEntry wide = Objects().FindPath(base_, "a").value();
  for (int depth = 0; depth < 8; ++depth) {
    std::vector<objects::TreeEntry> entries;
    entries.reserve(32);
    for (int n = 0; n < 32; ++n) entries.push_back({absl::StrCat(n), wide.mode, wide.oid});
    wide = {"", Mode::kDirectory, Objects().WriteTree(entries).value()};
  }
  EXPECT_THAT(txn::Diff(*t_, id_, {}, wide.oid, {.entries_max = 5000}),
              StatusIs(Code::kOutOfRange));
  EXPECT_EQ(txn::Diff(*t_, id_, {}, wide.oid, {.path = "1/2/3/4/5/6/7"})->files.size(), 32U);
}

TEST_P(PullRequestTest, AMergeIsPickedOnlyWithAParent) {
  const ObjectId ours = Commit(base_, {Edit::Put("ours", "1")}),
                 theirs = Commit(base_, {Edit::Put("theirs", "2")});
  const ObjectId merge = Join(ours, theirs);
  for (const int parent : {-1, 0, 3})
    EXPECT_THAT(Pick(merge, merge, {.reverts = true, .parent = parent}),
                StatusIs(Code::kInvalidArgument));
  ASSERT_OK_AND_ASSIGN(const auto undone, Pick(merge, merge, {.reverts = true, .parent = 1}));
  EXPECT_EQ(Objects().ReadCommit(undone.commit)->tree, Objects().ReadCommit(ours)->tree);
  ASSERT_OK_AND_ASSIGN(const auto redone, Pick(undone.commit, undone.commit, {.reverts = true}));
  EXPECT_THAT(Objects().ReadCommit(redone.commit)->message,
              ::testing::StartsWith("Reapply \"Join\"\n\n"));
  EXPECT_EQ(Pick(merge, theirs)->outcome, txn::MergeOutcome::kUpToDate);
  // The revert of a root deletes its files.
  EXPECT_THAT(Objects().ReadTree(Pick(ours, base_, {.reverts = true})->commit),
              IsOkAndHolds(::testing::SizeIs(1)));
  Point("refs/heads/main", redone.commit);
  CommitAndFsck();
  BeginReadOnly();
  EXPECT_TRUE(Pick(ours, theirs, {.only_checks = true})->succeeded());
}

TEST_P(PullRequestTest, TheEndOfAShallowHistoryIsNoRoot) {
  const ObjectId tip = Commit(base_, {Edit::Put("b", "new\n")});
  Point("refs/heads/main", tip);
  ASSERT_OK(t_->PutFile(id_, "shallow", {tip.ToHex() + "\n"}));
  EXPECT_THAT(Pick(tip, tip, {.reverts = true}), StatusIs(Code::kFailedPrecondition));
}

TEST_P(PullRequestTest, AShallowTargetGetsABranchFromBelowItsBoundary) {
  const RepositoryId full = id_;
  const ObjectId end = Commit(base_, {Edit::Put("b", "new\n")});
  const ObjectId merge = Join(end, Commit(base_, {Edit::Put("side", "side\n")}));
  Point("refs/heads/main", merge);
  const RepositoryId shallow = Create("shallow");
  ASSERT_OK(t_->PutFile(shallow, "shallow", {end.ToHex() + "\n"}));
  id_ = shallow;
  for (const ObjectId& tip : {end, merge}) {
    CommitAndBegin();
    ASSERT_OK(txn::CopyCommits(*t_, full, shallow, {tip}));
    EXPECT_THAT(t_->ObjectExists(shallow, base_), IsOkAndHolds(tip == merge));
    Point("refs/heads/main", tip);
  }
  CommitAndFsck();
}

TEST_P(PullRequestTest, APickIsConvertedToUtf8) {
  const ObjectId tree = Objects().EditTree(base_, {Edit::Put("n", "n")}).value();
  const ObjectId old =
      Objects()
          .WriteCommit(
              {tree, {base_}, {"J\xf6rg", "j@x", 1}, me_, "\xe9\n", {{"encoding", "ISO-8859-1"}}})
          .value();
  ASSERT_OK_AND_ASSIGN(const auto commit, Objects().ReadCommit(Pick(base_, old)->commit));
  EXPECT_EQ(commit.author.name + commit.message, "Jörgé\n");
  EXPECT_THAT(commit.extra_headers, ::testing::IsEmpty());
}

TEST_P(PullRequestTest, MovesAndModesApplyInOrder) {
  const ObjectId tip =
      Commit(base_, {Edit::Put("d/e/f", "f"), Edit::Move("a", "d/a"), Edit::Move("d", "x/y"),
                     Edit::SetMode("x/y/a", Mode::kExecutable), Edit::Move("x/y/e/f", "a")});
  EXPECT_EQ(Git({"ls-tree", "-r", "--format=%(objectmode) %(path)", tip.ToHex()}),
            "100644 a\n100644 b\n100755 x/y/a");
  const auto edit = [&](const std::vector<Edit>& edits) { return Objects().EditTree(tip, edits); };
  EXPECT_THAT(edit({Edit::Move("a", "b")}), StatusIs(Code::kAlreadyExists));
  EXPECT_THAT(edit({Edit::Move("none", "c")}), StatusIs(Code::kNotFound));
  EXPECT_THAT(edit({Edit::Move("x", "x/z")}), StatusIs(Code::kInvalidArgument));
  EXPECT_THAT(edit({Edit::Move("a", ".git")}), StatusIs(Code::kInvalidArgument));
  EXPECT_THAT(
      edit({Edit::Put("m", "[submodule \"../x\"]\npath=x\n"), Edit::Move("m", ".gitmodules")}),
      StatusIs(Code::kInvalidArgument));
  EXPECT_THAT(edit({Edit::SetMode("none", Mode::kFile)}), StatusIs(Code::kNotFound));
  EXPECT_THAT(edit({Edit::SetMode("x", Mode::kFile)}), StatusIs(Code::kFailedPrecondition));
  EXPECT_THAT(edit({Edit::SetMode("a", Mode::kSubmodule)}), StatusIs(Code::kInvalidArgument));
  EXPECT_THAT(edit({Edit::Put("l", ""), Edit::SetMode("l", Mode::kSymlink)}),
              StatusIs(Code::kInvalidArgument));
  Point("refs/heads/main", tip);
  CommitAndFsck();
}

TEST_P(PullRequestTest, AFounderBorrowsWhatItOwned) {
  ASSERT_OK_AND_ASSIGN(const txn::RepositorySize before, txn::ReadSize(*t_, id_));
  EXPECT_EQ(before.borrowed_bytes, 0);
  ASSERT_OK(t_->ForkRepository(id_, Path("fork"), {}));
  CommitAndBegin();
  ASSERT_OK_AND_ASSIGN(const txn::RepositorySize after, txn::ReadSize(*t_, id_));
  EXPECT_GT(after.borrowed_bytes, 1000);
  EXPECT_EQ(after.own_bytes + after.borrowed_bytes, before.own_bytes);
  EXPECT_THAT(txn::ReadSize(*t_, Create("new")), StatusIs(Code::kFailedPrecondition));
}

TEST_P(PullRequestTest, ALoanCopiesOnlyWhatTheResultReaches) {
  for (const bool network : {false, true}) {
    ObjectId secret, head;
    const RepositoryId fork = ForkWithSecret(network, &secret, &head);
    for (const txn::MergeMethod method :
         {txn::MergeMethod::kSquash, txn::MergeMethod::kMergeCommit}) {
      // With a change of the renamed file, Git has to see both repositories too.
      const ObjectId ours =
          Commit(base_, {Edit::Put("b", absl::StrCat("b\n", network, std::to_underlying(method)))});
      txn::ObjectLoan loan(t_.get(), id_, fork);
      ASSERT_OK(loan.Begin());
      ASSERT_OK_AND_ASSIGN(const auto merged,
                           txn::Merge(*t_, id_, ours, head, {method, "m\n", me_}));
      ASSERT_OK(loan.Settle(merged.commit, head));
      Point("refs/heads/merged", merged.commit);
      CommitAndFsck();
      EXPECT_THAT(t_->ObjectExists(id_, secret),
                  IsOkAndHolds(method == txn::MergeMethod::kMergeCommit));
      EXPECT_EQ(t_->Alternates(id_)->size(), network ? 1U : 0U);
    }
  }
}

TEST_P(PullRequestTest, ALoanEndsInAReadOnlyTransaction) {
  ObjectId secret, head;
  const RepositoryId fork = ForkWithSecret(/*network=*/true, &secret, &head);
  BeginReadOnly();
  EXPECT_THAT(Objects().Info(head), StatusIs(Code::kNotFound));
  txn::ObjectLoan loan(t_.get(), id_, fork);
  ASSERT_OK(loan.Begin());
  EXPECT_THAT(Objects().Log(head, {.exclude = {base_}}), IsOkAndHolds(std::vector{head, secret}));
  loan.End();
  EXPECT_THAT(Objects().Info(head), StatusIs(Code::kNotFound));
}

}  // namespace
}  // namespace repotxn::testing
