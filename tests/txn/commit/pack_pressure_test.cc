// Goal: who adds packs faster than they are merged waits for the merge, and for no longer than his patience.
#include "txn/commit/pack_pressure.h"

#include <atomic>
#include <chrono>
#include <future>
#include <thread>

#include "gtest/gtest.h"
#include "storage/clock.h"
#include "tests/runner/labels.h"
#include "tests/support/scripted_clock.h"

REPOTXN_LABEL("*", kThreads);

namespace repotxn::txn {
namespace {

TEST(PackPressureTest, LetsThroughWhoFindsFewPacks) {
  PackPressure pressure;
  int asked = 0;
  pressure.Await({}, storage::Clock::System(), [&] {
    ++asked;
    return PackPressure::kPacksWaitingMin - 1;
  });
  EXPECT_EQ(asked, 1);
}

TEST(PackPressureTest, TheDelayGrowsInSmallStepsUpToThePatience) {
  EXPECT_EQ(PackPressure::DelayAt(PackPressure::kPacksWaitingMin - 1), absl::ZeroDuration());
  for (int packs = 0; packs < 1000; ++packs) {
    EXPECT_LT(PackPressure::DelayAt(packs + 1) - PackPressure::DelayAt(packs), absl::Milliseconds(4));
  }
  EXPECT_EQ(PackPressure::DelayAt(1000), PackPressure::kPatience);
}

// Whether `wake` ends a wait of a minute before half of it has passed.
bool EndsTheWait(const storage::WaitLimit& limit, absl::FunctionRef<void(PackPressure&, std::atomic<int>&)> wake) {
  PackPressure pressure(/*scale=*/60);
  std::atomic<int> packs{1000}, asked{0};
  const auto adder = std::async(std::launch::async, [&] {
    pressure.Await(limit, storage::Clock::System(), [&] {
      const int seen = packs.load();
      ++asked;
      return seen;
    });
  });
  // The second question is asked under the mutex, which the adder keeps until it waits.
  while (asked.load() < 2) std::this_thread::yield();
  EXPECT_EQ(adder.wait_for(std::chrono::seconds(0)), std::future_status::timeout);
  wake(pressure, packs);
  return adder.wait_for(std::chrono::seconds(30)) == std::future_status::ready;
}

// P3
TEST(PackPressureTest, WaitsUntilAMergeBegins) {
  EXPECT_TRUE(EndsTheWait({}, [](PackPressure& pressure, std::atomic<int>& packs) {
    packs = 0;
    pressure.NoteMerge();
  }));
}

TEST(PackPressureTest, GoesOnWhenCalledOffWhenTheStoreClosesAndWhenPatienceIsOver) {
  storage::CancellationSource source;
  EXPECT_TRUE(EndsTheWait({.cancellation = source.get_token()}, [&](auto&, auto&) { source.request_stop(); }));
  EXPECT_TRUE(EndsTheWait({}, [](PackPressure& pressure, auto&) { pressure.Release(); }));

  repotxn::testing::ScriptedClock clock;
  int asked = 0;
  PackPressure().Await({}, &clock, [&] {
    // The first look under the mutex finds a millisecond left, and the next finds none.
    clock.Advance(++asked == 2 ? PackPressure::kPatience - absl::Milliseconds(1) : absl::Milliseconds(1));
    return 1000;
  });
  EXPECT_EQ(asked, 3);
}

}  // namespace
}  // namespace repotxn::txn
