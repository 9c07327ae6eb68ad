#include "wal/transfer/peer_calls.h"

#include <algorithm>
#include <utility>

namespace repotxn::wal {

PeerCalls::PeerCalls(const Options& options) : options_(options) {
  for (int i = 0; i < options.threads; ++i) threads_.emplace_back([this] { Run(); });
}

PeerCalls::~PeerCalls() {
  // Destroyed without the mutex: what they hold may do anything at its end.
  std::deque<Call> dropped;
  {
    const storage::MutexLock lock(&mutex_);
    is_shut_ = true;
    dropped.swap(waiting_);
    changed_.SignalAll();
  }
  for (std::thread& thread : threads_) thread.join();
}

bool PeerCalls::Add(const NodeName& node, const TransactionId& id, std::function<void()> call) {
  if (options_.threads == 0) {
    call();
    return true;
  }
  const storage::MutexLock lock(&mutex_);
  const auto waiting = std::count_if(waiting_.begin(), waiting_.end(), [&](const Call& c) { return c.node == node; });
  if (static_cast<size_t>(waiting) >= options_.waiting_per_node_max) return false;
  waiting_.push_back({node, id, std::move(call)});
  changed_.Signal();
  return true;
}

// Whoever waits behind a call about the same transaction is held back by it or by what holds it back: order is kept.
bool PeerCalls::MayBegin(const Call& call) const {
  size_t of_node = 0;
  for (const Call* running : running_) {
    if (running->node != call.node) continue;
    if (running->id == call.id) return false;
    ++of_node;
  }
  return of_node < options_.running_per_node_max;
}

void PeerCalls::Run() {
  mutex_.Lock();
  while (!is_shut_) {
    const auto next = std::find_if(waiting_.begin(), waiting_.end(), [this](const Call& call) {
      mutex_.AssertHeld();
      return MayBegin(call);
    });
    if (next == waiting_.end()) {
      changed_.Wait(&mutex_);
      continue;
    }
    Call call = std::move(*next);
    waiting_.erase(next);
    running_.push_back(&call);
    mutex_.Unlock();
    call.run();
    call.run = nullptr;
    mutex_.Lock();
    // At most one that was held back may begin now, and this thread looks for it.
    running_.erase(std::find(running_.begin(), running_.end(), &call));
  }
  mutex_.Unlock();
}

}  // namespace repotxn::wal
