// A thread that runs a function periodically and on request, and logs its errors. Thread-safe.
#ifndef REPOTXN_TXN_ENGINE_BACKGROUND_WORKER_H_
#define REPOTXN_TXN_ENGINE_BACKGROUND_WORKER_H_

#include <functional>

#include "absl/status/status.h"
#include "storage/base/sync.h"
#include "storage/base/worker.h"
#include "storage/clock.h"

namespace repotxn::txn {

class BackgroundWorker {
 public:
  // `clock` must outlive it.
  BackgroundWorker(storage::Clock* clock, absl::Duration interval)
      : clock_(clock), interval_(interval) {}

  // Starts the thread. Stop() must follow before anything that `round` uses is destroyed.
  void Start(std::function<absl::Status()> round);
  // Waits for the current round to end.
  void Stop() { worker_.Stop(); }
  // Requests a round now. May be called before Start().
  void Wake() { worker_.Wake(); }

  // The error of the last round, if it concerns all repositories.
  absl::Status failure() const;
  void set_failure(absl::Status failure);

 private:
  void Loop(const std::function<absl::Status()>& round);

  storage::Clock* const clock_;
  const absl::Duration interval_;
  mutable storage::Mutex mutex_{storage::MutexRank::kLeaf};
  absl::Status failure_ ABSL_GUARDED_BY(mutex_);
  storage::Worker worker_;
};

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_ENGINE_BACKGROUND_WORKER_H_
