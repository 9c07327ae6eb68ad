// One client's connection: reads its requests, hands them to the dispatcher and sends the
// responses, one request at a time. Used on the event loop only.
#ifndef REPOTXN_DAEMON_HTTP_CONNECTION_H_
#define REPOTXN_DAEMON_HTTP_CONNECTION_H_

#include <cstdint>
#include <memory>
#include <optional>
#include <string>

#include "absl/time/time.h"
#include "server/daemon/http/connection_table.h"
#include "server/daemon/http/event_loop.h"
#include "server/daemon/http/http_dispatcher.h"
#include "server/http/channel.h"
#include "server/http/message_parser.h"

namespace repotxn::daemon {

class HttpConnection final : public ConnectionTable::Entry,
                             public std::enable_shared_from_this<HttpConnection> {
 public:
  // `tls` may be null. The other pointers must outlive the connection.
  HttpConnection(std::unique_ptr<WatchedSocket> socket, const http::TlsContext* tls,
                 const HttpServerOptions* options, HttpDispatcher* dispatcher,
                 ConnectionTable* table);

  // Begins to serve. The connection must be in the table.
  void Start();
  void Close() override;

 private:
  enum class State : uint8_t {
    kReadHead,
    kReadBody,
    kAwaitResponse,
    kWriteResponse,
    // Discards input after the last response: closing at once would reset the connection, and the
    // client might never see that response.
    kLinger,
    kClosed,
  };

  struct Request {
    HttpDispatcher::Exchange exchange;
    absl::Duration deadline;
    Admission admission;
    int64_t dropped_bytes = 0;
    bool is_submitted = false;
    std::optional<RequestQueue::Ticket> ticket;
    absl::Duration queued_at;
    bool is_chunked = false;
    bool is_fully_read = true;  // The whole request was accepted and read.
    bool is_last = false;       // The connection ends after the response.
    bool has_more_response = true;
    bool holds_head = false;  // The head waits for the first bytes of the body.
  };

  void Advance();
  // Each step returns true if the next one can run at once. Otherwise it has arranged a wake-up.
  bool Step();
  bool ReadHead();
  bool ReadBody();
  bool AwaitResponse();
  bool ReleaseHead();
  bool WriteResponse();
  bool Linger();

  void BeginRequest();
  // Returns false if the pipe is full.
  bool DeliverBody();
  bool FailBody(const absl::Status& reason);
  void Submit();
  bool IsQueued() const;
  void BeginResponse(const HttpExchange::Head& head);
  void CompleteResponse();
  void EndRequest();
  // Refuses a request that has been queued for too long. Returns when to check again.
  absl::Duration CheckQueueTimeout();

  enum class Input : uint8_t { kBytes, kWaiting, kEnded };
  // Reads once, into the parser if there is one. An error, or silence at `limit`, is kEnded.
  Input Receive(absl::Duration limit);
  // Returns true once output_ is empty.
  bool Flush();
  // Asks for a wake-up when the socket is ready or at `limit`. Returns false if that has passed.
  bool WaitForSocket(http::Wait wait, absl::Duration limit);
  void Enter(State state);

  const HttpServerOptions& options_;
  HttpDispatcher& dispatcher_;
  ConnectionTable& table_;
  const std::unique_ptr<WatchedSocket> socket_;
  http::Channel channel_;
  State state_ = State::kReadHead;
  absl::Duration entered_at_;
  absl::Duration last_progress_;
  absl::Duration granted_pause_;  // The last request's Admission::next_pause_max.
  std::optional<http::MessageParser> parser_;
  std::optional<Request> request_;
  std::string input_body_;  // Parsed, but not yet in the pipe.
  std::string output_;
};

}  // namespace repotxn::daemon

#endif  // REPOTXN_DAEMON_HTTP_CONNECTION_H_
