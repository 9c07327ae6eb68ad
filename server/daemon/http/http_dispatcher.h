// Owns the requests of an HttpServer: queues them, runs their handlers and reports their end.
//
// Used on the event loop only, unless a method says otherwise.
#ifndef REPOTXN_DAEMON_HTTP_DISPATCHER_H_
#define REPOTXN_DAEMON_HTTP_DISPATCHER_H_

#include <atomic>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>

#include "absl/container/flat_hash_set.h"
#include "absl/time/time.h"
#include "server/daemon/http/elastic_pool.h"
#include "server/daemon/http/http_exchange.h"
#include "server/daemon/http/http_server.h"
#include "server/daemon/http/request_queue.h"
#include "server/daemon/http/spool.h"
#include "storage/base/sync.h"

namespace repotxn::daemon {

class HttpDispatcher {
 public:
  using Exchange = std::shared_ptr<HttpExchange>;
  // Runs a function on the event loop. Callable from any thread.
  using Post = std::function<void(std::function<void()>)>;

  // `options` must outlive it.
  HttpDispatcher(const HttpServerOptions* options, HttpHandler handler, Post post);

  // The request is finished when both the caller and the handler have released the exchange.
  Exchange Open(HttpRequest request, const std::function<void()>& wake);
  // Starts the handler now or when its turn comes. If the queue is full, it answers the request
  // with 503 and returns nothing.
  std::optional<RequestQueue::Ticket> Submit(const Exchange& exchange, size_t lane);
  bool IsWaiting(size_t lane, RequestQueue::Ticket ticket) const {
    return queue_.IsWaiting(lane, ticket);
  }
  // Removes a request from the queue, if it is still there.
  void Withdraw(size_t lane, RequestQueue::Ticket ticket);
  // Answers a request that could not be queued any longer.
  void RefuseAsBusy(HttpExchange& exchange);

  // Thread-safe.
  bool is_stopping() const { return is_stopping_.load(); }
  void AddStats(HttpServerStats* stats) const;
  // Not on the loop, which must keep running. Waits up to `grace` for the open requests, then
  // breaks them and waits for their handlers. Returns false if it had to break one.
  bool Stop(absl::Duration grace) ABSL_LOCKS_EXCLUDED(mutex_);

 private:
  class Slot;

  void Start(const Exchange& exchange, size_t lane);
  void Release(size_t lane);
  void Finish(HttpExchange* exchange, absl::Duration duration) ABSL_LOCKS_EXCLUDED(mutex_);

  const HttpServerOptions& options_;
  const HttpHandler handler_;
  const Post post_;
  Spool spool_;
  RequestQueue queue_;
  std::atomic<int64_t> waiting_{0};
  std::atomic<int64_t> yielded_{0};  // Handlers that have a thread, but no slot.
  std::atomic<int64_t> refusals_{0};
  std::atomic<bool> is_stopping_{false};

  storage::Mutex mutex_{storage::MutexRank::kLifecycle};
  storage::CondVar finished_;
  absl::flat_hash_set<HttpExchange*> open_ ABSL_GUARDED_BY(mutex_);
  ElasticPool pool_;
};

// The message for a body above the limit.
std::string BodyTooLarge(int64_t bytes_max);
// Answers a request whose handler will not run.
void Refuse(HttpExchange& exchange, int status, absl::string_view reason);

}  // namespace repotxn::daemon

#endif  // REPOTXN_DAEMON_HTTP_DISPATCHER_H_
