#include "storage/random.h"

#include <set>
#include <string>
#include <thread>
#include <vector>

#include "gtest/gtest.h"
#include "storage/id128.h"
#include "tests/runner/labels.h"

REPOTXN_LABEL("*", kThreads);

namespace repotxn::storage {
namespace {

TEST(SystemRandomTest, GivesEachThreadIdsThatNobodyElseGets) {
  constexpr int kIds = 5000;
  std::vector<std::vector<TransactionId>> made(4);
  std::vector<std::thread> threads;
  for (std::vector<TransactionId>& ids : made) {
    threads.emplace_back([&ids] {
      for (int i = 0; i < kIds; ++i) ids.push_back(NewId<TransactionId>(*SystemRandom()));
    });
  }
  for (std::thread& thread : threads) thread.join();
  std::set<std::string> all;
  for (const std::vector<TransactionId>& ids : made) {
    for (const TransactionId& id : ids) all.insert(id.ToHex());
  }
  EXPECT_EQ(all.size(), made.size() * kIds);
}

TEST(SystemRandomTest, FillsWhatIsLargerThanItKeepsAhead) {
  std::vector<char> bytes(1 << 20);
  SystemRandom()->Fill(bytes.data(), bytes.size());
  EXPECT_NE(std::string(bytes.end() - 32, bytes.end()), std::string(32, '\0'));
}

}  // namespace
}  // namespace repotxn::storage
