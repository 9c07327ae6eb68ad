// Tells a node's threads, and the callers that wait for an owner, that the owner may have changed,
// that the node has to restart, or that it stops.
//
// Only a wait that is under way ends early. Every waiter polls, so one that was busy sees the
// change in its next round. The threads also notify each other, and would cut their own pauses
// short if a notification were kept.
//
// Thread-safe.
#ifndef REPOTXN_CLUSTER_NODE_NODE_SIGNAL_H_
#define REPOTXN_CLUSTER_NODE_NODE_SIGNAL_H_

#include <atomic>
#include <utility>
#include <vector>

#include "absl/base/thread_annotations.h"
#include "absl/time/time.h"
#include "storage/base/sync.h"
#include "storage/base/worker.h"

namespace repotxn::cluster {

class NodeSignal {
 public:
  // From now on Notify() and Stop() reach `workers`, which must live until Stop() has returned.
  void Attach(std::vector<storage::Worker*> workers) {
    const storage::MutexLock lock(&mutex_);
    workers_ = std::move(workers);
  }

  void Notify() {
    const storage::MutexLock lock(&mutex_);
    changed_.SignalAll();
    for (storage::Worker* const worker : workers_) worker->Wake();
  }

  // Asks the workers to stop, and does not wait for them. Returns false if it was called before.
  bool Stop() {
    const storage::MutexLock lock(&mutex_);
    changed_.SignalAll();
    for (storage::Worker* const worker : std::exchange(workers_, {})) worker->RequestStop();
    return !std::exchange(is_stopped_, true);
  }

  // Waits for Notify() or Stop(), also after a stop. It may return early without a reason.
  void Wait(absl::Duration timeout) {
    const storage::MutexLock lock(&mutex_);
    changed_.WaitFor(&mutex_, timeout);
  }

  // Like Wait(), but returns false at once after a stop.
  bool WaitUnlessStopped(absl::Duration timeout) {
    const storage::MutexLock lock(&mutex_);
    if (is_stopped_) return false;
    changed_.WaitFor(&mutex_, timeout);
    return true;
  }

  // The node is to restart with a copy that an operator has asked for.
  void BeginAgain() {
    begins_again_ = true;
    Notify();
  }
  bool begins_again() const { return begins_again_; }

 private:
  storage::Mutex mutex_{storage::MutexRank::kLeaf};
  storage::CondVar changed_;
  std::vector<storage::Worker*> workers_ ABSL_GUARDED_BY(mutex_);
  bool is_stopped_ ABSL_GUARDED_BY(mutex_) = false;
  std::atomic<bool> begins_again_{false};
};

}  // namespace repotxn::cluster

#endif  // REPOTXN_CLUSTER_NODE_NODE_SIGNAL_H_
