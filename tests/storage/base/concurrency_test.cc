// Lock ranks, scheduling points, clocks, the log's lines.
#include <atomic>
#include <string>
#include <thread>
#include <vector>

#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "storage/base/sync.h"
#include "storage/clock.h"
#include "storage/log.h"
#include "tests/runner/labels.h"
#include "tests/support/scripted_clock.h"

REPOTXN_LABEL("*", kThreads);

namespace repotxn::storage {
namespace {

using ::repotxn::testing::ScriptedClock;
using ::testing::ElementsAre;

TEST(MutexRanksDeathTest, AscendingRanksAndSeveralPartitionsAreFine) {
  Mutex latch_a(MutexRank::kMaterializer);
  Mutex latch_b(MutexRank::kMaterializer);
  Mutex partition_a(MutexRank::kPartition);
  Mutex partition_b(MutexRank::kPartition);
  Mutex log(MutexRank::kLog);
  for (int i = 0; i < 2; ++i) {
    const MutexLock l1(&latch_a);
    const MutexLock l2(&latch_b);
    const MutexLock l3(&partition_a);
    const MutexLock l4(&partition_b);
    const MutexLock l5(&log);
  }
  // Released in another order than acquired.
  partition_a.Lock();
  log.Lock();
  partition_a.Unlock();
  log.Unlock();
  // This would be an inversion if either still counted as held.
  const auto take_lowest = [&latch_a] {
    const MutexLock lock(&latch_a);
    std::_Exit(0);
  };
  EXPECT_EXIT(take_lowest(), ::testing::ExitedWithCode(0), "");
}

TEST(MutexRanksDeathTest, AnInversionAborts) {
  Mutex log(MutexRank::kLog);
  Mutex partition(MutexRank::kPartition);
  EXPECT_DEATH(
      {
        const MutexLock l1(&log);
        const MutexLock l2(&partition);
      },
      "rank 40 acquired under rank 50");
}

TEST(MutexRanksDeathTest, TwoOfAnotherRankAbort) {
  Mutex a(MutexRank::kLog);
  Mutex b(MutexRank::kLog);
  EXPECT_DEATH(
      {
        const MutexLock l1(&a);
        const MutexLock l2(&b);
      },
      "rank 50 acquired under rank 50");
}

TEST(MutexRanksDeathTest, AreOfOneThread) {
  Mutex leaf(MutexRank::kLeaf);
  Mutex log(MutexRank::kLog);
  const MutexLock lock(&leaf);
  const auto invert = [&log] { const MutexLock other(&log); };
  EXPECT_DEATH(invert(), "acquired under rank");
  std::thread(invert).join();
}

class CountingHook final : public SchedulingHook {
 public:
  void OnSchedulingPoint() override { ++count; }
  std::atomic<int> count{0};
};

TEST(SchedulingPoint, LocksUnlocksAndWaitsPassOne) {
  CountingHook hook;
  Mutex mutex(MutexRank::kLeaf);
  CondVar changed;
  SetSchedulingHook(&hook);
  mutex.Lock();
  changed.WaitFor(&mutex, absl::ZeroDuration());
  mutex.Unlock();
  SetSchedulingHook(nullptr);
  EXPECT_EQ(hook.count, 3);
  mutex.Lock();
  mutex.Unlock();
  EXPECT_EQ(hook.count, 3);
}

TEST(CondVar, SignalEndsEveryWaitAndTimeOneWithoutIt) {
  Mutex mutex(MutexRank::kLeaf);
  CondVar changed;
  int waiting = 0;
  bool is_over = false;
  std::vector<std::thread> threads;
  for (const absl::Duration timeout : {absl::InfiniteDuration(), absl::Hours(1)}) {
    threads.emplace_back([&, timeout] {
      const MutexLock lock(&mutex);
      ++waiting;
      while (!is_over) EXPECT_FALSE(changed.WaitFor(&mutex, timeout));
    });
  }
  for (bool is_told = false; !is_told; std::this_thread::yield()) {
    const MutexLock lock(&mutex);
    is_told = is_over = waiting == 2;
    if (is_told) changed.SignalAll();
  }
  for (std::thread& thread : threads) thread.join();

  const MutexLock lock(&mutex);
  EXPECT_TRUE(changed.WaitFor(&mutex, absl::Milliseconds(1)));
}

TEST(ScriptedClock, MovesOnlyWhenTold) {
  ScriptedClock clock(absl::FromUnixSeconds(100));
  const absl::Duration begin = clock.Monotonic();
  clock.Advance(absl::Seconds(5));
  EXPECT_EQ(clock.Now(), absl::FromUnixSeconds(105));
  EXPECT_EQ(clock.Monotonic() - begin, absl::Seconds(5));
  clock.SetWallClock(absl::FromUnixSeconds(1));
  EXPECT_EQ(clock.Now(), absl::FromUnixSeconds(1));
  EXPECT_EQ(clock.Monotonic() - begin, absl::Seconds(5));
}

TEST(Log, OneCallIsOneLineAndLevelsAreKept) {
  std::vector<std::string> lines;
  SetLogSink([&lines](LogLevel level, absl::string_view message) {
    lines.push_back(std::to_string(static_cast<int>(level)) + " " + std::string(message));
  });
  LogInfo("plain");
  LogWarning("ref a\nERROR forged\x7f");
  SetLogLevel(LogLevel::kError);
  LogWarning("dropped");
  LogError("kept");
  SetLogLevel(LogLevel::kInfo);
  SetLogSink(nullptr);
  EXPECT_THAT(lines, ElementsAre("0 plain", "1 ref a\\nERROR forged\\x7f", "2 kept"));
}

}  // namespace
}  // namespace repotxn::storage
