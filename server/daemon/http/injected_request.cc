#include "server/daemon/http/injected_request.h"

#include <algorithm>
#include <cstdint>
#include <utility>
#include <vector>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/time/clock.h"
#include "server/daemon/http/given_up.h"
#include "storage/base/sync.h"
#include "storage/clock.h"
#include "storage/status_macros.h"

namespace repotxn::daemon {
namespace {

constexpr absl::Duration kHeartbeatPeriod = absl::Milliseconds(200);
constexpr size_t kInjectedPieceBytes = 128 << 10;

}  // namespace

// Shared with the exchange and the loop, which may use it after the request has ended.
class InjectedRequest::Wakeup {
 public:
  void Notify() {
    const storage::MutexLock lock(&mutex_);
    is_notified_ = true;
    notified_.SignalAll();
  }
  bool Wait(absl::Duration timeout) {
    const storage::MutexLock lock(&mutex_);
    if (!is_notified_) notified_.WaitFor(&mutex_, timeout);
    return std::exchange(is_notified_, false);
  }

 private:
  // Pipes notify while they hold their own mutex.
  storage::Mutex mutex_{storage::MutexRank::kInnermost};
  storage::CondVar notified_;
  bool is_notified_ ABSL_GUARDED_BY(mutex_) = false;
};

InjectedRequest::InjectedRequest(const HttpServerOptions* options, HttpDispatcher* dispatcher,
                                 HttpDispatcher::Post post, HttpServer::Heartbeat heartbeat)
    : options_(*options),
      dispatcher_(*dispatcher),
      post_(std::move(post)),
      heartbeat_(std::move(heartbeat)),
      wakeup_(std::make_shared<Wakeup>()),
      next_heartbeat_(storage::MonotonicNow() + kHeartbeatPeriod) {}

InjectedRequest::~InjectedRequest() {
  if (exchange_ == nullptr) return;
  post_([dispatcher = &dispatcher_, exchange = std::move(exchange_), lane = admission_.lane,
         ticket = ticket_] {
    if (ticket) dispatcher->Withdraw(lane, *ticket);
    exchange->Abandon();
  });
}

void InjectedRequest::OnLoop(const std::function<void()>& task) {
  const auto done = std::make_shared<Wakeup>();
  post_([&task, done] {
    task();
    done->Notify();
  });
  while (!done->Wait(absl::InfiniteDuration())) {
  }
}

absl::Status InjectedRequest::Run(HttpRequest request, const BodyReader& body,
                                  ResponseWriter& out) {
  request.deadline = absl::Now() + options_.request_timeout;
  bool wants_body = false;
  OnLoop([&] { wants_body = Admit(std::move(request)); });
  if (wants_body) REPOTXN_RETURN_IF_ERROR(ReceiveBody(body));
  Submit();
  while (exchange_->head() == nullptr) {
    if (absl::Now() >= exchange_->request().deadline) {
      exchange_->record().status = 503;
      GivenUp::Because("the request timed out", admission_.may_write).Send(out);
      return absl::OkStatus();
    }
    REPOTXN_RETURN_IF_ERROR(Wait());
  }
  REPOTXN_RETURN_IF_ERROR(SendResponse(*exchange_->head(), out));
  exchange_->record().is_complete = true;
  return absl::OkStatus();
}

bool InjectedRequest::Admit(HttpRequest request) {
  if (options_.admit) admission_ = options_.admit(request);
  if (admission_.is_long) request.deadline = absl::InfiniteFuture();
  request.route = std::move(admission_.route);
  exchange_ = dispatcher_.Open(std::move(request), [wakeup = wakeup_] { wakeup->Notify(); });
  exchange_->Track(std::move(admission_.transaction));
  int64_t length = 0;
  if (absl::SimpleAtoi(exchange_->request().Header("content-length"), &length) &&
      !admission_.limits_own_body && length > options_.body_bytes_max) {
    Refuse(*exchange_, 413, BodyTooLarge(options_.body_bytes_max));
  } else if (dispatcher_.is_stopping() && !admission_.runs_while_stopping) {
    Refuse(*exchange_, 503, "the server is stopping");
  } else if (admission_.drops_body) {
    exchange_->body().Break(absl::CancelledError("the request body was dropped"));
  } else {
    return true;
  }
  is_submitted_ = exchange_->is_started();
  return false;
}

void InjectedRequest::Submit() {
  if (std::exchange(is_submitted_, true)) return;
  queued_at_ = storage::MonotonicNow();
  OnLoop([this] { ticket_ = dispatcher_.Submit(exchange_, admission_.lane); });
}

absl::Status InjectedRequest::ReceiveBody(const BodyReader& body) {
  std::vector<char> buffer(exchange_->request().has_body ? kInjectedPieceBytes : 1);
  int64_t& received = exchange_->record().bytes_received;
  while (true) {
    absl::StatusOr<size_t> size = body(absl::MakeSpan(buffer));
    received += static_cast<int64_t>(size.value_or(0));
    if (!admission_.limits_own_body && received > options_.body_bytes_max) {
      size = absl::ResourceExhaustedError(BodyTooLarge(options_.body_bytes_max));
    }
    if (!size.ok()) {
      // The handler answers in the format of its route, if the sender is still there.
      exchange_->body().Break(size.status());
      return heartbeat_(/*is_queued=*/false);
    }
    if (*size == 0) break;
    REPOTXN_ASSIGN_OR_RETURN(const bool is_read, Deliver({buffer.data(), *size}));
    if (!is_read) return absl::OkStatus();
    if (received > admission_.buffered_bytes) Submit();
  }
  exchange_->body().Close();
  return absl::OkStatus();
}

absl::StatusOr<bool> InjectedRequest::Deliver(absl::string_view bytes) {
  while (true) {
    const absl::StatusOr<size_t> written = exchange_->body().TryWrite(bytes);
    if (!written.ok()) return false;
    bytes.remove_prefix(*written);
    if (bytes.empty()) return true;
    Submit();
    // The response is sent only after the body, so neither side could ever continue.
    if (exchange_->response().IsWriterBlocked()) {
      exchange_->body().Break(
          absl::ResourceExhaustedError("the response began before the body ended"));
    } else if (absl::Now() >= exchange_->request().deadline) {
      exchange_->body().Break(absl::DeadlineExceededError("the request timed out"));
    } else {
      REPOTXN_RETURN_IF_ERROR(Wait());
    }
  }
}

absl::Status InjectedRequest::SendResponse(const HttpExchange::Head& head, ResponseWriter& out) {
  TransferRecord& record = exchange_->record();
  record.status = head.status;
  if (head.body) {
    out.Reply(head.status, "", *head.body, head.headers);
    record.bytes_sent = std::ssize(*head.body);
    return absl::OkStatus();
  }
  HeaderList headers = head.headers;
  if (head.length) headers.emplace_back("Content-Length", absl::StrCat(*head.length));
  out.Start(head.status, "", headers);
  std::vector<char> buffer(kInjectedPieceBytes);
  while (true) {
    REPOTXN_ASSIGN_OR_RETURN(const BytePipe::Piece piece,
                             exchange_->response().TryRead(absl::MakeSpan(buffer)));
    if (piece.size > 0) REPOTXN_RETURN_IF_ERROR(out.Write({buffer.data(), piece.size}));
    record.bytes_sent += static_cast<int64_t>(piece.size);
    if (piece.is_last) return absl::OkStatus();
    if (absl::Now() >= exchange_->request().deadline) {
      return absl::DeadlineExceededError("the request timed out");
    }
    if (piece.size == 0) REPOTXN_RETURN_IF_ERROR(Wait(piece.retry_after));
  }
}

absl::Status InjectedRequest::Wait(absl::Duration timeout) {
  wakeup_->Wait(std::min(timeout, next_heartbeat_ - storage::MonotonicNow()));
  if (storage::MonotonicNow() < next_heartbeat_) return absl::OkStatus();
  next_heartbeat_ = storage::MonotonicNow() + kHeartbeatPeriod;
  if (ticket_) {
    OnLoop([this] {
      if (!dispatcher_.IsWaiting(admission_.lane, *ticket_)) {
        ticket_.reset();
      } else if (storage::MonotonicNow() - queued_at_ >= options_.queue_timeout) {
        dispatcher_.Withdraw(admission_.lane, *ticket_);
        dispatcher_.RefuseAsBusy(*exchange_);
      }
    });
  }
  return heartbeat_(/*is_queued=*/ticket_.has_value() || exchange_->IsHeldLong());
}

}  // namespace repotxn::daemon
