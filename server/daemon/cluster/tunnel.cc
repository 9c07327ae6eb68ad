#include "server/daemon/cluster/tunnel.h"

#include <optional>
#include <utility>
#include <vector>

#include "absl/cleanup/cleanup.h"
#include "absl/time/clock.h"
#include "server/daemon/cluster/tunnel_frames.h"
#include "storage/clock.h"
#include "storage/status_macros.h"

namespace repotxn::daemon {
namespace {

constexpr absl::string_view kTunnelMethod = "http.request";
// Its header is empty, or the name of a node that the receiver probes in turn.
constexpr absl::string_view kTunnelProbeMethod = "http.probe";
constexpr absl::Duration kTunnelCloseGrace = absl::Seconds(1);
constexpr size_t kTunnelPieceBytes = 128 << 10;

// Turns the frames of a request back into a body.
class TunnelBodyReader {
 public:
  explicit TunnelBodyReader(const wal::ByteSource* source) : source_(source) {}

  absl::StatusOr<size_t> Read(absl::Span<char> buffer) {
    while (data_.empty()) {
      REPOTXN_ASSIGN_OR_RETURN(std::optional<Frame> frame, frames_.Next());
      if (frame) {
        if (frame->type == FrameType::kBodyError) return DecodeBodyError(frame->payload);
        if (frame->type == FrameType::kData) data_ = std::move(frame->payload);
        continue;
      }
      REPOTXN_ASSIGN_OR_RETURN(const std::string chunk, (*source_)());
      if (chunk.empty() && frames_.is_between_frames()) return 0;
      if (chunk.empty()) return absl::InvalidArgumentError("the request body is truncated");
      frames_.Feed(chunk);
    }
    const size_t size = data_.copy(buffer.data(), buffer.size());
    data_.erase(0, size);
    return size;
  }

 private:
  const wal::ByteSource* const source_;
  FrameReader frames_;
  std::string data_;
};

// Turns a response into frames.
class TunnelResponseWriter final : public ResponseWriter {
 public:
  explicit TunnelResponseWriter(const wal::ByteSink* sink) : sink_(sink) {}

  void Start(int status, absl::string_view content_type, const HeaderList& headers) override {
    SendHead(FrameType::kHead, {status, "", headers}, content_type);
  }
  void Reply(int status, absl::string_view content_type, absl::string_view body,
             const HeaderList& headers) override {
    SendHead(FrameType::kReply, {status, std::string(body), headers}, content_type);
  }
  absl::Status Write(absl::string_view bytes) override { return Send(FrameType::kData, bytes); }
  bool is_started() const override { return is_started_; }

  absl::Status Send(FrameType type, absl::string_view payload = "") {
    if (status_.ok()) status_ = (*sink_)(EncodeFrame(type, payload));
    return status_;
  }

 private:
  void SendHead(FrameType type, TunnelResponse response, absl::string_view content_type) {
    if (!content_type.empty()) response.headers.emplace_back("Content-Type", content_type);
    is_started_ = true;
    status_ = Send(type, EncodeTunnelResponse(response));  // The next frame returns a failure.
  }

  const wal::ByteSink* const sink_;
  absl::Status status_;
  bool is_started_ = false;
};

absl::Status ServeTunnelled(HttpServer* server, absl::string_view head, const wal::ByteSource& body,
                            const wal::ByteSink& reply) {
  REPOTXN_ASSIGN_OR_RETURN(HttpRequest request, DecodeTunnelRequest(head));
  TunnelBodyReader reader(&body);
  TunnelResponseWriter out(&reply);
  REPOTXN_RETURN_IF_ERROR(server->Inject(
      std::move(request), [&](absl::Span<char> buffer) { return reader.Read(buffer); }, out,
      [&](bool is_queued) {
        return out.Send(is_queued ? FrameType::kQueued : FrameType::kRunning);
      }));
  return out.Send(FrameType::kEnd);
}

// Turns the frames of a response back into calls of a writer.
class TunnelResponseReader {
 public:
  explicit TunnelResponseReader(ResponseWriter* out) : out_(out) {}

  absl::Status Feed(absl::string_view bytes) {
    frames_.Feed(bytes);
    while (!is_complete_) {
      REPOTXN_ASSIGN_OR_RETURN(const std::optional<Frame> frame, frames_.Next());
      if (!frame) break;
      REPOTXN_RETURN_IF_ERROR(Take(*frame));
    }
    return absl::OkStatus();
  }
  bool is_complete() const { return is_complete_; }

 private:
  absl::Status Take(const Frame& frame) {
    const bool is_head = frame.type == FrameType::kHead || frame.type == FrameType::kReply;
    const bool is_body = frame.type == FrameType::kData || frame.type == FrameType::kEnd;
    if (out_->is_started() ? is_head : is_body) {
      return absl::DataLossError("invalid forwarded response: expected one head, before the body");
    }
    if (frame.type == FrameType::kData) return out_->Write(frame.payload);
    // A push must not commit minutes after its client has given up.
    if (frame.type == FrameType::kQueued && out_->client_state() != ClientState::kWaiting) {
      return absl::CancelledError("the client disconnected");
    }
    if (is_head) {
      REPOTXN_ASSIGN_OR_RETURN(const TunnelResponse head, DecodeTunnelResponse(frame.payload));
      frame.type == FrameType::kHead ? out_->Start(head.status, "", head.headers)
                                     : out_->Reply(head.status, "", head.body, head.headers);
    }
    is_complete_ = frame.type == FrameType::kEnd || frame.type == FrameType::kReply;
    return absl::OkStatus();
  }

  ResponseWriter* const out_;
  FrameReader frames_;
  bool is_complete_ = false;
};

}  // namespace

TunnelServer::TunnelServer(wal::PeerLink* link, int calls_max, absl::Duration probe_timeout)
    : link_(link), calls_max_(calls_max), probe_timeout_(probe_timeout) {
  Register(kTunnelMethod);
  Register(kTunnelProbeMethod);
}

TunnelServer::~TunnelServer() {
  link_->Serve(kTunnelProbeMethod, nullptr);
  link_->Serve(kTunnelMethod, nullptr);
}

void TunnelServer::Register(absl::string_view method) {
  link_->Serve(method, [this](const wal::PeerRequest& call, const wal::ByteSource& body,
                              const wal::ByteSink& reply) { return Answer(call, body, reply); });
}

void TunnelServer::Open(HttpServer* server) {
  const storage::MutexLock lock(&mutex_);
  server_ = server;
}

void TunnelServer::Close() {
  {
    const absl::Duration until = storage::MonotonicNow() + kTunnelCloseGrace;
    const storage::MutexLock lock(&mutex_);
    server_ = nullptr;
    while (calls_ > 0 && storage::MonotonicNow() < until)
      ended_.WaitFor(&mutex_, until - storage::MonotonicNow());
    if (calls_ == 0) return;
  }
  // Replacing the handler ends its calls.
  Register(kTunnelMethod);
}

absl::StatusOr<std::string> TunnelServer::Answer(const wal::PeerRequest& call,
                                                 const wal::ByteSource& body,
                                                 const wal::ByteSink& reply) {
  HttpServer* server = nullptr;
  {
    const storage::MutexLock lock(&mutex_);
    if (server_ == nullptr) return absl::UnavailableError("the node is starting or stopping");
    if (calls_ >= calls_max_) {
      return absl::UnavailableError("the node has too many forwarded requests");
    }
    server = server_;
    ++calls_;
  }
  const auto leave = absl::MakeCleanup([this] {
    const storage::MutexLock lock(&mutex_);
    if (--calls_ == 0) ended_.SignalAll();
  });
  if (call.method == kTunnelMethod) {
    REPOTXN_RETURN_IF_ERROR(ServeTunnelled(server, call.header, body, reply));
  } else if (!call.header.empty()) {
    REPOTXN_RETURN_IF_ERROR(ProbeOnward(call.header));
  }
  return std::string();
}

absl::Status TunnelServer::ProbeOnward(const std::string& node) {
  REPOTXN_ASSIGN_OR_RETURN(const wal::NodeName name, wal::NodeName::Parse(node));
  return link_->Call(name, kTunnelProbeMethod, "", {}, {}, probe_timeout_).status();
}

absl::Status TunnelCall::Probe(const wal::NodeName& node, const wal::NodeName& onward,
                               absl::Duration timeout) {
  const std::string header = onward.IsNone() ? std::string() : std::string(onward.text());
  return link_
      ->CallUnlessCancelled(node, kTunnelProbeMethod, header, {}, {}, timeout, cancellation())
      .status();
}

absl::Status TunnelCall::Send(const wal::NodeName& node, const HttpRequest& request,
                              const BodyReader& body, ResponseWriter& out, absl::Duration timeout,
                              absl::Time start_by) {
  TunnelResponseReader response(&out);
  bool has_more = request.has_body;
  std::vector<char> buffer(has_more ? kTunnelPieceBytes : 0);
  const auto source = [&]() -> absl::StatusOr<std::string> {
    if (!has_more || response.is_complete()) return std::string();
    SetWaitsForNode(false);
    const absl::StatusOr<size_t> size = body(absl::MakeSpan(buffer));
    SetWaitsForNode(true);
    has_more = size.value_or(0) > 0;
    if (!size.ok()) return EncodeFrame(FrameType::kBodyError, EncodeBodyError(size.status()));
    return has_more ? EncodeFrame(FrameType::kData, {buffer.data(), *size}) : std::string();
  };
  const auto sink = [&](absl::string_view bytes) {
    SetWaitsForNode(false);
    absl::Status status = response.Feed(bytes);
    SetWaitsForNode(true);
    if (status.ok() && !out.is_started() && absl::Now() >= start_by) {
      return absl::DeadlineExceededError("the node did not begin its response in time");
    }
    return status;
  };
  SetWaitsForNode(true);
  const absl::StatusOr<std::string> ended = link_->CallUnlessCancelled(
      node, kTunnelMethod, EncodeTunnelRequest(request), source, sink, timeout, cancellation());
  if (response.is_complete()) return absl::OkStatus();
  return ended.ok() ? absl::DataLossError("the forwarded response is truncated") : ended.status();
}

void TunnelCall::SetWaitsForNode(bool waits) {
  silent_since_ns_.store(waits ? absl::ToInt64Nanoseconds(storage::MonotonicNow()) : -1);
}

absl::Duration TunnelCall::silence() const {
  const int64_t since = silent_since_ns_.load();
  return since < 0 ? absl::ZeroDuration() : storage::MonotonicNow() - absl::Nanoseconds(since);
}

}  // namespace repotxn::daemon
