#include <map>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "gtest/gtest.h"
#include "tests/txn/world.h"
#include "txn/calls/empty_key_ranges.h"

namespace repotxn::testing {
namespace {

TEST(KeyScanTest, ScansAmongOwnWritesAgreeWithAMap) {
  World world;
  ASSERT_OK(world.Open());
  const txn::KeySpace spaces[] = {txn::KeySpace::OfStore(),
                                  txn::KeySpace::OfRepository(world.Create("app"))};
  std::map<std::string, std::string> models[2];
  const auto below = [&](uint64_t bound) { return storage::NextUint64(world.random()) % bound; };
  // Some keys are direct neighbors, so that a range between them is empty by itself.
  const auto any_key = [&] { return absl::StrCat(below(30)).append(below(2), '\0'); };
  for (int round = 0; round < 20; ++round) {
    const auto transaction = world.Begin();
    for (int step = 0; step < 200; ++step) {
      const uint64_t space = below(2), action = below(4);
      auto& model = models[space];
      const std::string key = any_key();
      if (action == 0) {
        ASSERT_OK(transaction->PutKey(spaces[space], key, model[key] = absl::StrCat(step)));
      } else if (action == 1) {
        model.erase(key);
        ASSERT_OK(transaction->DeleteKey(spaces[space], key));
      } else {
        const std::string first = action == 2 ? key : "", end = below(2) == 0 ? any_key() : "";
        const int limit = 1 << below(7);
        std::vector<std::pair<std::string, std::string>> expected;
        for (const auto& row : model) {
          if (row.first >= first && (end.empty() || row.first < end) &&
              std::ssize(expected) < limit)
            expected.emplace_back(row);
        }
        ASSERT_THAT(transaction->ScanKeys(spaces[space], first, end, limit),
                    IsOkAndHolds(expected));
      }
    }
    ASSERT_OK(transaction->Commit().status);
    if (round % 3 != 0) continue;
    ASSERT_OK(world.store().Checkpoint());
  }
}

TEST(KeyScanTest, ARetryDoesNotSkipWhatTheLastAttemptDeleted) {
  World world;
  ASSERT_OK(world.Open());
  const txn::KeySpace space = txn::KeySpace::OfStore();
  ASSERT_OK(world.store().Run({}, [&](auto& t) { return t.PutKey(space, "k", ""); }).status);
  const txn::CommitResult result = world.store().Run({}, [&](txn::Transaction& t) {
    EXPECT_EQ(t.ScanKeys(space, "", "", 9)->size(), 1U);
    EXPECT_OK(t.DeleteKey(space, "k"));
    EXPECT_EQ(t.ScanKeys(space, "", "", 9)->size(), 0U);
    return t.previous_conflict().ok() ? absl::AbortedError("again") : absl::OkStatus();
  });
  EXPECT_EQ(result.attempts, 2);
}

TEST(KeyScanTest, EmptyRangesAreSkippedInOneStep) {
  txn::EmptyKeyRanges empty;
  for (char key = 'a'; key < 'z'; ++key) empty.Add({1, {key}}, {1, {static_cast<char>(key + 1)}});
  EXPECT_EQ(empty.Skip({1, "a"}).second, "z");
  EXPECT_EQ(empty.Skip({0, "a"}).second, "a");
  empty.Remove({1, "m"});
  EXPECT_EQ(empty.Skip({1, "a"}).second, "m");
  EXPECT_EQ(empty.Skip({1, "mm"}).second, "z");
}

}  // namespace
}  // namespace repotxn::testing
