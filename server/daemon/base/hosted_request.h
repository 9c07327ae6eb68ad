// What a host of the C interface adds to a request. Such a host has its own HTTP server and client,
// and its own rules of access. Thread-compatible.
#ifndef REPOTXN_DAEMON_BASE_HOSTED_REQUEST_H_
#define REPOTXN_DAEMON_BASE_HOSTED_REQUEST_H_

#include <any>
#include <functional>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "server/daemon/http/http_message.h"
#include "storage/wait_limit.h"

namespace repotxn::daemon {

// A request for the host's client to send to another node.
struct HostCall {
  std::string url, method, target;
  HeaderList headers;
  BodyReader body;  // Empty if there is none.
  // These two take the response. An error ends the call.
  std::function<absl::Status(int status, const HeaderList&)> start;
  std::function<absl::Status(absl::string_view)> write;
  storage::CancellationToken cancellation;
};

struct HostedRequest {
  // Sets `*is_unreachable` if it could not connect.
  std::function<absl::Status(const HostCall&, bool* is_unreachable)> send;
  // As in protocol::Request.
  storage::CancellationToken cancellation;
  std::any context;
  std::vector<std::string> hidden_refs;
};

}  // namespace repotxn::daemon

#endif  // REPOTXN_DAEMON_BASE_HOSTED_REQUEST_H_
