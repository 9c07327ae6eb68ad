// The encoding of an HTTP exchange on the peer link (server/daemon/cluster/tunnel.h).
//
// Each direction is a sequence of frames: a type byte, a 4-byte little-endian size and a payload.
// A head is a sequence of kField frames: the fixed fields, then names and values of headers.
//
// Decoders return kDataLoss for malformed input. Thread-compatible.
#ifndef REPOTXN_DAEMON_TUNNEL_FRAMES_H_
#define REPOTXN_DAEMON_TUNNEL_FRAMES_H_

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "server/daemon/http/http_message.h"

namespace repotxn::daemon {

inline constexpr size_t kFrameBytesMax = 256 << 10;

enum class FrameType : uint8_t {
  kField = 'F',
  kData = 'D',
  // In a request: the client's body failed. A status code byte and the message.
  kBodyError = 'X',
  // In a response. kHead begins a streamed one, and kReply is a whole one.
  kHead = 'H',
  kReply = 'R',
  kEnd = 'E',
  // Heartbeats of a request that waits in the queue, and of one that runs.
  kQueued = 'Q',
  kRunning = 'A',
};

struct Frame {
  FrameType type;  // May be a type of a later version; receivers skip those.
  std::string payload;
};

// `payload` has at most kFrameBytesMax bytes.
std::string EncodeFrame(FrameType type, absl::string_view payload = "");

// Splits a stream into frames. Memory is bounded if Next() is drained after each Feed().
class FrameReader {
 public:
  void Feed(absl::string_view bytes);
  // No value: more input is needed.
  absl::StatusOr<std::optional<Frame>> Next();
  bool is_between_frames() const { return taken_ == input_.size(); }

 private:
  std::string input_;
  size_t taken_ = 0;
};

// The deadline is not encoded: each node applies its own.
std::string EncodeTunnelRequest(const HttpRequest& request);
absl::StatusOr<HttpRequest> DecodeTunnelRequest(absl::string_view bytes);

struct TunnelResponse {
  int status = 0;
  std::string body = {};  // Of kReply.
  HeaderList headers = {};
};
std::string EncodeTunnelResponse(const TunnelResponse& response);
absl::StatusOr<TunnelResponse> DecodeTunnelResponse(absl::string_view bytes);

// The payload of kBodyError. The decoded status is never OK.
std::string EncodeBodyError(const absl::Status& error);
absl::Status DecodeBodyError(absl::string_view bytes);

}  // namespace repotxn::daemon

#endif  // REPOTXN_DAEMON_TUNNEL_FRAMES_H_
