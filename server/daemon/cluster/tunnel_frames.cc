#include "server/daemon/cluster/tunnel_frames.h"

#include <utility>
#include <vector>

#include "absl/strings/match.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "server/http/url.h"
#include "storage/base/check.h"
#include "storage/status_macros.h"
#include "wal/format/byte_order.h"

namespace repotxn::daemon {
namespace {

constexpr size_t kFrameHeadBytes = 5;
// Letters in the flags field of a request.
constexpr absl::string_view kHasBodyFlag = "b";
constexpr absl::string_view kDelegatedFlag = "d";

absl::Status MalformedTunnel(absl::string_view expected) {
  return absl::DataLossError(absl::StrCat("invalid forwarded message: expected ", expected));
}

template <typename Headers>
std::string EncodeHeadFields(const std::vector<std::string>& fixed, const Headers& headers) {
  std::string bytes;
  for (const std::string& field : fixed) bytes += EncodeFrame(FrameType::kField, field);
  for (const auto& [name, value] : headers) {
    absl::StrAppend(&bytes, EncodeFrame(FrameType::kField, name),
                    EncodeFrame(FrameType::kField, value));
  }
  return bytes;
}

struct HeadFields {
  std::vector<std::string> fixed;
  HeaderList headers;
};

absl::StatusOr<HeadFields> DecodeHeadFields(absl::string_view bytes, size_t fixed_count) {
  FrameReader reader;
  reader.Feed(bytes);
  HeadFields head;
  bool needs_value = false;
  while (!reader.is_between_frames()) {
    REPOTXN_ASSIGN_OR_RETURN(std::optional<Frame> frame, reader.Next());
    if (!frame) return MalformedTunnel("a complete field");
    if (frame->type != FrameType::kField) continue;
    if (head.fixed.size() < fixed_count) {
      head.fixed.push_back(std::move(frame->payload));
    } else if (std::exchange(needs_value, !needs_value)) {
      head.headers.back().second = std::move(frame->payload);
    } else {
      head.headers.emplace_back(std::move(frame->payload), "");
    }
  }
  if (head.fixed.size() < fixed_count || needs_value) return MalformedTunnel("more fields");
  return head;
}

}  // namespace

std::string EncodeFrame(FrameType type, absl::string_view payload) {
  REPOTXN_DCHECK(payload.size() <= kFrameBytesMax);
  std::string frame(1, static_cast<char>(type));
  wal::AppendLittle(payload.size(), kFrameHeadBytes - 1, &frame);
  absl::StrAppend(&frame, payload);
  return frame;
}

void FrameReader::Feed(absl::string_view bytes) {
  input_.erase(0, std::exchange(taken_, 0));
  absl::StrAppend(&input_, bytes);
}

absl::StatusOr<std::optional<Frame>> FrameReader::Next() {
  const absl::string_view rest = absl::string_view(input_).substr(taken_);
  if (rest.size() < kFrameHeadBytes) return std::nullopt;
  const size_t size = wal::Load32(rest, 1);
  if (size > kFrameBytesMax) return MalformedTunnel("a frame of at most 256 KiB");
  if (rest.size() < kFrameHeadBytes + size) return std::nullopt;
  taken_ += kFrameHeadBytes + size;
  return Frame{static_cast<FrameType>(rest[0]), std::string(rest.substr(kFrameHeadBytes, size))};
}

std::string EncodeTunnelRequest(const HttpRequest& request) {
  return EncodeHeadFields(
      {request.method, request.raw_target, request.peer, absl::StrCat(request.hops),
       absl::StrCat(request.has_body ? kHasBodyFlag : "",
                    request.is_delegated ? kDelegatedFlag : "")},
      request.headers);
}

absl::StatusOr<HttpRequest> DecodeTunnelRequest(absl::string_view bytes) {
  REPOTXN_ASSIGN_OR_RETURN(HeadFields head, DecodeHeadFields(bytes, 5));
  HttpRequest request;
  request.method = std::move(head.fixed[0]);
  request.raw_target = std::move(head.fixed[1]);
  request.peer = std::move(head.fixed[2]);
  if (!absl::SimpleAtoi(head.fixed[3], &request.hops) || request.hops < 1) {
    return MalformedTunnel("a hop count above zero");
  }
  request.has_body = absl::StrContains(head.fixed[4], kHasBodyFlag);
  request.is_delegated = absl::StrContains(head.fixed[4], kDelegatedFlag);
  http::Target target = http::DecodeTarget(request.raw_target);
  request.path = std::move(target.path);
  request.query = std::move(target.query);
  request.headers.insert(head.headers.begin(), head.headers.end());
  return request;
}

std::string EncodeTunnelResponse(const TunnelResponse& response) {
  return EncodeHeadFields({absl::StrCat(response.status), response.body}, response.headers);
}

absl::StatusOr<TunnelResponse> DecodeTunnelResponse(absl::string_view bytes) {
  REPOTXN_ASSIGN_OR_RETURN(HeadFields head, DecodeHeadFields(bytes, 2));
  int status = 0;
  if (!absl::SimpleAtoi(head.fixed[0], &status) || status < 200 || status > 599) {
    return MalformedTunnel("a status from 200 to 599");
  }
  return TunnelResponse{status, std::move(head.fixed[1]), std::move(head.headers)};
}

std::string EncodeBodyError(const absl::Status& error) {
  return absl::StrCat(std::string(1, static_cast<char>(error.code())), error.message());
}

absl::Status DecodeBodyError(absl::string_view bytes) {
  const int code = bytes.empty() ? 0 : static_cast<unsigned char>(bytes[0]);
  if (code == 0 || code > static_cast<int>(absl::StatusCode::kUnauthenticated)) {
    return MalformedTunnel("an error code");
  }
  return {static_cast<absl::StatusCode>(code), bytes.substr(1)};
}

}  // namespace repotxn::daemon
