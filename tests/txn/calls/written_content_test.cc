// What Transaction::Objects() refuses to write because it would harm those who read it with Git.
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "gmock/gmock.h"
#include "objects/write/tree_editor.h"
#include "tests/txn/git_calls_world.h"

namespace repotxn::testing {
namespace {

class WrittenContentTest : public GitCallsWorld {
 protected:
  using Mode = objects::EntryMode;

  // A path of that length whose names all fit.
  static std::string PathOfBytes(size_t bytes) {
    std::string path(bytes, 'p');
    for (size_t at = 200; at + 1 < bytes; at += 200) path[at] = '/';
    return path;
  }
  absl::Status TryEdit(const ObjectId& base, const Edit& edit) {
    return Objects().EditTree(base, {edit}).status();
  }
  absl::Status TryCommit(const ObjectId& tree, std::vector<ObjectId> parents) {
    return Objects().WriteCommit({tree, std::move(parents), me_, me_, "m\n"}).status();
  }
  // A child of `base_` that has what no checkout can create, as a push may bring it.
  ObjectId ImportUnfitCommit() {
    txn::GitOptions options = Staging();
    options.input = objects::TextSource(
        absl::StrCat("commit refs/heads/unfit\ncommitter C <c> 1 +0000\ndata 0\nfrom ",
                     base_.ToHex(), "\nM 100644 inline ", long_name_, "\ndata 0\nM 100644 inline ",
                     PathOfBytes(5000), "\ndata 0\nM 120000 inline link\ndata 0\n"));
    EXPECT_EQ(Git({"fast-import", "--quiet"}, options), "");
    CommitAndBegin();
    return Tip("refs/heads/unfit");
  }

  const std::string long_name_ = std::string(256, 'n');
};
INSTANTIATE_TEST_SUITE_P(Formats, WrittenContentTest, ::testing::ValuesIn(kGitCallFormats),
                         NameOfGitCallFormats);

TEST_P(WrittenContentTest, RefusesIdentitiesAtWhichGitDies) {
  const ObjectId tree = Objects().Resolve("main:").value();
  constexpr int64_t kLast = (int64_t{1} << 34) - 1;
  const objects::Identity refused[] = {{"A", "a", -1, "+0100"},
                                       {"A", "a", 0, "-0500"},
                                       {"A", "a", 5399, "-0130"},
                                       {"A", "a", 5939, "-0099"},
                                       {"A", "a", kLast + 1},
                                       {"A", "a", INT64_MAX, "+0100"},
                                       {"A", "a", INT64_MIN, "-0100"},
                                       {" ", "a"},
                                       {"\t\r", "a"},
                                       {"\"\", .", "a"}};
  for (const objects::Identity& who : refused) {
    SCOPED_TRACE(absl::StrCat(who.name, " ", who.time, " ", who.timezone));
    EXPECT_THAT(Objects().WriteCommit({tree, {}, who, me_}), StatusIs(Code::kInvalidArgument));
    EXPECT_THAT(Objects().WriteCommit({tree, {}, me_, who}), StatusIs(Code::kInvalidArgument));
    EXPECT_THAT(Objects().WriteTag({base_, objects::ObjectType::kCommit, "v", who}),
                StatusIs(Code::kInvalidArgument));
  }
  const objects::Identity accepted[] = {{"A", "", 0, "-0000"},
                                        {"\xc3\xa9", "a", 0, "+1400"},
                                        {"A.", "a", 5400, "-0130"},
                                        {"-", "a", kLast, "+1400"}};
  ObjectId tip = base_;
  for (const objects::Identity& who : accepted) {
    ASSERT_OK_AND_ASSIGN(tip, Objects().WriteCommit({tree, {tip}, who, who, "m\n"}));
  }
  Point("refs/heads/main", tip);
  EXPECT_OK(txn::RunGit(*t_, id_, {"log", "--format=fuller", "main"}));
  CommitAndFsck();
}

TEST_P(WrittenContentTest, GitChecksOutTheLongestEntriesThatAreAccepted) {
  const ObjectId huge = Objects().WriteBlob(std::string(4096, 't')).value();
  for (const Edit& edit :
       {Edit::Put(long_name_, ""), Edit::Put(long_name_ + "/f", ""),
        Edit::Put(PathOfBytes(4096), ""), Edit::Set(long_name_, base_, Mode::kSubmodule),
        Edit::Put("l", std::string(4096, 't'), Mode::kSymlink), Edit::Put("l", "", Mode::kSymlink),
        Edit::Put("l", std::string("a\0b", 3), Mode::kSymlink),
        Edit::Set("a", huge, Mode::kSymlink)})
    EXPECT_THAT(TryEdit(base_, edit), StatusIs(Code::kInvalidArgument)) << edit.path;
  Point("refs/heads/main",
        Commit(base_, {Edit::Put(long_name_.substr(1), ""), Edit::Put(PathOfBytes(4095), ""),
                       Edit::Put("l", std::string(4095, 't'), Mode::kSymlink)}));
  txn::GitOptions options;
  options.checkout = "refs/heads/main";
  EXPECT_EQ(Git({"status", "--porcelain"}, options), "");
}

TEST_P(WrittenContentTest, ACommitOfWholeTreesIsCheckedToo) {
  const ObjectId blob = Objects().WriteBlob(std::string(4096, 't')).value();
  const ObjectId inner = Objects().EditTree({}, {Edit::Put(PathOfBytes(4093), "")}).value();
  const auto place = [&](const std::vector<Edit>& edits) {
    return TryCommit(Objects().EditTree(base_, edits).value(), {base_});
  };
  EXPECT_OK(place({Edit::Set("d", inner, Mode::kDirectory)}));
  EXPECT_THAT(
      place({Edit::Set("d", inner, Mode::kDirectory), Edit::Set("dd", inner, Mode::kDirectory)}),
      StatusIs(Code::kInvalidArgument));
  for (const objects::TreeEntry& entry :
       {objects::TreeEntry{long_name_, Mode::kFile, blob}, {"a", Mode::kSymlink, blob}}) {
    const ObjectId tree = Objects().WriteTree({entry}).value();
    EXPECT_THAT(TryCommit(tree, {}), StatusIs(Code::kInvalidArgument));
    EXPECT_THAT(TryCommit(tree, {base_}), StatusIs(Code::kInvalidArgument));
  }
  // These trees describe 2 ** 100 files.
  objects::TreeEntry entry{"a", Mode::kFile, blob};
  for (int level = 0; level < 100; ++level) {
    entry = {"a", Mode::kDirectory,
             Objects().WriteTree({entry, {"bb", entry.mode, entry.oid}}).value()};
  }
  EXPECT_OK(TryCommit(entry.oid, {base_}));
}

TEST_P(WrittenContentTest, EntriesThatExistCanBeKeptChangedAndRemoved) {
  const ObjectId unfit = ImportUnfitCommit();
  for (const std::string& path : {long_name_, PathOfBytes(5000), std::string("link")}) {
    EXPECT_OK(TryEdit(unfit, Edit::Remove(path)));
    EXPECT_OK(TryEdit(unfit, Edit::Put(path, "changed")));
  }
  EXPECT_OK(TryEdit(unfit, Edit::Put("link", "", Mode::kSymlink)));
  const ObjectId ours = Commit(unfit, {Edit::Put("ours", "1")});
  for (const ObjectId& theirs : {unfit, base_}) {
    ASSERT_OK_AND_ASSIGN(const txn::MergeResult merge,
                         txn::Merge(*t_, id_, Commit(theirs, {Edit::Put("theirs", "2")}), ours,
                                    {.message = "m\n", .author = me_}));
    EXPECT_EQ(merge.outcome, txn::MergeOutcome::kMerged);
  }
  std::vector<objects::TreeEntry> entries = Objects().ReadTree(unfit).value();
  entries.push_back({"new", Mode::kFile, Objects().WriteBlob("").value()});
  const ObjectId tree = Objects().WriteTree(entries).value();
  EXPECT_OK(TryCommit(tree, {unfit}));
  EXPECT_OK(TryCommit(tree, {base_, unfit}));
  EXPECT_THAT(TryCommit(tree, {base_}), StatusIs(Code::kInvalidArgument));
}

TEST_P(WrittenContentTest, CountsTheDirectoriesOfAnEditBeforeItMakesThem) {
  EXPECT_EQ(objects::CountEditedDirectories({Edit::Remove("a/b/c"), Edit::Remove("f"),
                                             Edit::Remove("a.b/c"), Edit::Remove("a/bb/c"),
                                             Edit::Remove("a/b"), Edit::Remove("a/b/d")}),
            4);
  // The first edit would fail, so its error shows that the count has passed.
  std::vector<Edit> edits(2001, Edit::Remove("absent"));
  const std::string below = absl::StrJoin(std::vector<std::string>(250, "a"), "/");
  for (size_t n = 1; n < edits.size(); ++n) edits[n] = Edit::Put(absl::StrCat(n, "/", below), "");
  EXPECT_THAT(Objects().EditTree(base_, edits), StatusIs(Code::kNotFound));
  edits.push_back(Edit::Put("one/more", ""));
  EXPECT_THAT(Objects().EditTree(base_, edits), StatusIs(Code::kOutOfRange));
}

TEST_P(WrittenContentTest, RefusesAGitmodulesThatSomeGitCannotUse) {
  const auto offer = [&](absl::string_view start, absl::string_view setting) {
    const std::string text = absl::StrCat(start, "[submodule \"a\"]\n", setting, "\n");
    return TryEdit(base_, Edit::Put(".gitmodules", text));
  };
  EXPECT_THAT(offer("\xef\xbb\xbf", "path = a"), StatusIs(Code::kInvalidArgument));
  for (const char* setting :
       {"path", "url", "update = pull", "fetchRecurseSubmodules = often", "shallow = maybe",
        "url = https://example.org:team/a.git", "url = https://example.org:0/a",
        "url = https://example.org/100%", "url = https://example.org/a/%2e./../b",
        "url = https://example org/a", "url = https://:80/a"})
    EXPECT_THAT(offer("", setting), StatusIs(Code::kInvalidArgument)) << setting;
  for (const char* setting :
       {"update = rebase", "fetchRecurseSubmodules", "fetchRecurseSubmodules = on-demand",
        "shallow", "shallow = false", "url = git@example.org:team/a.git",
        "url = https://u:p@example.org:8443/a%20b/../c?d=/../..", "url = http://[::1]/a",
        "url = http://[::1]:80", "url = https://a_b:/c"})
    EXPECT_OK(offer("", setting)) << setting;
}

}  // namespace
}  // namespace repotxn::testing
