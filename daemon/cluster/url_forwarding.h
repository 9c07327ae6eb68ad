// Forwards a request to the `url` of a node that has no tunnel (daemon/cluster/tunnel.h).
#ifndef REPOTXN_DAEMON_URL_FORWARDING_H_
#define REPOTXN_DAEMON_URL_FORWARDING_H_

#include <string>

#include "absl/status/status.h"
#include "absl/time/time.h"
#include "daemon/http/http_message.h"
#include "http/tls_context.h"
#include "storage/wait_limit.h"

namespace repotxn::daemon {

// Lists the nodes that a request has passed, separated by commas.
inline constexpr const char* kForwardedHeader = "repotxn-forwarded";
// A request may meet a handover on its way, but must not circle.
inline constexpr int kHopsMax = 3;

struct UrlTarget {
  std::string url;
  // How long the node may read nothing of the body.
  absl::Duration write_timeout;
  // The authorities to trust for https; null for those of the system.
  http::TlsContext::Shared tls;
};

struct ForwardOutcome {
  absl::Status status;  // OK if the whole response was passed on.
  // After an error: false if the node got nothing, and the body is unread.
  bool may_have_sent = false;
};

// Streams the request to the node, and its response to `out`. A hosted request goes through the
// client of its host. Thread-safe.
ForwardOutcome ForwardToUrl(const UrlTarget& target, const HttpRequest& request,
                            const BodyReader& body, ResponseWriter& out,
                            const storage::CancellationToken& cancellation);

// Ends the response to a request that the other node may have received but did not finish.
void ReportUnknownOutcome(ResponseWriter& out);

}  // namespace repotxn::daemon

#endif  // REPOTXN_DAEMON_URL_FORWARDING_H_
