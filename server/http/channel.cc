#include "server/http/channel.h"

#include <openssl/err.h>
#include <openssl/ssl.h>
#include <sys/socket.h>

#include <cerrno>
#include <new>
#include <system_error>

#include "absl/strings/str_cat.h"
#include "server/http/message_parser.h"
#include "storage/base/check.h"

namespace repotxn::http {
namespace {

constexpr int kSocketFlags = MSG_DONTWAIT | MSG_NOSIGNAL;

bool WouldBlock() { return errno == EAGAIN || errno == EINTR; }

absl::Status SocketError() {
  return absl::UnavailableError(std::generic_category().message(errno));
}

absl::StatusOr<Transfer> PlainResult(ssize_t result, Wait wait) {
  if (result >= 0) return Transfer{.bytes = static_cast<size_t>(result)};
  if (WouldBlock()) return Transfer{.wait = wait};
  return SocketError();
}

int SocketOf(BIO* bio) { return *static_cast<const int*>(BIO_get_data(bio)); }

// OpenSSL's own socket BIO calls write(), which raises SIGPIPE.
const BIO_METHOD* SocketMethod() {
  static const BIO_METHOD* const kMethod = [] {
    BIO_METHOD* const method = BIO_meth_new(BIO_get_new_index() | BIO_TYPE_SOURCE_SINK, "socket");
    if (method == nullptr) throw std::bad_alloc();
    BIO_meth_set_read(method, [](BIO* bio, char* data, int size) {
      const ssize_t result = recv(SocketOf(bio), data, static_cast<size_t>(size), kSocketFlags);
      BIO_clear_retry_flags(bio);
      if (result < 0 && WouldBlock()) BIO_set_retry_read(bio);
      if (result == 0) BIO_set_flags(bio, BIO_FLAGS_IN_EOF);
      return static_cast<int>(result);
    });
    BIO_meth_set_write(method, [](BIO* bio, const char* data, int size) {
      const ssize_t result = send(SocketOf(bio), data, static_cast<size_t>(size), kSocketFlags);
      BIO_clear_retry_flags(bio);
      if (result < 0 && WouldBlock()) BIO_set_retry_write(bio);
      return static_cast<int>(result);
    });
    BIO_meth_set_ctrl(method, [](BIO* bio, int command, long, void*) -> long {
      if (command == BIO_CTRL_EOF) return BIO_test_flags(bio, BIO_FLAGS_IN_EOF) != 0 ? 1 : 0;
      return command == BIO_CTRL_FLUSH ? 1 : 0;
    });
    return method;
  }();
  return kMethod;
}

// Answers a client that used http:// for an HTTPS port, in words that it can show.
void RefusePlainHttp(int socket) {
  const std::string text = "this port expects https://\n";
  const std::string response = ResponseHead(400, {{"Content-Type", "text/plain"},
                                                  {"Content-Length", absl::StrCat(text.size())},
                                                  {"Connection", "close"}}) +
                               text;
  send(socket, response.data(), response.size(), kSocketFlags);
  // Closing a socket with unread input would reset it and discard the response.
  recv(socket, nullptr, kHeadBytesMax, kSocketFlags | MSG_TRUNC);
}

}  // namespace

Channel::Channel(int socket, const TlsContext* tls, const std::string& server_name)
    : socket_(socket) {
  if (tls == nullptr) return;
  tls_ = SSL_new(tls->get());
  BIO* const bio = BIO_new(SocketMethod());
  if (tls_ == nullptr || bio == nullptr) throw std::bad_alloc();
  BIO_set_data(bio, &socket_);
  BIO_set_init(bio, 1);
  SSL_set_bio(tls_, bio, bio);
  if (server_name.empty()) {
    SSL_set_accept_state(tls_);
    return;
  }
  SSL_set_connect_state(tls_);
  if (X509_VERIFY_PARAM_set1_ip_asc(SSL_get0_param(tls_), server_name.c_str()) != 1) {
    if (SSL_set1_host(tls_, server_name.c_str()) != 1) throw std::bad_alloc();
    SSL_set_tlsext_host_name(tls_, server_name.c_str());
  }
}

Channel::~Channel() { SSL_free(tls_); }

absl::StatusOr<Transfer> Channel::Read(absl::Span<char> buffer) {
  if (tls_ == nullptr) {
    return PlainResult(recv(socket_, buffer.data(), buffer.size(), kSocketFlags), Wait::kReadable);
  }
  ERR_clear_error();
  size_t bytes = 0;
  const int result = SSL_read_ex(tls_, buffer.data(), buffer.size(), &bytes);
  if (SSL_get_error(tls_, result) == SSL_ERROR_ZERO_RETURN) return Transfer{};
  return TlsResult(result, bytes);
}

absl::StatusOr<Transfer> Channel::Write(absl::string_view bytes) {
  REPOTXN_DCHECK(!bytes.empty());
  if (tls_ == nullptr) {
    return PlainResult(send(socket_, bytes.data(), bytes.size(), kSocketFlags), Wait::kWritable);
  }
  ERR_clear_error();
  size_t written = 0;
  const int result = SSL_write_ex(tls_, bytes.data(), bytes.size(), &written);
  return TlsResult(result, written);
}

absl::StatusOr<Transfer> Channel::TlsResult(int result, size_t bytes) {
  switch (SSL_get_error(tls_, result)) {
    case SSL_ERROR_NONE:
      return Transfer{.bytes = bytes};
    case SSL_ERROR_WANT_READ:
      return Transfer{.wait = Wait::kReadable};
    case SSL_ERROR_WANT_WRITE:
      return Transfer{.wait = Wait::kWritable};
    case SSL_ERROR_ZERO_RETURN:
      return absl::UnavailableError("TLS: the peer closed the connection");
    case SSL_ERROR_SYSCALL:
      return SocketError();
    default:
      break;
  }
  if (ERR_GET_REASON(ERR_peek_error()) == SSL_R_HTTP_REQUEST) RefusePlainHttp(socket_);
  std::string message = absl::StrCat("TLS: ", TakeTlsError());
  if (const long verdict = SSL_get_verify_result(tls_); verdict != X509_V_OK) {
    absl::StrAppend(&message, ": ", X509_verify_cert_error_string(verdict));
  }
  return absl::UnavailableError(message);
}

size_t Channel::HandshakeBytes() const {
  constexpr size_t kBufferBytes = 48 << 10;
  if (tls_ == nullptr || SSL_is_init_finished(tls_) == 1) return 0;
  return kBufferBytes + BIO_number_read(SSL_get_rbio(tls_));
}

void Channel::EndOutput() {
  if (tls_ != nullptr && SSL_is_init_finished(tls_) == 1) SSL_shutdown(tls_);
  shutdown(socket_, SHUT_WR);
}

}  // namespace repotxn::http
