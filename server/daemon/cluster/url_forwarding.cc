#include "server/daemon/cluster/url_forwarding.h"

#include <algorithm>
#include <array>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "server/daemon/base/hosted_request.h"
#include "server/daemon/base/routing.h"
#include "server/daemon/http/given_up.h"

namespace repotxn::daemon {
namespace {

// The headers that do not describe one connection or the framing of the body on it.
HeaderList EndToEndHeaders(const auto& headers) {
  constexpr std::array<absl::string_view, 11> kHopByHop = {
      "connection", "content-length",      "expect",           "host",
      "keep-alive", "proxy-authorization", "proxy-connection", "te",
      "trailer",    "transfer-encoding",   "upgrade"};
  HeaderList passed;
  for (const auto& [name, value] : headers) {
    if (std::find(kHopByHop.begin(), kHopByHop.end(), name) != kHopByHop.end()) continue;
    // The parser has lowered the name, and a client may expect the usual spelling.
    std::string spelled = name;
    for (size_t i = 0; i < name.size(); ++i) {
      if (i > 0 && name[i - 1] != '-') continue;
      spelled[i] = absl::ascii_toupper(static_cast<unsigned char>(name[i]));
    }
    passed.emplace_back(std::move(spelled), value);
  }
  return passed;
}

ForwardOutcome SendWithHostsClient(const std::string& url, const HttpRequest& request,
                                   const BodyReader& body, ResponseWriter& out,
                                   const storage::CancellationToken& cancellation) {
  absl::Status unmounted;
  const auto start = [&](int status, const HeaderList& headers) {
    // The API itself reports what is missing in JSON.
    const HeaderList::value_type json("content-type", "application/json");
    if (status == 404 && request.route != nullptr && request.route->kind == RequestKind::kRest &&
        std::ranges::count(headers, json) == 0) {
      unmounted = absl::FailedPreconditionError(
          absl::StrCat("expected the admin API under the same path at ", url));
    } else {
      out.Start(status, "", EndToEndHeaders(headers));
    }
    return unmounted;
  };
  bool is_unreachable = false;
  const absl::Status sent = request.hosted->send(
      {url, request.method, request.raw_target, EndToEndHeaders(request.headers),
       request.has_body ? body : BodyReader(), start,
       [&out](absl::string_view bytes) { return out.Write(bytes); }, cancellation},
      &is_unreachable);
  if (!unmounted.ok()) return {unmounted};
  return {sent.ok() ? sent : absl::UnavailableError(sent.message()), !is_unreachable};
}

}  // namespace

ForwardOutcome ForwardToUrl(const std::string& url, const HttpRequest& request,
                            const BodyReader& body, ResponseWriter& out,
                            const storage::CancellationToken& cancellation) {
  absl::Status body_error;
  const BodyReader watched = [&](absl::Span<char> buffer) {
    absl::StatusOr<size_t> size = body(buffer);
    body_error = size.status();
    return size;
  };
  ForwardOutcome outcome = SendWithHostsClient(url, request, watched, out, cancellation);
  if (!body_error.ok() && !out.is_started()) {
    out.Reply(absl::IsResourceExhausted(body_error) ? 413 : 400, "text/plain",
              absl::StrCat(body_error.message(), "\n"));
    return {absl::OkStatus()};
  }
  return outcome;
}

void ReportUnknownOutcome(ResponseWriter& out) {
  if (out.is_started()) return out.Abort();
  GivenUp::Because("the node that owns the store did not respond", /*may_write=*/true).Send(out);
}

}  // namespace repotxn::daemon
