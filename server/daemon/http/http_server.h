// Serves HTTP/1.1 on one address and hands each request to one handler.
//
// One thread runs an event loop for all connections, and handlers run on a pool. A connection uses
// a thread of the pool only while its handler runs. Bodies may be chunked and gzipped; a request is
// bounded in bytes (after decompression) and in time. docs/reference/limits.md lists the limits.
//
// Thread-safe. The handler runs on one thread a request, many at once.
#ifndef REPOTXN_DAEMON_HTTP_SERVER_H_
#define REPOTXN_DAEMON_HTTP_SERVER_H_

#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "server/daemon/http/http_exchange.h"
#include "server/daemon/http/http_message.h"
#include "server/daemon/http/request_queue.h"
#include "server/daemon/http/spool.h"
#include "server/http/tls_context.h"

namespace repotxn::daemon {

// How a request is scheduled.
struct Admission {
  size_t lane = 0;
  // So much of the body is received before the handler starts, as far as the spool has room, so that
  // a slow upload occupies no thread.
  int64_t buffered_bytes = 0;
  // The handler will not read the body, so it is neither stored nor waited for.
  bool drops_body = false;
  // It is served, not refused, while Stop() waits for other requests.
  bool runs_while_stopping = false;
  // ResponseWriter::client_state() tells the running handler when the client closes its connection.
  bool watches_client = false;
  // Once it has waited for kLongHold, the request ends when the client closes its connection.
  bool ends_with_client = false;
  // HttpServerOptions::request_timeout does not apply. The idle and queue timeouts do.
  bool is_long = false;
  // The handler limits the body. HttpServerOptions::body_bytes_max then only limits decompression.
  bool limits_own_body = false;
  // See HttpExchange::Track().
  std::shared_ptr<txn::TrackedTransaction> transaction = {};
  // Becomes HttpRequest::route, so that a request is matched only once.
  std::shared_ptr<const Route> route = {};
  // The client may pause for so long in its body, even beyond HttpServerOptions::idle_timeout.
  absl::Duration body_pause_max = absl::ZeroDuration();
  // The same for the pause before its next request on this connection.
  absl::Duration next_pause_max = absl::ZeroDuration();
  // If the request times out while its handler runs, the response says that the outcome is unknown.
  bool may_write = false;
};

// A request that has been answered or abandoned. The references are valid during the call.
struct FinishedRequest {
  const HttpRequest& request;
  const RequestNotes& notes;
  const TransferRecord& transfer;
  absl::Duration duration;
};

struct HttpServerStats {
  int64_t open_connections = 0;
  int64_t waiting_requests = 0;
  int64_t spooled_bytes = 0;
  // Totals: requests refused by a full queue or its timeout, and connections closed to make room.
  int64_t queue_refusals = 0;
  int64_t dropped_connections = 0;
};

struct HttpServerOptions {
  std::string host = "127.0.0.1";  // address or name; an IPv6 literal without brackets
  int port = 0;                    // 0: any free one
  // Requests handled at once; more wait in the queue. [1, 10000].
  int connections_max = 256;
  // Bytes of one body after decompression.
  int64_t body_bytes_max = int64_t{4} << 30;
  // Time of one whole exchange.
  absl::Duration request_timeout = absl::Hours(1);
  // Longest time without a byte in either direction, and for the whole head of a request.
  absl::Duration idle_timeout = absl::Seconds(30);

  // Null: plain HTTP.
  http::TlsContext::Shared tls = nullptr;
  // At the limit, the connection that has been waiting longest for a request is closed. It is
  // lowered to three quarters of the process's descriptors.
  int open_connections_max = 16384;
  // Lanes 1 and above. Lane 0 has no limit but connections_max.
  std::vector<LaneLimits> lanes = {};
  // For each lane. Further requests, and those that wait too long, get 503.
  int queue_length_max = 1024;
  absl::Duration queue_timeout = absl::Minutes(5);
  SpoolOptions spool = {};

  // Optional. Both run on the event loop, so they must not block or throw.
  std::function<Admission(const HttpRequest&)> admit = nullptr;
  std::function<void(const FinishedRequest&)> on_finish = nullptr;
  // Called by Stop() after the last handler. Once it returns, no call of Inject() may run or begin.
  std::function<void()> end_injected = nullptr;
};

class HttpServer {
 public:
  // Binds and listens. kUnavailable when the address cannot be used.
  static absl::StatusOr<std::unique_ptr<HttpServer>> Start(const HttpServerOptions& options,
                                                           HttpHandler handler);
  // As Stop(absl::ZeroDuration()).
  ~HttpServer();

  int port() const;
  HttpServerStats Stats() const;

  // Tells the sender that its request is alive. An error abandons the request.
  using Heartbeat = std::function<absl::Status(bool is_queued)>;
  // Serves a request that did not arrive on this server's port, and blocks until the response has been written to `out`. `body`
  // is already decoded. While there is nothing to write, `heartbeat` is called five times a second. After an error the response is
  // incomplete. See HttpServerOptions::end_injected.
  absl::Status Inject(HttpRequest request, const BodyReader& body, ResponseWriter& out, Heartbeat heartbeat);

  // New connections use `tls`; open ones keep their certificate.
  void SetTls(http::TlsContext::Shared tls);
  // Accepts nothing more, waits up to `grace` for the requests that run, then breaks their
  // connections and waits for their handlers. False when it had to break one. Idempotent.
  bool Stop(absl::Duration grace);

 private:
  class Impl;
  explicit HttpServer(std::unique_ptr<Impl> impl);
  std::unique_ptr<Impl> impl_;
};

}  // namespace repotxn::daemon

#endif  // REPOTXN_DAEMON_HTTP_SERVER_H_
