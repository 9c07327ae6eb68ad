// Any bytes as an HTTP message: the result does not depend on where the input is cut, memory stays
// bounded, and the target and a gzipped body decode without a fault.
#include <algorithm>
#include <cstdint>
#include <cstdlib>
#include <string>

#include "absl/strings/str_cat.h"
#include "objects/git_child.h"
#include "server/daemon/http/gzip_body.h"
#include "server/http/message_parser.h"
#include "server/http/url.h"

namespace repotxn::http {
namespace {

std::string DescribeMessage(MessageParser::Kind kind, absl::string_view bytes, size_t step) {
  MessageParser parser(kind);
  std::string body;
  for (; !bytes.empty(); bytes.remove_prefix(std::min(step, bytes.size()))) {
    parser.Feed(bytes.substr(0, step), &body);
    if (!parser.error() && !parser.is_complete() && parser.buffered_bytes() >= kHeadBytesMax) {
      std::abort();
    }
  }
  parser.FeedEnd();
  if (parser.error()) return "refused";
  if (!parser.is_complete()) std::abort();

  const std::string path = DecodeTarget(OriginForm(parser.head().target)).path;
  if (DecodeTarget(PercentEncode(path)).path != path) std::abort();
  if (const auto url = ParseUrl(parser.head().target); url.ok()) {
    const auto again = ParseUrl((url->is_https ? "https://" : "http://") + url->Authority());
    if (!again.ok() || again->host != url->host || again->port != url->port) std::abort();
  }
  constexpr int64_t kInflatedBytesMax = 1 << 16;
  const auto inflated = daemon::ReadText(
      daemon::GzipBody(repotxn::objects::TextSource(body), kInflatedBytesMax), SIZE_MAX);
  if (inflated.ok() && std::ssize(*inflated) > kInflatedBytesMax) std::abort();
  return absl::StrCat(parser.head().target, "|", parser.head().headers.size(), "|", body, "|",
                      parser.TakeRest());
}

}  // namespace
}  // namespace repotxn::http

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  using repotxn::http::DescribeMessage;
  using Kind = repotxn::http::MessageParser::Kind;
  const absl::string_view bytes(reinterpret_cast<const char*>(data), size);
  for (const Kind kind : {Kind::kRequest, Kind::kResponse}) {
    if (DescribeMessage(kind, bytes, size) != DescribeMessage(kind, bytes, 1 + size % 7)) {
      std::abort();
    }
  }
  return 0;
}
