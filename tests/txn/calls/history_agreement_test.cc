// Logs, ranges, counts, diffs, ancestry, merge bases and the merges that start no Git must equal
// those of stock Git, which reads no commit-graph here. scripts/check-history runs this on any
// repository, and on more seeds.
#include <algorithm>
#include <cstdlib>
#include <iostream>
#include <optional>
#include <string>
#include <tuple>
#include <utility>
#include <vector>

#include "absl/strings/numbers.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_replace.h"
#include "absl/strings/str_split.h"
#include "objects/write/simple_merge.h"
#include "tests/txn/calls/random_history.h"
#include "tests/txn/git_store.h"
#include "txn/calls/object_calls.h"
#include "txn/git_operations.h"

namespace repotxn::testing {
namespace {

using CommitPairs = std::vector<std::pair<ObjectId, ObjectId>>;
using LogQuestions = std::vector<std::pair<ObjectId, objects::LogOptions>>;

size_t NumberInEnvironment(const char* name, size_t otherwise) {
  const char* const text = std::getenv(name);
  size_t number = 0;
  return text != nullptr && absl::SimpleAtoi(text, &number) ? number : otherwise;
}

std::string HexLines(const std::vector<ObjectId>& ids) {
  std::string lines;
  for (const ObjectId& id : ids) absl::StrAppend(&lines, id.ToHex(), "\n");
  return lines;
}

std::string QuotedPath(const std::string& path) {
  return path.empty() ? "" : "'" + absl::StrReplaceAll(path, {{"'", "'\\''"}}) + "'";
}

// What `git diff-tree -r -z --raw` prints, without the score of a rename.
std::string RawRecords(const std::vector<objects::ChangedFile>& files, ObjectFormat format) {
  std::string records;
  for (const objects::ChangedFile& file : files) {
    const auto hex = [&](const ObjectId& oid) {
      return (oid.empty() ? ObjectId::Zero(format) : oid).ToHex();
    };
    absl::StrAppendFormat(&records, ":%06o %06o %s %s %c%c", std::to_underlying(file.old_mode),
                          std::to_underlying(file.mode), hex(file.old_oid), hex(file.oid),
                          "ADMR"[std::to_underlying(file.kind)], '\0');
    if (!file.old_path.empty()) records += file.old_path + '\0';
    records += file.path + '\0';
  }
  return records;
}

// Asks a repository of the store, and each Git about source.git in the sandbox.
class HistoryJudge {
 public:
  explicit HistoryJudge(GitStore* world) : world_(*world) {
    if (const char* const current = std::getenv("REPOTXN_CURRENT_GIT")) gits_.emplace_back(current);
  }

  std::vector<ObjectId> Ids(const std::string& arguments) {
    std::vector<ObjectId> ids;
    const std::string output = world_.git().Run("git -C source.git " + arguments);
    for (const auto hex : absl::StrSplit(output, absl::ByAnyChar(" \n"), absl::SkipEmpty()))
      ids.push_back(ObjectId::FromHex(hex).value());
    return ids;
  }

  // Returns the ids of the commits of an OddHistory, by their numbers.
  std::vector<ObjectId> Import(const std::string& stream) {
    world_.git().Write("stream", stream);
    world_.git().Run(
        absl::StrCat("git init -q --bare --object-format=", ObjectFormatName(world_.format()),
                     " source.git && git -C source.git fast-import --quiet <stream"));
    return Ids("for-each-ref --sort=version:refname --format='%(objectname)'");
  }

  void ExpectLogs(const RepositoryId& id, const LogQuestions& questions) {
    const auto t = world_.store().Begin({}).value();
    std::vector<std::string> commands, ours;
    for (const auto& [tip, how] : questions) {
      std::string excluded;
      for (const ObjectId& oid : how.exclude) absl::StrAppend(&excluded, " ^", oid.ToHex());
      commands.push_back(
          absl::StrCat("ask rev-list ", how.follows_first_parent ? "--first-parent" : "",
                       " --skip=", how.skip, " -n ", std::min<int64_t>(how.limit, INT32_MAX),
                       excluded, " ", tip.ToHex(), " -- ", QuotedPath(how.path)));
      ASSERT_OK_AND_ASSIGN(const auto listed, t->Objects(id).value()->Log(tip, how));
      ours.push_back(HexLines(listed));
    }
    ExpectOutputs(commands, ours);
  }

  void ExpectBases(const RepositoryId& id, const CommitPairs& pairs) {
    const auto t = world_.store().Begin({}).value();
    txn::RepositoryObjects& git = *t->Objects(id).value();
    std::vector<std::string> commands, ours;
    for (const auto& [one, other] : pairs) {
      commands.push_back(absl::StrCat("ask merge-base --all ", one.ToHex(), " ", other.ToHex()));
      ASSERT_OK_AND_ASSIGN(const auto bases, txn::MergeBase(*t, id, one, other));
      ours.push_back(HexLines(bases));
      EXPECT_THAT(git.IsAncestor(one, other), IsOkAndHolds(bases == std::vector{one}));
      EXPECT_THAT(git.IsAncestor(other, one), IsOkAndHolds(bases == std::vector{other}));
    }
    ExpectOutputs(commands, ours);
  }

  // Wrong clocks make Git list too much for a range, so its whole histories are subtracted then.
  void ExpectRanges(const RepositoryId& id, const CommitPairs& pairs, bool trusts_git) {
    const auto t = world_.store().Begin({}).value();
    txn::RepositoryObjects& git = *t->Objects(id).value();
    std::vector<std::string> commands, ours;
    for (const auto& [one, other] : pairs) {
      ASSERT_OK_AND_ASSIGN(const auto ahead, git.Log(one, {.exclude = {other}}));
      ASSERT_OK_AND_ASSIGN(const auto behind, git.Log(other, {.exclude = {one}}));
      for (const int64_t limit : {int64_t{0}, int64_t{2}, int64_t{20}, INT64_MAX}) {
        const objects::AheadBehind counts{std::min<int64_t>(limit, std::ssize(ahead)),
                                          std::min<int64_t>(limit, std::ssize(behind))};
        EXPECT_THAT(git.CountAheadBehind(one, other, limit), IsOkAndHolds(counts)) << limit;
      }
      const std::string a = one.ToHex(), b = other.ToHex();
      ours.push_back(absl::StrCat(HexLines(ahead), HexLines(behind)));
      if (trusts_git) absl::StrAppend(&ours.back(), ahead.size(), "\t", behind.size(), "\n");
      commands.push_back(trusts_git
                             ? absl::StrCat("ask rev-list ", b, "..", a, "; ask rev-list ", a, "..",
                                            b, "; ask rev-list --count --left-right ", a, "...", b)
                             : absl::StrCat("ask rev-list ", a, " >a; ask rev-list ", b,
                                            " >b; grep -vxFf b a || :; grep -vxFf a b"));
    }
    ExpectOutputs(commands, ours);
  }

  // Both Gits are asked, and the library uses the first. Returns how many diffs had a rename.
  size_t ExpectDiffs(const RepositoryId& id, const CommitPairs& pairs,
                     const std::vector<std::string>& paths) {
    txn::BeginOptions reading;
    reading.access = txn::Access::kReadOnly;
    const auto t = world_.store().Begin(reading).value();
    std::vector<std::string> commands, ours;
    size_t with_renames = 0;
    for (const auto& [from, to] : pairs) {
      for (const bool finds_renames : {false, true}) {
        const std::string path = ours.size() % 3 == 2 ? paths[ours.size() % paths.size()] : "";
        const auto diff =
            txn::Diff(*t, id, from, to, {.path = path, .finds_renames = finds_renames});
        EXPECT_OK(diff);
        const auto files = diff.value_or(txn::DiffResult()).files;
        with_renames += std::ranges::contains(files, objects::ChangedFile::Kind::kRenamed,
                                              &objects::ChangedFile::kind);
        ours.push_back(RawRecords(files, world_.format()));
        commands.push_back(absl::StrCat("ask diff-tree -r -z ", finds_renames ? "-M " : "",
                                        from.ToHex(), " ", to.ToHex(), " -- ", QuotedPath(path),
                                        " | sed -zE '/^:[0-7]{6} /{s/R[0-9]+$/R/; s/T$/M/}'"));
      }
    }
    ExpectOutputs(commands, ours);
    return with_renames;
  }

  // Returns how many of the merges that needed no Git were clean, and how many had conflicts.
  std::pair<size_t, size_t> ExpectSimpleMerges(const RepositoryId& id, const CommitPairs& pairs) {
    std::string input;
    std::vector<objects::MergedTree> ours;
    for (const auto& [one, other] : pairs) {
      const auto merged = MergeWithoutGit(id, one, other);
      EXPECT_OK(merged);
      if (!merged.value_or(std::nullopt)) continue;
      absl::StrAppend(&input, one.ToHex(), " ", other.ToHex(), "\n");
      ours.push_back(**merged);
    }
    world_.git().Write("pairs", input);
    const std::vector<std::string> lines = absl::StrSplit(input, '\n');
    for (const std::string& git : gits_) {
      const std::string output = world_.git().Run(
          git + " -C source.git merge-tree --stdin --name-only --no-messages <pairs");
      const std::vector<std::string> records = absl::StrSplit(output, std::string(2, '\0'));
      EXPECT_EQ(records.size(), ours.size() + 1);
      for (size_t n = 0; n < std::min(ours.size(), records.size()); ++n) {
        // A record says whether the merge is clean, and has a tree and the paths with conflicts.
        const std::vector<std::string> theirs = absl::StrSplit(records[n], '\0');
        const bool is_clean = !ours[n].tree.empty();
        std::vector<std::string> fields = {is_clean ? "1" : "0",
                                           is_clean ? ours[n].tree.ToHex() : theirs.at(1)};
        fields.insert(fields.end(), ours[n].conflicts.begin(), ours[n].conflicts.end());
        EXPECT_EQ(fields, theirs) << git << " " << lines[n];
      }
    }
    size_t conflicts = 0;
    for (const objects::MergedTree& merged : ours) conflicts += merged.tree.empty() ? 1U : 0U;
    return {ours.size() - conflicts, conflicts};
  }

 private:
  absl::StatusOr<std::optional<objects::MergedTree>> MergeWithoutGit(const RepositoryId& id,
                                                                     const ObjectId& one,
                                                                     const ObjectId& other) {
    REPOTXN_ASSIGN_OR_RETURN(const auto t, world_.store().Begin({}));
    REPOTXN_ASSIGN_OR_RETURN(const auto bases, txn::MergeBase(*t, id, one, other));
    if (bases.size() != 1) return std::nullopt;
    return txn::WithView(txn::ActiveTransaction::Of(*t), id, [&](txn::ObjectView& view) {
      const auto tree = [&](const ObjectId& commit) {
        return objects::PeelTo(view, commit, objects::ObjectType::kTree).value();
      };
      objects::ObjectBatch batch(&view);
      return objects::TrySimpleMerge(batch, tree(bases[0]), tree(one), tree(other));
    });
  }

  void ExpectOutputs(const std::vector<std::string>& commands,
                     const std::vector<std::string>& ours) {
    for (const std::string& git : gits_) {
      std::string script = absl::StrCat(
          "ask() { ", git, " -C source.git --literal-pathspecs -c core.commitGraph=no \"$@\"; }\n");
      for (const std::string& command : commands)
        absl::StrAppend(&script, command, " || [ $? = 1 ]; printf '\\1'\n");
      const std::vector<std::string> theirs = absl::StrSplit(world_.git().Run(script), '\1');
      ASSERT_EQ(theirs.size(), ours.size() + 1);
      for (size_t n = 0; n < ours.size(); ++n)
        EXPECT_EQ(ours[n], theirs[n]) << git << " " << commands[n];
    }
  }

  GitStore& world_;
  std::vector<std::string> gits_ = {"git"};
};

absl::Status WriteIndexesOf(GitStore& world, const RepositoryId& id) {
  return world.Do([&](txn::Transaction& t) { return t.WriteDerivedIndexes(id).status(); });
}

// Sends the commits from `begin` to `end`, each with its ref.
void PushCommits(GitStore& world, absl::string_view path, const std::vector<ObjectId>& commits,
                 size_t begin, size_t end) {
  std::string revisions;
  for (size_t n = 0; n < end; ++n)
    absl::StrAppend(&revisions, n < begin ? "^" : "", commits[n].ToHex(), " ");
  ASSERT_OK(world.Push("source.git", commits[end - 1].ToHex(), path, "refs/heads/main", revisions));
  ASSERT_OK(world.Do([&](txn::Transaction& t) -> absl::Status {
    REPOTXN_ASSIGN_OR_RETURN(const RepositoryId id, t.OpenRepository(GitStore::Path(path)));
    for (size_t n = begin; n < end; ++n) {
      REPOTXN_RETURN_IF_ERROR(t.UpdateRef(
          id, {.name = Branch(absl::StrCat("c", n)), .value = refs::RefValue::Object(commits[n])}));
    }
    return absl::OkStatus();
  }));
}

void ExpectRandomAnswers(HistoryJudge& judge, const RepositoryId& id,
                         absl::Span<const ObjectId> commits, bool has_right_clocks,
                         SeededRandom& random) {
  const auto any = [&] { return commits[random.Below(commits.size())]; };
  std::vector<std::string> paths = OddHistory::Paths();
  paths.insert(paths.end(), {"", "d", "a/", "é", "d/e/", "never"});
  LogQuestions logs;
  CommitPairs pairs;
  for (const std::string& path : paths) {
    objects::LogOptions how{.path = path, .follows_first_parent = random.Below(4) == 0};
    if (random.Below(4) == 0) how.limit = static_cast<int64_t>(random.Below(5));
    if (random.Below(4) == 0) how.skip = static_cast<int64_t>(random.Below(5));
    logs.emplace_back(commits[commits.size() - 1 - random.Below(8)], how);
    // Later pages come from what the walks for earlier ones have left, also in an earlier stage.
    for (const int64_t skip : {3, 6, 9, 40, 1, 45}) {
      if (!path.empty() && random.Below(3) != 0) continue;
      logs.emplace_back(commits.back(),
                        objects::LogOptions{path, 3, how.follows_first_parent, skip});
    }
    for (int n = 0; has_right_clocks && n < 2; ++n) {
      how.exclude.push_back(commits[commits.size() - 1 - random.Below(40)]);
      logs.emplace_back(commits[commits.size() - 1 - random.Below(8)], how);
    }
    // Neighbors have several bases most often.
    const size_t near = random.Below(commits.size() - 2);
    pairs.emplace_back(commits[near], commits[near + 1 + random.Below(2)]);
    const ObjectId one = any();
    if (random.Below(2) == 0) pairs.emplace_back(one, any());
  }
  judge.ExpectLogs(id, logs);
  judge.ExpectBases(id, pairs);
  judge.ExpectRanges(id, pairs, has_right_clocks);
}

class HistoryAgreementTest : public ::testing::TestWithParam<size_t> {
 protected:
  GitStore world_{GetParam() % 2 == 0 ? ObjectFormat::kSha256 : ObjectFormat::kSha1};
  const RepositoryId id_ = world_.Create("r");
  HistoryJudge judge_{&world_};
  SeededRandom random_{GetParam()};
};

TEST_P(HistoryAgreementTest, WalksWithoutInAndBeyondAGraphInAForkAndToShallowEnds) {
  const auto clocks = static_cast<OddHistory::Clocks>(GetParam() % 3);
  const std::vector<ObjectId> commits = judge_.Import(OddHistory(GetParam()).Tangle(240, clocks));
  const auto expect = [&](const char* stage, const RepositoryId& id, size_t count) {
    SCOPED_TRACE(stage);
    ExpectRandomAnswers(judge_, id, absl::MakeSpan(commits).first(count),
                        clocks == OddHistory::Clocks::kRight, random_);
  };
  PushCommits(world_, "r", commits, 0, 160);
  expect("no graph", id_, 160);
  ASSERT_OK(WriteIndexesOf(world_, id_));
  PushCommits(world_, "r", commits, 160, 200);
  ASSERT_OK(WriteIndexesOf(world_, id_));
  EXPECT_EQ(world_.git().Line(absl::StrCat("wc -l <", GitStore::Directory(id_),
                                           "/objects/info/commit-graphs/commit-graph-chain")),
            "2");
  expect("two layers", id_, 200);

  RepositoryId fork;
  ASSERT_OK(world_.Do([&](txn::Transaction& t) -> absl::Status {
    REPOTXN_ASSIGN_OR_RETURN(fork,
                             t.ForkRepository(id_, GitStore::Path("fork"), {.network = false}));
    return absl::OkStatus();
  }));
  PushCommits(world_, "fork", commits, 200, 240);
  expect("beyond the pool's graph", fork, 240);

  const std::string shallow = HexLines({commits[150], commits[171], commits[190], commits[215]});
  world_.git().Write("source.git/shallow", shallow);
  ASSERT_OK(world_.Do([&](txn::Transaction& t) { return t.PutFile(fork, "shallow", {shallow}); }));
  expect("shallow", fork, 240);
}

TEST_P(HistoryAgreementTest, MergesOfLinesAndOfTrees) {
  constexpr size_t kForks = 300;
  const std::vector<ObjectId> commits =
      judge_.Import(OddHistory(GetParam()).Forks(kForks, /*changes_paths=*/GetParam() % 3 == 0));
  PushCommits(world_, "r", commits, 0, commits.size());
  CommitPairs pairs;
  for (size_t n = 0; n < kForks; ++n) pairs.emplace_back(commits[3 * n + 1], commits[3 * n + 2]);
  const auto [clean, conflicts] = judge_.ExpectSimpleMerges(id_, pairs);
  EXPECT_GT(clean, kForks / 5);
  EXPECT_GT(conflicts, 0U);
  EXPECT_LT(clean + conflicts, kForks);
  pairs.resize(kForks / 10);
  const size_t with_renames = judge_.ExpectDiffs(id_, pairs, OddHistory::Paths());
  EXPECT_EQ(with_renames > 0, GetParam() % 3 == 0);
}

INSTANTIATE_TEST_SUITE_P(Seeds, HistoryAgreementTest,
                         ::testing::Range<size_t>(0, NumberInEnvironment("REPOTXN_SEEDS", 3)));

// The driver behind scripts/check-history.
TEST(GivenHistoryTest, DISABLED_AgreesWithGit) {
  const char* const path = std::getenv("REPOTXN_HISTORY");
  const size_t count = NumberInEnvironment("REPOTXN_HISTORY_COUNT", 0);
  ASSERT_TRUE(path != nullptr && count > 0) << "run this test through scripts/check-history";
  GitSandbox probe;
  probe.Write("source", path);
  const std::string format = probe.Line("git -C \"$(cat source)\" rev-parse --show-object-format");
  GitStore world(format == "sha256" ? ObjectFormat::kSha256 : ObjectFormat::kSha1);
  world.git().Write("source", path);
  world.git().Run("git clone -q --bare --shared --single-branch -- \"$(cat source)\" source.git");
  HistoryJudge judge(&world);
  const RepositoryId id = world.Create("r");
  const std::vector<ObjectId> parents = judge.Ids(absl::StrCat(
      "rev-list --min-parents=2 --max-parents=2 --format=%P --no-commit-header HEAD -n ", count));
  CommitPairs pairs;
  for (size_t n = 0; n < parents.size(); n += 2) pairs.emplace_back(parents[n], parents[n + 1]);
  const RepositoryId without_graph = world.Create("plain");
  ASSERT_OK(world.Push("source.git", "HEAD", "plain", "refs/heads/main"));
  judge.ExpectRanges(without_graph, pairs, /*trusts_git=*/true);
  // The last commits stay outside the graph.
  ASSERT_OK(world.Push("source.git", "HEAD~20", "r", "refs/heads/main"));
  ASSERT_OK(WriteIndexesOf(world, id));
  ASSERT_OK(world.Push("source.git", "HEAD", "r", "refs/heads/main", "^HEAD~20"));
  judge.ExpectBases(id, pairs);
  judge.ExpectRanges(id, pairs, /*trusts_git=*/true);
  const auto [clean, conflicts] = judge.ExpectSimpleMerges(id, pairs);

  const std::vector<std::string> paths = absl::StrSplit(
      world.git().Run("git -C source.git ls-tree -rtz --name-only HEAD"), '\0', absl::SkipEmpty());
  const ObjectId tip = judge.Ids("rev-parse HEAD")[0];
  LogQuestions logs = {{tip, {}}};
  for (SeededRandom random(1); logs.size() < count / 50;) {
    logs.emplace_back(tip, objects::LogOptions{.path = paths[random.Below(paths.size())],
                                               .follows_first_parent = logs.size() % 4 == 0});
  }
  CommitPairs pulls;
  const auto t = world.store().Begin({}).value();
  for (const auto& [ours, theirs] : pairs) {
    const std::vector<ObjectId> bases = txn::MergeBase(*t, id, ours, theirs).value();
    pulls.emplace_back(bases.empty() ? ours : bases.front(), theirs);
    const auto files =
        txn::Diff(*t, id, pulls.back().first, theirs, {.finds_renames = false}).value().files;
    if (!files.empty())
      logs.emplace_back(theirs, objects::LogOptions{.path = files[logs.size() % files.size()].path,
                                                    .exclude = {ours}});
  }
  judge.ExpectLogs(id, logs);
  std::cout << judge.ExpectDiffs(id, pulls, paths) << " diffs with renames; ";
  std::cout << pairs.size() << " merges, " << clean << " clean and " << conflicts
            << " with conflicts without Git; " << logs.size() << " logs\n";
}

}  // namespace
}  // namespace repotxn::testing
