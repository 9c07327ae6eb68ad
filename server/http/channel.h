// Non-blocking reads and writes on a connected socket, in plain text or through TLS.
//
// OpenSSL works on the socket directly, because asio::ssl::stream keeps about 70 KiB of buffers for
// each connection, even an idle one. The TLS handshake happens within the first calls. No call
// raises SIGPIPE. Thread-compatible.
#ifndef REPOTXN_HTTP_CHANNEL_H_
#define REPOTXN_HTTP_CHANNEL_H_

#include <cstddef>
#include <cstdint>
#include <string>

#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "absl/types/span.h"
#include "server/http/tls_context.h"

namespace repotxn::http {

enum class Wait : uint8_t { kNone, kReadable, kWritable };

struct Transfer {
  size_t bytes = 0;
  // Unless kNone, nothing was transferred: repeat the call when the socket is in this state.
  Wait wait = Wait::kNone;
};

class Channel {
 public:
  // Borrows `socket`, which must stay open for every call. `tls` is null for plain text. A client
  // passes the `server_name` that the certificate must show, and a server passes none.
  Channel(int socket, const TlsContext* tls, const std::string& server_name = "");
  ~Channel();
  Channel(const Channel&) = delete;
  Channel& operator=(const Channel&) = delete;

  // Both return kUnavailable if the connection or the handshake failed. A read of no bytes without
  // a wait is the end of the input. A write that had to wait must be repeated with the same bytes.
  absl::StatusOr<Transfer> Read(absl::Span<char> buffer);
  absl::StatusOr<Transfer> Write(absl::string_view bytes);

  bool is_tls() const { return tls_ != nullptr; }
  // Estimates the memory of an unfinished TLS handshake; 0 if there is none.
  size_t HandshakeBytes() const;

  // Tells the peer that nothing more will be written.
  void EndOutput();

 private:
  // Interprets the result of a TLS read or write.
  absl::StatusOr<Transfer> TlsResult(int result, size_t bytes);

  int socket_;
  SSL* tls_ = nullptr;
};

}  // namespace repotxn::http

#endif  // REPOTXN_HTTP_CHANNEL_H_
