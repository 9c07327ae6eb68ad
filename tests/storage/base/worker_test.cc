// The outcome of these tests does not depend on timing: a wait that must end early has no timeout,
// and a wait that must not is only checked for its least duration.
#include "storage/base/worker.h"

#include <atomic>
#include <future>
#include <thread>
#include <vector>

#include "gtest/gtest.h"
#include "storage/clock.h"
#include "tests/runner/labels.h"

REPOTXN_LABEL("*", kThreads);

namespace repotxn::storage {
namespace {

constexpr absl::Duration kShortWait = absl::Milliseconds(5);

// Whether a wait lasts for its whole timeout, which it does if no wake-up is pending.
bool WaitTimesOut(Worker& worker) {
  const absl::Duration begun = Clock::System()->Monotonic();
  return worker.Wait(kShortWait) && Clock::System()->Monotonic() - begun >= kShortWait;
}

TEST(WorkerTest, RunsOnlyTheFirstBodyAndOnAnotherThread) {
  std::vector<std::thread::id> runs;
  Worker worker;
  for (int i = 0; i < 2; ++i)
    EXPECT_TRUE(worker.Start([&] { runs.push_back(std::this_thread::get_id()); }).ok());
  worker.Stop();
  ASSERT_EQ(runs.size(), 1u);
  EXPECT_NE(runs.front(), std::this_thread::get_id());
}

TEST(WorkerTest, DoesNotStartAfterAStop) {
  bool has_run = false;
  Worker worker;
  worker.Stop();
  EXPECT_TRUE(worker.Start([&] { has_run = true; }).ok());
  worker.Stop();
  EXPECT_FALSE(has_run);
}

TEST(WorkerTest, RemembersEarlierWakeUpsAsOne) {
  Worker worker;
  worker.Wake();
  worker.Wake();
  EXPECT_TRUE(worker.Wait());
  EXPECT_TRUE(WaitTimesOut(worker));
}

TEST(WorkerTest, ForgetsADiscardedWakeUp) {
  Worker worker;
  worker.Wake();
  worker.DiscardWake();
  EXPECT_TRUE(WaitTimesOut(worker));
}

TEST(WorkerTest, AWaitWithoutTimeLeftStillConsumesTheWakeUp) {
  Worker worker;
  EXPECT_TRUE(worker.Wait(-absl::InfiniteDuration()));
  worker.Wake();
  EXPECT_TRUE(worker.Wait(absl::ZeroDuration()));
  EXPECT_TRUE(WaitTimesOut(worker));
}

TEST(WorkerTest, SleepsThroughAWakeUpAndKeepsIt) {
  Worker worker;
  worker.Wake();
  const absl::Duration begun = Clock::System()->Monotonic();
  EXPECT_TRUE(worker.Sleep(kShortWait));
  EXPECT_GE(Clock::System()->Monotonic() - begun, kShortWait);
  EXPECT_TRUE(worker.Wait());
}

TEST(WorkerTest, LosesNoWakeUpBetweenTwoThreads) {
  constexpr int kTurns = 200;
  int turns = 0;  // The wake-ups alone order the accesses.
  Worker caller;
  Worker echo;
  EXPECT_TRUE(echo.Start([&] {
                    while (echo.Wait()) {
                      ++turns;
                      caller.Wake();
                    }
                  })
                  .ok());
  for (int turn = 1; turn <= kTurns; ++turn) {
    echo.Wake();
    ASSERT_TRUE(caller.Wait());
    ASSERT_EQ(turns, turn);
  }
}

TEST(WorkerTest, AStopRequestEndsEveryWaitAndOutranksAWakeUp) {
  Worker worker;
  EXPECT_TRUE(worker.Start([&] { EXPECT_FALSE(worker.Sleep(absl::InfiniteDuration())); }).ok());
  worker.Wake();
  EXPECT_FALSE(worker.stop_requested());
  EXPECT_TRUE(worker.RequestStop());
  EXPECT_FALSE(worker.RequestStop());
  EXPECT_TRUE(worker.stop_requested());
  EXPECT_FALSE(worker.Wait());
}

TEST(WorkerTest, EveryCallerOfStopWaitsForTheBody) {
  std::atomic<bool> has_ended{false};
  Worker worker;
  EXPECT_TRUE(worker
                  .Start([&] {
                    worker.Wait();
                    Worker().Sleep(kShortWait);
                    has_ended = true;
                  })
                  .ok());
  const auto stop = [&] {
    worker.Stop();
    EXPECT_TRUE(has_ended);
  };
  const std::jthread second(stop);
  const std::jthread third(stop);
  stop();
}

TEST(WorkerTest, TheBodyMayStopItsOwnWorker) {
  std::promise<bool> goes_on;
  std::future<bool> answer = goes_on.get_future();
  Worker worker;
  EXPECT_TRUE(worker
                  .Start([&] {
                    worker.Stop();
                    goes_on.set_value(worker.Wait());
                  })
                  .ok());
  EXPECT_FALSE(answer.get());
}

TEST(WorkerTest, TheDestructorLetsTheBodyFinish) {
  bool has_finished = false;
  {
    Worker worker;
    EXPECT_TRUE(worker.Start([&] { has_finished = !worker.Wait(); }).ok());
  }
  EXPECT_TRUE(has_finished);
}

TEST(WorkerTest, MayBeStartedAndWokenUnderALeafMutex) {
  Mutex mutex(MutexRank::kLeaf);
  Worker worker;
  const MutexLock lock(&mutex);
  EXPECT_TRUE(worker.Start([&] { worker.Wait(); }).ok());
  worker.Wake();
  EXPECT_TRUE(worker.RequestStop());
}

}  // namespace
}  // namespace repotxn::storage
