#include "protocol/fetch/fetch_policy.h"

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "storage/status_macros.h"

namespace repotxn::protocol {

absl::StatusOr<FetchPolicy> FetchPolicy::Parse(const objects::ParsedConfig& config,
                                               const RequestSettings& request) {
  FetchPolicy policy;
  REPOTXN_ASSIGN_OR_RETURN(policy.http_upload_pack_, config.Bool("http.uploadpack", true));
  REPOTXN_ASSIGN_OR_RETURN(policy.request_bytes_max_,
                           config.Number("http.maxrequestbuffer", policy.request_bytes_max_));
  REPOTXN_ASSIGN_OR_RETURN(policy.allows_filter_, config.Bool("uploadpack.allowfilter", true));
  REPOTXN_ASSIGN_OR_RETURN(policy.hidden_, config.HiddenRefs("uploadpack"));
  for (const std::string& pattern : request.hidden_refs) {
    policy.hidden_.push_back(pattern);
    policy.overrides_.push_back(absl::StrCat("transfer.hideRefs=", pattern));
  }
  for (const objects::ParsedConfig::Setting& setting : config.settings())
    policy.restricts_filters_ |= absl::StartsWith(setting.key, "uploadpackfilter.");
  policy.has_filter_setting_ = config.Has("uploadpack.allowfilter");
  policy.has_want_setting_ = config.Has("uploadpack.allowtipsha1inwant") ||
                             config.Has("uploadpack.allowreachablesha1inwant") ||
                             config.Has("uploadpack.allowanysha1inwant");
  return policy;
}

absl::Status FetchPolicy::AdmitStateless(size_t request_bytes) const {
  if (!http_upload_pack_) {
    return absl::PermissionDeniedError("fetching over HTTP is disabled by http.uploadpack");
  }
  if (static_cast<int64_t>(request_bytes) <= request_bytes_max_) return absl::OkStatus();
  return absl::ResourceExhaustedError(absl::StrCat(
      "fetch request is too large: http.maxRequestBuffer allows ", request_bytes_max_, " bytes"));
}

std::vector<std::string> FetchPolicy::DefaultsFor(FetchStep step) const {
  // A version 0 client asks for the objects that a filter left out only if the server advertises
  // reachable wants. That setting also admits the tips of hidden refs. A stateless child serves
  // wants that are reachable from visible refs without it, but a session needs it throughout.
  const bool needs_wants = allows_filter_ && !has_want_setting_;
  if (needs_wants && step == FetchStep::kSession && !hidden_.empty()) return {};
  std::vector<std::string> settings;
  if (!has_filter_setting_) settings.emplace_back("uploadpack.allowFilter=true");
  if (needs_wants && step != FetchStep::kOneRequest) {
    settings.emplace_back("uploadpack.allowReachableSHA1InWant=true");
  }
  return settings;
}

}  // namespace repotxn::protocol
