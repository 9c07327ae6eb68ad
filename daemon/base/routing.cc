#include "daemon/base/routing.h"

#include <array>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/strip.h"
#include "admin/routes/admin_api.h"

namespace repotxn::daemon {
namespace {

using admin::Right;

constexpr absl::string_view kUploadService = "git-upload-pack";
constexpr absl::string_view kReceiveService = "git-receive-pack";

struct ProbeRule {
  absl::string_view path;
  Right needs;
};

constexpr std::array<ProbeRule, 4> kProbeRules = {{
    {"/healthz", Right::kNone},
    {"/readyz", Right::kNone},
    {"/readyz/read", Right::kNone},
    {"/metrics", Right::kRead},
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

Route RestRouteOf(absl::string_view method, absl::string_view path) {
  admin::RouteFacts facts = admin::AdminApi::Describe(method, path);
  Route route;
  route.kind = RequestKind::kRest;
  route.needs = facts.needs;
  route.is_store_wide = facts.is_store_wide;
  route.is_cluster = facts.is_cluster;
  route.runs_on_owner = facts.runs_on_owner;
  route.is_read = !facts.is_cluster && (method == "GET" || method == "HEAD");
  route.is_node_local = facts.is_local || absl::StripSuffix(path, "/") == "scrub";
  route.prefers_owner = facts.prefers_owner;
  route.is_status = route.is_read && absl::StripSuffix(path, "/") == "status";
  route.is_long = facts.kind != admin::CallKind::kShort;
  route.streams_body = facts.kind == admin::CallKind::kUpload;
  route.repository = std::move(facts.repository);
  return route;
}

}  // namespace

Route RouteOf(const HttpRequest& request) {
  absl::string_view path = request.path;
  if (absl::ConsumePrefix(&path, kRestPrefix)) return RestRouteOf(request.method, path);
  Route route;
  for (const ProbeRule& rule : kProbeRules) {
    if (path != rule.path) continue;
    route.kind = RequestKind::kProbe;
    route.needs = rule.needs;
    route.is_store_wide = rule.needs != Right::kNone;
    return route;
  }
  const std::string method = request.method == "HEAD" ? "GET" : request.method;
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
  const std::string path =
      absl::AsciiStrToLower(request.raw_target.substr(0, request.raw_target.find('?')));
  for (const char* const separator : {"%2f", "%5c", "%00"}) {
    if (absl::StrContains(path, separator)) {
      return absl::InvalidArgumentError("invalid URL: the path contains an encoded separator");
    }
  }
  return absl::OkStatus();
}

bool NamesGitService(const HttpRequest& request) {
  const absl::string_view service = request.Query("service");
  return service == kUploadService || service == kReceiveService;
}

std::vector<std::string> RouteNames() {
  std::vector<std::string> names = {"GET /", absl::StrCat("GET ", kPageFilesPrefix, "*")};
  for (const ProbeRule& rule : kProbeRules) names.push_back(absl::StrCat("GET ", rule.path));
  for (const GitRule& rule : kGitRules) {
    names.push_back(absl::StrCat(rule.method, " /*", rule.suffix,
                                 rule.service.empty() ? "" : "?service=", rule.service));
  }
  for (const auto& [method, resource] : admin::AdminApi::Routes()) {
    names.push_back(absl::StrCat(method, " ", kRestPrefix, resource));
  }
  return names;
}

}  // namespace repotxn::daemon
