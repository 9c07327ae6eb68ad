// A request and its answer as the handlers see them, without an HTTP library.
//
// The body is pulled and the answer pushed, both in pieces, so neither is ever held whole. A handler
// may answer without reading the body to its end; it must not read after it returned.
//
// Single-threaded: the thread that runs the handler.
#ifndef REPOTXN_DAEMON_HTTP_MESSAGE_H_
#define REPOTXN_DAEMON_HTTP_MESSAGE_H_

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "absl/time/time.h"
#include "storage/wait_limit.h"
#include "txn/object_staging.h"

namespace repotxn::txn {
class TrackedTransaction;
}  // namespace repotxn::txn

namespace repotxn::daemon {

struct HostedRequest;
struct Route;

struct HttpRequest {
  std::string method;  // upper case
  std::string path;    // decoded, without the query
  std::string raw_target;
  std::map<std::string, std::string> query;    // decoded; the first of a name
  std::map<std::string, std::string> headers;  // names in lower case
  std::string peer;                            // address of the client, for the log
  bool has_body = false;
  absl::Time deadline;  // the whole exchange ends by then
  // How many nodes have passed it on over the authenticated peer link. No client can set these two.
  int hops = 0;
  // Another node has established what this read must show, and asks for it to be answered here or refused.
  bool is_delegated = false;
  // Of a push: how it has been listed since its head arrived. May be null.
  std::shared_ptr<txn::TrackedTransaction> transaction = {};
  // What Admission::route was when its head arrived. Null for a request that was never admitted.
  std::shared_ptr<const Route> route = {};
  // Null unless it has arrived at the HTTP server of a host of the C interface.
  const HostedRequest* hosted = nullptr;
  // Triggered once nobody waits for the response. Its callbacks run on the event loop, and must not block.
  storage::CancellationToken cancellation = {};

  // Empty when absent. `name` in lower case.
  absl::string_view Header(absl::string_view name) const;
  absl::string_view Query(absl::string_view name) const;
};

// Bytes of the body, already without transfer and content encoding.
//
// Errors: kInvalidArgument (cut off or malformed), kResourceExhausted (more than the limit),
// kDeadlineExceeded (too slow), kCancelled (the server stops).
using BodyReader = txn::ByteSource;

using HeaderList = std::vector<std::pair<std::string, std::string>>;

// What a handler knows about a request, for the access log. Empty fields are left out.
struct RequestNotes {
  std::string user = {};
  std::string repository = {};
  std::string result = {};  // By default it is derived from the HTTP status.
  std::string detail = {};
  uint64_t lsn = 0;  // That the request committed or read.
};

// Values of RequestNotes::result for writes.
inline constexpr const char* kResultCommitted = "committed";
inline constexpr const char* kResultPartial = "partial";  // Some refs of a push were refused.
inline constexpr const char* kResultRefused = "refused";
inline constexpr const char* kResultUnknown = "unknown";
inline constexpr const char* kResultForwarded = "forwarded";

enum class ClientState : uint8_t {
  kWaiting,
  // It has closed its sending side, and has probably left. Noticed only with Admission::watches_client.
  kClosed,
  // No response can reach it any more, or the server is stopping.
  kGone,
};

// After a wait this long, kClosed means that the client has given up. Some clients close their sending side and still read.
inline constexpr absl::Duration kLongHold = absl::Milliseconds(500);

class ResponseWriter {
 public:
  virtual ~ResponseWriter() = default;
  // Status line and headers; before the first Write(), once.
  virtual void Start(int status, absl::string_view content_type, const HeaderList& headers) = 0;
  // Blocks while the client is slower. kUnavailable when the client is gone, kDeadlineExceeded when
  // it is too slow, kCancelled when the server stops; later calls give the same.
  virtual absl::Status Write(absl::string_view bytes) = 0;
  virtual bool is_started() const = 0;
  // Whenever the client has got nothing for `silence`, it is sent `filler`, between two writes. Empty: no more of it.
  virtual void FillSilence(absl::string_view /*filler*/, absl::Duration /*silence*/) {}
  // Cuts off a response that has begun, so that the client cannot take it for a complete one.
  virtual void Abort() {}
  // The same from any thread, if the writer can. It also ends a Write() that waits.
  virtual void Interrupt() {}
  virtual ClientState client_state() { return ClientState::kWaiting; }
  // Whether the handler is waiting for its turn. After kLongHold a node that has forwarded the request is told that it is queued,
  // and cancels it if its client has left.
  virtual void SetHeld(bool /*is_held*/) {}
  // Keeps `owned` until the response has left this process, which may be long after the handler has returned.
  virtual void KeepUntilSent(const std::shared_ptr<const void>& /*owned*/) {}

  // A whole answer at once, with its length.
  virtual void Reply(int status, absl::string_view content_type, absl::string_view body,
                     const HeaderList& headers);
  void Reply(int status, absl::string_view content_type, absl::string_view body) {
    Reply(status, content_type, body, {});
  }

  virtual RequestNotes& notes() { return notes_; }

 private:
  RequestNotes notes_;
};

// Passes every call on to another writer, which must outlive it. A base for writers that change some of them.
class ResponseFilter : public ResponseWriter {
 public:
  explicit ResponseFilter(ResponseWriter* out) : out_(out) {}
  void Start(int status, absl::string_view content_type, const HeaderList& headers) override {
    out_->Start(status, content_type, headers);
  }
  absl::Status Write(absl::string_view bytes) override { return out_->Write(bytes); }
  void Reply(int status, absl::string_view content_type, absl::string_view body, const HeaderList& headers) override {
    out_->Reply(status, content_type, body, headers);
  }
  using ResponseWriter::Reply;
  bool is_started() const override { return out_->is_started(); }
  void FillSilence(absl::string_view filler, absl::Duration silence) override { out_->FillSilence(filler, silence); }
  void Abort() override { out_->Abort(); }
  void Interrupt() override { out_->Interrupt(); }
  ClientState client_state() override { return out_->client_state(); }
  void SetHeld(bool is_held) override { out_->SetHeld(is_held); }
  void KeepUntilSent(const std::shared_ptr<const void>& owned) override { out_->KeepUntilSent(owned); }
  RequestNotes& notes() override { return out_->notes(); }

 private:
  ResponseWriter* const out_;
};

using HttpHandler =
    std::function<void(const HttpRequest& request, const BodyReader& body, ResponseWriter& out)>;

// For tests and for answers that must be complete before they start: keeps everything in memory.
class BufferedResponse final : public ResponseWriter {
 public:
  void Start(int status, absl::string_view content_type, const HeaderList& headers) override;
  absl::Status Write(absl::string_view bytes) override;
  bool is_started() const override { return status_ != 0; }
  using ResponseWriter::Reply;

  int status() const { return status_; }
  const std::string& content_type() const { return content_type_; }
  const std::string& body() const { return body_; }
  const HeaderList& headers() const { return headers_; }

 private:
  int status_ = 0;
  std::string content_type_;
  std::string body_;
  HeaderList headers_;
};

// All of a body. kResourceExhausted when it is larger than `bytes_max`.
absl::StatusOr<std::string> ReadText(const BodyReader& body, size_t bytes_max);

}  // namespace repotxn::daemon

#endif  // REPOTXN_DAEMON_HTTP_MESSAGE_H_
