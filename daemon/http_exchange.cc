#include "daemon/http_exchange.h"

#include <exception>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/time/clock.h"
#include "storage/check.h"
#include "storage/log.h"

namespace repotxn::daemon {
namespace {

constexpr size_t kBodyPipeBytes = 256 << 10;
constexpr size_t kAnswerPipeBytes = 256 << 10;

}  // namespace

HttpExchange::HttpExchange(HttpRequest request)
    : request_(std::move(request)), body_(kBodyPipeBytes), answer_(kAnswerPipeBytes) {}

bool HttpExchange::Begin(const HttpHandler& handler, ElasticPool* pool) {
  const auto note_running = [this](bool is_running) {
    // Who waits for the end may destroy us as soon as the mutex is free.
    storage::MutexLock lock(&mutex_);
    is_running_ = is_running;
    changed_.SignalAll();
  };
  note_running(true);
  const bool has_thread = pool->TryRun([this, &handler, note_running] {
    Run(handler);
    note_running(false);
  });
  if (!has_thread) note_running(false);
  return has_thread;
}

void HttpExchange::Run(const HttpHandler& handler) {
  const BodyReader reader = [this](absl::Span<char> out) {
    return body_.Read(out, request_.deadline);
  };
  try {
    handler(request_, reader, *this);
  } catch (const std::exception& fault) {
    storage::LogError(absl::StrCat("a request handler failed: ", fault.what()));
    answer_.Break(absl::InternalError("the handler failed"));
  }
  if (!is_started()) Reply(500, "text/plain", "internal server error\n", {});
  body_.Break(absl::CancelledError("the handler has already responded"));
  answer_.Close();
}

bool HttpExchange::WaitStarted() {
  storage::MutexLock lock(&mutex_);
  while (!is_started_) {
    const absl::Duration left = request_.deadline - absl::Now();
    if (left <= absl::ZeroDuration()) return false;
    changed_.WaitFor(&mutex_, left);
  }
  return true;
}

void HttpExchange::Start(int status, absl::string_view content_type, const HeaderList& headers) {
  storage::MutexLock lock(&mutex_);
  REPOTXN_DCHECK(!is_started_);
  status_ = status;
  content_type_ = std::string(content_type.data(), content_type.size());
  headers_ = headers;
  is_started_ = true;
  changed_.SignalAll();
}

void HttpExchange::Reply(int status, absl::string_view content_type, absl::string_view body,
                         const HeaderList& headers) {
  // Not yet started, so nobody else looks at it.
  whole_body_ = std::string(body.data(), body.size());
  Start(status, content_type, headers);
}

bool HttpExchange::is_started() const {
  storage::MutexLock lock(&mutex_);
  return is_started_;
}

void HttpExchange::Break(const absl::Status& reason) {
  body_.Break(reason);
  answer_.Break(reason);
}

void HttpExchange::Finish() {
  Break(absl::UnavailableError("the client disconnected"));
  storage::MutexLock lock(&mutex_);
  while (is_running_) changed_.Wait(&mutex_);
}

}  // namespace repotxn::daemon
