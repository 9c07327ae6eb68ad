// Decides which handler a request goes to and what it requires of a token.
//
//   /<path>.git/info/refs?service=git-upload-pack|git-receive-pack
//   /<path>.git/git-upload-pack, /<path>.git/git-receive-pack      the suffix .git is optional
//   /healthz, /readyz, /readyz/read, /metrics
//   /, /-/<file>                                                   the status page
//   /api/...                                                       AdminRoutes() and ClusterRoute
//
// Pure and thread-safe.
#ifndef REPOTXN_DAEMON_ROUTING_H_
#define REPOTXN_DAEMON_ROUTING_H_

#include <cstdint>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/types/span.h"
#include "server/admin/base/permission.h"
#include "server/admin/routes/admin_api.h"
#include "server/daemon/base/metrics.h"
#include "server/daemon/http/http_message.h"

namespace repotxn::daemon {

inline constexpr absl::string_view kRestPrefix = "/api/";
// The status page's other files are below this path, with which no repository's URL can start.
inline constexpr absl::string_view kPageFilesPrefix = "/-/";

class ClusterApi;

// A route that only a cluster node has. It is store-wide, and its handler does its own forwarding.
struct ClusterRoute {
  const char* method;
  const char* path;  // Behind kRestPrefix.
  void (ClusterApi::*handler)(const HttpRequest& request, const BodyReader& body,
                              ResponseWriter& out);
  admin::Right needs;
};

enum class ProbeKind : uint8_t { kAlive, kWritable, kReadable, kMetrics };

// The defaults describe an unknown route.
struct Route {
  RequestKind kind = RequestKind::kOther;
  admin::Right needs = admin::Right::kAdmin;
  // Refused to a token with a path prefix.
  bool is_store_wide = true;
  // A fetch or its advertisement.
  bool is_upload = false;
  // The status page or one of its files.
  bool is_page = false;
  // In a cluster, it is forwarded to the node that owns the log.
  bool runs_on_owner = false;
  // It reads the store, and its handler changes nothing.
  bool is_read = false;
  // It describes the node that is asked, so no other node can answer it.
  bool is_node_local = false;
  // It describes work that the owner does, so the owner answers it if it can.
  bool prefers_owner = false;
  // It may take any time, and its request or response may be a stream
  // (server/daemon/routes/long_call.h).
  bool is_long = false;
  // It reads or writes commits through the API, and is limited like a fetch or a push.
  bool is_content = false;
  // Its body is not JSON, and is read while it arrives.
  bool streams_body = false;
  // The repository that the URL names, or empty. Not validated. For a Git route it is as in the
  // URL, with the leading slash and any ".git".
  std::string repository;
  // Of kProbe.
  ProbeKind probe = ProbeKind::kAlive;
  // Of kRest: the row of a cluster node, or else what the administration makes of the path.
  const ClusterRoute* cluster = nullptr;
  admin::RouteMatch match = {};

  bool is_git() const {
    return kind == RequestKind::kAdvertise || kind == RequestKind::kFetch ||
           kind == RequestKind::kPush;
  }
};

// `cluster_routes` is empty outside a cluster, and must outlive the result.
Route RouteOf(const HttpRequest& request, absl::Span<const ClusterRoute> cluster_routes);

// Returns kInvalidArgument if the path has an encoded slash, backslash or NUL. A proxy would split
// such a path into other components than the server does. Only a parameter in an API path may have
// encoded slashes, which is how OpenAPI clients send it. Requires HttpRequest::route.
absl::Status CheckNoEncodedSeparator(const HttpRequest& request);

// Returns whether an advertisement is requested for a service of the smart HTTP protocol.
bool NamesGitService(const HttpRequest& request);

// Returns the name of every route, such as "POST /*/git-upload-pack" or "GET /api/groups/*".
std::vector<std::string> RouteNames(absl::Span<const ClusterRoute> cluster_routes);

}  // namespace repotxn::daemon

#endif  // REPOTXN_DAEMON_ROUTING_H_
