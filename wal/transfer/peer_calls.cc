#include "wal/transfer/peer_calls.h"

#include <algorithm>
#include <utility>

#include "storage/base/check.h"
#include "storage/base/thread.h"

namespace repotxn::wal {

PeerCalls::PeerCalls(const Options& options) : options_(options) {
  for (int i = 0; i < options.threads; ++i) storage::StartupThreads::Require(storage::AddThread(&threads_, [this] { Run(); }));
}

PeerCalls::~PeerCalls() {
  {
    const storage::MutexLock lock(&mutex_);
    is_shut_ = true;
    changed_.SignalAll();
  }
  for (std::thread& thread : threads_) thread.join();
}

bool PeerCalls::Add(const NodeName& node, const TransactionId& id, std::function<void()> call, Lane lane) {
  REPOTXN_DCHECK(lane != Lane::kBatched);
  return Enqueue(node, id, lane, {.run = [call = std::move(call)](absl::Span<const std::any>) { call(); }});
}

bool PeerCalls::AddToBatch(const NodeName& node, const TransactionId& id, std::any item, int64_t bytes, BatchCall call) {
  return Enqueue(node, id, Lane::kBatched, {.run = std::move(call), .item = std::move(item), .bytes = bytes});
}

bool PeerCalls::Enqueue(const NodeName& node, const TransactionId& id, Lane lane, Call call) {
  if (options_.threads == 0) {
    call.run(absl::MakeConstSpan(&call.item, 1));
    return true;
  }
  const storage::MutexLock lock(&mutex_);
  Queue& queue = queues_[{lane, node}];
  queue.is_batched = lane == Lane::kBatched;
  if (threads_.empty() || queue.waiting.size() >= options_.waiting_per_node_max) return false;
  call.turns = turns_.try_emplace({node, id}).first;
  call.turn = call.turns->second.added++;
  queue.waiting.push_back(std::move(call));
  if (HasRoom(queue)) changed_.Signal();
  return true;
}

bool PeerCalls::HasRoom(const Queue& queue) const {
  return queue.running < (queue.is_batched ? 1 : options_.running_per_node_max);
}

PeerCalls::Queue* PeerCalls::FindReady() {
  for (auto& [key, queue] : queues_) {
    if (HasRoom(queue) && std::ranges::any_of(queue.waiting, &Call::is_next)) return &queue;
  }
  return nullptr;
}

std::vector<PeerCalls::Call> PeerCalls::Take(Queue* queue) {
  std::vector<Call> taken;
  int64_t bytes = 0;
  const size_t calls_max = queue->is_batched ? kBatchItemsMax : 1;
  for (auto call = queue->waiting.begin(); call != queue->waiting.end() && taken.size() < calls_max && bytes < kBatchBytesHigh;) {
    if (!call->is_next()) {
      ++call;
      continue;
    }
    bytes += call->bytes;
    taken.push_back(std::move(*call));
    call = queue->waiting.erase(call);
  }
  REPOTXN_DCHECK(!taken.empty());
  return taken;
}

void PeerCalls::Run() {
  mutex_.Lock();
  while (!is_shut_) {
    Queue* const queue = FindReady();
    if (queue == nullptr) {
      changed_.Wait(&mutex_);
      continue;
    }
    ++queue->running;
    std::vector<Call> calls = Take(queue);
    // The end of one call may have freed several others.
    if (FindReady() != nullptr) changed_.Signal();
    mutex_.Unlock();
    std::vector<std::any> items;
    items.reserve(calls.size());
    for (Call& call : calls) items.push_back(std::move(call.item));
    calls.front().run(items);
    // Destroyed without the mutex: what they hold may do anything at its end.
    items.clear();
    for (Call& call : calls) call.run = nullptr;
    mutex_.Lock();
    --queue->running;
    for (const Call& call : calls) {
      if (++call.turns->second.ended == call.turns->second.added) turns_.erase(call.turns);
    }
  }
  mutex_.Unlock();
}

}  // namespace repotxn::wal
