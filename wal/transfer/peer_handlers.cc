#include "wal/transfer/peer_handlers.h"

#include <utility>

namespace repotxn::wal {

void PeerHandlers::Set(absl::string_view method, PeerLink::Handler handler) {
  std::shared_ptr<Served> next;
  if (handler) next = std::make_shared<Served>(std::move(handler));
  // Goes after the mutex is free: what a handler holds may do anything at its end.
  std::shared_ptr<Served> previous;

  const storage::MutexLock lock(&mutex_);
  const auto at = served_.find(method);
  if (at != served_.end()) {
    previous = std::move(at->second);
    served_.erase(at);
  }
  if (next != nullptr) served_.emplace(std::string(method), std::move(next));
  if (previous == nullptr) return;
  for (const std::function<void()>* call_off : previous->running) (*call_off)();
  while (!previous->running.empty()) ended_.Wait(&mutex_);
}

absl::StatusOr<std::string> PeerHandlers::Answer(const PeerRequest& request, const ByteSource& body,
                                                 const ByteSink& reply, const std::function<void()>& call_off) {
  std::shared_ptr<Served> served;
  {
    const storage::MutexLock lock(&mutex_);
    const auto at = served_.find(request.method);
    if (at == served_.end()) {
      return absl::UnimplementedError("the node does not support this method");
    }
    served = at->second;
    served->running.insert(&call_off);
  }
  absl::StatusOr<std::string> answer = served->handler(request, body, reply);

  const storage::MutexLock lock(&mutex_);
  served->running.erase(&call_off);
  // Never the last holder: `served_` is one, or a Set() that waits for us. So the handler is gone when that returns.
  served.reset();
  ended_.SignalAll();
  return answer;
}

}  // namespace repotxn::wal
