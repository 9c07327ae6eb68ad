#include "protocol/push/new_commit_walk.h"

#include <algorithm>
#include <random>
#include <set>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "gmock/gmock.h"
#include "tests/support/status_matchers.h"

namespace repotxn::protocol {
namespace {

// Commit n has parents below n, and the repository has those below `stored`.
struct NumberedHistory final : objects::ObjectSource, NewCommitWalk::Repository {
  static ObjectId Id(size_t number) {
    return *ObjectId::FromHex(absl::StrFormat("f%039d", number));
  }
  static size_t Number(const ObjectId& oid) { return std::stoul(oid.ToHex().substr(1)); }

  ObjectFormat format() const override { return ObjectFormat::kSha1; }
  absl::StatusOr<objects::ObjectInfo> Info(const ObjectId&) override {
    return absl::InternalError("a walk reads only commits");
  }
  absl::StatusOr<objects::ObjectContent> Read(const ObjectId& oid) override {
    ++reads;
    std::string text = absl::StrCat("tree ", Id(0).ToHex(), "\n");
    for (const size_t parent : parents.at(Number(oid))) {
      absl::StrAppend(&text, "parent ", Id(parent).ToHex(), "\n");
    }
    absl::StrAppend(&text, "committer A <a> ", times.at(Number(oid)), " +0000\n\nmessage\n");
    return objects::ObjectContent{objects::ObjectType::kCommit, text};
  }
  absl::StatusOr<bool> IsShallow(const ObjectId&) override { return false; }
  absl::StatusOr<bool> Has(const ObjectId& commit) override { return Number(commit) < stored; }
  absl::StatusOr<std::vector<ObjectId>> Tips(NewCommitWalk::Refs which) override {
    std::vector<ObjectId> tips;
    tips.reserve(refs.size());
    for (const size_t ref : refs) tips.push_back(Id(ref));
    if (which == NewCommitWalk::Refs::kLikely) tips.resize(1);
    return tips;
  }

  std::set<size_t> Reach(std::vector<size_t> open) const {
    std::set<size_t> reached;
    while (!open.empty()) {
      const size_t commit = open.back();
      open.pop_back();
      if (!reached.insert(commit).second) continue;
      open.insert(open.end(), parents[commit].begin(), parents[commit].end());
    }
    return reached;
  }

  std::vector<std::vector<size_t>> parents;
  std::vector<size_t> times, refs;
  size_t stored = 0;
  int reads = 0;
};

TEST(NewCommitWalkTest, IsExactWithCorrectTimesAndMissesNothingWithWrongOnes) {
  constexpr size_t kCommits = 400;
  for (unsigned seed = 0; seed < 30; ++seed) {
    std::mt19937 random(seed);
    const bool has_wrong_times = seed % 3 == 0;
    NumberedHistory history;
    for (size_t n = 0; n < kCommits; ++n) {
      std::vector<size_t>& parents = history.parents.emplace_back();
      for (size_t i = 0, count = 1 + random() % 4 / 3; n > 0 && i < count; ++i) {
        parents.push_back(n - 1 - random() % std::min<size_t>(n, 12));
      }
      history.times.push_back(has_wrong_times ? random() % 1000 : n / (1 + seed * 7));
    }
    history.stored = 350;
    for (int i = 0; i < 4; ++i) history.refs.push_back(random() % history.stored);
    const std::set<size_t> old = history.Reach(history.refs);
    NewCommitWalk walk(&history, &history);
    for (int call = 0; call < 4; ++call) {
      const std::vector<size_t> tips = {random() % kCommits, kCommits - 1 - random() % 80};
      ASSERT_OK_AND_ASSIGN(const auto commits,
                           walk.From({history.Id(tips[0]), history.Id(tips[1])}));
      std::set<size_t> listed;
      for (const ObjectId& commit : commits) {
        for (const size_t parent : history.parents[history.Number(commit)]) {
          ASSERT_TRUE(listed.contains(parent) || old.contains(parent)) << seed;
        }
        ASSERT_TRUE(listed.insert(history.Number(commit)).second) << seed;
      }
      std::set<size_t> expected = history.Reach(tips);
      std::erase_if(expected, [&](size_t commit) { return old.contains(commit); });
      ASSERT_TRUE(has_wrong_times ? std::ranges::includes(listed, expected) : listed == expected)
          << seed;
    }
  }
}

TEST(NewCommitWalkTest, AFastForwardReadsOnlyItsOwnCommits) {
  NumberedHistory history;
  for (size_t n = 0; n < 1000; ++n) {
    history.parents.emplace_back(std::min<size_t>(n, 1), n - 1);
    history.times.push_back(n < 997 ? n : 0);
  }
  history.stored = 997;
  history.refs = {996, 500, 10};
  ASSERT_OK_AND_ASSIGN(const auto commits,
                       NewCommitWalk(&history, &history).From({history.Id(999)}));
  EXPECT_THAT(commits, ::testing::ElementsAre(history.Id(997), history.Id(998), history.Id(999)));
  EXPECT_EQ(history.reads, 4);
}

}  // namespace
}  // namespace repotxn::protocol
