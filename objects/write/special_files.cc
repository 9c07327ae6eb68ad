#include "objects/write/special_files.h"

#include <git2/sys/path.h>

#include <optional>

#include "absl/algorithm/container.h"
#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_replace.h"
#include "absl/strings/str_split.h"
#include "absl/strings/strip.h"
#include "objects/config/config_rules.h"
#include "objects/error_detail.h"
#include "objects/format/input_errors.h"
#include "storage/base/utf8.h"
#include "storage/os/c_locale.h"
#include "storage/status_macros.h"

namespace repotxn::objects {
namespace {

// Git's limits.
constexpr size_t kAttributesBytesMax = 100 << 20;
constexpr size_t kAttributesLineBytesMax = 2047;
// Bounds the time that the check takes.
constexpr size_t kGitmodulesBytesMax = 4 << 20;

bool EqualsOnHfs(absl::string_view name, absl::string_view wanted) {
  std::string visible;
  while (!name.empty()) {
    const auto [code, size, is_valid] = storage::FirstCharacter(name);
    // Git takes invalid UTF-8, which for it includes U+FFFE and U+FFFF, for the end of a name.
    if (!is_valid || code == 0 || code == 0xfffe || code == 0xffff) break;
    name.remove_prefix(size);
    const bool is_ignored = (code >= 0x200c && code <= 0x200f) ||
                            (code >= 0x202a && code <= 0x202e) ||
                            (code >= 0x206a && code <= 0x206f) || code == 0xfeff;
    if (is_ignored) continue;
    if (code >= 0x80 || visible.size() == wanted.size()) return false;
    visible.push_back(static_cast<char>(code));
  }
  return absl::EqualsIgnoreCase(visible, wanted);
}

bool EqualsOnNtfs(const std::string& name, size_t from, git_path_gitfile file) {
  const storage::ScopedCLocale locale;
  return git_path_is_gitfile(name.c_str() + from, name.size() - from, file, GIT_PATH_FS_NTFS) != 0;
}

bool HasEncodedNewline(absl::string_view url) {
  return absl::StrContains(url, '\n') || absl::StrContains(absl::AsciiStrToLower(url), "%0a");
}

bool HasOnlyWholeEscapes(absl::string_view url) {
  for (size_t at = url.find('%'); at != url.npos; at = url.find('%', at + 1)) {
    if (url.size() - at < 3 || !absl::c_all_of(url.substr(at + 1, 2), absl::ascii_isxdigit))
      return false;
  }
  return true;
}

bool IsHostAndPort(absl::string_view host) {
  // An IPv6 address has colons too, inside its brackets.
  if (const size_t colon = host.find_last_of(":]"); colon != host.npos && host[colon] == ':') {
    const absl::string_view digits = host.substr(colon + 1);
    int port = 0;
    if (!digits.empty() && (!absl::c_all_of(digits, absl::ascii_isdigit) ||
                            !absl::SimpleAtoi(digits, &port) || port == 0 || port > 65535))
      return false;
    host = host.substr(0, colon);
  }
  return !host.empty() && host[0] != ':' && absl::c_all_of(host, [](unsigned char c) {
    return absl::ascii_isalnum(c) || absl::StrContains(".-_[:]", static_cast<char>(c));
  });
}

bool ClimbsAboveRoot(absl::string_view path) {
  int depth = 0;
  for (const absl::string_view part : absl::StrSplit(path, '/', absl::SkipEmpty())) {
    const std::string name = absl::StrReplaceAll(part, {{"%2e", "."}, {"%2E", "."}});
    if (name != ".") depth += name == ".." ? -1 : 1;
    if (depth < 0) return true;
  }
  return false;
}

// Recent versions of Git refuse a URL for curl that they cannot normalize.
bool IsWellFormedUrl(absl::string_view url) {
  const size_t scheme_end = url.find("://");
  if (scheme_end == url.npos || !absl::ascii_isalpha(static_cast<unsigned char>(url[0])) ||
      !absl::c_all_of(url.substr(0, scheme_end), absl::ascii_isalnum) || !HasOnlyWholeEscapes(url))
    return false;
  url = url.substr(0, url.find_first_of("?#", scheme_end)).substr(scheme_end + 3);
  const absl::string_view authority = url.substr(0, url.find('/'));
  return IsHostAndPort(authority.substr(authority.find('@') + 1)) &&
         !ClimbsAboveRoot(url.substr(authority.size()));
}

bool IsSafeSubmoduleUrl(absl::string_view url) {
  if (absl::StartsWith(url, "-")) return false;
  for (const char* scheme : {"http", "https", "ftp", "ftps"}) {
    if (absl::ConsumePrefix(&url, absl::StrCat(scheme, "::")) ||
        absl::StartsWith(url, absl::StrCat(scheme, "://")))
      return IsWellFormedUrl(url) && !HasEncodedNewline(url);
  }
  absl::string_view rest = url;
  bool climbs = false;
  while (true) {
    if (absl::ConsumePrefix(&rest, "../") || absl::ConsumePrefix(&rest, "..\\")) {
      climbs = true;
    } else if (!absl::ConsumePrefix(&rest, "./") && !absl::ConsumePrefix(&rest, ".\\")) {
      break;
    }
  }
  if (rest == url && !absl::StartsWith(url, "git://")) return true;
  // Such a relative URL can replace the host of the URL that it is resolved against.
  if (climbs && (absl::StartsWith(rest, ":") || absl::StartsWith(rest, "/"))) return false;
  return !HasEncodedNewline(url);
}

absl::Status CheckSubmoduleName(absl::string_view name) {
  if (name.size() > kEntryNameBytesMax)
    return InvalidInput(".gitmodules name", name, "at most 4096 bytes");
  if (name.empty() || absl::c_linear_search(absl::StrSplit(name, absl::ByAnyChar("/\\")), ".."))
    return InvalidInput(".gitmodules name", name, "a nonempty name without a .. component");
  return absl::OkStatus();
}

// `git fsck` misses an absent or unknown value, but other commands die at it in every clone.
absl::Status CheckSubmoduleSetting(const ConfigEntry& entry) {
  static constexpr absl::string_view kTextKeys[] = {"path", "url", "branch", "ignore"};
  static constexpr absl::string_view kUpdates[] = {"checkout", "rebase", "merge", "none"};
  if (!entry.has_value && absl::c_linear_search(kTextKeys, entry.key))
    return InvalidInput(".gitmodules setting", entry.key, "= and a value");
  if (entry.key == "url" && !IsSafeSubmoduleUrl(entry.value))
    return InvalidInput(".gitmodules url", entry.value, "a valid URL without a leading dash");
  if (entry.key == "path" && absl::StartsWith(entry.value, "-"))
    return InvalidInput(".gitmodules path", entry.value, "no leading dash");
  if (entry.key == "update" && !absl::c_linear_search(kUpdates, entry.value))
    return InvalidInput(".gitmodules update", entry.value, "checkout, rebase, merge or none");
  if (entry.key == "fetchrecursesubmodules" && entry.value != "on-demand" &&
      !ConfigBool(entry.value))
    return InvalidInput(".gitmodules fetchRecurseSubmodules", entry.value,
                        "a boolean or on-demand");
  if (entry.key == "shallow" && !ConfigBool(entry.value))
    return InvalidInput(".gitmodules shallow", entry.value, "a boolean");
  return absl::OkStatus();
}

}  // namespace

bool IsDotGit(const std::string& name) {
  for (absl::string_view part : absl::StrSplit(name, '\\')) {
    // NTFS ignores a stream name, and trailing dots and spaces.
    part = part.substr(0, part.find(':'));
    part = part.substr(0, part.find_last_not_of(". ") + 1);
    if (absl::EqualsIgnoreCase(part, ".git") || absl::EqualsIgnoreCase(part, "git~1")) return true;
  }
  return EqualsOnHfs(name, ".git");
}

bool IsDotGitmodules(const std::string& name) {
  for (size_t i = 0; i < name.size(); ++i) {
    if ((i == 0 || name[i - 1] == '\\') && EqualsOnNtfs(name, i, GIT_PATH_GITFILE_GITMODULES))
      return true;
  }
  return EqualsOnHfs(name, ".gitmodules");
}

bool IsDotGitattributes(const std::string& name) {
  return EqualsOnNtfs(name, 0, GIT_PATH_GITFILE_GITATTRIBUTES) ||
         EqualsOnHfs(name, ".gitattributes");
}

absl::Status CheckGitmodules(absl::string_view content) {
  // Git cuts a value short at either byte, so it would act on other text than is checked here.
  if (content.size() > kGitmodulesBytesMax || absl::StrContains(content, '\0') ||
      absl::StrContains(content, '\xff')) {
    return absl::InvalidArgumentError(
        "invalid .gitmodules: expected at most 4 MiB of text without the bytes 0x00 and 0xff");
  }
  // Git skips this mark in a file, but not in a blob.
  if (absl::StartsWith(content, "\xef\xbb\xbf"))
    return absl::InvalidArgumentError("invalid .gitmodules: expected no byte order mark");
  absl::Status checked;
  std::optional<std::string> last_name;
  const absl::Status parsed =
      VisitConfigEntries(content, [&](absl::string_view name, const ConfigEntry& entry) {
        if (!checked.ok() || !absl::ConsumePrefix(&name, "submodule.")) return;
        if (!last_name || *last_name != name) checked = CheckSubmoduleName(last_name.emplace(name));
        checked.Update(CheckSubmoduleSetting(entry));
      });
  REPOTXN_RETURN_IF_ERROR(checked);
  if (parsed.ok()) return absl::OkStatus();
  return absl::InvalidArgumentError(absl::StrCat(
      "invalid .gitmodules at line ", ErrorDetail(parsed, "line"), ": ", parsed.message()));
}

absl::Status CheckGitattributes(absl::string_view content) {
  const auto fits = [](absl::string_view line) { return line.size() <= kAttributesLineBytesMax; };
  if (content.size() <= kAttributesBytesMax &&
      absl::c_all_of(absl::StrSplit(content.substr(0, content.find('\0')), '\n'), fits))
    return absl::OkStatus();
  return absl::InvalidArgumentError(
      "invalid .gitattributes: expected at most 100 MiB, in lines of at most 2047 bytes");
}

bool IsPlainSymlinkName(const std::string& name) {
  for (const char* special : {".gitattributes", ".gitignore", ".mailmap"}) {
    if (absl::StartsWithIgnoreCase(name, special) || EqualsOnHfs(name, special)) return false;
  }
  // Every short name of NTFS has a tilde.
  return !absl::StrContains(name, '~') && !IsDotGitmodules(name);
}

}  // namespace repotxn::objects
