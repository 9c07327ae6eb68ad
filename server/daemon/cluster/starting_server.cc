#include "server/daemon/cluster/starting_server.h"

#include <utility>

#include "absl/strings/str_cat.h"
#include "server/daemon/base/error_reply.h"
#include "server/daemon/cluster/cluster_api.h"
#include "storage/log.h"

namespace repotxn::daemon {

StartingServer::StartingServer(HttpServerOptions http, const ClusterHost& host, std::string node)
    : http_(std::move(http)), authorizer_(host.authorizer), node_(std::move(node)) {
  http_.tls = host.server_tls;
  http_.admit = [](const HttpRequest&) { return Admission{.drops_body = true}; };
}

void StartingServer::Show(const std::string& progress) {
  {
    const storage::MutexLock lock(&mutex_);
    progress_ = progress;
  }
  if (std::exchange(has_begun_, true)) return;
  auto server = HttpServer::Start(http_, [this](const HttpRequest& request, const BodyReader&,
                                                ResponseWriter& out) { Answer(request, out); });
  if (server.ok()) {
    server_ = *std::move(server);
  } else {
    storage::LogError(
        absl::StrCat("cannot answer probes during the copy: ", server.status().message()));
  }
}

void StartingServer::Answer(const HttpRequest& request, ResponseWriter& out) {
  const Route route = RouteOf(request, ClusterApi::Routes());
  if (const absl::Status allowed = authorizer_->Authorize(request, route).status; !allowed.ok())
    return ReplyDenied(allowed, out);
  if (route.kind == RequestKind::kProbe && route.probe == ProbeKind::kAlive)
    return out.Reply(200, "text/plain", "alive\n");
  if (route.cluster == nullptr || absl::string_view(route.cluster->path) != "cluster/status") {
    const absl::Status copying =
        absl::UnavailableError("this node is copying the store; use another node");
    return route.kind == RequestKind::kRest ? ReplyJsonError(copying, out)
                                            : ReplyTextError(copying, out);
  }
  const std::string progress = [this] {
    const storage::MutexLock lock(&mutex_);
    return progress_;
  }();
  const admin::Json none = admin::Json::array();
  ReplyClusterJson(
      admin::Json{{"node", node_},
                  {"copy", progress},
                  {"writable", false},
                  {"writes_here", false},
                  {"follows", false},
                  {"at_risk", true},
                  {"risks", admin::Json::array({absl::StrCat("node ", node_, " ", progress)})},
                  {"warnings", none},
                  {"members", none}},
      out);
}

}  // namespace repotxn::daemon
