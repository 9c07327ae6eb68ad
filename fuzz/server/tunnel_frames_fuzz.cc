// Any bytes as tunnel frames and heads: the frames do not depend on where the input is cut, and
// what decodes survives a round trip.
#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <cstdlib>
#include <string>

#include "absl/strings/match.h"
#include "server/daemon/cluster/tunnel_frames.h"

namespace repotxn::daemon {
namespace {

// The frames before the first error, encoded again.
std::string ReencodeFrames(absl::string_view bytes, size_t step) {
  FrameReader reader;
  std::string frames;
  for (; !bytes.empty(); bytes.remove_prefix(std::min(step, bytes.size()))) {
    reader.Feed(bytes.substr(0, step));
    while (true) {
      const auto frame = reader.Next();
      if (!frame.ok()) return frames;
      if (!frame->has_value()) break;
      frames += EncodeFrame(frame->value().type, frame->value().payload);
    }
  }
  return frames;
}

void CheckTunnelBytes(absl::string_view bytes) {
  const std::string frames = ReencodeFrames(bytes, bytes.size());
  if (!absl::StartsWith(bytes, frames) || ReencodeFrames(bytes, 3) != frames) std::abort();
  if (DecodeBodyError(bytes).ok()) std::abort();
  if (const auto request = DecodeTunnelRequest(bytes); request.ok()) {
    const auto again = DecodeTunnelRequest(EncodeTunnelRequest(*request));
    if (!again.ok() || again->headers != request->headers || again->path != request->path ||
        again->peer != request->peer || again->hops < 1) {
      std::abort();
    }
  }
  if (const auto response = DecodeTunnelResponse(bytes); response.ok()) {
    const auto again = DecodeTunnelResponse(EncodeTunnelResponse(*response));
    if (!again.ok() || again->headers != response->headers || again->body != response->body) {
      std::abort();
    }
  }
}

}  // namespace
}  // namespace repotxn::daemon

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  repotxn::daemon::CheckTunnelBytes({reinterpret_cast<const char*>(data), size});
  return 0;
}
