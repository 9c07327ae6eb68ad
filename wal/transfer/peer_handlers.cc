#include "wal/transfer/peer_handlers.h"

#include <utility>

#include "absl/strings/cord.h"

namespace repotxn::wal {
namespace {

constexpr absl::string_view kStartingOrStoppingMark = "repotxn/starting-or-stopping";

}  // namespace

absl::Status StartingOrStoppingError() {
  absl::Status status = absl::UnavailableError("the node is starting or stopping");
  status.SetPayload(kStartingOrStoppingMark, absl::Cord());
  return status;
}

bool IsStartingOrStopping(const absl::Status& status) { return status.GetPayload(kStartingOrStoppingMark).has_value(); }

ServedMethods::~ServedMethods() {
  for (const std::string& method : methods_) link_->Serve(method, nullptr);
}

void ServedMethods::Add(absl::Span<const absl::string_view> methods, const PeerLink::Handler& handler) {
  for (const absl::string_view method : methods) link_->Serve(methods_.emplace_back(method), handler);
}

void ServedMethods::AddPlain(absl::string_view method, std::function<absl::StatusOr<std::string>(const std::string&)> answer) {
  Add({method}, [answer](const PeerRequest& request, const ByteSource&, const ByteSink&) { return answer(request.header); });
}

void PeerHandlers::Set(absl::string_view method, PeerLink::Handler handler) {
  std::shared_ptr<Served> next;
  if (handler) next = std::make_shared<Served>(std::move(handler));
  // Goes after the mutex is free: what a handler holds may do anything at its end.
  std::shared_ptr<Served> previous;

  const storage::MutexLock lock(&mutex_);
  previous = std::exchange(served_[std::string(method)], std::move(next));
  if (previous == nullptr) return;
  for (const std::function<void()>* call_off : previous->running) (*call_off)();
  while (!previous->running.empty()) ended_.Wait(&mutex_);
}

void PeerHandlers::EndStart() {
  const storage::MutexLock lock(&mutex_);
  is_starting_ = false;
}

absl::StatusOr<std::string> PeerHandlers::Answer(const PeerRequest& request, const ByteSource& body,
                                                 const ByteSink& reply, const std::function<void()>& call_off) {
  std::shared_ptr<Served> served;
  {
    const storage::MutexLock lock(&mutex_);
    const auto at = served_.find(request.method);
    if (at == served_.end() && !is_starting_) {
      return absl::UnimplementedError("the node does not support this method");
    }
    if (at == served_.end() || at->second == nullptr) return StartingOrStoppingError();
    served = at->second;
    served->running.insert(&call_off);
  }
  absl::StatusOr<std::string> answer = served->handler(request, body, reply);
  // The handler has passed on what a third node said of itself.
  if (IsStartingOrStopping(answer.status())) answer = absl::UnavailableError(answer.status().message());

  const storage::MutexLock lock(&mutex_);
  served->running.erase(&call_off);
  // Never the last holder: `served_` is one, or a Set() that waits for us. So the handler is gone when that returns.
  served.reset();
  ended_.SignalAll();
  return answer;
}

}  // namespace repotxn::wal
