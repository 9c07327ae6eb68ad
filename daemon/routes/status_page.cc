#include "daemon/routes/status_page.h"

#include <string>
#include <utility>

#include "absl/strings/match.h"
#include "admin/routes/admin_api.h"
#include "daemon/base/error_reply.h"
#include "daemon/cluster/cluster_status.h"
#include "daemon/routes/page_files.h"

namespace repotxn::daemon {
namespace {

// Trusted Types make the browser refuse any string that a script tries to use as markup.
constexpr const char* kPagePolicy =
    "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; "
    "base-uri 'none'; form-action 'none'; frame-ancestors 'none'; "
    "require-trusted-types-for 'script'";

const char* PageContentType(absl::string_view name) {
  if (absl::EndsWith(name, ".html")) return "text/html; charset=utf-8";
  if (absl::EndsWith(name, ".css")) return "text/css; charset=utf-8";
  return absl::EndsWith(name, ".svg") ? "image/svg+xml" : "text/javascript; charset=utf-8";
}

void AddClusterToStatus(admin::Json cluster, admin::Json& status) {
  admin::Json errors = admin::Json::array();
  const auto add = [&](const char* code, const admin::Json& message) {
    errors.push_back({{"severity", "error"}, {"code", code}, {"message", message}});
  };
  if (!cluster.value("writable", false)) add("cluster_not_writable", "the cluster cannot commit");
  if (cluster.contains("reason")) {
    add("not_following", "this node is not following the log: " + cluster.value("reason", ""));
  }
  for (const admin::Json& risk : cluster.at("risks")) add("cluster_risk", risk);
  if (!errors.empty()) status["healthy"] = false;
  status["reasons"].insert(status["reasons"].begin(), errors.begin(), errors.end());
  status["cluster"] = std::move(cluster);
}

}  // namespace

void ServeStatusPage(const HttpRequest& request, ResponseWriter& out) {
  const std::string name =
      request.path == "/" ? "index.html" : request.path.substr(kPageFilesPrefix.size());
  const auto content = FindPageFile(name);
  // The page's relative links work only from "/".
  if (!content || (name == "index.html" && request.path != "/")) {
    return ReplyTextError(absl::NotFoundError("no such endpoint"), out);
  }
  out.Reply(200, PageContentType(name), absl::string_view(content->data(), content->size()),
            {{"Content-Security-Policy", kPagePolicy},
             {"X-Content-Type-Options", "nosniff"},
             {"Referrer-Policy", "no-referrer"},
             {"Cache-Control", "no-cache"}});
}

void ServeNodeStatus(cluster::Node* node, const HttpRequest& request, ResponseWriter& out) {
  admin::Call call;
  call.path = "status";
  call.query = request.query;
  call.deadline = request.deadline;
  admin::Reply reply = admin::AdminApi(node->store()).Handle(call);
  if (reply.ok()) AddClusterToStatus(ClusterStatusJson(node), reply.body);
  ReplyJson(reply, out);
}

}  // namespace repotxn::daemon
