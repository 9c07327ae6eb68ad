// The pages of a log equal the whole, and together cost a few walks. Git judges the whole in
// tests/txn/calls/history_agreement_test.cc.
#include "objects/read/commit_log.h"

#include <algorithm>
#include <random>
#include <string>
#include <vector>

#include "absl/strings/str_format.h"
#include "gtest/gtest.h"
#include "tests/support/status_matchers.h"

namespace repotxn::objects {
namespace {

// Commits with made-up ids, of which the last reaches all. Some are wide merges, and some have
// wrong times.
class TangledCommits final : public ObjectSource {
 public:
  explicit TangledCommits(uint32_t count) {
    std::mt19937 random(1);  // NOLINT(cert-msc32-c,cert-msc51-cpp)
    for (uint32_t n = 0; n < count; ++n) {
      CommitHeader header{EmptyTree(format()), {}, random() % 9 == 0 ? random() % count : n};
      if (n > 0) header.parents.push_back(ids.back());
      for (int more = n % 500 == 499 ? 40 : n % 3 == 2; more > 0; --more)
        header.parents.push_back(ids[n - 1 - random() % std::min(n, 300u)]);
      ids.push_back(*ObjectId::FromHex(absl::StrFormat("%040x", n + 1)));
      headers_[ids.back()] = header;
    }
  }

  ObjectFormat format() const override { return ObjectFormat::kSha1; }
  absl::StatusOr<ObjectInfo> Info(const ObjectId&) override {
    return absl::InternalError("unused");
  }
  absl::StatusOr<ObjectContent> Read(const ObjectId&) override {
    return absl::InternalError("unused");
  }
  absl::StatusOr<bool> IsShallow(const ObjectId&) override { return false; }
  absl::StatusOr<CommitHeader> ReadHeader(const ObjectId& commit) override {
    ++reads;
    if (commit == missing) return absl::NotFoundError("missing");
    return headers_.at(commit);
  }

  std::vector<ObjectId> ids;
  ObjectId missing;
  int64_t reads = 0;

 private:
  absl::flat_hash_map<ObjectId, CommitHeader> headers_;
};

std::vector<ObjectId> JoinedPages(TangledCommits& history, ObjectCache& cache, int64_t limit) {
  std::vector<ObjectId> all;
  for (size_t before = SIZE_MAX; before != all.size();) {
    before = all.size();
    all.append_range(ListHistoryPage(history, history.ids.back(),
                                     {.limit = limit, .skip = std::ssize(all)}, cache, "r")
                         .value());
  }
  return all;
}

TEST(HistoryPageTest, PagesEqualTheWholeAndCostAFewWalks) {
  TangledCommits history(36'000);
  const std::vector<ObjectId> whole = ListHistory(history, history.ids.back(), {}).value();
  ASSERT_EQ(whole.size(), history.ids.size());
  ObjectCache cache(32 << 20);
  history.reads = 0;
  EXPECT_TRUE(JoinedPages(history, cache, 700) == whole);
  EXPECT_LT(history.reads, 4 * std::ssize(whole));
  // The largest pages cross the end of a stretch too. Only the first page walks again.
  history.reads = 0;
  EXPECT_TRUE(JoinedPages(history, cache, 2047) == whole);
  EXPECT_LT(history.reads, 3000);
}

TEST(HistoryPageTest, ASmallCacheCausesNoWalkAhead) {
  TangledCommits history(1000);
  ObjectCache cache(1 << 20);
  const LogOptions page = {.limit = 5, .skip = 100};
  const auto expected = ListHistory(history, history.ids.back(), page).value();
  const int64_t reads = std::exchange(history.reads, 0);
  EXPECT_EQ(ListHistoryPage(history, history.ids.back(), page, cache, "r").value(), expected);
  EXPECT_EQ(history.reads, reads);
}

TEST(HistoryPageTest, DamageFailsOnlyThePagesThatMeetIt) {
  TangledCommits history(1000);
  history.missing = history.ids[400];
  ObjectCache cache(32 << 20);
  int failures = 0;
  for (int64_t skip = 1; skip < 1000; skip += 37) {
    const LogOptions page = {.limit = 10, .skip = skip};
    const auto expected = ListHistory(history, history.ids.back(), page);
    EXPECT_EQ(ListHistoryPage(history, history.ids.back(), page, cache, "r"), expected) << skip;
    failures += !expected.ok();
  }
  EXPECT_GT(failures, 0);
}

TEST(HistoryPageTest, AnotherScopeOrQuestionGetsNothingThatWasKept) {
  TangledCommits history(100);
  ObjectCache cache(32 << 20);
  const auto walks = [&](size_t tip, bool first_parent, absl::string_view scope) {
    history.reads = 0;
    const LogOptions page = {.limit = 5, .follows_first_parent = first_parent, .skip = 5};
    EXPECT_TRUE(ListHistoryPage(history, history.ids[tip], page, cache, scope).ok());
    return history.reads > 0;
  };
  EXPECT_TRUE(walks(99, false, "r"));
  EXPECT_TRUE(walks(98, false, "r"));
  EXPECT_TRUE(walks(99, true, "r"));
  EXPECT_TRUE(walks(99, false, "fork"));
  EXPECT_FALSE(walks(99, false, "r"));
}

}  // namespace
}  // namespace repotxn::objects
