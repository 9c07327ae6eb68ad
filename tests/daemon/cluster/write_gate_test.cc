#include "cluster/node/write_gate.h"

#include <atomic>
#include <thread>

#include "gtest/gtest.h"
#include "tests/runner/labels.h"

REPOTXN_LABEL("*", kThreads);

namespace repotxn::cluster {
namespace {

constexpr absl::Duration kPatienceOfHours = absl::Hours(1);

TEST(WriteGateTest, HoldsWritesBackOnlyWhileItIsClosed) {
  WriteGate gate;
  gate.Enter();
  gate.Leave();
  ASSERT_TRUE(gate.Close(absl::ZeroDuration()));
  std::atomic<bool> comes = false, is_open = false;
  std::thread write([&] {
    comes = true;
    gate.Enter();
    EXPECT_TRUE(is_open);
  });
  // Long enough for it to be in, if nothing held it back.
  while (!comes) std::this_thread::yield();
  for (int i = 0; i < 1000; ++i) std::this_thread::yield();
  is_open = true;
  gate.Open();
  write.join();
  gate.Leave();
}

TEST(WriteGateTest, ALongWriteKeepsItOpenForOthers) {
  WriteGate gate;
  gate.Enter();
  EXPECT_FALSE(gate.Close(absl::ZeroDuration()));
  bool is_closed = false;
  std::thread closer([&] { is_closed = gate.Close(kPatienceOfHours); });
  // However often it is tried to close it meanwhile, each of them gets in.
  for (int i = 0; i < 1000; ++i) {
    gate.Enter();
    gate.Leave();
  }
  gate.Leave();
  closer.join();
  EXPECT_TRUE(is_closed);
}

TEST(WriteGateTest, StaysClosedLongEnoughForTheObservedWritesToDrain) {
  EXPECT_EQ(WriteGate::ClosedWait(absl::Milliseconds(5), absl::Seconds(9)), WriteGate::kClosedWait);
  EXPECT_EQ(WriteGate::ClosedWait(absl::Seconds(1), absl::Seconds(9)), absl::Seconds(2));
  EXPECT_EQ(WriteGate::ClosedWait(absl::Hours(1), absl::Seconds(9)), WriteGate::kClosedWaitMax);
  EXPECT_EQ(WriteGate::ClosedWait(absl::Hours(1), absl::Seconds(1)), absl::Seconds(1));
}

TEST(WriteGateTest, OnlyOneAtATimeClosesIt) {
  WriteGate gate;
  ASSERT_TRUE(gate.Close(absl::ZeroDuration()));
  EXPECT_FALSE(gate.Close(kPatienceOfHours));
  gate.Open();
  EXPECT_TRUE(gate.Close(absl::ZeroDuration()));
}

}  // namespace
}  // namespace repotxn::cluster
