// The threads behind Transaction::CommitAsync().
//
// An asynchronous commit is a detached commit (txn/commit/committer.h) with a callback. Two writer
// threads lead the log's groups in turn, so that one group is written while the one before is
// published. A third thread runs the callbacks. No commit depends on that thread, so a callback may
// wait for other commits.
//
// The threads start with the first asynchronous commit. Thread-safe. Mutexes: rank kLeaf.
#ifndef REPOTXN_TXN_COMMIT_ASYNC_COMMITS_H_
#define REPOTXN_TXN_COMMIT_ASYNC_COMMITS_H_

#include <atomic>
#include <cstdint>
#include <functional>
#include <memory>
#include <thread>
#include <vector>

#include "absl/base/thread_annotations.h"
#include "storage/base/sync.h"
#include "storage/wait_limit.h"
#include "txn/commit/committer.h"
#include "txn/outcome.h"

namespace repotxn::txn {

class AsyncCommits {
 public:
  using Callback = std::function<void(const CommitResult&)>;
  struct Options {
    // If false, the owner calls Committer::AdvanceDetached() and RunCallbacks().
    bool has_threads = true;
    // Enter() waits while this many callbacks are due.
    int due_max = 4096;
  };

  // `committer` must outlive it.
  AsyncCommits(Committer* committer, const Options& options)
      : committer_(committer), options_(options) {}
  // No commit may be outstanding.
  ~AsyncCommits();
  AsyncCommits(const AsyncCommits&) = delete;
  AsyncCommits& operator=(const AsyncCommits&) = delete;

  // Starts the threads that are not running yet. After an error, no commit may be announced.
  absl::Status StartThreads() ABSL_LOCKS_EXCLUDED(mutex_);
  // Announces a commit, and waits within `limit` if the callbacks have fallen behind. Exactly one
  // Submit() or Complete() follows.
  void Enter(const storage::WaitLimit& limit) ABSL_LOCKS_EXCLUDED(mutex_);
  // Takes over a commit that has its LSN.
  void Submit(std::unique_ptr<PendingCommit> commit, Callback done);
  // Queues the callback of a commit whose result is known.
  void Complete(Callback done, const CommitResult& result) ABSL_LOCKS_EXCLUDED(mutex_);

  // Runs the callbacks that are due. Does nothing if there are threads or another call is running.
  void RunCallbacks() ABSL_LOCKS_EXCLUDED(mutex_);
  // Waits until the callback of every announced commit has returned. Call it after
  // Committer::Drain(). Inside a callback it returns at once.
  void Drain() ABSL_LOCKS_EXCLUDED(mutex_);
  // Says that nobody will call RunCallbacks() or Drain() again, so no commit may be announced.
  void Abandon() { is_abandoned_.store(true); }
  bool is_abandoned() const { return is_abandoned_.load(); }
  // Runs a callback, which may be empty, on this thread. It has no caller that could handle an
  // exception, so that is logged.
  static void Call(const Callback& done, const CommitResult& result);

 private:
  struct Completion {
    Callback done;
    CommitResult result;
    std::unique_ptr<PendingCommit> commit;
  };

  void Enqueue(Completion&& completion);
  bool IsInCallback() const { return runner_.load() == std::this_thread::get_id(); }
  void WriterLoop() ABSL_LOCKS_EXCLUDED(writer_mutex_);
  void CallbackLoop() ABSL_LOCKS_EXCLUDED(mutex_);
  // Runs the callbacks that are due now, with the mutex released.
  void RunBatch() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);

  Committer* const committer_;
  const Options options_;
  std::atomic<bool> is_started_{false};
  std::atomic<bool> must_stop_{false};
  std::atomic<bool> is_abandoned_{false};
  std::vector<std::thread> threads_;

  storage::Mutex writer_mutex_{storage::MutexRank::kLeaf};
  storage::CondVar entry_queued_;
  std::atomic<int> idle_writers_{0};

  storage::Mutex mutex_{storage::MutexRank::kLeaf};
  storage::CondVar callback_due_;
  storage::CondVar changed_;  // for Enter() and Drain()
  std::vector<Completion> due_ ABSL_GUARDED_BY(mutex_);
  std::vector<Completion> batch_;  // belongs to the thread in `runner_`
  std::atomic<std::thread::id> runner_{std::thread::id()};
  std::atomic<int64_t> due_count_{0};    // in `due_` and `batch_`
  std::atomic<int64_t> outstanding_{0};  // from Enter() until the callback has returned
};

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_COMMIT_ASYNC_COMMITS_H_
