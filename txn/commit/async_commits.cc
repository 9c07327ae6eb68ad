#include "txn/commit/async_commits.h"

#include <utility>

#include "storage/base/check.h"
#include "storage/base/guarded_call.h"
#include "storage/base/thread.h"
#include "storage/log.h"
#include "storage/status_macros.h"

namespace repotxn::txn {

AsyncCommits::~AsyncCommits() {
  REPOTXN_DCHECK(outstanding_.load() == 0);
  if (threads_.empty()) return;
  must_stop_.store(true);
  {
    const storage::MutexLock lock(&writer_mutex_);
    entry_queued_.SignalAll();
  }
  {
    const storage::MutexLock lock(&mutex_);
    callback_due_.SignalAll();
  }
  for (std::thread& thread : threads_) thread.join();
}

absl::Status AsyncCommits::StartThreads() {
  constexpr size_t kWriters = 2;
  if (!options_.has_threads || is_started_.load()) return absl::OkStatus();
  const storage::MutexLock lock(&mutex_);
  while (threads_.size() <= kWriters) {
    const auto loop =
        threads_.size() < kWriters ? &AsyncCommits::WriterLoop : &AsyncCommits::CallbackLoop;
    REPOTXN_RETURN_IF_ERROR(storage::AddThread(&threads_, [this, loop] { (this->*loop)(); }));
  }
  is_started_.store(true);
  return absl::OkStatus();
}

void AsyncCommits::Enter(const storage::WaitLimit& limit) {
  REPOTXN_DCHECK(!is_abandoned());
  outstanding_.fetch_add(1);
  if (!options_.has_threads) return committer_->NoteUnattendedCommits();
  // A caller that can refuse the commit has started them already.
  if (const absl::Status started = StartThreads(); !started.ok())
    storage::LogError(started.message());
  if (due_count_.load() < options_.due_max || IsInCallback()) return;
  const storage::CancellationWaker waker(limit, &mutex_, &changed_);
  const storage::MutexLock lock(&mutex_);
  while (due_count_.load() >= options_.due_max && limit.Check().ok())
    storage::WaitWithin(limit, &changed_, &mutex_);
}

void AsyncCommits::Submit(std::unique_ptr<PendingCommit> commit, Callback done) {
  commit->report = std::move(done);
  commit->hand_back = [this](std::unique_ptr<PendingCommit> ended, const CommitResult& result) {
    Callback report = std::move(ended->report);
    Enqueue({std::move(report), result, std::move(ended)});
  };
  committer_->Detach(std::move(commit));
  // A writer counts itself idle before it looks for entries, so one of the two sees the other.
  if (idle_writers_.load() == 0) return;
  const storage::MutexLock lock(&writer_mutex_);
  entry_queued_.Signal();
}

void AsyncCommits::Complete(Callback done, const CommitResult& result) {
  Enqueue({std::move(done), result, nullptr});
}

void AsyncCommits::Enqueue(Completion&& completion) {
  const storage::MutexLock lock(&mutex_);
  due_.push_back(std::move(completion));
  due_count_.fetch_add(1);
  if (due_.size() == 1) (options_.has_threads ? callback_due_ : changed_).SignalAll();
}

void AsyncCommits::WriterLoop() {
  while (!must_stop_.load()) {
    if (committer_->has_queued_detached()) {
      committer_->WriteNextGroup();
      continue;
    }
    const storage::MutexLock lock(&writer_mutex_);
    idle_writers_.fetch_add(1);
    while (!must_stop_.load() && !committer_->has_queued_detached())
      entry_queued_.Wait(&writer_mutex_);
    idle_writers_.fetch_sub(1);
  }
}

void AsyncCommits::CallbackLoop() {
  const storage::MutexLock lock(&mutex_);
  while (!must_stop_.load()) {
    if (due_.empty()) {
      callback_due_.Wait(&mutex_);
    } else {
      RunBatch();
    }
  }
}

void AsyncCommits::Call(const Callback& done, const CommitResult& result) {
  if (!done) return;
  const absl::Status called = storage::GuardedCall("the callback of CommitAsync()", [&] {
    done(result);
    return absl::OkStatus();
  });
  if (!called.ok()) storage::LogError(called.message());
}

void AsyncCommits::RunBatch() {
  runner_.store(std::this_thread::get_id());
  batch_.swap(due_);
  mutex_.Unlock();
  const auto count = static_cast<int64_t>(batch_.size());
  for (Completion& completion : batch_) {
    // A callback often begins the next transaction, which then finds this memory in the thread's
    // cache. Freeing it on a writer would contend for the allocator's lock.
    completion.commit.reset();
    // What the callback captured is destroyed before the next one runs.
    Call(std::exchange(completion.done, nullptr), completion.result);
  }
  batch_.clear();
  mutex_.Lock();
  runner_.store(std::thread::id());
  due_count_.fetch_sub(count);
  outstanding_.fetch_sub(count);
  changed_.SignalAll();
}

void AsyncCommits::RunCallbacks() {
  if (options_.has_threads || due_count_.load() == 0) return;
  const storage::MutexLock lock(&mutex_);
  if (runner_.load() == std::thread::id()) RunBatch();
}

void AsyncCommits::Drain() {
  if (outstanding_.load() == 0 || IsInCallback()) return;
  const storage::MutexLock lock(&mutex_);
  while (outstanding_.load() > 0) {
    if (!options_.has_threads && !due_.empty() && runner_.load() == std::thread::id()) {
      RunBatch();
    } else {
      changed_.Wait(&mutex_);
    }
  }
}

}  // namespace repotxn::txn
