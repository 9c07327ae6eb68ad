#include "objects/config/ref_format_config.h"

#include <algorithm>
#include <tuple>
#include <vector>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_split.h"
#include "absl/strings/strip.h"
#include "objects/config/config_rules.h"
#include "storage/status_macros.h"

namespace repotxn::objects {
namespace {

constexpr absl::string_view kExtensionsHeader = "[extensions]\n";

bool IsRefStorageEntry(const ConfigEntry& entry) {
  return entry.section == "extensions" && !entry.has_subsection && entry.key == "refstorage";
}

bool IsFormatVersionEntry(const ConfigEntry& entry) {
  return entry.section == "core" && !entry.has_subsection && entry.key == "repositoryformatversion";
}

// The settings that an edit must not change, in a form that can be compared.
auto UntouchedSettings(const std::vector<ConfigEntry>& entries) {
  std::vector<std::tuple<std::string, bool, std::string, std::string>> settings;
  for (const ConfigEntry& entry : entries) {
    if (IsRefStorageEntry(entry) || IsFormatVersionEntry(entry)) continue;
    settings.emplace_back(entry.section, entry.has_subsection, entry.key, entry.value);
  }
  return settings;
}

// Replaces the setting `key`, which runs to the end of `line`. A section header may precede it.
void ReplaceSetting(absl::string_view key, absl::string_view setting, std::string* line) {
  const size_t begin = absl::AsciiStrToLower(*line).find(std::string(key));
  if (begin == std::string::npos) return;
  line->resize(begin);
  absl::StrAppend(line, setting, "\n");
  if (absl::StripAsciiWhitespace(*line).empty()) line->clear();
}

// Whether a value on `line` may go on in the next line.
bool MayContinue(absl::string_view line) {
  return absl::EndsWith(line, "\\\n") || absl::EndsWith(line, "\\\r\n");
}

}  // namespace

absl::StatusOr<RefFormat> DeclaredRefFormat(absl::string_view config) {
  REPOTXN_ASSIGN_OR_RETURN(const std::vector<ConfigEntry> entries, ParseConfigEntries(config));
  const auto last = std::find_if(entries.rbegin(), entries.rend(), IsRefStorageEntry);
  return last == entries.rend() ? RefFormat::kFiles : ParseRefFormat(last->value);
}

absl::StatusOr<std::string> ConfigWithRefFormat(absl::string_view config, RefFormat format) {
  REPOTXN_ASSIGN_OR_RETURN(const std::vector<ConfigEntry> entries, ParseConfigEntries(config));
  const bool needs_extension = format != RefFormat::kFiles;
  const bool has_other_extension = std::any_of(
      entries.begin(), entries.end(),
      [](const auto& entry) { return entry.section == "extensions" && !IsRefStorageEntry(entry); });
  const std::string version = absl::StrCat("repositoryformatversion = ", needs_extension ? 1 : 0);
  const bool sets_version = needs_extension || !has_other_extension;

  std::vector<std::string> lines = absl::StrSplit(absl::StripSuffix(config, "\n"), '\n');
  for (std::string& line : lines) line.push_back('\n');
  for (const ConfigEntry& entry : entries) {
    std::string& line = lines[std::min(static_cast<size_t>(entry.line), lines.size()) - 1];
    if (IsRefStorageEntry(entry)) ReplaceSetting(entry.key, "", &line);
    if (IsFormatVersionEntry(entry) && sets_version) ReplaceSetting(entry.key, version, &line);
  }
  // The header that an earlier call added goes with its only setting.
  std::erase(lines, "");
  if (lines.size() > 1 && lines.back() == kExtensionsHeader && !MayContinue(lines.end()[-2])) {
    lines.pop_back();
  }
  std::string edited = absl::StrJoin(lines, "");
  if (needs_extension) {
    if (MayContinue(edited)) edited.push_back('\n');
    if (std::none_of(entries.begin(), entries.end(), IsFormatVersionEntry)) {
      absl::StrAppend(&edited, "[core]\n\t", version, "\n");
    }
    absl::StrAppend(&edited, kExtensionsHeader, "\trefStorage = ", RefFormatName(format), "\n");
  }

  const auto after = ParseConfigEntries(edited);
  const auto is_stale = [&](const ConfigEntry& entry) {
    if (IsRefStorageEntry(entry)) return !needs_extension || entry.value != RefFormatName(format);
    return needs_extension && IsFormatVersionEntry(entry) && entry.value != "1";
  };
  if (after.ok() && UntouchedSettings(*after) == UntouchedSettings(entries) &&
      std::none_of(after->begin(), after->end(), is_stale)) {
    return edited;
  }
  return absl::FailedPreconditionError(
      "cannot edit config: expected core.repositoryFormatVersion and extensions.refStorage on "
      "lines of their own");
}

}  // namespace repotxn::objects
