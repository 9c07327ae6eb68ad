#include "server/daemon/base/routing.h"

#include <array>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/strip.h"
#include "server/http/url.h"

namespace repotxn::daemon {
namespace {

using admin::Right;

constexpr absl::string_view kUploadService = "git-upload-pack";
constexpr absl::string_view kReceiveService = "git-receive-pack";

struct ProbeRule {
  absl::string_view path;
  ProbeKind probe;
  Right needs;
};

constexpr std::array<ProbeRule, 4> kProbeRules = {{
    {"/healthz", ProbeKind::kAlive, Right::kNone},
    {"/readyz", ProbeKind::kWritable, Right::kNone},
    {"/readyz/read", ProbeKind::kReadable, Right::kNone},
    {"/metrics", ProbeKind::kMetrics, Right::kRead},
}};

struct GitRule {
  absl::string_view method;
  absl::string_view suffix;
  absl::string_view service;  // Empty: any.
  RequestKind kind;
  Right needs;
};

// The first match counts. The third rule exists to tell dumb clients why they are refused.
constexpr std::array<GitRule, 5> kGitRules = {{
    {"GET", "/info/refs", kUploadService, RequestKind::kAdvertise, Right::kRead},
    {"GET", "/info/refs", kReceiveService, RequestKind::kAdvertise, Right::kPush},
    {"GET", "/info/refs", "", RequestKind::kAdvertise, Right::kRead},
    {"POST", "/git-upload-pack", "", RequestKind::kFetch, Right::kRead},
    {"POST", "/git-receive-pack", "", RequestKind::kPush, Right::kPush},
}};

Route RestRouteOf(absl::string_view method, absl::string_view path,
                  absl::Span<const ClusterRoute> cluster_routes) {
  Route route;
  route.kind = RequestKind::kRest;
  for (const ClusterRoute& rule : cluster_routes) {
    if (method != rule.method || path != rule.path) continue;
    route.cluster = &rule;
    route.needs = rule.needs;
    return route;
  }
  route.is_read = method == "GET";
  route.match = admin::MatchRoute(method, path);
  if (route.match.rule == nullptr) {
    // No handler runs; the right only decides between 403 and 404.
    if (route.is_read) route.needs = Right::kRead;
    return route;
  }
  const admin::RouteRule& rule = *route.match.rule;
  const admin::RouteTraits& traits = rule.traits;
  route.needs = rule.needs;
  route.is_store_wide = rule.prefix_rule == admin::PrefixRule::kStore;
  route.runs_on_owner = (!route.is_read || traits.fences) && !traits.is_local;
  route.is_node_local = traits.is_local;
  route.prefers_owner = traits.prefers_owner;
  route.is_long = traits.kind != admin::CallKind::kShort && !traits.is_content;
  route.is_content = traits.is_content;
  route.streams_body = traits.kind == admin::CallKind::kUpload;
  if (rule.prefix_rule == admin::PrefixRule::kOwner) route.repository = route.match.owner;
  if (rule.prefix_rule == admin::PrefixRule::kItem) route.repository = route.match.item;
  return route;
}

// Whether `raw_path` names the same route and repository before and after it is decoded. Otherwise
// the value of a parameter could turn a client's call into another one.
bool EncodesOnlyParameters(const HttpRequest& request, absl::string_view raw_path) {
  if (!absl::ConsumePrefix(&raw_path, kRestPrefix)) return false;
  const admin::RouteMatch raw = admin::MatchRoute(request.method, raw_path);
  const admin::RouteMatch& decoded = request.route->match;
  return raw.rule == decoded.rule && http::DecodeTarget(raw.owner).path == decoded.owner;
}

}  // namespace

Route RouteOf(const HttpRequest& request, absl::Span<const ClusterRoute> cluster_routes) {
  const std::string method = request.method == "HEAD" ? "GET" : request.method;
  absl::string_view path = request.path;
  if (absl::ConsumePrefix(&path, kRestPrefix)) return RestRouteOf(method, path, cluster_routes);
  Route route;
  for (const ProbeRule& rule : kProbeRules) {
    if (path != rule.path) continue;
    route.kind = RequestKind::kProbe;
    route.probe = rule.probe;
    route.needs = rule.needs;
    route.is_store_wide = rule.needs != Right::kNone;
    return route;
  }
  if (method == "GET" && (path == "/" || absl::StartsWith(path, kPageFilesPrefix))) {
    route.needs = Right::kRead;
    route.is_page = true;
    return route;
  }
  for (const GitRule& rule : kGitRules) {
    if (method != rule.method) continue;
    if (!rule.service.empty() && request.Query("service") != rule.service) continue;
    if (!absl::ConsumeSuffix(&path, rule.suffix)) continue;
    route.kind = rule.kind;
    route.needs = rule.needs;
    route.is_store_wide = false;
    route.is_upload = rule.needs == Right::kRead;
    route.runs_on_owner = !route.is_upload;
    route.is_read = rule.kind != RequestKind::kPush;
    route.repository = std::string(path);
    return route;
  }
  return route;
}

absl::Status CheckNoEncodedSeparator(const HttpRequest& request) {
  const std::string raw_path = request.raw_target.substr(0, request.raw_target.find('?'));
  const std::string path = absl::AsciiStrToLower(raw_path);
  if (absl::StrContains(path, "%5c") || absl::StrContains(path, "%00") ||
      (absl::StrContains(path, "%2f") && !EncodesOnlyParameters(request, raw_path))) {
    return absl::InvalidArgumentError("invalid URL: the path contains an encoded separator");
  }
  return absl::OkStatus();
}

bool NamesGitService(const HttpRequest& request) {
  const absl::string_view service = request.Query("service");
  return service == kUploadService || service == kReceiveService;
}

std::vector<std::string> RouteNames(absl::Span<const ClusterRoute> cluster_routes) {
  std::vector<std::string> names = {"GET /", absl::StrCat("GET ", kPageFilesPrefix, "*")};
  for (const ProbeRule& rule : kProbeRules) names.push_back(absl::StrCat("GET ", rule.path));
  for (const GitRule& rule : kGitRules) {
    names.push_back(absl::StrCat(rule.method, " /*", rule.suffix,
                                 rule.service.empty() ? "" : "?service=", rule.service));
  }
  for (const admin::RouteRule& rule : admin::AdminRoutes()) {
    names.push_back(absl::StrCat(rule.method, " ", kRestPrefix, rule.resource));
  }
  for (const ClusterRoute& rule : cluster_routes) {
    names.push_back(absl::StrCat(rule.method, " ", kRestPrefix, rule.path));
  }
  return names;
}

}  // namespace repotxn::daemon
