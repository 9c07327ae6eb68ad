#include "daemon/forwarder.h"

#include <httplib.h>

#include <algorithm>
#include <array>
#include <cstddef>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/types/span.h"

namespace repotxn::daemon {
namespace {

constexpr absl::string_view kForwardedHeader = "repotxn-forwarded";
constexpr std::ptrdiff_t kHopsMax = 3;
// A node that lives answers at once.
constexpr absl::Duration kConnectTimeout = absl::Seconds(1);

// What a write needs of its headers; the rest is between the client and this node.
constexpr std::array<const char*, 6> kPassedHeaders = {"authorization", "accept",     "git-protocol",
                                                       "content-type",  "user-agent", "idempotency-key"};

httplib::Headers HeadersFor(const HttpRequest& request, const std::string& from) {
  httplib::Headers headers;
  for (const char* const name : kPassedHeaders) {
    const absl::string_view value = request.Header(name);
    if (!value.empty()) headers.emplace(name, std::string(value.data(), value.size()));
  }
  const absl::string_view before = request.Header(kForwardedHeader);
  headers.emplace(std::string(kForwardedHeader.data(), kForwardedHeader.size()),
                  absl::StrCat(before, before.empty() ? "" : ",", from));
  return headers;
}

// `broken`: why the client's body could not be read to its end.
httplib::Result Send(httplib::Client& client, httplib::Headers headers, const HttpRequest& request, const BodyReader& body,
                     absl::Status* broken) {
  if (!request.has_body) {
    httplib::Request plain;
    plain.method = request.method;
    plain.path = request.raw_target;
    plain.headers = std::move(headers);
    return client.send(plain);
  }
  const auto provide = [&](size_t /*offset*/, httplib::DataSink& sink) {
    std::array<char, 32 << 10> buffer;
    const auto size = body(absl::MakeSpan(buffer));
    *broken = size.status();
    if (!size.ok()) return false;
    if (*size > 0) return sink.write(buffer.data(), *size);
    sink.done();
    return true;
  };
  const absl::string_view type = request.Header("content-type");
  const std::string content_type(type.data(), type.size());
  headers.erase("content-type");
  return request.method == "PUT" ? client.Put(request.raw_target, headers, provide, content_type)
                                 : client.Post(request.raw_target, headers, provide, content_type);
}

}  // namespace

bool IsForwardedInCircles(const HttpRequest& request) {
  const absl::string_view nodes = request.Header(kForwardedHeader);
  return !nodes.empty() && std::count(nodes.begin(), nodes.end(), ',') + 1 >= kHopsMax;
}

class ForwardedCall::Client {
 public:
  Client(const std::string& url, absl::Duration idle_timeout) : http(url) {
    http.set_url_encode(false);
    http.set_follow_location(false);
    http.set_connection_timeout(absl::ToChronoMicroseconds(kConnectTimeout));
    http.set_write_timeout(absl::ToChronoMicroseconds(idle_timeout));
  }
  httplib::Client http;
};

ForwardedCall::ForwardedCall(const std::string& url, const std::string& from, absl::Duration idle_timeout)
    : from_(from), client_(std::make_unique<Client>(url, idle_timeout)) {}
ForwardedCall::~ForwardedCall() = default;

void ForwardedCall::Stop() { client_->http.stop(); }

bool ForwardedCall::Run(const HttpRequest& request, const BodyReader& body, ResponseWriter& out) {
  client_->http.set_read_timeout(absl::ToChronoMicroseconds(request.deadline - absl::Now()));
  absl::Status broken;
  const httplib::Result result = Send(client_->http, HeadersFor(request, from_), request, body, &broken);
  const bool is_unreached = !result && (result.error() == httplib::Error::Connection ||
                                        result.error() == httplib::Error::ConnectionTimeout);
  if (is_unreached) return false;
  if (!broken.ok()) {
    out.Reply(400, "text/plain", "the request is truncated\n");
    return true;
  }
  if (!result) {
    out.Reply(503, "text/plain", "the node that owns the store did not respond; the outcome is not known\n",
              {{"Retry-After", "1"}});
    return true;
  }
  HeaderList passed;
  for (const char* const name : {"Cache-Control", "Retry-After", "WWW-Authenticate"}) {
    if (result->has_header(name)) passed.emplace_back(name, result->get_header_value(name));
  }
  out.Reply(result->status, result->get_header_value("Content-Type"), result->body, passed);
  return true;
}

}  // namespace repotxn::daemon
