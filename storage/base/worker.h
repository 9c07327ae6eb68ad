// A background thread with the means to wake it, pause it and stop it.
//
//   return worker_.Start([this] {
//     while (worker_.Wait(kPeriod)) RunRound();
//   });
//
// A wake-up is remembered until Wait() consumes it. So whoever changes the owner's state and then
// calls Wake() is never missed, and the thread need not hold the owner's mutex while it waits. All
// timeouts run on the monotonic clock.
//
// Thread-safe. Its mutex is innermost, so the calls that do not block may be made under any other
// mutex. Declare a worker after the members that its thread uses: the destructor joins the thread,
// and must therefore run on another one.
#ifndef REPOTXN_STORAGE_BASE_WORKER_H_
#define REPOTXN_STORAGE_BASE_WORKER_H_

#include <functional>
#include <mutex>
#include <thread>
#include <utility>

#include "absl/base/thread_annotations.h"
#include "absl/status/status.h"
#include "absl/time/time.h"
#include "storage/base/sync.h"

namespace repotxn::storage {

class Worker {
 public:
  Worker() = default;
  Worker(const Worker&) = delete;
  Worker& operator=(const Worker&) = delete;
  ~Worker();

  // Runs `body` on a new thread. Does nothing if the worker was started or asked to stop before.
  // After an error of StartThread() it may be called again.
  absl::Status Start(std::function<void()> body) ABSL_LOCKS_EXCLUDED(mutex_);
  // The same for a thread without which the opening must fail (StartupThreads).
  void StartAtOpening(std::function<void()> body) ABSL_LOCKS_EXCLUDED(mutex_);
  // The same for one that the owner can do without. A failure shows only in the store's health.
  bool StartIfPossible(std::function<void()> body) { return Start(std::move(body)).ok(); }

  // Ends the current Wait(), or else the next one. Several calls count as one. It may be called
  // before Start().
  void Wake() ABSL_LOCKS_EXCLUDED(mutex_);
  // Forgets a wake-up that no Wait() has consumed yet.
  void DiscardWake() ABSL_LOCKS_EXCLUDED(mutex_);

  // Blocks until a wake-up, which it consumes, a request to stop, or the end of `timeout`. Returns
  // false if the worker is to stop.
  bool Wait(absl::Duration timeout = absl::InfiniteDuration()) ABSL_LOCKS_EXCLUDED(mutex_);
  // Like Wait(), but leaves wake-ups for the next Wait().
  bool Sleep(absl::Duration time) ABSL_LOCKS_EXCLUDED(mutex_);

  // Ends all waits, now and later, and does not block. Returns true for the first request only.
  bool RequestStop() ABSL_LOCKS_EXCLUDED(mutex_);
  bool stop_requested() const ABSL_LOCKS_EXCLUDED(mutex_);
  // Requests a stop and waits until the body has returned, however many threads call it and however
  // often. On the worker's own thread it only makes the request.
  void Stop() ABSL_LOCKS_EXCLUDED(mutex_);

 private:
  bool Block(absl::Duration timeout, bool takes_wake) ABSL_LOCKS_EXCLUDED(mutex_);

  mutable Mutex mutex_{MutexRank::kInnermost};
  CondVar changed_;
  bool is_woken_ ABSL_GUARDED_BY(mutex_) = false;
  bool stop_requested_ ABSL_GUARDED_BY(mutex_) = false;
  std::thread::id thread_id_ ABSL_GUARDED_BY(mutex_);  // Unlike thread_, it outlasts the join.
  // Set under the mutex before a stop is requested, and joined after that without the mutex.
  std::thread thread_;
  std::once_flag joined_;
};

}  // namespace repotxn::storage

#endif  // REPOTXN_STORAGE_BASE_WORKER_H_
