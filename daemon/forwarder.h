// Sends a client's write on to the node that owns the log, and its answer back: any node of a cluster takes pushes.
//
// Forwarded, not redirected: Git follows no redirection of a push once its first request was answered, and a hand-over may come
// just between the two. The body is streamed; the answer, which for writes is short, is kept until it is complete.
//
// The header `Repotxn-Forwarded` names the nodes that a request has come through: it may meet a hand-over on its way, and is refused
// after three.
//
// Thread-safe.
#ifndef REPOTXN_DAEMON_FORWARDER_H_
#define REPOTXN_DAEMON_FORWARDER_H_

#include <memory>
#include <string>

#include "absl/strings/string_view.h"
#include "absl/time/time.h"
#include "daemon/http_message.h"
#include "http/client.h"

namespace repotxn::daemon {

// How the `detail` of a response's notes starts when the request could not be forwarded.
inline constexpr absl::string_view kForwardingFailed = "forwarding failed: ";

// Whether another node has sent it.
bool IsForwarded(const HttpRequest& request);
// Whether it has come through too many nodes.
bool IsForwardedInCircles(const HttpRequest& request);

// One request on its way.
class ForwardedCall {
 public:
  // `url`: of the node that gets it. `from`: this node's name. `idle_timeout`: how long that node may read nothing.
  // `tls`: the authorities to trust for https; null for those of the system.
  ForwardedCall(const std::string& url, const std::string& from, absl::Duration idle_timeout,
                http::TlsContext::Shared tls = nullptr);
  ~ForwardedCall();

  // When the other node goes away under way, or Stop() is called, the client gets 503: what became of the write is not known then.
  // False: it could not be reached at all, nothing was answered, and the body is untouched.
  bool Run(const HttpRequest& request, const BodyReader& body, ResponseWriter& out);
  // From any thread: the other node does not own the log any more, and may never answer.
  void Stop();

 private:
  const std::string from_;
  std::unique_ptr<http::Client> client_;  // null if the URL is invalid
};

}  // namespace repotxn::daemon

#endif  // REPOTXN_DAEMON_FORWARDER_H_
