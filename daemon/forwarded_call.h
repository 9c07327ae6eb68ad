// Forwards one write to another node's `url`, for programs that route requests themselves. The
// server uses daemon/forwarder.h instead.
//
// The header Repotxn-Forwarded lists the nodes that a request has passed through. A client can set
// it too, so use it only to limit the number of hops.
#ifndef REPOTXN_DAEMON_FORWARDED_CALL_H_
#define REPOTXN_DAEMON_FORWARDED_CALL_H_

#include <string>
#include <utility>

#include "absl/time/time.h"
#include "daemon/http_message.h"
#include "daemon/url_forwarding.h"
#include "http/tls_context.h"
#include "storage/wait_limit.h"

namespace repotxn::daemon {

bool IsForwardedInCircles(const HttpRequest& request);

class ForwardedCall {
 public:
  // `from` is this node's name. The other arguments are those of UrlTarget.
  ForwardedCall(const std::string& url, std::string from, absl::Duration idle_timeout,
                http::TlsContext::Shared tls = nullptr)
      : target_{url, idle_timeout, std::move(tls)}, from_(std::move(from)) {}

  // Returns false if the node was not reached; `body` and `out` are then untouched. If the node
  // fails later, the client gets 503 or a truncated response, and the outcome is unknown.
  bool Run(const HttpRequest& request, const BodyReader& body, ResponseWriter& out);
  // Ends Run() from any thread.
  void Stop() { stop_.request_stop(); }

 private:
  const UrlTarget target_;
  const std::string from_;
  storage::CancellationSource stop_;
};

}  // namespace repotxn::daemon

#endif  // REPOTXN_DAEMON_FORWARDED_CALL_H_
