#include "server/http/client.h"

#include <algorithm>
#include <array>
#include <atomic>
#include <boost/asio/io_context.hpp>
#include <boost/asio/ip/tcp.hpp>
#include <boost/asio/post.hpp>
#include <optional>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/time/clock.h"
#include "server/http/channel.h"
#include "storage/status_macros.h"

namespace repotxn::http {
namespace {

using Tcp = boost::asio::ip::tcp;
using BoostError = boost::system::error_code;
using ClientBuffer = std::array<char, 32 << 10>;

// Keeps an infinite timeout from overflowing the clock.
constexpr absl::Duration kTimeoutMax = absl::Hours(24 * 365);

}  // namespace

class Client::Impl {
 public:
  Impl(Url server, ClientOptions options)
      : server_(std::move(server)), options_(std::move(options)) {}

  absl::StatusOr<ClientResponse> Send(const ClientRequest& request) {
    may_have_sent_ = false;
    deadline_ = request.deadline;
    absl::StatusOr<ClientResponse> response;
    try {
      response = Exchange(request);
    } catch (const boost::system::system_error& error) {
      // Asio throws if it runs out of descriptors.
      response = absl::UnavailableError(error.what());
    }
    if (!response.ok()) Disconnect();
    return response;
  }

  bool may_have_sent() const { return may_have_sent_; }

  void Cancel() {
    is_cancelled_.store(true);
    boost::asio::post(io_, [] {});  // Wakes Await().
  }

 private:
  absl::StatusOr<ClientResponse> Exchange(const ClientRequest& request) {
    if (is_cancelled_.load()) return Cancelled();
    if (!IsConnected()) REPOTXN_RETURN_IF_ERROR(Connect());

    HeaderList headers = request.headers;
    headers.emplace_back("Host", server_.Authority());
    if (!options_.keeps_alive) headers.emplace_back("Connection", "close");
    if (request.body_source) {
      headers.emplace_back("Transfer-Encoding", "chunked");
    } else if (request.method != "GET" || !request.body.empty()) {
      headers.emplace_back("Content-Length", absl::StrCat(request.body.size()));
    }
    absl::Status sent = WriteAll(RequestHead(request.method, request.target, headers));
    if (sent.ok()) sent = WriteAll(request.body);
    early_input_.clear();
    for (bool has_more = request.body_source != nullptr; has_more && sent.ok();) {
      if (IsRefusedEarly()) {
        absl::StatusOr<ClientResponse> refusal = ReadResponse(request);
        Disconnect();
        return refusal;
      }
      ClientBuffer buffer;
      REPOTXN_ASSIGN_OR_RETURN(const size_t size, request.body_source(absl::MakeSpan(buffer)));
      std::string chunk;
      AppendChunk(absl::string_view(buffer.data(), size), &chunk);
      sent = WriteAll(chunk);
      has_more = size > 0;
    }
    if (sent.ok()) return ReadResponse(request);
    // A server may refuse a request and close the connection before it has read the body.
    if (may_have_sent_ && absl::IsUnavailable(sent)) {
      absl::StatusOr<ClientResponse> refusal = ReadResponse(request);
      Disconnect();
      if (refusal.ok()) return refusal;
    }
    return sent;
  }

  // Whether the server has begun an error response, so that the rest of the body would be wasted.
  bool IsRefusedEarly() {
    constexpr size_t kStatusOffset = std::size("HTTP/1.1 ") - 1;
    if (early_input_.size() <= kStatusOffset) {
      std::array<char, kStatusOffset + 1> buffer;
      const absl::StatusOr<Transfer> read = channel_->Read(absl::MakeSpan(buffer));
      if (read.ok()) early_input_.append(buffer.data(), read->bytes);
    }
    return early_input_.size() > kStatusOffset && early_input_[kStatusOffset] >= '3';
  }

  // A kept connection that has anything to read was closed by the server.
  bool IsConnected() {
    if (!channel_.has_value()) return false;
    char byte = 0;
    const absl::StatusOr<Transfer> read = channel_->Read(absl::MakeSpan(&byte, 1));
    return read.ok() && read->wait != Wait::kNone;
  }

  absl::Status Connect() {
    Disconnect();
    if (server_.is_https && options_.tls == nullptr) {
      REPOTXN_ASSIGN_OR_RETURN(options_.tls, TlsContext::ForClient(""));
    }
    BoostError error;
    const auto addresses = Tcp::resolver(io_).resolve(server_.host, absl::StrCat(server_.port),
                                                      Tcp::resolver::numeric_service, error);
    absl::Status status = absl::UnavailableError(error.message());
    for (const auto& address : addresses) {
      socket_.emplace(io_).async_connect(address.endpoint(),
                                         [this](const BoostError& code) { result_ = code; });
      status = Await(options_.connect_timeout);
      if (status.ok() || absl::IsCancelled(status)) break;
    }
    if (!status.ok()) {
      return {status.code(),
              absl::StrCat("cannot connect to ", server_.Authority(), ": ", status.message())};
    }
    socket_->set_option(Tcp::no_delay(true), error);
    channel_.emplace(socket_->native_handle(), server_.is_https ? options_.tls.get() : nullptr,
                     server_.host);
    return absl::OkStatus();
  }

  void Disconnect() {
    channel_.reset();
    socket_.reset();
  }

  absl::Status WriteAll(absl::string_view bytes) {
    while (!bytes.empty()) {
      REPOTXN_ASSIGN_OR_RETURN(const Transfer written, channel_->Write(bytes));
      may_have_sent_ |= written.bytes > 0;
      bytes.remove_prefix(written.bytes);
      REPOTXN_RETURN_IF_ERROR(AwaitSocket(written.wait, options_.write_timeout));
    }
    return absl::OkStatus();
  }

  absl::StatusOr<ClientResponse> ReadResponse(const ClientRequest& request) {
    std::string rest = std::exchange(early_input_, {});
    while (true) {
      MessageParser parser(MessageParser::Kind::kResponse);
      ClientResponse response;
      parser.Feed(rest, &response.body);
      REPOTXN_RETURN_IF_ERROR(ReadMessage(request, parser, &response.body));
      rest = parser.TakeRest();
      if (parser.head().status / 100 == 1) continue;  // An interim response.
      if (!options_.keeps_alive || !parser.head().keeps_alive || !parser.is_complete() ||
          !rest.empty()) {
        Disconnect();
      }
      response.status = parser.head().status;
      response.headers = parser.head().headers;
      return response;
    }
  }

  absl::Status ReadMessage(const ClientRequest& request, MessageParser& parser, std::string* body) {
    while (true) {
      if (request.response_sink && parser.has_head() && parser.head().status / 100 != 1) {
        REPOTXN_RETURN_IF_ERROR(request.response_sink(parser.head(), *body));
        body->clear();
      }
      if (parser.is_complete() || body->size() >= options_.response_bytes_max) break;
      if (parser.error()) return absl::UnavailableError(parser.error()->message);
      ClientBuffer buffer;
      REPOTXN_ASSIGN_OR_RETURN(const Transfer read, channel_->Read(absl::MakeSpan(buffer)));
      if (read.bytes > 0) {
        parser.Feed(absl::string_view(buffer.data(), read.bytes), body);
      } else if (read.wait == Wait::kNone) {
        parser.FeedEnd();
      }
      REPOTXN_RETURN_IF_ERROR(AwaitSocket(read.wait, options_.read_timeout));
    }
    return absl::OkStatus();
  }

  absl::Status AwaitSocket(Wait wait, absl::Duration timeout) {
    if (is_cancelled_.load()) return Cancelled();
    if (wait == Wait::kNone) return absl::OkStatus();
    socket_->async_wait(wait == Wait::kReadable ? Tcp::socket::wait_read : Tcp::socket::wait_write,
                        [this](const BoostError& code) { result_ = code; });
    return Await(timeout);
  }

  // Waits for the operation that was just started on the socket, and leaves none pending.
  absl::Status Await(absl::Duration timeout) {
    timeout = std::min({timeout, deadline_ - absl::Now(), kTimeoutMax});
    const auto end = std::chrono::steady_clock::now() + absl::ToChronoNanoseconds(timeout);
    result_.reset();
    io_.restart();
    while (!result_ && !is_cancelled_.load() && io_.run_one_until(end) > 0) {
    }
    if (result_) return *result_ ? absl::UnavailableError(result_->message()) : absl::OkStatus();
    Disconnect();
    io_.run();
    return is_cancelled_.load() ? Cancelled() : absl::DeadlineExceededError("timed out");
  }

  static absl::Status Cancelled() { return absl::CancelledError("the request was cancelled"); }

  const Url server_;
  ClientOptions options_;
  boost::asio::io_context io_;
  // Created for each connection, since the first one makes Asio open descriptors and may throw.
  std::optional<Tcp::socket> socket_;
  std::optional<Channel> channel_;
  std::optional<BoostError> result_;
  std::string early_input_;  // The start of a response that came before the request was sent whole.
  absl::Time deadline_;
  bool may_have_sent_ = false;
  std::atomic<bool> is_cancelled_{false};
};

Client::Client(Url server, ClientOptions options)
    : impl_(std::make_unique<Impl>(std::move(server), std::move(options))) {}
Client::~Client() = default;

absl::StatusOr<ClientResponse> Client::Send(const ClientRequest& request) {
  return impl_->Send(request);
}
bool Client::may_have_sent() const { return impl_->may_have_sent(); }
void Client::Cancel() { impl_->Cancel(); }

}  // namespace repotxn::http
