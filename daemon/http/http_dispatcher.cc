#include "daemon/http/http_dispatcher.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/time/clock.h"
#include "storage/clock.h"
#include "storage/os/descriptor.h"

namespace repotxn::daemon {
namespace {

std::vector<LaneLimits> AllLanes(const HttpServerOptions& options) {
  std::vector<LaneLimits> lanes = {{.running_max = options.connections_max}};
  lanes.insert(lanes.end(), options.lanes.begin(), options.lanes.end());
  return lanes;
}

size_t HandlerThreadsMax(const HttpServerOptions& options) {
  int threads = options.connections_max;
  for (const LaneLimits& lane : options.lanes) threads += lane.is_reserved ? lane.running_max : 0;
  return static_cast<size_t>(threads);
}

// Leaves descriptors for the store.
SpoolOptions WithinDescriptorLimit(SpoolOptions options) {
  options.files_max = std::min(options.files_max, storage::DescriptorsMax() / 8);
  return options;
}

}  // namespace

std::string BodyTooLarge(int64_t bytes_max) {
  return absl::StrCat("the body is too large: expected at most ", bytes_max, " bytes");
}

void Refuse(HttpExchange& exchange, int status, absl::string_view reason) {
  exchange.notes().detail = std::string(reason);
  exchange.body().Break(absl::CancelledError("the request was refused"));
  exchange.Reply(status, "text/plain", absl::StrCat(reason, "\n"),
                 status == 503 ? HeaderList{{"Retry-After", "1"}} : HeaderList{});
}

HttpDispatcher::HttpDispatcher(const HttpServerOptions* options, HttpHandler handler, Post post)
    : options_(*options),
      handler_(std::move(handler)),
      post_(std::move(post)),
      spool_(WithinDescriptorLimit(options_.spool)),
      queue_(AllLanes(options_), options_.connections_max, options_.queue_length_max),
      pool_(HandlerThreadsMax(options_)) {}

HttpDispatcher::Exchange HttpDispatcher::Open(HttpRequest request,
                                              const std::function<void()>& wake) {
  const auto finish = [this, begun = storage::Clock::System()->Monotonic()](HttpExchange* ended) {
    Finish(ended, storage::Clock::System()->Monotonic() - begun);
  };
  Exchange exchange(new HttpExchange(std::move(request), &spool_, wake), finish);
  const storage::MutexLock lock(&mutex_);
  open_.insert(exchange.get());
  return exchange;
}

std::optional<RequestQueue::Ticket> HttpDispatcher::Submit(const Exchange& exchange, size_t lane) {
  const auto ticket =
      queue_.Add(lane, [this, exchange, lane, since = storage::Clock::System()->Monotonic()] {
        exchange->record().queued = storage::Clock::System()->Monotonic() - since;
        Start(exchange, lane);
      });
  waiting_ = queue_.waiting();
  if (!ticket.has_value()) RefuseAsBusy(*exchange);
  return ticket;
}

void HttpDispatcher::Withdraw(size_t lane, RequestQueue::Ticket ticket) {
  queue_.Cancel(lane, ticket);
  waiting_ = queue_.waiting();
}

void HttpDispatcher::RefuseAsBusy(HttpExchange& exchange) {
  ++refusals_;
  Refuse(exchange, 503, "too many requests of this kind, try again");
}

void HttpDispatcher::Start(const Exchange& exchange, size_t lane) {
  // The task hands its reference back, so that requests always finish on the loop.
  const bool has_thread = pool_.TryRun([this, lane, held = exchange]() mutable {
    held->Run(handler_, options_.body_bytes_max);
    post_([this, lane, returned = std::move(held)] { Release(lane); });
  });
  if (has_thread) return;
  Refuse(*exchange, 503, "no thread is available for the request");
  post_([this, lane] { Release(lane); });
}

void HttpDispatcher::Release(size_t lane) {
  queue_.Finish(lane);
  waiting_ = queue_.waiting();
}

void HttpDispatcher::Finish(HttpExchange* exchange, absl::Duration duration) {
  const std::unique_ptr<HttpExchange> owned(exchange);
  if (options_.on_finish) {
    options_.on_finish({.request = exchange->request(),
                        .notes = exchange->notes(),
                        .transfer = exchange->record(),
                        .duration = duration});
  }
  const storage::MutexLock lock(&mutex_);
  open_.erase(exchange);
  if (open_.empty()) finished_.SignalAll();
}

void HttpDispatcher::AddStats(HttpServerStats* stats) const {
  stats->waiting_requests = waiting_;
  stats->spooled_bytes = spool_.file_bytes();
  stats->queue_refusals = refusals_;
}

bool HttpDispatcher::Stop(absl::Duration grace) {
  bool was_graceful = true;
  {
    const storage::MutexLock lock(&mutex_);
    is_stopping_ = true;
    const absl::Time until = absl::Now() + grace;
    while (!open_.empty() && absl::Now() < until) finished_.WaitFor(&mutex_, until - absl::Now());
    was_graceful = open_.empty();
    for (HttpExchange* exchange : open_) {
      exchange->Break(absl::CancelledError("the server is stopping"));
    }
  }
  pool_.Shutdown();
  return was_graceful;
}

}  // namespace repotxn::daemon
