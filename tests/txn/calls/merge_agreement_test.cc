// Repeats the merges of a history with the library and with stock Git in a work tree, in every way
// that the library offers. The two must make the same commits and report the same conflicts.
// Both use the system's Git, and then the current one. scripts/check-merges runs this on any
// repository, and on more seeds.
#include <algorithm>
#include <cstdlib>
#include <iostream>
#include <map>
#include <string>
#include <utility>
#include <vector>

#include "absl/functional/function_ref.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_split.h"
#include "gmock/gmock.h"
#include "objects/child/git_program.h"
#include "tests/support/current_git.h"
#include "tests/txn/calls/random_history.h"
#include "tests/txn/git_store.h"
#include "txn/git_operations.h"

namespace repotxn::testing {
namespace {

// Writes a stream for `git fast-import` in which main has merges of two random lines of work.
class MergeHistory {
 public:
  explicit MergeHistory(uint64_t seed) : random_(seed) {}

  std::string Generate(int merges) {
    Files files = {{".gitattributes", {"log merge=union"}}, {"log", {"start"}}};
    for (const char* name : {"a", "b", "dir/c", "dir/d"}) {
      for (int line = 0; line < 9; ++line) files[name].push_back(absl::StrCat(name, " ", line));
    }
    int tip = Commit(files, 0, 0);
    for (int i = 0; i < merges; ++i) {
      Files theirs = files;
      int our_tip = tip, their_tip = tip;
      if (random_.Below(2) == 0) {
        // Both sides have the same patch.
        Change(&files);
        theirs = files;
        our_tip = Commit(files, our_tip, 0);
        their_tip = Commit(theirs, their_tip, 0);
      }
      for (uint64_t n = 1 + random_.Below(2); n-- > 0;) {
        Change(&files);
        our_tip = Commit(files, our_tip, 0);
      }
      for (uint64_t n = 1 + random_.Below(3); n-- > 0;) {
        if (random_.Below(6) != 0) Change(&theirs);
        their_tip = Commit(theirs, their_tip, 0);
      }
      if (i % 3 == 2) {
        // Random changes seldom collide, so these are made to.
        files["contested"] = {absl::StrCat("ours ", i)};
        theirs["contested"] = {absl::StrCat("theirs ", i)};
        our_tip = Commit(files, our_tip, 0);
        their_tip = Commit(theirs, their_tip, 0);
        files.erase("contested");
      }
      // Only the parents of a merge are used, so it may have any content.
      tip = Commit(files, our_tip, their_tip);
    }
    return stream_;
  }

 private:
  using Files = std::map<std::string, std::vector<std::string>>;

  void Change(Files* files) {
    const std::string fresh = absl::StrCat("text ", random_.Below(1000));
    auto file = std::next(files->begin(), 1 + static_cast<int>(random_.Below(files->size() - 1)));
    if (file->first == "log") return file->second.push_back(fresh);
    if (const uint64_t kind = random_.Below(8); kind == 0) {
      auto renamed = files->extract(file);
      renamed.key() = absl::StrCat("dir/renamed ", random_.Below(1000));
      files->insert(std::move(renamed));
    } else if (kind == 1 && files->size() > 4) {
      files->erase(file);
    } else {
      file->second[4 * random_.Below(3)] = fresh;
    }
  }

  int Commit(const Files& files, int parent, int merged) {
    const int mark = ++marks_;
    const std::string message = absl::StrCat("Commit ", mark, "\n\nBody\n");
    absl::StrAppend(&stream_, "commit refs/heads/main\nmark :", mark, "\ncommitter W <w@x.org> ",
                    1600000000 + mark, " +0130\ndata ", message.size(), "\n", message);
    if (parent != 0) absl::StrAppend(&stream_, "from :", parent, "\n");
    if (merged != 0) absl::StrAppend(&stream_, "merge :", merged, "\n");
    stream_ += "deleteall\n";
    for (const auto& [name, lines] : files) {
      const std::string text = absl::StrJoin(lines, "\n") + "\n";
      absl::StrAppend(&stream_, "M 644 inline ", name, "\ndata ", text.size(), "\n", text);
    }
    return mark;
  }

  SeededRandom random_;
  std::string stream_;
  int marks_ = 0;
};

// Compares on the history of HEAD in the work tree "work" of the sandbox.
class MergeComparison {
 public:
  // It makes only the calls that `calls` names.
  explicit MergeComparison(GitStore* world,
                           std::string calls = "base merge squash ff-only rebase pick revert")
      : world_(*world), id_(world->Create("a")), calls_(std::move(calls)) {
    EXPECT_OK(world_.Push("work", "HEAD", "a", "refs/heads/main"));
  }

  // Takes the newest merges that could not have been a fast-forward, or all for picks. Returns how
  // often each call had each outcome.
  std::map<std::string, int> Run(int count) {
    const std::string listed =
        world_.git().Run("git -C work rev-list --min-parents=2 --max-parents=2 --parents HEAD");
    ObjectId later;
    for (const absl::string_view line : absl::StrSplit(listed, '\n', absl::SkipEmpty())) {
      const std::vector<std::string> ids = absl::StrSplit(line, ' ');
      std::string ignored;
      const bool is_fast_forward =
          world_.git().TryRun(
              absl::StrCat("git -C work merge-base --is-ancestor ", ids[1], " ", ids[2]),
              &ignored) == 0;
      const bool only_picks = calls_.find_first_not_of("pick revert") == std::string::npos;
      if (is_fast_forward && !only_picks) continue;
      SCOPED_TRACE(line);
      const ObjectId merge = *ObjectId::FromHex(ids[0]), ours = *ObjectId::FromHex(ids[1]),
                     theirs = *ObjectId::FromHex(ids[2]);
      const auto compare = [&] {
        Compare(ours, theirs);
        ComparePicks(merge, ours, theirs, later.empty() ? merge : later);
      };
      compare();
      if (const CurrentGit current; current.ok()) compare();
      later = merge;
      if (++outcomes_["compared"] == count) break;
    }
    EXPECT_OK(world_.store().Materialize());
    EXPECT_EQ(world_.Fsck(id_, "--connectivity-only"), "");
    return outcomes_;
  }

 private:
  void Compare(const ObjectId& ours, const ObjectId& theirs) {
    const std::string a = ours.ToHex(), b = theirs.ToHex();
    // The identities of the sandbox.
    const objects::Identity author{"A", "a@example.org", 1700000000};
    const objects::Identity committer{"C", "c@example.org", 1700000000};
    txn::MergeOptions options{.message = "Merge\n", .author = author, .committer = committer};
    ASSERT_OK_AND_ASSIGN(const auto t, world_.store().Begin({}));

    if (calls_.contains("base")) {
      ASSERT_OK_AND_ASSIGN(const auto bases, txn::MergeBase(*t, id_, ours, theirs));
      std::string lines;
      for (const ObjectId& base : bases) absl::StrAppend(&lines, base.ToHex(), "\n");
      EXPECT_EQ(lines, RunStock(absl::StrCat("git merge-base --all ", a, " ", b, " || :")));
    }
    const auto own_merge = [&] { return txn::Merge(*t, id_, ours, theirs, options); };
    const auto own_rebase = [&] {
      return txn::Rebase(*t, id_, ours, theirs, {.committer = committer});
    };
    options.allows_unrelated_histories = true;
    const std::string merge = "git merge -q --allow-unrelated-histories ";

    Expect("merge", own_merge, a, merge + "--no-ff -m Merge " + b);
    options.method = txn::MergeMethod::kSquash;
    Expect(
        "squash", own_merge, a,
        merge + "--squash " + b + " && { git diff --cached --quiet || git commit -q -m Merge; }");
    options.method = txn::MergeMethod::kFastForwardOnly;
    Expect("ff-only", own_merge, a, merge + "--ff-only " + b);
    Expect("rebase", own_rebase, b, "git rebase -q " + a);
    EXPECT_OK(t->Commit().status);
  }

  // In turn, it takes the last commit of the merged side, and the merge from either parent.
  void ComparePicks(const ObjectId& merge, const ObjectId& ours, const ObjectId& theirs,
                    const ObjectId& later) {
    const int turn = outcomes_["compared"] % 4;
    const ObjectId commit = turn < 2 ? theirs : merge;
    txn::CherryPickOptions options{.parent = turn == 3 ? 2 : 1,
                                   .committer = {"C", "c@example.org", 1700000000}};
    ASSERT_OK_AND_ASSIGN(const auto t, world_.store().Begin({}));
    txn::RepositoryObjects& git = *t->Objects(id_).value();
    const auto expect = [&](const char* call, const ObjectId& onto, const std::string& command,
                            const std::string& then) {
      // Git also fails if no file would change.
      Expect(
          call, [&] { return txn::CherryPick(*t, id_, onto, commit, options); }, onto.ToHex(),
          absl::StrCat("{ ", command, " -m ", options.parent, " ", commit.ToHex(), then,
                       "; } || { [ -z \"$(git ls-files -u)\" ] && git diff --cached --quiet; }"),
          commit.ToHex());
    };
    expect("pick", git.Resolve(ours.ToHex() + (turn < 2 ? "" : "^")).value_or(ours),
           "git cherry-pick --allow-empty-message", "");
    options.reverts = true;
    // Older versions of Git word the revert of a revert differently.
    if (git.ReadCommit(commit)->message.starts_with("Revert \"")) options.message = "Again\n";
    expect("revert", turn == 0 ? merge : later,
           absl::StrCat("export GIT_AUTHOR_NAME=C GIT_AUTHOR_EMAIL=c@example.org; git revert ",
                        options.message.empty() ? "--no-edit" : "-n"),
           options.message.empty() ? "" : " && git commit -q -m Again");
    EXPECT_OK(t->Commit().status);
  }

  // Runs `script` in the work tree, with the Git that the library uses.
  std::string RunStock(const std::string& script) {
    return world_.git().Run(
        absl::StrCat("git() { command '", objects::GitProgram(), "' \"$@\"; }\ncd work\n", script));
  }

  // Runs `command` on a checkout of `start`, and expects the same result.
  void Expect(const std::string& call,
              absl::FunctionRef<absl::StatusOr<txn::MergeResult>()> own_call,
              const std::string& start, const std::string& command,
              const std::string& picked = "") {
    if (!calls_.contains(call)) return;
    SCOPED_TRACE(absl::StrCat(call, " with ", objects::GitProgram()));
    const absl::StatusOr<txn::MergeResult> result = own_call();
    ASSERT_OK(result);
    const std::string stock = RunStock(absl::StrCat(
        "git checkout -q -f --detach ", start, "\nif { ", command,
        "; } >../said 2>&1; then git rev-parse HEAD; exit; fi\n"
        "if [ -d .git/rebase-merge ]; then cat .git/REBASE_HEAD; fi\n",
        picked.empty() ? "" : "echo " + picked + "\n",
        "git ls-files -u -z | cut -z -f 2- | sed -zE 's/~(HEAD|(parent of )?[0-9a-f]{7}.*)$//' | "
        "LC_ALL=C sort -uz | tr '\\0' '\\n'\n"
        "rm -rf .git/rebase-merge .git/REBASE_HEAD && git reset -q --hard && git clean -qfdx"));
    std::string own;
    for (const ObjectId& commit : {result->commit, result->stopped_at}) {
      if (!commit.empty()) absl::StrAppend(&own, commit.ToHex(), "\n");
    }
    for (const std::string& path : result->conflicts) absl::StrAppend(&own, path, "\n");
    const std::string said = world_.git().Read("said");
    // Git cannot write its own result of some directory renames into the index.
    if (!result->succeeded() && said.contains("cache entry has null sha1")) {
      RunStock("git reset -q --hard && git clean -qfdx");
      return;
    }
    EXPECT_EQ(own, stock) << said;
    const bool is_conflict = result->outcome == txn::MergeOutcome::kConflict;
    ++outcomes_[call + (result->succeeded() ? " succeeded"
                        : is_conflict       ? " conflict"
                                            : " refused")];
  }

  GitStore& world_;
  const RepositoryId id_;
  const std::string calls_;
  std::map<std::string, int> outcomes_;
};

TEST(MergeAgreementTest, GeneratedHistories) {
  constexpr int kMerges = 4;
  std::map<std::string, int> outcomes;
  for (const ObjectFormat format : {ObjectFormat::kSha1, ObjectFormat::kSha256}) {
    GitStore world(format);
    world.git().Write("stream",
                      MergeHistory(format == ObjectFormat::kSha1 ? 1 : 2).Generate(kMerges));
    world.git().Run(absl::StrCat("git init -q -b main --object-format=", ObjectFormatName(format),
                                 " work && git -C work fast-import --quiet <stream"));
    for (const auto& [outcome, count] : MergeComparison(&world).Run(kMerges))
      outcomes[outcome] += count;
  }
  EXPECT_EQ(outcomes["compared"], 2 * kMerges);
  for (const char* outcome : {"merge succeeded", "merge conflict", "rebase succeeded",
                              "rebase conflict", "pick succeeded", "revert succeeded"})
    EXPECT_GT(outcomes[outcome], 0) << outcome;
}

int SeedsOfBranches() {
  const char* const text = std::getenv("REPOTXN_SEEDS");
  int seeds = 0;
  return text != nullptr && absl::SimpleAtoi(text, &seeds) ? seeds : 2;
}

class BranchAgreementTest : public ::testing::TestWithParam<int> {};

TEST_P(BranchAgreementTest, MergesAndRebasesOfOddBranches) {
  constexpr int kMerges = 20;
  GitStore world(GetParam() % 2 == 0 ? ObjectFormat::kSha256 : ObjectFormat::kSha1);
  world.git().Write("stream", OddHistory(static_cast<uint64_t>(GetParam())).Branches(kMerges));
  // Not every generated text can be the target of a link.
  world.git().Run(absl::StrCat(
      "git init -q -b main --object-format=", ObjectFormatName(world.format()),
      " work && cd work && git config core.symlinks false && git fast-import --quiet <../stream"));
  auto outcomes = MergeComparison(&world, "merge rebase pick revert").Run(kMerges);
  EXPECT_EQ(outcomes["compared"], kMerges);
  for (const char* outcome : {"merge succeeded", "merge conflict", "rebase succeeded",
                              "rebase conflict", "pick succeeded", "revert succeeded"})
    EXPECT_GT(outcomes[outcome], 0) << outcome;
}

INSTANTIATE_TEST_SUITE_P(Seeds, BranchAgreementTest, ::testing::Range(0, SeedsOfBranches()));

// The driver behind scripts/check-merges.
TEST(MergeAgreementTest, DISABLED_GivenHistory) {
  const char* const path = std::getenv("REPOTXN_MERGE_HISTORY");
  const char* const wanted = std::getenv("REPOTXN_MERGE_COUNT");
  const char* const calls = std::getenv("REPOTXN_MERGE_CALLS");
  int count = 0;
  ASSERT_TRUE(path != nullptr && wanted != nullptr && calls != nullptr &&
              absl::SimpleAtoi(wanted, &count) && count > 0)
      << "run this test through scripts/check-merges";
  GitSandbox probe;
  probe.Write("source", path);
  const std::string format = probe.Line("git -C \"$(cat source)\" rev-parse --show-object-format");
  GitStore world(format == "sha256" ? ObjectFormat::kSha256 : ObjectFormat::kSha1);
  world.git().Write("source", path);
  world.git().Run("git clone -q --no-checkout --single-branch --shared -- \"$(cat source)\" work");
  auto outcomes = MergeComparison(&world, calls).Run(count);
  for (const auto& [outcome, times] : outcomes) std::cout << outcome << ": " << times << "\n";
  EXPECT_EQ(outcomes["compared"], count) << "the history has too few merges";
}

}  // namespace
}  // namespace repotxn::testing
