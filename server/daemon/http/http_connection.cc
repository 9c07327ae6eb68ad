#include "server/daemon/http/http_connection.h"

#include <algorithm>
#include <array>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/time/clock.h"
#include "server/daemon/http/given_up.h"
#include "server/http/url.h"
#include "storage/base/check.h"
#include "storage/clock.h"

namespace repotxn::daemon {
namespace {

using TransferBuffer = std::array<char, kTransferBytes>;

// After so many steps a busy connection lets the others run.
constexpr int kStepsAtOnce = 16;
// How much of a refused body is read and dropped to keep the connection.
constexpr int64_t kDrainRefusedBytes = 1 << 20;
constexpr size_t kChunkFramingBytes = 32;
constexpr absl::Duration kLingerSilence = absl::Seconds(2);
// A quick response goes out in one packet with its head, so that the client wakes up only once.
constexpr absl::Duration kHeadDelayMax = absl::Milliseconds(100);

HttpRequest ToRequest(const http::Head& head, const std::string& peer, absl::Duration timeout) {
  HttpRequest request;
  request.method = head.method;
  request.raw_target = http::OriginForm(head.target);
  http::Target target = http::DecodeTarget(request.raw_target);
  request.path = std::move(target.path);
  request.query = std::move(target.query);
  request.headers = head.headers;
  request.peer = peer;
  request.has_body = head.headers.contains("transfer-encoding") || head.content_length > 0U;
  request.deadline = absl::Now() + timeout;
  return request;
}

// Why a well-formed request is refused before any handler sees it.
std::optional<http::ParseError> CheckHead(const HttpRequest& request) {
  const auto is_control = [](char c) { return absl::ascii_iscntrl(static_cast<unsigned char>(c)); };
  if (std::any_of(request.path.begin(), request.path.end(), is_control)) {
    return {{400, "control character in the path"}};
  }
  const std::string encoding = absl::AsciiStrToLower(request.Header("content-encoding"));
  if (!encoding.empty() && encoding != "gzip" && encoding != "x-gzip" && encoding != "identity") {
    return {{415, "unknown content encoding: expected gzip"}};
  }
  const std::string& method = request.method;
  if (method == "GET" || method == "HEAD") {
    if (request.has_body) return {{400, "unexpected request body"}};
  } else if (method != "POST" && method != "PUT" && method != "PATCH" && method != "DELETE") {
    return {{405, "unknown method"}};
  }
  return std::nullopt;
}

}  // namespace

HttpConnection::HttpConnection(std::unique_ptr<WatchedSocket> socket, const http::TlsContext* tls,
                               const HttpServerOptions* options, HttpDispatcher* dispatcher,
                               ConnectionTable* table)
    : options_(*options),
      dispatcher_(*dispatcher),
      table_(*table),
      socket_(std::move(socket)),
      channel_(socket_->descriptor(), tls) {}

void HttpConnection::Start() {
  socket_->OnEvent([weak = weak_from_this()] {
    if (const auto self = weak.lock()) self->Advance();
  });
  parser_.emplace(http::MessageParser::Kind::kRequest);
  Enter(State::kReadHead);
  // The first TLS read allocates the buffers of a handshake, which a silent client does not need.
  if (channel_.is_tls()) {
    WaitForSocket(http::Wait::kReadable, entered_at_ + options_.idle_timeout);
  } else {
    Advance();
  }
}

void HttpConnection::Close() {
  if (state_ == State::kClosed) return;
  // An HTTP/1.0 client would take the end of the connection for the end of the response.
  socket_->Close(/*reset=*/state_ == State::kWriteResponse && !request_->is_chunked);
  state_ = State::kClosed;
  EndRequest();
  table_.Remove(this);
}

void HttpConnection::Advance() {
  for (int i = 0; i < kStepsAtOnce; ++i) {
    if (!Step()) return;
  }
  socket_->Waker()();
}

bool HttpConnection::Step() {
  switch (state_) {
    case State::kReadHead:
      return ReadHead();
    case State::kReadBody:
      return Flush() && ReadBody();
    case State::kAwaitResponse:
      return AwaitResponse();
    case State::kWriteResponse:
      return ReleaseHead() && Flush() && WriteResponse();
    case State::kLinger:
      return Linger();
    case State::kClosed:
      break;
  }
  return false;
}

bool HttpConnection::ReadHead() {
  if (parser_->has_head() || parser_->error()) {
    BeginRequest();
    return true;
  }
  const bool had_bytes = parser_->buffered_bytes() > 0;
  const absl::Duration pause = had_bytes ? absl::ZeroDuration() : granted_pause_;
  const Input input = Receive(entered_at_ + std::max(options_.idle_timeout, pause));
  if (input == Input::kEnded) {
    Close();
    return false;
  }
  if (!parser_->has_head()) {
    // The head has the whole timeout, however long the connection was idle before it.
    if (!had_bytes && parser_->buffered_bytes() > 0) Enter(State::kReadHead);
    table_.SetHeadBytes(this, parser_->buffered_bytes() + channel_.HandshakeBytes());
  }
  return input == Input::kBytes;
}

void HttpConnection::BeginRequest() {
  table_.SetIdle(this, false);
  const http::Head& head = parser_->head();
  request_ = Request();
  HttpRequest request = ToRequest(head, socket_->peer(), options_.request_timeout);
  request_->deadline = storage::MonotonicNow() + options_.request_timeout;
  std::optional<http::ParseError> refusal =
      parser_->has_head() ? CheckHead(request) : parser_->error();
  if (!refusal && options_.admit) request_->admission = options_.admit(request);
  if (!refusal && !request_->admission.limits_own_body &&
      head.content_length > static_cast<uint64_t>(options_.body_bytes_max)) {
    refusal = {413, BodyTooLarge(options_.body_bytes_max)};
    request_->admission = {};
  }
  if (request_->admission.is_long) {
    request.deadline = absl::InfiniteFuture();
    request_->deadline = absl::InfiniteDuration();
  }
  request.route = std::move(request_->admission.route);
  request_->exchange = dispatcher_.Open(std::move(request), socket_->Waker());
  HttpExchange& exchange = *request_->exchange;

  if (!refusal && dispatcher_.is_stopping() && !request_->admission.runs_while_stopping) {
    refusal = {503, "the server is stopping"};
  }
  if (refusal) {
    Refuse(exchange, refusal->status, refusal->message);
    request_->is_fully_read = false;
    return Enter(State::kAwaitResponse);
  }
  exchange.Track(std::move(request_->admission.transaction));
  if (request_->admission.drops_body) {
    exchange.body().Break(absl::CancelledError("the request body was dropped"));
    request_->is_fully_read = parser_->is_complete();
    Submit();
    return Enter(State::kAwaitResponse);
  }
  if (!parser_->is_complete() && !head.is_http_1_0 &&
      absl::EqualsIgnoreCase(exchange.request().Header("expect"), "100-continue")) {
    output_ = http::ResponseHead(100, {});
  }
  Enter(State::kReadBody);
  if (request_->admission.buffered_bytes == 0) Submit();
}

bool HttpConnection::ReadBody() {
  HttpExchange& exchange = *request_->exchange;
  if (!request_->admission.limits_own_body &&
      exchange.record().bytes_received + std::ssize(input_body_) > options_.body_bytes_max) {
    return FailBody(absl::ResourceExhaustedError(BodyTooLarge(options_.body_bytes_max)));
  }
  if (storage::MonotonicNow() >= request_->deadline) {
    return FailBody(absl::DeadlineExceededError("the request timed out"));
  }
  if (const absl::Status aborted = exchange.CheckNotAborted(); !aborted.ok()) {
    return FailBody(aborted);
  }
  const bool is_delivered = DeliverBody();
  if (!is_delivered || exchange.record().bytes_received > request_->admission.buffered_bytes)
    Submit();
  socket_->WakeAt(CheckQueueTimeout());
  if (!is_delivered) {
    // The response is sent only after the body, so neither side could ever continue.
    if (!exchange.response().IsWriterBlocked()) return false;
    exchange.body().Break(absl::ResourceExhaustedError("the response began before the body ended"));
    return true;
  }
  if (parser_->error()) return FailBody(absl::InvalidArgumentError(parser_->error()->message));
  if (parser_->is_complete()) {
    exchange.body().Close();
    Submit();
    Enter(State::kAwaitResponse);
    return true;
  }

  // An error is sent without waiting for the client. After a success, such as the report of a
  // refused push, the body is read to its end: Git reads no report before it has sent everything.
  const HttpExchange::Head* const response = exchange.head();
  const bool is_refused = response != nullptr && response->status >= 400;
  const absl::Duration pause = std::max(options_.idle_timeout, request_->admission.body_pause_max);
  const Input input = is_refused && request_->dropped_bytes > kDrainRefusedBytes
                          ? Input::kEnded
                          : Receive(last_progress_ + pause);
  if (input == Input::kBytes) return true;
  if (input == Input::kWaiting && !is_refused) return false;
  return FailBody(absl::InvalidArgumentError("the request body is truncated or timed out"));
}

bool HttpConnection::DeliverBody() {
  if (input_body_.empty()) return true;
  const absl::StatusOr<size_t> written = request_->exchange->body().TryWrite(input_body_);
  const size_t size = written.value_or(input_body_.size());
  if (!written.ok()) request_->dropped_bytes += static_cast<int64_t>(size);
  request_->exchange->record().bytes_received += static_cast<int64_t>(size);
  // Time spent waiting for the handler is not the client's silence.
  last_progress_ = storage::MonotonicNow();
  input_body_.substr(size).swap(input_body_);
  return input_body_.empty();
}

bool HttpConnection::FailBody(const absl::Status& reason) {
  request_->exchange->body().Break(reason);
  request_->is_fully_read = false;
  // The handler answers in the format of its route, but that is not worth a place in the queue.
  Submit();
  if (IsQueued() && !absl::IsDeadlineExceeded(reason)) {
    dispatcher_.Withdraw(request_->admission.lane, *request_->ticket);
    Refuse(*request_->exchange, absl::IsResourceExhausted(reason) ? 413 : 400, reason.message());
  }
  Enter(State::kAwaitResponse);
  return true;
}

void HttpConnection::Submit() {
  if (std::exchange(request_->is_submitted, true)) return;
  request_->queued_at = storage::MonotonicNow();
  request_->ticket = dispatcher_.Submit(request_->exchange, request_->admission.lane);
}

bool HttpConnection::IsQueued() const {
  return request_->ticket && dispatcher_.IsWaiting(request_->admission.lane, *request_->ticket);
}

absl::Duration HttpConnection::CheckQueueTimeout() {
  if (!IsQueued()) return request_->deadline;
  const absl::Duration limit =
      std::min(request_->queued_at + options_.queue_timeout, request_->deadline);
  if (storage::MonotonicNow() < limit) return limit;
  dispatcher_.Withdraw(request_->admission.lane, *request_->ticket);
  dispatcher_.RefuseAsBusy(*request_->exchange);
  return request_->deadline;
}

bool HttpConnection::AwaitResponse() {
  const absl::Duration limit = CheckQueueTimeout();
  if (const HttpExchange::Head* head = request_->exchange->head()) {
    BeginResponse(*head);
  } else if (IsQueued() || storage::MonotonicNow() < request_->deadline) {
    socket_->WakeAt(limit);
    // A push must not commit minutes after its client has given up.
    const absl::Duration long_hold_at = request_->queued_at + kLongHold;
    const bool may_end = request_->admission.ends_with_client;
    const bool ends = IsQueued() || (may_end && storage::MonotonicNow() >= long_hold_at);
    if (may_end && !ends) socket_->WakeAt(long_hold_at);
    const bool watches = ends || request_->admission.watches_client;
    if (!watches || !parser_->is_complete() || parser_->buffered_bytes() > 0) return false;
    if (Receive(absl::InfiniteDuration()) != Input::kEnded) return false;
    request_->exchange->NoteClientClosed();
    if (ends) Close();
    return false;
  } else {
    const auto [type, text] =
        GivenUp::Because("the request timed out", request_->admission.may_write);
    request_->is_fully_read = false;
    BeginResponse({503, {{"Content-Type", type}, {"Retry-After", "1"}}, text.size(), text});
  }
  return true;
}

void HttpConnection::BeginResponse(const HttpExchange::Head& head) {
  const http::Head& request = parser_->head();
  request_->exchange->record().status = head.status;
  HeaderList headers = head.headers;
  request_->is_chunked = !head.length && !request.is_http_1_0;
  if (head.length) headers.emplace_back("Content-Length", absl::StrCat(*head.length));
  if (request_->is_chunked) headers.emplace_back("Transfer-Encoding", "chunked");
  if (!request.keeps_alive || request.is_http_1_0 || !request_->is_fully_read ||
      dispatcher_.is_stopping()) {
    headers.emplace_back("Connection", "close");
    request_->is_last = true;
  }
  output_ += http::ResponseHead(head.status, headers);
  Enter(State::kWriteResponse);
  request_->has_more_response = !head.body.has_value();
  request_->holds_head = !head.body.has_value();
  if (head.body && request.method != "HEAD") output_ += *head.body;
}

bool HttpConnection::ReleaseHead() {
  if (!request_->holds_head) return true;
  const bool has_body = WriteResponse();
  if (state_ == State::kClosed) return false;
  request_->holds_head = !has_body && storage::MonotonicNow() < entered_at_ + kHeadDelayMax;
  if (request_->holds_head) socket_->WakeAt(entered_at_ + kHeadDelayMax);
  return !request_->holds_head;
}

bool HttpConnection::WriteResponse() {
  if (!request_->has_more_response) {
    CompleteResponse();
    return true;
  }
  std::array<char, kBulkTransferBytes> buffer;
  HttpExchange& exchange = *request_->exchange;
  const auto piece = exchange.response().TryRead({buffer.data(), exchange.ResponsePieceBytes()});
  const absl::Duration now = storage::MonotonicNow();
  if (!piece.ok() || (!piece->is_last && now >= request_->deadline)) {
    // The client sees a response that is cut off. Without a head, it might repeat the request.
    Flush();
    Close();
    return false;
  }
  if (piece->size == 0 && !piece->is_last) {
    socket_->WakeAt(std::min(request_->deadline, now + piece->retry_after));
    return false;
  }
  last_progress_ = now;
  request_->has_more_response = !piece->is_last;
  if (parser_->head().method == "HEAD") return true;
  const size_t size = output_.size() + piece->size + kChunkFramingBytes;
  // Growing in place would double the capacity.
  if (output_.empty() && output_.capacity() < size) std::string().swap(output_);
  output_.reserve(size);
  if (!request_->is_chunked) {
    output_.append(buffer.data(), piece->size);
    return true;
  }
  if (piece->size > 0) http::AppendChunk(absl::string_view(buffer.data(), piece->size), &output_);
  if (piece->is_last) http::AppendChunk("", &output_);
  return true;
}

void HttpConnection::CompleteResponse() {
  request_->exchange->record().is_complete = true;
  granted_pause_ = request_->admission.next_pause_max;
  const bool is_last = request_->is_last;
  const std::string rest = parser_->TakeRest();
  const bool may_have_input = !request_->is_fully_read || !rest.empty();
  EndRequest();
  table_.SetIdle(this, true);
  if (is_last) {
    parser_.reset();
    channel_.EndOutput();
    Enter(State::kLinger);
    if (!may_have_input) Close();
    return;
  }
  parser_.emplace(http::MessageParser::Kind::kRequest);
  parser_->Feed(rest, &input_body_);
  Enter(State::kReadHead);
  table_.SetHeadBytes(this, parser_->buffered_bytes());
}

void HttpConnection::EndRequest() {
  if (!request_) return;
  if (request_->ticket) dispatcher_.Withdraw(request_->admission.lane, *request_->ticket);
  request_->exchange->Abandon();
  request_.reset();
  std::string().swap(input_body_);
  std::string().swap(output_);
}

bool HttpConnection::Linger() {
  const absl::Duration end = entered_at_ + options_.idle_timeout;
  const Input input =
      storage::MonotonicNow() < end ? Receive(last_progress_ + kLingerSilence) : Input::kEnded;
  if (input == Input::kEnded) Close();
  return input == Input::kBytes;
}

HttpConnection::Input HttpConnection::Receive(absl::Duration limit) {
  TransferBuffer buffer;
  const absl::StatusOr<http::Transfer> read = channel_.Read(absl::MakeSpan(buffer));
  if (!read.ok()) return Input::kEnded;
  if (read->wait != http::Wait::kNone) {
    return WaitForSocket(read->wait, limit) ? Input::kWaiting : Input::kEnded;
  }
  if (read->bytes == 0) return Input::kEnded;
  last_progress_ = storage::MonotonicNow();
  if (parser_) parser_->Feed(absl::string_view(buffer.data(), read->bytes), &input_body_);
  return Input::kBytes;
}

bool HttpConnection::Flush() {
  while (!output_.empty()) {
    const absl::StatusOr<http::Transfer> written = channel_.Write(output_);
    if (written.ok() && written->wait == http::Wait::kNone) {
      output_.erase(0, written->bytes);
      request_->exchange->record().bytes_sent += static_cast<int64_t>(written->bytes);
      last_progress_ = storage::MonotonicNow();
      continue;
    }
    const absl::Duration limit =
        std::min(last_progress_ + options_.idle_timeout, request_->deadline);
    if (!written.ok() || !WaitForSocket(written->wait, limit)) Close();
    return false;
  }
  return true;
}

bool HttpConnection::WaitForSocket(http::Wait wait, absl::Duration limit) {
  if (storage::MonotonicNow() >= limit) return false;
  socket_->WakeWhen(wait);
  socket_->WakeAt(limit);
  return true;
}

void HttpConnection::Enter(State state) {
  REPOTXN_DCHECK(state_ != State::kClosed);
  state_ = state;
  entered_at_ = last_progress_ = storage::MonotonicNow();
}

}  // namespace repotxn::daemon
