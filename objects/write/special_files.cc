#include "objects/write/special_files.h"

#include <git2/sys/path.h>

#include <cstdint>
#include <optional>

#include "absl/algorithm/container.h"
#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_split.h"
#include "absl/strings/strip.h"
#include "objects/config/config_rules.h"
#include "objects/error_detail.h"
#include "objects/format/input_errors.h"
#include "storage/os/c_locale.h"
#include "storage/status_macros.h"

namespace repotxn::objects {
namespace {

// Git's limits.
constexpr size_t kAttributesBytesMax = 100 << 20;
constexpr size_t kAttributesLineBytesMax = 2047;
// Bounds the time that the check takes.
constexpr size_t kGitmodulesBytesMax = 4 << 20;

// Zero at the end of the text and for invalid UTF-8, which Git treats as the end of a name.
uint32_t TakeCodePoint(absl::string_view* text) {
  if (text->empty()) return 0;
  uint32_t code = static_cast<unsigned char>(text->front());
  text->remove_prefix(1);
  if (code < 0x80) return code;
  if (code < 0xc0 || code > 0xf4) return 0;
  const size_t trailing = code < 0xe0 ? 1 : code < 0xf0 ? 2 : 3;
  code &= 0x3fU >> trailing;
  for (size_t i = 0; i < trailing; ++i, text->remove_prefix(1)) {
    if (text->empty() || (text->front() & 0xc0) != 0x80) return 0;
    code = code << 6 | (static_cast<unsigned char>(text->front()) & 0x3fU);
  }
  static constexpr uint32_t kSmallest[] = {0, 0x80, 0x800, 0x10000};
  const bool is_reserved = (code >= 0xd800 && code <= 0xdfff) || code == 0xfffe || code == 0xffff;
  return code < kSmallest[trailing] || code > 0x10ffff || is_reserved ? 0 : code;
}

bool EqualsOnHfs(absl::string_view name, absl::string_view wanted) {
  std::string visible;
  while (const uint32_t code = TakeCodePoint(&name)) {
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

bool HasUrlHost(absl::string_view url) {
  const size_t scheme_end = url.find("://");
  if (scheme_end == 0 || scheme_end == absl::string_view::npos) return false;
  url.remove_prefix(scheme_end + 3);
  const absl::string_view authority = url.substr(0, url.find_first_of("/?#"));
  return !authority.empty() && authority.find('@') != authority.size() - 1;
}

bool IsSafeSubmoduleUrl(absl::string_view url) {
  if (absl::StartsWith(url, "-")) return false;
  for (const char* scheme : {"http", "https", "ftp", "ftps"}) {
    if (absl::ConsumePrefix(&url, absl::StrCat(scheme, "::")) ||
        absl::StartsWith(url, absl::StrCat(scheme, "://")))
      return HasUrlHost(url) && !HasEncodedNewline(url);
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

// Recent versions of Git also refuse an HTTP or FTP URL that they cannot normalize.
bool IsPlainSubmoduleUrl(absl::string_view url) {
  if (!absl::ConsumePrefix(&url, "https://") && !absl::ConsumePrefix(&url, "http://"))
    return !absl::StartsWith(url, "http") && !absl::StartsWith(url, "ftp");
  if (url.find_first_of("%?#") != url.npos || absl::StrContains(url, "/..")) return false;
  absl::string_view host = url.substr(0, url.find('/'));
  if (const size_t at = host.find('@'); at != host.npos) host.remove_prefix(at + 1);
  if (const size_t colon = host.find(':'); colon != host.npos) {
    const absl::string_view digits = host.substr(colon + 1);
    int port = 0;
    if (!absl::c_all_of(digits, absl::ascii_isdigit) || !absl::SimpleAtoi(digits, &port) ||
        port == 0 || port > 65535)
      return false;
    host = host.substr(0, colon);
  }
  return !host.empty() && absl::c_all_of(host, [](unsigned char c) {
    return absl::ascii_isalnum(c) || c == '.' || c == '-';
  });
}

absl::Status CheckSubmoduleName(absl::string_view name) {
  if (name.size() > kEntryNameBytesMax)
    return InvalidInput(".gitmodules name", name, "at most 4096 bytes");
  if (name.empty() || absl::c_linear_search(absl::StrSplit(name, absl::ByAnyChar("/\\")), ".."))
    return InvalidInput(".gitmodules name", name, "a nonempty name without a .. component");
  return absl::OkStatus();
}

absl::Status CheckSubmoduleSetting(const ConfigEntry& entry) {
  if (entry.key == "url" && !IsSafeSubmoduleUrl(entry.value))
    return InvalidInput(".gitmodules url", entry.value, "no leading dash, newline or empty host");
  if (entry.key == "path" && absl::StartsWith(entry.value, "-"))
    return InvalidInput(".gitmodules path", entry.value, "no leading dash");
  if (entry.key == "update" && absl::StartsWith(entry.value, "!"))
    return InvalidInput(".gitmodules update", entry.value, "checkout, rebase, merge or none");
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
  absl::Status checked;
  std::optional<std::string> last_name;
  const absl::Status parsed =
      VisitConfigEntries(content, [&](absl::string_view name, const ConfigEntry& entry) {
        if (!checked.ok() || entry.section != "submodule" || !entry.has_subsection) return;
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

bool IsPlainGitmodules(absl::string_view content) {
  // Git skips a byte order mark in a file, but not in a blob.
  bool is_plain = !absl::StartsWith(content, "\xef") && CheckGitmodules(content).ok();
  const auto check = [&](absl::string_view, const ConfigEntry& entry) {
    if (entry.key == "url" && !IsPlainSubmoduleUrl(entry.value)) is_plain = false;
  };
  return VisitConfigEntries(content, check).ok() && is_plain;
}

}  // namespace repotxn::objects
