// Forwards a host's request to the `url` of another host (server/daemon/cluster/host_link.h).
#ifndef REPOTXN_DAEMON_URL_FORWARDING_H_
#define REPOTXN_DAEMON_URL_FORWARDING_H_

#include <string>

#include "absl/status/status.h"
#include "server/daemon/http/http_message.h"
#include "storage/wait_limit.h"

namespace repotxn::daemon {

// Lists the nodes that a request has passed, separated by commas.
inline constexpr const char* kForwardedHeader = "repotxn-forwarded";
// A request may meet a handover on its way, but must not circle.
inline constexpr int kHopsMax = 3;

struct ForwardOutcome {
  absl::Status status;  // OK if the whole response was passed on.
  // After an error: false if the node got nothing, and the body is unread.
  bool may_have_sent = false;
};

// Streams the request, which must be hosted, through the client of its host, and the response to
// `out`. Thread-safe.
ForwardOutcome ForwardToUrl(const std::string& url, const HttpRequest& request,
                            const BodyReader& body, ResponseWriter& out,
                            const storage::CancellationToken& cancellation);

// Ends the response to a request that the other node may have received but did not finish.
void ReportUnknownOutcome(ResponseWriter& out);

}  // namespace repotxn::daemon

#endif  // REPOTXN_DAEMON_URL_FORWARDING_H_
