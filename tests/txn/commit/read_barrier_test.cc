#include "txn/commit/read_barrier.h"

#include <atomic>
#include <thread>
#include <vector>

#include "gtest/gtest.h"
#include "tests/runner/labels.h"
#include "tests/support/notification.h"
#include "tests/support/status_matchers.h"

REPOTXN_LABEL("*", kThreads);

namespace repotxn::txn {
namespace {

using repotxn::testing::IsOk;
using repotxn::testing::Notification;
using repotxn::testing::StatusIs;

TEST(ReadBarrierTest, TellsWhatTheLogAnswers) {
  absl::Status answer;
  ReadBarrier barrier([&] { return answer; });
  EXPECT_THAT(barrier.Pass(), IsOk());
  answer = absl::UnavailableError("another node owns it");
  EXPECT_THAT(barrier.Pass(), StatusIs(absl::StatusCode::kUnavailable));
}

// A question that is under way may have been answered before the reader came: it does not count for him.
TEST(ReadBarrierTest, SharesTheNextQuestionAmongAllWhoComeDuringOne) {
  constexpr int kReaders = 8;
  std::atomic<int> questions{0};
  Notification first_is_asked, may_answer;
  ReadBarrier barrier([&]() -> absl::Status {
    if (++questions > 1) return absl::OkStatus();
    first_is_asked.Notify();
    may_answer.WaitForNotification();
    return absl::UnavailableError("an old answer");
  });
  std::thread first([&] { EXPECT_THAT(barrier.Pass(), StatusIs(absl::StatusCode::kUnavailable)); });
  first_is_asked.WaitForNotification();
  std::vector<std::thread> readers;
  for (int i = 0; i < kReaders; ++i) {
    readers.emplace_back([&] { EXPECT_THAT(barrier.Pass(), IsOk()); });
  }
  while (barrier.waiting() < kReaders) std::this_thread::yield();
  may_answer.Notify();
  first.join();
  for (std::thread& reader : readers) reader.join();

  EXPECT_EQ(questions.load(), 2);
}

}  // namespace
}  // namespace repotxn::txn
