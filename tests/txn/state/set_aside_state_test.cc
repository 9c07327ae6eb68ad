#include "txn/state/set_aside_state.h"

#include <gtest/gtest.h>

namespace repotxn::txn {
namespace {

TEST(SetAsideStateTest, TheWaitDoublesUpToAMinuteAndStartsAgainAfterABatch) {
  SetAsideState state(nullptr);
  const auto expect_wait = [&](absl::Duration wait) {
    state.NoteFailure(absl::InternalError("disk"), absl::Hours(1));
    EXPECT_FALSE(state.IsWorthATry(absl::Hours(1) + wait - absl::Nanoseconds(1)));
    EXPECT_TRUE(state.IsWorthATry(absl::Hours(1) + wait));
  };
  for (auto wait = absl::Milliseconds(200); wait < absl::Minutes(1); wait *= 2) expect_wait(wait);
  expect_wait(absl::Minutes(1));
  expect_wait(absl::Minutes(1));
  state.NoteBatchWritten();
  expect_wait(absl::Milliseconds(200));
}

TEST(SetAsideStateTest, IsCountedOnceUntilItIsMendedOrDestroyed) {
  const auto count = std::make_shared<std::atomic<int64_t>>(0);
  {
    SetAsideState state(count);
    EXPECT_TRUE(state.NoteFailure(absl::InternalError("disk"), absl::ZeroDuration()));
    EXPECT_FALSE(state.NoteFailure(absl::InternalError("disk"), absl::ZeroDuration()));
    state.SetOwesDirectoryWork(false, /*needs_batch=*/true);
    EXPECT_EQ(count->load(), 1);
    EXPECT_TRUE(state.IsWorthATry(absl::ZeroDuration()));
    state.SetOwesDirectoryWork(false, /*needs_batch=*/false);
    EXPECT_EQ(count->load(), 0);
    EXPECT_TRUE(state.NoteFailure(absl::InternalError("disk"), absl::ZeroDuration()));
  }
  EXPECT_EQ(count->load(), 0);
}

}  // namespace
}  // namespace repotxn::txn
