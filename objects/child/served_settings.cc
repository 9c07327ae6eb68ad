#include "objects/child/served_settings.h"

#include <map>
#include <optional>
#include <set>
#include <utility>

#include "absl/algorithm/container.h"
#include "absl/strings/escaping.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_replace.h"
#include "absl/strings/str_split.h"
#include "absl/strings/strip.h"
#include "objects/child/git_program.h"
#include "objects/config/config_rules.h"
#include "storage/status_macros.h"

namespace repotxn::objects {
namespace {

constexpr ServedSetting Unsupported(absl::string_view name, absl::string_view reason,
                                    absl::string_view accepted = {}) {
  return {name, SettingSupport::kUnsupported, reason, accepted};
}

constexpr absl::string_view kNoSignedPushes = "signed pushes are not verified";
constexpr absl::string_view kNoRemoteArchives = "git archive --remote is not served";
constexpr absl::string_view kAlwaysPacked = "pushed objects are always stored as a pack";
constexpr absl::string_view kOwnHousekeeping = "housekeeping replaces git gc";
constexpr absl::string_view kOwnAlternates = "the store decides which borrowed refs to advertise";
constexpr absl::string_view kNoIncludes = "copy the included settings into config";
constexpr absl::string_view kOnlyHookFiles = "hooks are files in hooks/ or core.hooksPath";

// The first row that matches a key applies.
constexpr ServedSetting kServedSettings[] = {
    {"core.hooksPath"},
    {"http.maxRequestBuffer"},
    {"http.receivepack"},
    {"http.uploadpack"},
    {"receive.advertiseAtomic"},
    {"receive.advertisePushOptions"},
    {"receive.denyDeleteCurrent"},
    {"receive.denyDeletes"},
    {"receive.denyNonFastForwards"},
    {"receive.fsck.skipList"},
    {"receive.fsck.<msg-id>"},
    {"receive.fsckObjects"},
    {"receive.hideRefs"},
    {"receive.keepAlive"},
    {"receive.maxInputSize"},
    {"receive.procReceiveRefs"},
    {"receive.shallowUpdate"},
    {"receive.updateServerInfo"},
    {"repack.useDeltaBaseOffset"},
    {"transfer.advertiseObjectInfo"},
    {"transfer.advertiseSID"},
    {"transfer.fsckObjects"},
    {"transfer.hideRefs"},
    {"lsrefs.unborn"},
    {"uploadpack.advertiseBundleURIs"},
    {"uploadpack.allowAnySHA1InWant"},
    {"uploadpack.allowFilter"},
    {"uploadpack.allowReachableSHA1InWant"},
    {"uploadpack.allowRefInWant"},
    {"uploadpack.allowSidebandAll"},
    {"uploadpack.allowTipSHA1InWant"},
    {"uploadpack.blobPackfileUri"},
    {"uploadpack.hideRefs"},
    {"uploadpack.keepAlive"},
    {"uploadpackfilter.allow"},
    {"uploadpackfilter.<filter>.allow"},
    {"uploadpackfilter.tree.maxDepth"},
    {"hooks/pre-receive"},
    {"hooks/update"},
    {"hooks/proc-receive"},
    {"hooks/reference-transaction"},
    {"hooks/post-receive"},
    {"hooks/post-update"},

    Unsupported("core.alternateRefsCommand", kOwnAlternates),
    Unsupported("core.alternateRefsPrefixes", kOwnAlternates),
    Unsupported("core.bare", "repositories have no work tree", "true"),
    Unsupported("hook.<name>.command", kOnlyHookFiles),
    Unsupported("hook.<name>.enabled", kOnlyHookFiles, "true"),
    Unsupported("hook.<name>.event", kOnlyHookFiles),
    Unsupported("http.getanyfile", "the dumb HTTP protocol is not served", "false"),
    Unsupported("http.uploadarchive", kNoRemoteArchives, "false"),
    Unsupported("include.path", kNoIncludes),
    Unsupported("includeIf.<condition>.path", kNoIncludes),
    Unsupported("promisor.advertise", "repositories have no promisor remotes", "false"),
    Unsupported("receive.autogc", kOwnHousekeeping, "false"),
    Unsupported("receive.certNonceSeed", kNoSignedPushes),
    Unsupported("receive.certNonceSlop", kNoSignedPushes),
    Unsupported("receive.unpackLimit", kAlwaysPacked, "0 1"),
    Unsupported("transfer.unpackLimit", kAlwaysPacked, "0 1"),
    Unsupported("uploadarchive.allowUnreachable", kNoRemoteArchives, "false"),
    Unsupported("uploadpack.packObjectsHook", "Git too ignores it in a repository's config"),
    Unsupported("hooks/pre-auto-gc", kOwnHousekeeping),

    {"http.<other>", SettingSupport::kNoEffect},
    {"receive.denyCurrentBranch", SettingSupport::kNoEffect},
    {"transfer.bundleURI", SettingSupport::kNoEffect},
    {"transfer.credentialsInUrl", SettingSupport::kNoEffect},
    {"hooks/push-to-checkout", SettingSupport::kNoEffect},
};

const ServedSetting* FindServedSetting(absl::string_view key) {
  for (const ServedSetting& row : kServedSettings) {
    const size_t open = row.name.find('<');
    if (open == absl::string_view::npos) {
      if (absl::EqualsIgnoreCase(key, row.name)) return &row;
    } else if (absl::StartsWithIgnoreCase(key, row.name.substr(0, open)) &&
               absl::EndsWithIgnoreCase(key.substr(open),
                                        row.name.substr(row.name.find('>') + 1))) {
      return &row;
    }
  }
  return nullptr;
}

bool HasAcceptedValue(const ServedSetting& row, const ParsedConfig::Setting& setting) {
  std::string value = setting.value.value_or("true");
  if (row.accepted == "true" || row.accepted == "false") {
    const std::optional<bool> is_set = ConfigBool(value);
    if (is_set) value = *is_set ? "true" : "false";
  }
  return absl::c_linear_search(absl::StrSplit(row.accepted, ' ', absl::SkipEmpty()), value);
}

std::string UnsupportedRowMessage(const ServedSetting& row) {
  std::string message = absl::StrCat(row.name, " is not supported");
  if (!row.accepted.empty()) {
    absl::StrAppend(&message, " unless it is ", absl::StrReplaceAll(row.accepted, {{" ", " or "}}));
  }
  return absl::StrCat(message, ": ", row.reason);
}

absl::StatusOr<std::string> FsckSeverityFault(const ParsedConfig::Setting& setting) {
  const std::string id = setting.key.substr(absl::string_view("receive.fsck.").size());
  REPOTXN_ASSIGN_OR_RETURN(const bool is_known, IsFsckMessageId(id));
  if (is_known) return std::string(FsckSeverityOf(setting).status().message());
  return absl::StrCat("receive.fsck.", absl::CHexEscape(id.substr(0, 100)),
                      " is not supported: expected a message id that the server's Git knows");
}

// Empty if the setting is obeyed or has no effect.
absl::StatusOr<std::string> UnsupportedSettingMessage(const ParsedConfig::Setting& setting) {
  const ServedSetting* const row = FindServedSetting(setting.key);
  if (row == nullptr) return "";
  if (row->support == SettingSupport::kUnsupported) {
    return HasAcceptedValue(*row, setting) ? "" : UnsupportedRowMessage(*row);
  }
  if (row->name == "core.hooksPath" || row->name == "receive.fsck.skipList") {
    return std::string(PathOf(setting).status().message());
  }
  if (row->name == "receive.fsck.<msg-id>") return FsckSeverityFault(setting);
  return "";
}

// The names of the enabled hook.<name> sections that have an event of the server.
std::vector<std::string> ConfiguredServerHooks(const ParsedConfig& config) {
  std::map<std::string, bool> has_server_event;
  std::map<std::string, bool> is_disabled;
  for (const ParsedConfig::Setting& setting : config.settings()) {
    absl::string_view name = setting.key;
    if (!absl::ConsumePrefix(&name, "hook.")) continue;
    if (absl::ConsumeSuffix(&name, ".enabled")) {
      is_disabled[std::string(name)] = !BoolOf(setting).value_or(true);
    } else if (absl::ConsumeSuffix(&name, ".event")) {
      const std::string event = setting.value.value_or("");
      bool& has_event = has_server_event[std::string(name)];
      // An empty value clears the list of events.
      if (event.empty()) has_event = false;
      if (IsServedHook(event)) has_event = true;
    }
  }
  std::vector<std::string> names;
  for (const auto& [name, has_event] : has_server_event) {
    if (has_event && !is_disabled[name]) names.push_back(name);
  }
  return names;
}

}  // namespace

absl::Span<const ServedSetting> ServedSettings() { return kServedSettings; }

absl::StatusOr<std::vector<std::string>> FindUnsupportedSettings(const ParsedConfig& config,
                                                                 const ParsedConfig& before) {
  constexpr size_t kMessagesMax = 100;
  // `git config` leaves other lines alone, but another editor may spell out an implied "true".
  const auto identity = [](const ParsedConfig::Setting& setting) {
    return std::pair(setting.key, setting.value.value_or("true"));
  };
  std::set<std::pair<std::string, std::string>> kept;
  for (const ParsedConfig::Setting& setting : before.settings()) kept.insert(identity(setting));
  std::vector<std::string> messages;
  for (const ParsedConfig::Setting& setting : config.settings()) {
    if (kept.contains(identity(setting))) continue;
    REPOTXN_ASSIGN_OR_RETURN(std::string message, UnsupportedSettingMessage(setting));
    if (message.empty() || absl::c_linear_search(messages, message)) continue;
    messages.push_back(std::move(message));
    if (messages.size() == kMessagesMax) break;
  }
  return messages;
}

absl::StatusOr<std::vector<std::string>> FindSettingsThatBreakPushes(const ParsedConfig& config) {
  std::vector<std::string> messages;
  for (const ParsedConfig::Setting& setting : config.settings()) {
    absl::string_view key = setting.key;
    absl::Status valid;
    if (key == "core.hookspath" || key == "receive.fsck.skiplist") {
      valid = PathOf(setting).status();
    } else if (absl::ConsumePrefix(&key, "receive.fsck.")) {
      REPOTXN_ASSIGN_OR_RETURN(const bool is_known, IsFsckMessageId(key));
      if (is_known) valid = FsckSeverityOf(setting).status();
    }
    if (valid.ok()) continue;
    messages.push_back(
        absl::StrCat(valid.message(), "; every push would fail, so correct or unset it"));
  }
  for (const std::string& name : ConfiguredServerHooks(config)) {
    messages.push_back(absl::StrCat(
        "hook.", absl::CHexEscape(name.substr(0, 100)),
        ".event defines a server-side hook that would not run; call its command from a file in "
        "hooks/ or core.hooksPath, and remove the section"));
  }
  return messages;
}

bool IsServedHook(absl::string_view name) {
  const ServedSetting* const row = FindServedSetting(absl::StrCat("hooks/", name));
  return row != nullptr && row->support == SettingSupport::kObeyed;
}

std::string UnsupportedHookMessage(absl::string_view path) {
  if (!absl::StartsWith(path, "hooks/")) return "";
  const ServedSetting* const row = FindServedSetting(path);
  if (row == nullptr || row->name != path || row->support != SettingSupport::kUnsupported)
    return "";
  return UnsupportedRowMessage(*row);
}

}  // namespace repotxn::objects
