#include "bench/support/async_load.h"

#include <algorithm>
#include <condition_variable>
#include <mutex>
#include <utility>
#include <vector>

#include "absl/time/clock.h"

namespace repotxn::bench {
namespace {

class AsyncLoad {
 public:
  AsyncLoad(int lanes, const AsyncWork* work)
      : work_(*work), done_(static_cast<size_t>(lanes)), running_(lanes) {}

  LoadResult Run(absl::Duration duration) {
    const absl::Time start = absl::Now();
    deadline_ = start + duration;
    for (size_t lane = 0; lane < done_.size(); ++lane) Start(lane);
    std::unique_lock lock(mutex_);
    ended_.wait(lock, [this] { return running_ == 0; });
    LoadResult result{.done = 0, .elapsed = absl::Now() - start, .status = status_};
    for (const int64_t number : done_) result.done += number;
    result.fewest = *std::min_element(done_.begin(), done_.end());
    result.most = *std::max_element(done_.begin(), done_.end());
    return result;
  }

 private:
  void Start(size_t lane) {
    work_(static_cast<int>(lane), done_[lane], [this, lane](const absl::Status& status) {
      ++done_[lane];
      if (status.ok() && absl::Now() < deadline_) return Start(lane);
      const std::lock_guard lock(mutex_);
      status_.Update(status);
      if (--running_ == 0) ended_.notify_one();
    });
  }

  const AsyncWork& work_;
  absl::Time deadline_;
  std::vector<int64_t> done_;  // by lane
  std::mutex mutex_;
  std::condition_variable ended_;
  int running_;
  absl::Status status_;
};

}  // namespace

LoadResult RunAsyncLoad(int lanes, absl::Duration duration, const AsyncWork& work) {
  return AsyncLoad(lanes, &work).Run(duration);
}

void UpdateRefAsync(txn::Store& store, const RepositoryId& id, const refs::RefUpdate& update,
                    Done done) {
  const auto txn = store.Begin({});
  const absl::Status staged = txn.ok() ? (*txn)->UpdateRef(id, update) : txn.status();
  if (!staged.ok()) return done(staged);
  (*txn)->CommitAsync(
      [done = std::move(done)](const txn::CommitResult& result) { done(result.status); });
}

}  // namespace repotxn::bench
