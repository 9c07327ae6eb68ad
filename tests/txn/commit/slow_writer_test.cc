// A transaction that takes three seconds commits, however a faster writer gets in its way.
#include <atomic>
#include <functional>
#include <thread>

#include "tests/runner/labels.h"
#include "tests/txn/world.h"

REPOTXN_LABEL("*", kThreads);

namespace repotxn::testing {
namespace {

using txn::Transaction;

class SlowWriterTest : public ::testing::Test {
 protected:
  using Body = std::function<absl::Status(Transaction&)>;

  // A writer that stands in line reads the clock to see whether its patience is over.
  class WatchedClock final : public storage::Clock {
   public:
    absl::Time Now() override { return time.Now(); }
    absl::Duration Monotonic() override {
      ++reads;
      return time.Monotonic();
    }
    ScriptedClock time;
    std::atomic<int> reads = 0;
  };

  void SetUp() override {
    txn::StoreOptions options = World::Options();
    options.intent_queue = true;
    ASSERT_OK(world_.OpenIn({&world_.fs(), &clock_, &world_.random()}, options));
  }
  absl::Status WithRun(const Body& body) { return world_.store().Run({}, body).status; }
  absl::Status WithBegin(const Body& body) {
    const auto transaction = world_.Begin();
    REPOTXN_RETURN_IF_ERROR(body(*transaction));
    return transaction->Commit().status;
  }
  static Body Put(const std::string& key) {
    return [key](Transaction& txn) { return txn.PutKey({}, key, "fast"); };
  }
  static absl::Status Get(Transaction& txn) { return txn.GetKey({}, "key").status(); }

  // In each attempt the slow body calls `read`, and takes three seconds during which `fast` gets as
  // far as it can. Returns the attempts that it needed.
  int Race(const Body& read, const std::function<absl::Status(int attempt)>& fast,
           const Body& finish = Put("result")) {
    std::vector<std::thread> threads;
    std::atomic<int> finished = 0;
    const auto is_finished = [&] { return finished == std::ssize(threads); };
    const auto result = world_.store().Run({}, [&](Transaction& txn) -> absl::Status {
      REPOTXN_RETURN_IF_ERROR(read(txn));
      const int64_t in_line = world_.store().Metrics().writers_in_line;
      threads.emplace_back([&, attempt = static_cast<int>(threads.size())] {
        EXPECT_OK(fast(attempt));
        ++finished;
      });
      while (!is_finished() && world_.store().Metrics().writers_in_line == in_line) {
        std::this_thread::yield();
      }
      clock_.time.Advance(absl::Seconds(3));
      // Either it has looked at the clock again and still waits, or it goes on to commit.
      const int reads = clock_.reads;
      while (!is_finished() && clock_.reads < reads + 2) std::this_thread::yield();
      while (!is_finished() && world_.store().Metrics().writers_in_line == in_line) {
        std::this_thread::yield();
      }
      return finish(txn);
    });
    for (std::thread& thread : threads) thread.join();
    EXPECT_OK(result.status);
    EXPECT_EQ(world_.store().Metrics().writers_in_line, 0);
    return result.attempts;
  }

  WatchedClock clock_;
  World world_;
};

TEST_F(SlowWriterTest, KeepsItsTurnForLongerThanTheUsualPatience) {
  EXPECT_EQ(Race(Get, [&](int) { return WithRun(Put("key")); }), 2);
}

TEST_F(SlowWriterTest, IsNotOvertakenByAWriterWithoutRetries) {
  EXPECT_EQ(Race(Get, [&](int) { return WithBegin(Put("key")); }), 2);
}

TEST_F(SlowWriterTest, ProtectsARangeOfKeys) {
  const auto scan = [](Transaction& txn) { return txn.ScanKeys({}, "a", "b", 100).status(); };
  EXPECT_EQ(Race(scan, [&](int attempt) { return WithRun(Put(absl::StrCat("a", attempt))); }), 2);
}

TEST_F(SlowWriterTest, ProtectsAListOfRepositories) {
  const auto list = [](Transaction& txn) { return txn.ListGroup("").status(); };
  const auto create = [&](int attempt) {
    return WithRun([attempt](Transaction& txn) {
      return txn.CreateRepository(Path(absl::StrCat("r", attempt)), {}).status();
    });
  };
  EXPECT_EQ(Race(list, create), 2);
}

TEST_F(SlowWriterTest, ProtectsAllThatItUsesAfterASecondLoss) {
  const auto get_all = [](Transaction& txn) -> absl::Status {
    for (int key = 0; key < 10; ++key) {
      REPOTXN_RETURN_IF_ERROR(txn.GetKey({}, absl::StrCat(key)).status());
    }
    return absl::OkStatus();
  };
  EXPECT_EQ(Race(get_all, [&](int attempt) { return WithRun(Put(absl::StrCat(attempt))); }), 3);
}

TEST_F(SlowWriterTest, GetsATurnAfterALossInItsBody) {
  const auto extend = [](Transaction& txn) { return txn.Extend(); };
  EXPECT_EQ(Race(
                Get, [&](int) { return WithRun(Put("key")); }, extend),
            2);
}

// The commit has its LSN but is not written, because the store has no background threads.
TEST_F(SlowWriterTest, BeginsItsTurnBehindTheCommitsThatAreUnderWay) {
  int attempts = 0;
  const auto result = world_.store().Run({}, [&](Transaction& txn) -> absl::Status {
    REPOTXN_RETURN_IF_ERROR(Get(txn));
    clock_.time.Advance(absl::Seconds(3));
    if (++attempts > 1) return Put("result")(txn);
    REPOTXN_RETURN_IF_ERROR(WithBegin(Put("key")));
    absl::Status lost = txn.Extend();
    const auto fast = world_.Begin();
    REPOTXN_RETURN_IF_ERROR(Put("key")(*fast));
    fast->CommitAsync(nullptr);
    return lost;
  });
  EXPECT_OK(result.status);
  EXPECT_EQ(result.attempts, 2);
}

}  // namespace
}  // namespace repotxn::testing
