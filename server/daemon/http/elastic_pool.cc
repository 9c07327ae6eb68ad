#include "server/daemon/http/elastic_pool.h"

#include <utility>

#include "storage/base/thread.h"

namespace repotxn::daemon {

bool ElasticPool::TryRun(std::function<void()> task) {
  {
    storage::MutexLock lock(&mutex_);
    if (is_shut_ || !HasThreadForOneMore()) return false;
    tasks_.push_back(std::move(task));
  }
  // Under the mutex, the thread would wake up only to wait for it.
  changed_.Signal();
  return true;
}

bool ElasticPool::HasThreadForOneMore() {
  // At the bound a thread is about to be free, or the task waits.
  if (tasks_.size() < idle_ || threads_.size() >= threads_max_) return true;
  return storage::AddThread(&threads_, [this] { Work(); }).ok();
}

void ElasticPool::Work() {
  while (true) {
    std::function<void()> task;
    {
      storage::MutexLock lock(&mutex_);
      ++idle_;
      while (tasks_.empty() && !is_shut_) changed_.Wait(&mutex_);
      --idle_;
      if (tasks_.empty()) return;
      task = std::move(tasks_.front());
      tasks_.pop_front();
    }
    task();
  }
}

void ElasticPool::Shutdown() {
  std::vector<std::thread> threads;
  {
    storage::MutexLock lock(&mutex_);
    is_shut_ = true;
    threads.swap(threads_);
    changed_.SignalAll();
  }
  for (std::thread& thread : threads) thread.join();
}

}  // namespace repotxn::daemon
