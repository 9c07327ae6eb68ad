#include "objects/config/parsed_config.h"

#include <utility>

#include "absl/algorithm/container.h"
#include "absl/strings/ascii.h"
#include "absl/strings/escaping.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_replace.h"
#include "absl/strings/str_split.h"
#include "absl/strings/strip.h"
#include "objects/config/config_rules.h"
#include "objects/error_detail.h"
#include "storage/os/host_paths.h"
#include "storage/status_macros.h"

namespace repotxn::objects {
namespace {

using SettingList = std::vector<ParsedConfig::Setting>;

// Each key repeats its section's name, so a short text can have very long keys.
constexpr size_t kConfigKeyBytesMax = 16 << 20;

}  // namespace

absl::StatusOr<ParsedConfig> ParsedConfig::Parse(absl::string_view text) {
  SettingList settings;
  size_t key_bytes = 0;
  const auto add = [&](absl::string_view header, const ConfigEntry& entry) {
    key_bytes += header.size() + entry.key.size();
    if (key_bytes > kConfigKeyBytesMax) return;
    settings.push_back({absl::StrCat(header, ".", entry.key),
                        entry.has_value ? std::optional(entry.value) : std::nullopt});
  };
  if (const absl::Status read = VisitConfigEntries(text, add, /*checks_only_syntax=*/true);
      !read.ok()) {
    return absl::InvalidArgumentError(
        absl::StrCat("malformed configuration in line ", ErrorDetail(read, "line")));
  }
  if (key_bytes > kConfigKeyBytesMax) {
    return absl::InvalidArgumentError(
        "configuration is too large: expected at most 16 MiB of keys");
  }
  // Git cuts a key or a value short at a NUL byte, so it would act on another setting.
  for (const auto& [key, value] : settings) {
    if (key.contains('\0') || (value && value->contains('\0'))) {
      return absl::InvalidArgumentError("malformed configuration: a setting has a NUL byte");
    }
  }
  ParsedConfig config;
  config.settings_ = std::make_shared<const SettingList>(std::move(settings));
  return config;
}

ParsedConfig ParsedConfig::FromListing(absl::string_view listing) {
  SettingList settings;
  for (const absl::string_view record : absl::StrSplit(listing, '\0', absl::SkipEmpty())) {
    const size_t end = record.find('\n');
    settings.push_back({std::string(record.substr(0, end)), std::nullopt});
    if (end != absl::string_view::npos) settings.back().value = std::string(record.substr(end + 1));
  }
  ParsedConfig config;
  config.settings_ = std::make_shared<const SettingList>(std::move(settings));
  return config;
}

absl::Span<const ParsedConfig::Setting> ParsedConfig::settings() const {
  if (settings_ == nullptr) return {};
  return *settings_;
}

bool ParsedConfig::Has(absl::string_view key) const {
  return absl::c_any_of(settings(), [key](const Setting& setting) { return key == setting.key; });
}

absl::StatusOr<bool> ParsedConfig::Bool(absl::string_view key, bool fallback) const {
  bool value = fallback;
  for (const Setting& setting : settings()) {
    if (key != setting.key) continue;
    REPOTXN_ASSIGN_OR_RETURN(value, BoolOf(setting));
  }
  return value;
}

absl::StatusOr<int64_t> ParsedConfig::Number(absl::string_view key, int64_t fallback) const {
  int64_t value = fallback;
  for (const Setting& setting : settings()) {
    if (key != setting.key) continue;
    const auto number = ConfigNumber(setting.value.value_or(""), -kConfigSizeMax, kConfigSizeMax);
    if (!number) return InvalidSetting(setting, "a number");
    value = *number;
  }
  return value;
}

absl::StatusOr<std::vector<std::string>> ParsedConfig::HiddenRefs(absl::string_view section) const {
  const std::string key = absl::StrCat(section, ".hiderefs");
  std::vector<std::string> patterns;
  for (const Setting& setting : settings()) {
    if (setting.key != key && setting.key != "transfer.hiderefs") continue;
    REPOTXN_ASSIGN_OR_RETURN(const std::string pattern, TextOf(setting));
    // No ref has white space, so a stray one at an end would silently hide nothing.
    patterns.emplace_back(absl::StripAsciiWhitespace(pattern));
  }
  return patterns;
}

absl::Status ParsedConfig::CheckIsComplete() const {
  for (const Setting& setting : settings()) {
    if (setting.key == "include.path" || setting.key.starts_with("includeif.")) {
      return absl::FailedPreconditionError(
          "include.path and includeIf are not supported: copy the included settings into the "
          "repository's config");
    }
  }
  return absl::OkStatus();
}

absl::Status InvalidSetting(const ParsedConfig::Setting& setting, absl::string_view expected) {
  return absl::FailedPreconditionError(
      absl::StrCat("invalid value of ", absl::CHexEscape(setting.key.substr(0, 100)),
                   " in the repository's config: expected ", expected));
}

std::string FormatConfig(absl::Span<const ParsedConfig::Setting> settings) {
  const auto quoted = [](absl::string_view text) {
    return absl::StrCat(
        "\"", absl::StrReplaceAll(text, {{"\\", "\\\\"}, {"\"", "\\\""}, {"\n", "\\n"}}), "\"");
  };
  std::string text;
  absl::string_view current;
  for (const ParsedConfig::Setting& setting : settings) {
    const absl::string_view key = setting.key;
    const size_t first = key.find('.');
    const size_t last = key.rfind('.');
    // A key without a section stands before every header.
    if (last != key.npos && key.substr(0, last) != current) {
      current = key.substr(0, last);
      absl::StrAppend(&text, "[", key.substr(0, first),
                      first == last ? "" : " " + quoted(current.substr(first + 1)), "]\n");
    }
    absl::StrAppend(&text, "\t", last == key.npos ? key : key.substr(last + 1));
    if (setting.value) {
      const bool is_plain = setting.value->find_first_of(" \t\r\n\v\f\"\\#;") == std::string::npos;
      absl::StrAppend(&text, " = ", is_plain ? *setting.value : quoted(*setting.value));
    }
    text.push_back('\n');
  }
  return text;
}

absl::StatusOr<bool> BoolOf(const ParsedConfig::Setting& setting) {
  const std::optional<bool> value = ConfigBool(setting.value.value_or("true"));
  if (!value) return InvalidSetting(setting, "a boolean");
  return *value;
}

absl::StatusOr<std::string> TextOf(const ParsedConfig::Setting& setting) {
  if (!setting.value) return InvalidSetting(setting, "a value");
  return *setting.value;
}

absl::StatusOr<std::string> FsckSeverityOf(const ParsedConfig::Setting& setting) {
  std::string severity = setting.value.value_or("");
  if (severity == "error" || severity == "warn" || severity == "ignore") return severity;
  return InvalidSetting(setting, "error, warn or ignore");
}

absl::StatusOr<std::string> PathOf(const ParsedConfig::Setting& setting) {
  REPOTXN_ASSIGN_OR_RETURN(std::string path, TextOf(setting));
  if (path.starts_with("%(prefix)/") || path.starts_with(":(optional)")) {
    return InvalidSetting(setting, "a path without %(prefix) or :(optional)");
  }
  if (path.starts_with('/')) return path;
  if (!path.starts_with('~')) {
    if (!absl::StrContains(absl::StrCat("/", path, "/"), "/../")) return path;
    return InvalidSetting(setting, "an absolute path, or one inside the repository");
  }
  const std::string first = path.substr(0, path.find('/'));
  const std::optional<std::string> home = storage::HomeDirectoryOf(first.substr(1));
  if (!home) return InvalidSetting(setting, "a path; ~user must name an existing user");
  return *home + path.substr(first.size());
}

bool IsRefAtOrBelow(absl::string_view name, absl::string_view prefix) {
  while (absl::EndsWith(prefix, "/")) prefix.remove_suffix(1);
  return absl::ConsumePrefix(&name, prefix) && (name.empty() || name.front() == '/');
}

bool IsRefHidden(absl::Span<const std::string> patterns, absl::string_view name) {
  bool is_hidden = false;
  for (absl::string_view pattern : patterns) {
    const bool shows = absl::ConsumePrefix(&pattern, "!");
    // '^' matches the name with its namespace, and no namespace is ever set.
    absl::ConsumePrefix(&pattern, "^");
    if (IsRefAtOrBelow(name, pattern)) is_hidden = !shows;
  }
  return is_hidden;
}

}  // namespace repotxn::objects
