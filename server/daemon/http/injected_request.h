// Does for a request from another node what HttpConnection does for one from a socket, so that
// both meet the same queues, limits and access log. It blocks its thread, and is not thread-safe.
#ifndef REPOTXN_DAEMON_INJECTED_REQUEST_H_
#define REPOTXN_DAEMON_INJECTED_REQUEST_H_

#include <functional>
#include <memory>
#include <optional>

#include "absl/status/status.h"
#include "absl/time/time.h"
#include "server/daemon/http/http_dispatcher.h"
#include "server/daemon/http/http_message.h"
#include "server/daemon/http/http_server.h"

namespace repotxn::daemon {

class InjectedRequest {
 public:
  // The event loop behind `post` must keep running until this object is destroyed.
  InjectedRequest(const HttpServerOptions* options, HttpDispatcher* dispatcher,
                  HttpDispatcher::Post post, HttpServer::Heartbeat heartbeat);
  ~InjectedRequest();

  // As HttpServer::Inject(). Call it once.
  absl::Status Run(HttpRequest request, const BodyReader& body, ResponseWriter& out);

 private:
  class Wakeup;

  void OnLoop(const std::function<void()>& task);
  // On the loop. Returns whether the handler is to get the body.
  bool Admit(HttpRequest request);
  void Submit();
  absl::Status ReceiveBody(const BodyReader& body);
  // Returns false if nobody reads the body any more.
  absl::StatusOr<bool> Deliver(absl::string_view bytes);
  absl::Status SendResponse(const HttpExchange::Head& head, ResponseWriter& out);
  // Waits for the exchange, at most `timeout`. Sends heartbeats and ends a wait in the queue.
  absl::Status Wait(absl::Duration timeout = absl::InfiniteDuration());

  const HttpServerOptions& options_;
  HttpDispatcher& dispatcher_;
  const HttpDispatcher::Post post_;
  const HttpServer::Heartbeat heartbeat_;
  const std::shared_ptr<Wakeup> wakeup_;
  HttpDispatcher::Exchange exchange_;
  Admission admission_;
  bool is_submitted_ = false;
  std::optional<RequestQueue::Ticket> ticket_;
  absl::Duration queued_at_;
  absl::Duration next_heartbeat_;
};

}  // namespace repotxn::daemon

#endif  // REPOTXN_DAEMON_INJECTED_REQUEST_H_
