#include "protocol/fetch/fetch_policy.h"

#include <algorithm>
#include <utility>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "protocol/wire/ref_completer.h"
#include "storage/status_macros.h"
#include "txn/ref_selection.h"

namespace repotxn::protocol {
namespace {

// The settings of upload-pack and pack-objects that change the answer to a plain request, with
// their defaults. The others tune speed, or apply only to requests that Git answers anyway.
constexpr std::pair<absl::string_view, absl::string_view> kPackShapingSettings[] = {
    {"attr.tree", ""},
    {"core.bigfilethreshold", "512m"},
    {"core.compression", "-1"},
    {"core.multipackindex", "true"},
    {"feature.experimental", "false"},
    {"feature.manyfiles", "false"},
    {"pack.allowpackreuse", "true"},
    {"pack.compression", "-1"},
    {"pack.depth", "50"},
    {"pack.usebitmapboundarytraversal", "false"},
    {"pack.usebitmaps", "true"},
    {"pack.usepathwalk", "false"},
    {"pack.usesparse", "true"},
    {"pack.window", "10"},
    {"pack.windowmemory", "0"},
    {"uploadpack.blobpackfileuri", ""},
};

// pack-objects applies uploadpack.blobPackfileUri only to loose blobs, and a store packs them all.
// This does its part: it prints the pack and URI of each such blob that the client needs, and
// excludes the blob. With a bitmap, Git might take an excluded blob for a base that the client has.
constexpr absl::string_view kPackfileUriScript = R"sh(
case "$*" in *--shallow* | *--filter=*) exec "$@" ;; *--uri-protocol=*) ;; *) exec "$@" ;; esac
revisions=$(cat) && uris=$(git config --get-all uploadpack.blobPackfileUri) || exit
needed=$(echo "$revisions" | sed '/^--not$/,$s/^/^/; /--not/d' |
  git --no-replace-objects rev-list --objects --no-object-names --stdin |
  grep -Fx "$(printf '%s\n' "$uris" | sed 's/ .*//')")
exec 3>&1
{
  printf '%s\n' "$uris" | while read -r blob pack uri; do
    case "$* " in *" --uri-protocol=${uri%%:*} "*) ;; *) continue ;; esac
    case "$needed" in *"$blob"*) ;; *) continue ;; esac
    [ "$(git --no-replace-objects cat-file -t "$blob")" = blob ] || continue
    printf '%s %s\n' "$pack" "$uri" >&3
    echo "^$blob"
  done
  echo "$revisions"
} | "$@" --no-use-bitmap-index)sh";

bool ShapesPacks(const objects::ParsedConfig::Setting& setting) {
  return std::ranges::any_of(kPackShapingSettings, [&](const auto& row) {
    return setting.key == row.first && setting.value.value_or("true") != row.second;
  });
}

}  // namespace

absl::StatusOr<FetchPolicy> FetchPolicy::Parse(const objects::ParsedConfig& config,
                                               const RequestSettings& request) {
  FetchPolicy policy;
  REPOTXN_ASSIGN_OR_RETURN(policy.http_upload_pack_, config.Bool("http.uploadpack", true));
  REPOTXN_ASSIGN_OR_RETURN(policy.request_bytes_max_,
                           config.Number("http.maxrequestbuffer", policy.request_bytes_max_));
  REPOTXN_ASSIGN_OR_RETURN(policy.allows_filter_, config.Bool("uploadpack.allowfilter", true));
  REPOTXN_ASSIGN_OR_RETURN(policy.hidden_, config.HiddenRefs("uploadpack"));
  for (const std::string& pattern : request.hidden_refs) policy.Hide(pattern);
  for (const objects::ParsedConfig::Setting& setting : config.settings())
    policy.restricts_filters_ |= absl::StartsWith(setting.key, "uploadpackfilter.");
  policy.needs_git_ = std::ranges::any_of(config.settings(), ShapesPacks);
  policy.has_packfile_uris_ = config.Has("uploadpack.blobpackfileuri");
  policy.has_filter_setting_ = config.Has("uploadpack.allowfilter");
  policy.has_want_setting_ = config.Has("uploadpack.allowtipsha1inwant") ||
                             config.Has("uploadpack.allowreachablesha1inwant") ||
                             config.Has("uploadpack.allowanysha1inwant");
  return policy;
}

absl::StatusOr<FetchPolicy> FetchPolicy::Read(txn::Transaction& txn, const RepositoryId& id,
                                              const objects::ParsedConfig& config,
                                              const Request& request) {
  REPOTXN_ASSIGN_OR_RETURN(FetchPolicy policy, Parse(config, request.settings));
  if (!request.settings.conceals_hidden_refs || policy.hidden_.empty()) return policy;
  REPOTXN_ASSIGN_OR_RETURN(txn::RefSelection all, txn::SelectRefs(txn, id, {""}));
  refs::RefList::Override head{"HEAD", {}};
  REPOTXN_ASSIGN_OR_RETURN(head.value, txn.ReadRef(id, refs::RefName::Head()));
  RefCompleter completer(txn, id, /*peel=*/false);
  const auto hide_alias = [&](refs::RefList::Override& ref) -> absl::Status {
    REPOTXN_RETURN_IF_ERROR(completer.Complete(&ref));
    if (!ref.target.empty() && objects::IsRefHidden(policy.hidden_, ref.target))
      policy.Hide(ref.name);
    return absl::OkStatus();
  };
  REPOTXN_RETURN_IF_ERROR(hide_alias(head));
  if (request.version != Version::kV2 && head.value.is_object() &&
      objects::IsRefHidden(policy.hidden_, head.target)) {
    return absl::FailedPreconditionError(
        "HEAD leads to a hidden ref: use protocol version 2, or have HEAD point to a visible "
        "branch");
  }
  for (refs::RefList::Override& ref : all.refs.overrides())
    REPOTXN_RETURN_IF_ERROR(hide_alias(ref));
  return policy;
}

void FetchPolicy::Hide(const std::string& pattern) {
  hidden_.push_back(pattern);
  overrides_.push_back(absl::StrCat("transfer.hideRefs=", pattern));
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

std::string FetchPolicy::PackObjectsHook(PackerOptions packer) const {
  if (!packer.searches_deltas && !packer.is_silent && !has_packfile_uris_) return "";
  // Only the first option makes Git compare the objects of one pack. With a bitmap, it would still
  // copy a whole pack and ignore the client's versions.
  const absl::string_view options =
      packer.searches_deltas ? R"(set -- "$@" --no-reuse-delta --no-use-bitmap-index; )" : "";
  // The shell gets this text, followed by the command line of pack-objects.
  return absl::StrCat("uploadpack.packObjectsHook=run() { ", options,
                      packer.is_silent ? "exec 2>/dev/null; " : "",
                      has_packfile_uris_ ? kPackfileUriScript : R"(exec "$@")", "; }; run");
}

}  // namespace repotxn::protocol
