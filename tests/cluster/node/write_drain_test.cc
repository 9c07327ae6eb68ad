#include "cluster/node/write_drain.h"

#include <atomic>
#include <future>
#include <optional>
#include <string>
#include <utility>

#include "absl/time/clock.h"
#include "gtest/gtest.h"
#include "tests/runner/labels.h"
#include "tests/support/status_matchers.h"

REPOTXN_LABEL("*", kThreads);

namespace repotxn::cluster {
namespace {

// With a threshold of zero every write is slow.
TEST(WriteDrainTest, LetsOtherWritesPassWhileItWaitsForASlowOne) {
  WriteDrain drain(absl::ZeroDuration());
  std::optional<uint64_t> slow = drain.Enter("r");
  int passed = 0;
  const auto keep_waiting = [&] {
    drain.Leave(drain.Enter("r"));
    if (++passed == 3) drain.Leave(*std::exchange(slow, std::nullopt));
    return absl::OkStatus();
  };
  EXPECT_OK(drain.Run(keep_waiting, [&] {
    EXPECT_FALSE(slow);
    return true;
  }));
  EXPECT_FALSE(drain.is_running());
}

TEST(WriteDrainTest, OverlappingSlowWritesDoNotStarveIt) {
  for (const bool keys_differ : {false, true}) {
    WriteDrain drain(absl::ZeroDuration());
    std::atomic<bool> is_done = false;
    const uint64_t first = drain.Enter("0");
    // Each write ends only after the next one has asked to start.
    [[maybe_unused]] auto writes = std::async(std::launch::async, [&] {
      uint64_t running = first;
      for (int i = 1; !is_done; ++i) {
        auto next = std::async(std::launch::async,
                               [&] { return drain.Enter(std::to_string(keys_differ ? i : 0)); });
        absl::SleepFor(absl::Milliseconds(20));
        drain.Leave(running);
        running = next.get();
      }
      drain.Leave(running);
    });
    EXPECT_OK(drain.Run([] { return absl::OkStatus(); }, [] { return true; }));
    is_done = true;
  }
}

TEST(WriteDrainTest, TheCallerOrAStopEndsTheWait) {
  WriteDrain drain(absl::ZeroDuration());
  const uint64_t slow = drain.Enter("r");
  const auto attempt = [] { return true; };
  EXPECT_TRUE(absl::IsCancelled(drain.Run([] { return absl::CancelledError("gone"); }, attempt)));

  auto waiting = std::async(std::launch::async,
                            [&] { return drain.Run([] { return absl::OkStatus(); }, attempt); });
  while (!drain.is_running()) absl::SleepFor(absl::Milliseconds(1));
  drain.Interrupt();
  EXPECT_TRUE(absl::IsUnavailable(waiting.get()));
  drain.Leave(slow);
  EXPECT_OK(drain.Run([] { return absl::OkStatus(); }, attempt));
}

}  // namespace
}  // namespace repotxn::cluster
