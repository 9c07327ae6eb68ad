// The threads of background housekeeping, and the repositories that wait for them, in the order in
// which they came. Two workers never tend one repository.
//
// Two relief workers merge the packs that pile up while the others are busy. One of them takes only
// small packs, so it is never away for long.
//
// Thread-safe. Its mutex is a leaf, and is not held during a callback.
#ifndef REPOTXN_SERVICES_HOUSEKEEPING_HOUSEKEEPING_WORKERS_H_
#define REPOTXN_SERVICES_HOUSEKEEPING_HOUSEKEEPING_WORKERS_H_

#include <deque>
#include <functional>
#include <thread>
#include <utility>
#include <vector>

#include "absl/base/thread_annotations.h"
#include "absl/container/flat_hash_map.h"
#include "absl/container/flat_hash_set.h"
#include "storage/base/sync.h"
#include "txn/commit/pack_jobs.h"
#include "txn/state/store_root.h"

namespace repotxn::txn {

class HousekeepingWorkers {
 public:
  struct Callbacks {
    std::function<std::vector<RepositoryId>()> list_round;
    std::function<void(const RepositoryId&)> tend;
    std::function<void(const RepositoryId&, PackJob::Scope)> relieve;
  };

  // `root` must outlive it.
  HousekeepingWorkers(StoreRoot* root, Callbacks callbacks)
      : root_(root), callbacks_(std::move(callbacks)) {}

  // Starts the threads that the store's options ask for.
  void Start() ABSL_LOCKS_EXCLUDED(mutex_);
  // Begins nothing more, calls off the running callbacks through `source`, and waits for them.
  void Stop(storage::CancellationSource& source) ABSL_LOCKS_EXCLUDED(mutex_);
  void Pause(bool is_paused) ABSL_LOCKS_EXCLUDED(mutex_);
  bool is_paused() const ABSL_LOCKS_EXCLUDED(mutex_);
  bool is_paused_or_stopped() const ABSL_LOCKS_EXCLUDED(mutex_);

  // One that `has_pile` also goes to a relief worker.
  void Add(const RepositoryId& id, bool has_pile) ABSL_LOCKS_EXCLUDED(mutex_);
  // Adds it at this monotonic time, instead of at one given before. It needs running workers.
  void AddAt(const RepositoryId& id, absl::Duration due) ABSL_LOCKS_EXCLUDED(mutex_);

 private:
  void WorkerLoop() ABSL_LOCKS_EXCLUDED(mutex_);
  void ReliefLoop(PackJob::Scope scope) ABSL_LOCKS_EXCLUDED(mutex_);
  // Both return false when it is time to stop. Unless `*is_round`, `*id` is busy afterwards.
  bool AwaitWork(RepositoryId* id, bool* is_round) ABSL_LOCKS_EXCLUDED(mutex_);
  bool AwaitPile(RepositoryId* id) ABSL_LOCKS_EXCLUDED(mutex_);
  void Queue(const RepositoryId& id) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  bool TakeQueued(RepositoryId* id) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  // Queues those that are due, and returns when the next one is.
  absl::Duration QueuePostponed(absl::Duration now) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);

  StoreRoot* const root_;
  const Callbacks callbacks_;
  mutable storage::Mutex mutex_{storage::MutexRank::kLeaf};
  storage::CondVar wake_, wake_relief_;
  std::vector<std::thread> workers_ ABSL_GUARDED_BY(mutex_);
  bool stop_ ABSL_GUARDED_BY(mutex_) = false;
  bool is_paused_ ABSL_GUARDED_BY(mutex_) = false;
  absl::Duration next_round_ ABSL_GUARDED_BY(mutex_);  // It is monotonic.
  std::deque<RepositoryId> queue_ ABSL_GUARDED_BY(mutex_);
  std::deque<RepositoryId> piles_ ABSL_GUARDED_BY(mutex_);
  absl::flat_hash_set<RepositoryId> queued_ ABSL_GUARDED_BY(mutex_);  // Those in `queue_`.
  absl::flat_hash_set<RepositoryId> busy_ ABSL_GUARDED_BY(mutex_);
  absl::flat_hash_map<RepositoryId, absl::Duration> postponed_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace repotxn::txn

#endif  // REPOTXN_SERVICES_HOUSEKEEPING_HOUSEKEEPING_WORKERS_H_
