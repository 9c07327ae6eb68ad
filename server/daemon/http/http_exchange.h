// One HTTP request while it is served: where the event loop, which never blocks, meets the handler,
// which runs on a thread of its own and may.
//
// The loop writes to body() and reads from response(). If the client goes away it calls Abandon(),
// and the handler's next call fails. Thread-safe for those two threads.
#ifndef REPOTXN_DAEMON_HTTP_EXCHANGE_H_
#define REPOTXN_DAEMON_HTTP_EXCHANGE_H_

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <stop_token>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/strings/string_view.h"
#include "server/daemon/http/byte_pipe.h"
#include "server/daemon/http/http_message.h"
#include "server/daemon/http/spool.h"

namespace repotxn::daemon {

// The most that the loop reads or writes at once, and so holds for a slow client.
inline constexpr size_t kTransferBytes = 32 << 10;
// The same for a long response, while the spool has memory to spare.
inline constexpr size_t kBulkTransferBytes = 256 << 10;

// What the event loop has seen of a request.
struct TransferRecord {
  int status = 0;  // 0 if no response was begun.
  int64_t bytes_received = 0;
  int64_t bytes_sent = 0;
  absl::Duration queued = {};
  bool is_complete = false;  // The whole response was sent.
};

class HttpExchange final : public ResponseWriter {
 public:
  struct Head {
    int status = 0;
    HeaderList headers;
    std::optional<size_t> length;
    // A short body is here instead of in response(), to be sent with the head.
    std::optional<std::string> body;
  };

  // `spool` must outlive it. `wake` is called, on any thread, when the loop can make progress.
  HttpExchange(HttpRequest request, Spool* spool, const std::function<void()>& wake);
  ~HttpExchange() override;

  const HttpRequest& request() const { return request_; }

  // The loop's side.
  BytePipe& body() { return body_; }
  BytePipe& response() { return response_; }
  // Null until the response may be sent. A short reply waits for the end of its handler, so that
  // the client's next request sees everything that the handler did, such as counting it.
  const Head* head() const { return is_started() && !(head_.body && is_running_) ? &head_ : nullptr; }
  TransferRecord& record() { return record_; }
  // How much of the response to take at once. More than kTransferBytes is charged to the spool.
  size_t ResponsePieceBytes();
  // Makes the handler's next call on the body or the response fail with `reason`.
  void Break(const absl::Status& reason);
  // Breaks it, and triggers HttpRequest::cancellation. That runs callbacks, so hold no mutex.
  void Abandon();
  // Makes `transaction` that of the request, so that its abort breaks the body. Null does nothing.
  // Call it before the handler starts.
  void Track(std::shared_ptr<txn::TrackedTransaction> transaction);
  // kCancelled if that transaction was aborted.
  absl::Status CheckNotAborted() const;
  void NoteClientClosed() { has_client_closed_.store(true); }

  // The handler's side. Runs it, and answers 500 if it does not answer.
  void Run(const HttpHandler& handler, int64_t body_bytes_max);
  // With a Content-Length among `headers`, the body is not chunked.
  void Start(int status, absl::string_view content_type, const HeaderList& headers) override;
  absl::Status Write(absl::string_view bytes) override;
  void Reply(int status, absl::string_view content_type, absl::string_view body,
             const HeaderList& headers) override;
  bool is_started() const override { return is_started_.load(); }
  void FillSilence(absl::string_view filler, absl::Duration silence) override { response_.FillSilence(filler, silence); }
  void Abort() override { response_.Break(absl::AbortedError("the response was cut off")); }
  void Interrupt() override { Abort(); }
  ClientState client_state() override;
  void SetHeld(bool is_held) override;
  void KeepUntilSent(const std::shared_ptr<const void>& owned) override { kept_.push_back(owned); }
  // Whether SetHeld(true) has been in force for kLongHold. Thread-safe.
  bool IsHeldLong() const;

 private:
  storage::CancellationSource abandoned_;
  HttpRequest request_;
  const std::function<void()> wake_;
  Spool* const spool_;
  bool is_bulk_ = false;
  std::atomic<int64_t> held_since_ns_{-1};  // Monotonic; negative if not held.
  std::vector<std::shared_ptr<const void>> kept_;  // Before the pipes, so that it outlives their files.
  BytePipe body_;
  BytePipe response_;
  TransferRecord record_;
  size_t bytes_written_ = 0;
  // Written before is_started_ is set, and constant afterwards.
  Head head_;
  std::atomic<bool> is_started_{false};
  std::atomic<bool> is_running_{false};
  std::atomic<bool> has_client_closed_{false};
  std::atomic<bool> is_broken_{false};
  // Last, because its destructor waits for a callback that uses the members above.
  std::optional<std::stop_callback<std::function<void()>>> on_abort_;
};

}  // namespace repotxn::daemon

#endif  // REPOTXN_DAEMON_HTTP_EXCHANGE_H_
