#include "server/daemon/http/http_exchange.h"

#include <exception>
#include <utility>

#include "absl/strings/match.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "server/daemon/http/gzip_body.h"
#include "storage/base/check.h"
#include "storage/clock.h"
#include "storage/log.h"
#include "txn/activity.h"

namespace repotxn::daemon {
namespace {

constexpr size_t kPipeBytes = 256 << 10;
// More than the socket buffers take from a client that does not read.
constexpr int64_t kBulkAfterBytes = 4 << 20;

}  // namespace

HttpExchange::HttpExchange(HttpRequest request, Spool* spool, const std::function<void()>& wake)
    : request_(std::move(request)),
      wake_(wake),
      spool_(spool),
      body_(kPipeBytes, spool, wake),
      response_(kPipeBytes, spool, wake) {
  request_.cancellation = abandoned_.get_token();
}

HttpExchange::~HttpExchange() {
  if (is_bulk_) spool_->AddMemory(-int64_t{kBulkTransferBytes});
}

size_t HttpExchange::ResponsePieceBytes() {
  if (!is_bulk_ && record_.bytes_sent >= kBulkAfterBytes && !spool_->IsMemoryLow()) {
    is_bulk_ = true;
    spool_->AddMemory(kBulkTransferBytes);
  }
  return is_bulk_ ? kBulkTransferBytes : kTransferBytes;
}

void HttpExchange::Run(const HttpHandler& handler, int64_t body_bytes_max) {
  is_running_.store(true);
  try {
    BodyReader reader = [this](absl::Span<char> out) { return body_.Read(out, request_.deadline); };
    if (absl::EndsWithIgnoreCase(request_.Header("content-encoding"), "gzip")) {
      reader = GzipBody(std::move(reader), body_bytes_max);
    }
    handler(request_, reader, *this);
  } catch (const std::exception& fault) {
    storage::LogError(absl::StrCat("a request handler failed: ", fault.what()));
    response_.Break(absl::InternalError("the handler failed"));
  }
  if (!is_started()) Reply(500, "text/plain", "internal server error\n", {});
  body_.Break(absl::CancelledError("the handler has already responded"));
  if (head_.length && !head_.body && *head_.length != bytes_written_) {
    response_.Break(absl::InternalError("the response does not have its declared length"));
  }
  response_.Close();
  is_running_.store(false);
  if (head_.body) wake_();
}

void HttpExchange::Start(int status, absl::string_view content_type, const HeaderList& headers) {
  REPOTXN_DCHECK(!is_started());
  head_.status = status;
  for (const auto& header : headers) {
    if (size_t length = 0; header.first == "Content-Length" && absl::SimpleAtoi(header.second, &length)) {
      if (!head_.length) head_.length = length;
    } else {
      head_.headers.push_back(header);
    }
  }
  if (!content_type.empty()) head_.headers.emplace_back("Content-Type", content_type);
  is_started_.store(true);
  if (head() != nullptr) wake_();
}

absl::Status HttpExchange::Write(absl::string_view bytes) {
  bytes_written_ += bytes.size();
  absl::Status status = response_.Write(bytes, request_.deadline);
  // Otherwise the client could take what was written for the whole response.
  if (!status.ok()) response_.Break(status);
  return status;
}

void HttpExchange::Reply(int status, absl::string_view content_type, absl::string_view body,
                         const HeaderList& headers) {
  head_.length = body.size();
  if (body.size() > kTransferBytes) return ResponseWriter::Reply(status, content_type, body, headers);
  head_.body = std::string(body);
  Start(status, content_type, headers);
}

ClientState HttpExchange::client_state() {
  if (is_broken_.load()) return ClientState::kGone;
  return has_client_closed_.load() ? ClientState::kClosed : ClientState::kWaiting;
}

void HttpExchange::SetHeld(bool is_held) {
  held_since_ns_.store(is_held ? absl::ToInt64Nanoseconds(storage::Clock::System()->Monotonic()) : -1);
}

bool HttpExchange::IsHeldLong() const {
  const int64_t since = held_since_ns_.load();
  return since >= 0 && storage::Clock::System()->Monotonic() - absl::Nanoseconds(since) >= kLongHold;
}

void HttpExchange::Track(std::shared_ptr<txn::TrackedTransaction> transaction) {
  if (transaction == nullptr) return;
  request_.transaction = std::move(transaction);
  on_abort_.emplace(request_.transaction->cancellation(), [this] {
    body_.Break(CheckNotAborted());
    wake_();
  });
}

absl::Status HttpExchange::CheckNotAborted() const {
  return request_.transaction != nullptr ? request_.transaction->Check() : absl::OkStatus();
}

void HttpExchange::Break(const absl::Status& reason) {
  is_broken_.store(true);
  body_.Break(reason);
  response_.Break(reason);
}

void HttpExchange::Abandon() {
  Break(absl::UnavailableError("the client disconnected"));
  abandoned_.request_stop();
}

}  // namespace repotxn::daemon
