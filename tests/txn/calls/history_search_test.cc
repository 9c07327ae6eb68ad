#include "txn/calls/history_search.h"

#include <string>
#include <vector>

#include "absl/strings/str_split.h"
#include "tests/support/seeded_random.h"
#include "tests/txn/git_store.h"
#include "txn/git_operations.h"

namespace repotxn::testing {
namespace {

enum class HistoryKind : uint8_t { kLine, kCrissCross, kWrongClocks, kShallow };

class HistorySearchTest : public ::testing::TestWithParam<HistoryKind> {
 protected:
  using enum HistoryKind;

  absl::Status WriteHistory(txn::Transaction& t) {
    REPOTXN_ASSIGN_OR_RETURN(auto* const git, t.Objects(id_));
    std::string shallow;
    for (size_t n = 0; n < 2 * txn::kNearCommitsMax; ++n) {
      const objects::Identity me{
          "a", "a@example.org",
          static_cast<int64_t>(1 + (GetParam() == kWrongClocks ? random_.Below(40) * 10 + n : n))};
      objects::Commit commit{.tree = objects::EmptyTree(git->format()),
                             .author = me,
                             .committer = me,
                             .message = absl::StrCat(n)};
      const size_t lanes = GetParam() == kLine ? 1 : 4;
      if (n >= lanes) commit.parents = {commits_[n - lanes]};
      if (lanes > 1 && n >= 12 && random_.Below(3) == 0)
        commit.parents.push_back(commits_[n - 5 - random_.Below(3)]);
      REPOTXN_ASSIGN_OR_RETURN(commits_.emplace_back(), git->WriteCommit(commit));
      if (GetParam() == kShallow && n % 21 == 0) shallow += commits_.back().ToHex() + "\n";
    }
    if (!shallow.empty()) REPOTXN_RETURN_IF_ERROR(t.PutFile(id_, "shallow", {shallow}));
    return t.UpdateRef(id_,
                       {.name = Branch("main"), .value = refs::RefValue::Object(commits_.back())});
  }

  void ExpectGitsAnswers(txn::Transaction& t, const ObjectId& one, const ObjectId& other) {
    const std::string expected = world_.git().Run(
        absl::StrCat("git --git-dir ", GitStore::Directory(id_), " merge-base --all ", one.ToHex(),
                     " ", other.ToHex(), " || [ $? = 1 ]"));
    ASSERT_OK_AND_ASSIGN(const auto bases, txn::MergeBase(t, id_, one, other));
    std::string found;
    for (const ObjectId& base : bases) found += base.ToHex() + "\n";
    EXPECT_EQ(found, expected);
    EXPECT_THAT(t.Objects(id_).value()->IsAncestor(one, other),
                IsOkAndHolds(expected == one.ToHex() + "\n"));
    EXPECT_THAT(t.Objects(id_).value()->IsAncestor(other, one),
                IsOkAndHolds(expected == other.ToHex() + "\n"));
  }

  GitStore world_{ObjectFormat::kSha256};
  const RepositoryId id_ = world_.Create("r");
  SeededRandom random_{1};
  std::vector<ObjectId> commits_;
};

TEST_P(HistorySearchTest, AgreesWithGitOnBothSidesOfTheBound) {
  ASSERT_OK(world_.Do([&](txn::Transaction& t) { return WriteHistory(t); }));
  for (const bool has_graph : {false, true}) {
    ASSERT_OK(world_.Do([&](txn::Transaction& t) {
      return has_graph ? t.WriteDerivedIndexes(id_).status() : absl::OkStatus();
    }));
    ASSERT_OK(world_.store().Materialize());
    txn::BeginOptions read_only;
    read_only.access = txn::Access::kReadOnly;
    const auto t = world_.store().Begin(read_only).value();
    for (size_t i = 0; i < 48; ++i) {
      const size_t distance = i < 36 ? i % 9 : i < 46 ? txn::kNearCommitsMax + i - 42 : 900;
      const size_t older = random_.Below(commits_.size() - distance);
      ExpectGitsAnswers(*t, commits_[older], commits_[older + distance]);
    }
  }
}

INSTANTIATE_TEST_SUITE_P(Kinds, HistorySearchTest,
                         ::testing::Values(HistoryKind::kLine, HistoryKind::kCrissCross,
                                           HistoryKind::kWrongClocks, HistoryKind::kShallow));

}  // namespace
}  // namespace repotxn::testing
