#include "daemon/forwarder.h"

#include <algorithm>
#include <array>
#include <cstddef>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "absl/types/span.h"
#include "http/client.h"

namespace repotxn::daemon {
namespace {

constexpr absl::string_view kForwardedHeader = "repotxn-forwarded";
constexpr std::ptrdiff_t kHopsMax = 3;
// A node that lives answers at once.
constexpr absl::Duration kConnectTimeout = absl::Seconds(1);

// What a write needs of its headers; the rest is between the client and this node.
constexpr std::array<const char*, 6> kPassedHeaders = {"authorization", "accept",     "git-protocol",
                                                       "content-type",  "user-agent", "idempotency-key"};

HeaderList HeadersFor(const HttpRequest& request, const std::string& from) {
  HeaderList headers;
  for (const char* const name : kPassedHeaders) {
    const absl::string_view value = request.Header(name);
    if (!value.empty()) headers.emplace_back(name, value);
  }
  const absl::string_view before = request.Header(kForwardedHeader);
  headers.emplace_back(kForwardedHeader, absl::StrCat(before, before.empty() ? "" : ",", from));
  return headers;
}

}  // namespace

bool IsForwarded(const HttpRequest& request) { return !request.Header(kForwardedHeader).empty(); }

bool IsForwardedInCircles(const HttpRequest& request) {
  const absl::string_view nodes = request.Header(kForwardedHeader);
  return !nodes.empty() && std::count(nodes.begin(), nodes.end(), ',') + 1 >= kHopsMax;
}

ForwardedCall::ForwardedCall(const std::string& url, const std::string& from, absl::Duration idle_timeout,
                             http::TlsContext::Shared tls)
    : from_(from) {
  if (absl::StatusOr<http::Url> server = http::ParseUrl(url); server.ok()) {
    client_ = std::make_unique<http::Client>(*std::move(server),
                                             http::ClientOptions{.connect_timeout = kConnectTimeout,
                                                                 .write_timeout = idle_timeout,
                                                                 .read_timeout = absl::InfiniteDuration(),
                                                                 .tls = std::move(tls)});
  }
}
ForwardedCall::~ForwardedCall() = default;

void ForwardedCall::Stop() {
  if (client_ != nullptr) client_->Cancel();
}

bool ForwardedCall::Run(const HttpRequest& request, const BodyReader& body, ResponseWriter& out) {
  if (client_ == nullptr) {
    out.notes().detail = absl::StrCat(kForwardingFailed, "the node has no valid url");
    return false;
  }
  http::ClientRequest forwarded = {.method = request.method == "HEAD" ? "GET" : request.method,
                                   .target = request.raw_target,
                                   .headers = HeadersFor(request, from_),
                                   .deadline = request.deadline};
  bool is_body_broken = false;
  if (request.has_body) {
    forwarded.body_source = [&](absl::Span<char> buffer) {
      absl::StatusOr<size_t> size = body(buffer);
      is_body_broken = !size.ok();
      return size;
    };
  }
  absl::StatusOr<http::ClientResponse> response = client_->Send(forwarded);
  if (!response.ok()) {
    out.notes().detail = absl::StrCat(kForwardingFailed, response.status().message());
    if (!client_->may_have_sent()) return false;
    if (is_body_broken) {
      out.Reply(400, "text/plain", "the request is truncated\n");
    } else {
      out.notes().result = kResultUnknown;
      out.Reply(503, "text/plain", "the node that owns the store did not respond; the outcome is not known\n",
                {{"Retry-After", "1"}});
    }
    return true;
  }
  HeaderList passed;
  for (const char* const name : {"Cache-Control", "Retry-After", "WWW-Authenticate"}) {
    const std::string& value = response->headers[absl::AsciiStrToLower(name)];
    if (!value.empty()) passed.emplace_back(name, value);
  }
  out.notes().result = kResultForwarded;
  out.notes().detail.clear();  // of an earlier attempt
  out.Reply(response->status, response->headers["content-type"], response->body, passed);
  return true;
}

}  // namespace repotxn::daemon
