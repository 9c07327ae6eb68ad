#include "server/daemon/http/http_dispatcher.h"

#include <algorithm>
#include <future>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/time/clock.h"
#include "storage/base/check.h"
#include "storage/base/request_slot.h"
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
  // Handlers that have yielded their slots keep their threads.
  return static_cast<size_t>(threads) + static_cast<size_t>(options.queue_length_max);
}

// Leaves descriptors for the store.
SpoolOptions WithinDescriptorLimit(SpoolOptions options) {
  options.files_max = std::min(options.files_max, storage::DescriptorsMax() / 8);
  return options;
}

}  // namespace

// Lives on the thread of a handler.
class HttpDispatcher::Slot final : public storage::RequestSlot {
 public:
  Slot(HttpDispatcher* dispatcher, size_t lane) : dispatcher_(dispatcher), lane_(lane) {}

  bool Yield() override {
    if (has_yielded_) return true;
    if (++dispatcher_->yielded_ > dispatcher_->options_.queue_length_max) {
      --dispatcher_->yielded_;
      return false;
    }
    has_yielded_ = true;
    dispatcher_->post_([dispatcher = dispatcher_, lane = lane_] { dispatcher->Release(lane); });
    return true;
  }

  // The reply may have begun, so if the queue is full or too slow, the handler goes on without a
  // slot.
  void Regain() override {
    REPOTXN_DCHECK(has_yielded_);
    const auto turn = std::make_shared<Turn>();
    std::future<bool> has_slot = turn->has_slot.get_future();
    dispatcher_->post_([dispatcher = dispatcher_, lane = lane_, turn] {
      turn->ticket = dispatcher->queue_.Add(lane, [turn] { turn->has_slot.set_value(true); });
      dispatcher->waiting_ = dispatcher->queue_.waiting();
      if (!turn->ticket) turn->has_slot.set_value(false);
    });
    const absl::Duration timeout = std::min(dispatcher_->options_.queue_timeout, absl::Hours(24));
    if (has_slot.wait_for(absl::ToChronoMilliseconds(timeout)) == std::future_status::timeout) {
      dispatcher_->post_([dispatcher = dispatcher_, lane = lane_, turn] {
        if (!turn->ticket || !dispatcher->IsWaiting(lane, *turn->ticket)) return;
        dispatcher->Withdraw(lane, *turn->ticket);
        turn->has_slot.set_value(false);
      });
    }
    has_yielded_ = !has_slot.get();
    if (!has_yielded_) --dispatcher_->yielded_;
  }

  // Takes the handler's reference, so that requests always finish on the loop.
  void End(Exchange exchange) {
    if (has_yielded_) --dispatcher_->yielded_;
    dispatcher_->post_([dispatcher = dispatcher_, lane = lane_, has_slot = !has_yielded_,
                        returned = std::move(exchange)] {
      if (has_slot) dispatcher->Release(lane);
    });
  }

 private:
  struct Turn {
    std::optional<RequestQueue::Ticket> ticket;  // Used on the loop only.
    std::promise<bool> has_slot;
  };

  HttpDispatcher* const dispatcher_;
  const size_t lane_;
  bool has_yielded_ = false;
};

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
  const bool has_thread = pool_.TryRun([this, lane, held = exchange]() mutable {
    Slot slot(this, lane);
    held->Run(handler_, options_.body_bytes_max);
    slot.End(std::move(held));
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
