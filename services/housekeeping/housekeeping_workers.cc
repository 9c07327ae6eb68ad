#include "services/housekeeping/housekeeping_workers.h"

#include <algorithm>

#include "storage/base/thread.h"

namespace repotxn::txn {
namespace {

// A worker that has only one flooded repository to tend rests this long, because fewer and larger
// merges cost less.
constexpr absl::Duration kFloodMergeRest = absl::Milliseconds(250);

}  // namespace

void HousekeepingWorkers::Start() {
  const StoreOptions& options = root_->options();
  const bool has_rounds = options.housekeeping_interval > absl::ZeroDuration();
  if (!has_rounds && options.packs_added_max == 0) return;
  const storage::MutexLock lock(&mutex_);
  next_round_ = has_rounds ? root_->clock()->Monotonic() + options.housekeeping_interval
                           : absl::InfiniteDuration();
  for (int i = 0; i < options.housekeeping_concurrency; ++i) {
    storage::StartupThreads::Require(storage::AddThread(&workers_, [this] { WorkerLoop(); }));
  }
  if (options.packs_added_max == 0) return;
  for (const PackJob::Scope scope : {PackJob::Scope::kSmallPacks, PackJob::Scope::kFreePacks}) {
    storage::StartupThreads::Require(
        storage::AddThread(&workers_, [this, scope] { ReliefLoop(scope); }));
  }
}

void HousekeepingWorkers::Stop(storage::CancellationSource& source) {
  std::vector<std::thread> workers;
  {
    const storage::MutexLock lock(&mutex_);
    stop_ = true;
    wake_.SignalAll();
    wake_relief_.SignalAll();
    workers.swap(workers_);
  }
  source.request_stop();
  for (std::thread& worker : workers) worker.join();
}

void HousekeepingWorkers::Pause(bool is_paused) {
  const storage::MutexLock lock(&mutex_);
  is_paused_ = is_paused;
  wake_relief_.SignalAll();
  wake_.SignalAll();
}

bool HousekeepingWorkers::is_paused() const {
  const storage::MutexLock lock(&mutex_);
  return is_paused_;
}

bool HousekeepingWorkers::is_paused_or_stopped() const {
  const storage::MutexLock lock(&mutex_);
  return is_paused_ || stop_;
}

void HousekeepingWorkers::Add(const RepositoryId& id, bool has_pile) {
  const storage::MutexLock lock(&mutex_);
  Queue(id);
  if (workers_.empty() || !has_pile || std::ranges::find(piles_, id) != piles_.end()) return;
  piles_.push_back(id);
  wake_relief_.SignalAll();
}

void HousekeepingWorkers::AddAt(const RepositoryId& id, absl::Duration due) {
  const storage::MutexLock lock(&mutex_);
  if (workers_.empty()) return;
  postponed_[id] = due;
  wake_.Signal();
}

void HousekeepingWorkers::Queue(const RepositoryId& id) {
  if (!queued_.insert(id).second) return;
  queue_.push_back(id);
  wake_.Signal();
}

absl::Duration HousekeepingWorkers::QueuePostponed(absl::Duration now) {
  absl::Duration next = absl::InfiniteDuration();
  for (auto each = postponed_.begin(); each != postponed_.end();) {
    if (each->second > now) {
      next = std::min(next, each->second);
      ++each;
      continue;
    }
    Queue(each->first);
    postponed_.erase(each++);
  }
  return next;
}

bool HousekeepingWorkers::TakeQueued(RepositoryId* id) {
  auto found = queue_.begin();
  while (found != queue_.end() && busy_.contains(*found)) ++found;
  if (found == queue_.end()) return false;
  *id = *found;
  queue_.erase(found);
  queued_.erase(*id);
  busy_.insert(*id);
  return true;
}

bool HousekeepingWorkers::AwaitWork(RepositoryId* id, bool* is_round) {
  const storage::MutexLock lock(&mutex_);
  while (!stop_) {
    const absl::Duration now = root_->clock()->Monotonic();
    *is_round = !is_paused_ && next_round_ <= now;
    if (*is_round) {
      next_round_ = now + root_->options().housekeeping_interval;
      return true;
    }
    const absl::Duration left = std::min(next_round_, QueuePostponed(now)) - now;
    if (!is_paused_ && TakeQueued(id)) return true;
    if (is_paused_ || left == absl::InfiniteDuration()) {
      wake_.Wait(&mutex_);
    } else {
      wake_.WaitFor(&mutex_, left);
    }
  }
  return false;
}

void HousekeepingWorkers::WorkerLoop() {
  RepositoryId id;
  for (bool is_round = false; AwaitWork(&id, &is_round);) {
    if (is_round) {
      const std::vector<RepositoryId> round = callbacks_.list_round();
      const storage::MutexLock lock(&mutex_);
      for (const RepositoryId& each : round) Queue(each);
      wake_.SignalAll();
      continue;
    }
    callbacks_.tend(id);
    const storage::MutexLock lock(&mutex_);
    if (!stop_ && queue_.size() == 1 && queue_.front() == id)
      wake_.WaitFor(&mutex_, kFloodMergeRest);
    busy_.erase(id);
    // It may have been queued again, for another worker.
    wake_.SignalAll();
  }
}

bool HousekeepingWorkers::AwaitPile(RepositoryId* id) {
  const storage::MutexLock lock(&mutex_);
  while (!stop_ && (is_paused_ || piles_.empty())) wake_relief_.Wait(&mutex_);
  if (stop_) return false;
  *id = piles_.front();
  piles_.pop_front();
  return true;
}

void HousekeepingWorkers::ReliefLoop(PackJob::Scope scope) {
  for (RepositoryId id; AwaitPile(&id);) callbacks_.relieve(id, scope);
}

}  // namespace repotxn::txn
