#include "server/daemon/http/elastic_pool.h"

#include "gtest/gtest.h"
#include "tests/support/notification.h"

namespace repotxn::daemon {
namespace {

// Goal: a task is refused only when the machine has no thread. A thread that has just done its work counts as busy for a
// moment, and who comes then must not be turned away.
TEST(ElasticPoolTest, ATaskBeyondTheBoundWaitsForAThread) {
  testing::Notification begun, may_end, done;
  ElasticPool pool(1);
  ASSERT_TRUE(pool.TryRun([&] {
    begun.Notify();
    may_end.WaitForNotification();
  }));
  begun.WaitForNotification();
  EXPECT_TRUE(pool.TryRun([&] { done.Notify(); }));
  may_end.Notify();
  done.WaitForNotification();
  pool.Shutdown();
  EXPECT_FALSE(pool.TryRun([] {}));
}

}  // namespace
}  // namespace repotxn::daemon
