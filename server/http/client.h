// A blocking HTTP/1.1 client for one server. It follows no redirect and never repeats a request.
//
// Thread-compatible, except that Cancel() may be called from any thread.
#ifndef REPOTXN_HTTP_CLIENT_H_
#define REPOTXN_HTTP_CLIENT_H_

#include <cstddef>
#include <functional>
#include <limits>
#include <map>
#include <memory>
#include <string>

#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "absl/types/span.h"
#include "server/http/message_parser.h"
#include "server/http/tls_context.h"
#include "server/http/url.h"

namespace repotxn::http {

struct ClientOptions {
  absl::Duration connect_timeout = absl::Seconds(10);
  // The longest time without progress while sending and while receiving.
  absl::Duration write_timeout = absl::Seconds(30);
  absl::Duration read_timeout = absl::Seconds(30);
  // Whether a connection serves further requests.
  bool keeps_alive = false;
  // Reading stops once a response body has this size; the response is still returned.
  size_t response_bytes_max = std::numeric_limits<size_t>::max();
  // For https. Null trusts the authorities of the system.
  TlsContext::Shared tls = nullptr;
};

struct ClientRequest {
  std::string method = "GET";  // Not HEAD.
  std::string target = "/";    // Already encoded.
  HeaderList headers = {};
  std::string body = {};
  // If set, it supplies the body in place of `body`, and returns 0 at its end.
  std::function<absl::StatusOr<size_t>(absl::Span<char>)> body_source = nullptr;
  // Bounds every wait, in addition to the timeouts.
  absl::Time deadline = absl::InfiniteFuture();
  // If set, it gets the response body in pieces as they arrive, in place of ClientResponse::body.
  // It is called at least once, possibly with no bytes. Its error ends the request.
  std::function<absl::Status(const Head&, absl::string_view)> response_sink = nullptr;
};

struct ClientResponse {
  int status = 0;
  std::map<std::string, std::string> headers;  // Names in lower case.
  std::string body;
};

class Client {
 public:
  // Uses the scheme, host and port of `server`. Does not connect yet.
  Client(Url server, ClientOptions options);
  ~Client();

  // Returns the response, whatever its status. Errors are those of `body_source`, and:
  //   kUnavailable       The connection or TLS failed, or the response is malformed.
  //   kDeadlineExceeded  A timeout passed.
  //   kCancelled         Cancel() was called.
  absl::StatusOr<ClientResponse> Send(const ClientRequest& request);

  // After an error: whether the server may have received part of the request. If not,
  // `body_source` was not called either.
  bool may_have_sent() const;

  // Makes the current Send() and all later ones fail.
  void Cancel();

 private:
  class Impl;
  const std::unique_ptr<Impl> impl_;
};

}  // namespace repotxn::http

#endif  // REPOTXN_HTTP_CLIENT_H_
