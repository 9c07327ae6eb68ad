// Odd dates and irregular trees give the answers of a Git that has no commit-graph, before and
// after the store has written one. A Git that reads that graph gives them too.
#include <algorithm>
#include <cstdlib>
#include <string>
#include <vector>

#include "absl/strings/str_join.h"
#include "absl/strings/str_split.h"
#include "objects/format/object_hash.h"
#include "tests/txn/git_store.h"
#include "txn/git_operations.h"

namespace repotxn::testing {
namespace {

class OddHistoryTest : public ::testing::TestWithParam<uint64_t> {
 protected:
  OddHistoryTest() {
    git().Run(absl::StrCat("mkdir made && git init -q --bare --object-format=",
                           ObjectFormatName(world_.format()), " source.git"));
    if (const char* const current = std::getenv("REPOTXN_CURRENT_GIT")) gits_.emplace_back(current);
  }

  GitSandbox& git() { return world_.git(); }
  template <typename T>
  T AnyOf(const std::vector<T>& all) {
    return all[random_.Below(all.size())];
  }

  // The object reaches source.git with the next Push().
  ObjectId Add(objects::ObjectType type, const std::string& content) {
    const ObjectId oid = objects::HashObject(world_.format(), type, content).value();
    git().Write(absl::StrCat("made/", oid.ToHex(), ".", objects::ObjectTypeName(type)), content);
    return oid;
  }
  ObjectId AddTree(const std::string& content) { return Add(objects::ObjectType::kTree, content); }
  ObjectId AddCommit(const ObjectId& tree, const std::vector<ObjectId>& parents,
                     const std::string& committer) {
    std::string text = absl::StrCat("tree ", tree.ToHex(), "\n");
    for (const ObjectId& parent : parents) absl::StrAppend(&text, "parent ", parent.ToHex(), "\n");
    absl::StrAppend(&text, "author A <a> 1 +0000\ncommitter C <c> ", committer, " +0000\n\n",
                    ++commits_, "\n");
    return Add(objects::ObjectType::kCommit, text);
  }
  static std::string Entry(absl::string_view mode_and_name, const ObjectId& oid) {
    return absl::StrCat(mode_and_name, std::string(1, '\0'), oid.bytes());
  }
  void Push(const ObjectId& tip) {
    git().Run(
        "for type in blob tree commit; do find \"$PWD/made\" -name \"*.$type\" |\n"
        "git -C source.git hash-object -w --literally --no-filters --stdin-paths -t $type; done");
    ASSERT_OK(world_.Push("source.git", tip.ToHex(), "r", "refs/heads/main"));
  }
  void WriteIndexes() {
    ASSERT_OK(world_.Do([&](txn::Transaction& t) { return t.WriteDerivedIndexes(id_).status(); }));
  }

  static std::string Lines(const std::vector<ObjectId>& ids) {
    std::string lines;
    for (const ObjectId& id : ids) absl::StrAppend(&lines, id.ToHex(), "\n");
    return lines;
  }
  absl::StatusOr<std::string> Log(const ObjectId& tip, const std::string& path) {
    REPOTXN_ASSIGN_OR_RETURN(const auto t, world_.store().Begin({}));
    REPOTXN_ASSIGN_OR_RETURN(const auto ids, t->Objects(id_).value()->Log(tip, {.path = path}));
    return Lines(ids);
  }
  void ExpectGitsLog(const ObjectId& tip, const std::string& path) {
    const absl::StatusOr<std::string> ours = Log(tip, path);
    for (const std::string& program : gits_) {
      EXPECT_THAT(ours, IsOkAndHolds(git().Run(absl::StrCat(program, " -C source.git rev-list ",
                                                            tip.ToHex(), " -- ", path))))
          << program << " " << path;
    }
  }

  GitStore world_{GetParam() % 2 == 0 ? ObjectFormat::kSha256 : ObjectFormat::kSha1};
  const RepositoryId id_ = world_.Create("r");
  SeededRandom random_{GetParam()};
  std::vector<std::string> gits_ = {"git"};
  int commits_ = 0;
};

TEST_P(OddHistoryTest, DatesChangeNoAnswerWithTheGraph) {
  const std::vector<std::string> odd = {"0",
                                        "-1",
                                        "-2",
                                        "x",
                                        "4294967295",
                                        "4294967300",
                                        "17179869183",
                                        "17179869184",
                                        "1718000002000",
                                        "1718000003000",
                                        "9223372036854775807",
                                        "99999999999999999999"};
  const ObjectId tree = AddTree("");
  std::vector<ObjectId> commits = {AddCommit(tree, {}, AnyOf(odd))};
  std::vector<ObjectId> heads(3, commits[0]);
  // The second round adds a layer, and the third merges it with the first.
  for (const int count : {40, 6, 40}) {
    for (int n = 0; n < count; ++n) {
      ObjectId& head = heads[random_.Below(heads.size())];
      std::vector<ObjectId> parents = {head};
      if (const ObjectId other = AnyOf(commits); other != head && random_.Below(3) == 0)
        parents.push_back(other);
      head = AddCommit(tree, parents,
                       random_.Below(4) == 0 ? AnyOf(odd) : absl::StrCat(1700000000 + commits_));
      commits.push_back(head);
    }
    const ObjectId tip = AddCommit(tree, heads, "1800000000");
    heads[0] = tip;
    Push(tip);

    // Git's search for an ancestor ends at a generation that is too low.
    const auto t = world_.store().Begin({}).value();
    std::string questions, answers;
    std::vector<std::pair<std::vector<ObjectId>, std::string>> bases;
    for (int n = 0; n < 20; ++n) {
      const ObjectId one = AnyOf(commits), other = AnyOf(heads);
      absl::StrAppend(&questions, "$git merge-base --is-ancestor ", one.ToHex(), " ", other.ToHex(),
                      " && echo 1 || echo 0\n");
      absl::StrAppend(&answers, t->Objects(id_).value()->IsAncestor(one, other).value() ? 1 : 0,
                      "\n");
      bases.push_back({{one, other}, Lines(txn::MergeBase(*t, id_, one, other).value())});
    }
    ExpectGitsLog(tip, "");
    WriteIndexes();
    ExpectGitsLog(tip, "");
    const auto later = world_.store().Begin({}).value();
    for (const auto& [pair, before] : bases)
      EXPECT_EQ(Lines(txn::MergeBase(*later, id_, pair[0], pair[1]).value()), before);
    for (const std::string& program : gits_) {
      const std::string in_store = absl::StrCat(program, " -C ", GitStore::Directory(id_));
      EXPECT_EQ(git().Run(absl::StrCat("git='", in_store, "'\n", questions)), answers) << program;
      // Git also complains of each time that does not fit, as it does in its own graphs.
      EXPECT_EQ(git().Run(in_store + " commit-graph verify 2>&1 | grep -v 'commit date' || true"),
                "")
          << program;
    }
  }
}

TEST_P(OddHistoryTest, IrregularTreesHideNoChange) {
  const std::vector<ObjectId> blobs = {Add(objects::ObjectType::kBlob, "1"),
                                       Add(objects::ObjectType::kBlob, "2")};
  const std::vector<ObjectId> directories = {
      AddTree(""), AddTree(Entry("100644 x", blobs[0])), AddTree(Entry("100644 x", blobs[1])),
      AddTree(Entry("100644 y", blobs[0]) + Entry("100644 x", blobs[0])),
      AddTree(Entry("100644 x", blobs[0]) + Entry("100644 x", blobs[1]))};
  const auto any_entry = [&] {
    if (random_.Below(2) == 0) {
      const auto name =
          AnyOf<std::string>({"40000 a", "040000 a", "40000 a.b", "40000 b", "40000 c/d"});
      return Entry(name, AnyOf(directories));
    }
    const auto name = AnyOf<std::string>(
        {"100644 a", "100664 a", "100755 a", "100644 a.b", "100644 c/x", "160000 b", "100644 z"});
    return Entry(name, AnyOf(blobs));
  };
  std::vector<std::string> entries;
  std::vector<ObjectId> parents;
  for (int n = 0; n < 150; ++n) {
    const auto at = [&](size_t count) {
      return entries.begin() + static_cast<int>(random_.Below(count));
    };
    if (random_.Below(5) < entries.size()) entries.erase(at(entries.size()));
    if (random_.Below(4) != 0) {
      const std::string entry = any_entry();
      entries.insert(at(entries.size() + 1), entry);
    }
    parents = {
        AddCommit(AddTree(absl::StrJoin(entries, "")), parents, absl::StrCat(1700000000 + n))};
  }
  Push(parents[0]);
  for (const bool has_graph : {false, true}) {
    if (has_graph) WriteIndexes();
    for (const char* path :
         {"a", "a/", "a/x", "a/y", "a.b", "b", "b/", "b/x", "c", "c/x", "c/d", "c/d/x", "z"})
      ExpectGitsLog(parents[0], path);
  }
}

TEST_P(OddHistoryTest, ANameWithASlashIsListedBesideItsDirectoryAndRefusedInItsPlace) {
  const std::string directory =
      Entry("40000 src", AddTree(Entry("100644 x", Add(objects::ObjectType::kBlob, "1"))));
  const std::string file = Entry("100644 src/x", Add(objects::ObjectType::kBlob, "2"));
  const ObjectId root = AddCommit(AddTree(directory), {}, "1");
  const ObjectId beside = AddCommit(AddTree(directory + file), {root}, "2");
  const ObjectId instead = AddCommit(AddTree(file), {beside}, "3");
  Push(instead);
  for (const bool has_graph : {false, true}) {
    if (has_graph) WriteIndexes();
    EXPECT_THAT(Log(beside, "src/x"), IsOkAndHolds(Lines({beside, root})));
    EXPECT_THAT(Log(instead, "src/x"), StatusIs(absl::StatusCode::kFailedPrecondition));
    ExpectGitsLog(instead, "");
  }
}

INSTANTIATE_TEST_SUITE_P(Seeds, OddHistoryTest, ::testing::Range<uint64_t>(0, 2));

}  // namespace
}  // namespace repotxn::testing
