#include "storage/base/sync.h"

#include <gtest/gtest.h>

#include <thread>
#include <vector>

#include "tests/runner/labels.h"

REPOTXN_LABEL("*", kThreads);

namespace repotxn::storage {
namespace {

// A lost wake-up would hang this test.
TEST(CondVarTest, PassesEveryItemThroughOneSlot) {
  constexpr int kPairs = 4, kItems = 2000;
  Mutex mutex(MutexRank::kLeaf);
  CondVar filled, emptied;
  int slot = 0;
  int sum = 0;
  std::vector<std::jthread> threads;
  for (int pair = 0; pair < kPairs; ++pair) {
    threads.emplace_back([&] {
      for (int item = 1; item <= kItems; ++item) {
        const MutexLock lock(&mutex);
        while (slot != 0) emptied.Wait(&mutex);
        slot = item;
        filled.Signal();
      }
    });
    threads.emplace_back([&] {
      for (int item = 1; item <= kItems; ++item) {
        mutex.Lock();
        if (item % 16 == 0 && slot == 0) filled.WaitFor(&mutex, absl::ZeroDuration());
        while (slot == 0) filled.Wait(&mutex);
        sum += slot;
        slot = 0;
        mutex.Unlock();
        emptied.Signal();
      }
    });
  }
  threads.clear();
  EXPECT_EQ(sum, kPairs * kItems * (kItems + 1) / 2);
}

TEST(CondVarTest, TimesOutAndRemembersNoSignal) {
  Mutex mutex(MutexRank::kLeaf);
  CondVar never;
  const MutexLock lock(&mutex);
  for (const absl::Duration timeout : {absl::Microseconds(1), -absl::InfiniteDuration()}) {
    never.Signal();
    EXPECT_TRUE(never.WaitFor(&mutex, timeout));
  }
}

}  // namespace
}  // namespace repotxn::storage
