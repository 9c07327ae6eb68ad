#include "objects/config/confined_rules.h"

#include <algorithm>
#include <vector>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_split.h"
#include "absl/strings/strip.h"
#include "objects/format/git_path.h"

namespace repotxn::objects {
namespace {

// In these lists, spaces separate the patterns, and one * stands for any text.

// Settings whose values name a program or a directory of hooks. The endings also cover the settings
// of other tools, and those that Git will add.
constexpr absl::string_view kProgramSettings =
    "*command *cmd *program *helper *hook *editor *tool *script *.driver *.textconv "
    "alias.* browser.* difftool.* filter.* guitool.* hook.* instaweb.* man.* mergetool.* pager.* "
    "sendemail.* lfs.customtransfer.* lfs.extension.* lfs.*standalonetransferagent "
    "branch.*.mergeoptions core.askpass core.fsmonitor core.gitproxy core.hookspath core.pager "
    "diff.external help.browser hooks.showrev imap.tunnel init.templatedir interactive.difffilter "
    "pull.octopus pull.twohead remote.*.receivepack remote.*.uploadpack remote.*.vcs "
    "submodule.*.update web.browser";
// Settings that bring in other settings, or turn a harmless URL into a program or a path.
constexpr absl::string_view kRedirectingSettings = "include.* includeif.* protocol.*allow url.*";
// Settings whose values Git takes for URLs.
constexpr absl::string_view kUrlSettings =
    "remote.*.url remote.*.pushurl remote.pushdefault branch.*.remote branch.*.pushremote "
    "submodule.*.url fetch.bundleuri";
// Git runs git-remote-SCHEME for any other.
constexpr absl::string_view kOwnSchemes = "http https ssh git git+ssh ssh+git ftp ftps";

// Git takes settings, URLs or paths from these files. The last two would make a directory a
// repository, whose settings nobody has checked.
constexpr absl::string_view kRedirectingFiles =
    "branches/* modules/* remotes/* worktrees/* */HEAD */.git";
// Nothing runs these, and some file systems make every file executable.
constexpr absl::string_view kGitDataFiles =
    "config config.worktree description shallow info/attributes info/exclude info/refs";

bool MatchesAnyPattern(absl::string_view text, absl::string_view patterns) {
  for (const absl::string_view pattern : absl::StrSplit(patterns, ' ')) {
    const size_t star = pattern.find('*');
    absl::string_view rest = text;
    if (star == pattern.npos ? text == pattern
                             : absl::ConsumePrefix(&rest, pattern.substr(0, star)) &&
                                   absl::EndsWith(rest, pattern.substr(star + 1))) {
      return true;
    }
  }
  return false;
}

bool NamesOutsidePath(absl::string_view value) {
  return MatchesAnyPattern(absl::AsciiStrToLower(value), "/* ~* %(prefix)* :(optional)* file:*") ||
         absl::StrContains(absl::StrCat("/", value, "/"), "/../");
}

// True for "ext::COMMAND" and "other://host".
bool NamesRemoteHelper(absl::string_view url) {
  const size_t end = std::min(url.find_first_of(":/[@"), url.size());
  const absl::string_view rest = url.substr(end);
  return absl::StartsWith(rest, "::") ||
         (absl::StartsWith(rest, "://") && !MatchesAnyPattern(url.substr(0, end), kOwnSchemes));
}

// Hooks also read the files beside them, whatever their mode.
bool IsAmongHooks(absl::string_view path, const ParsedConfig& settings) {
  if (AreaOfPath(path) == PathArea::kHooks) return true;
  return std::ranges::any_of(settings.settings(), [&](const ParsedConfig::Setting& setting) {
    if (setting.key != "core.hookspath" || setting.value.value_or("").empty()) return false;
    if (setting.value->starts_with('/')) return false;
    std::vector<absl::string_view> parts;
    for (const absl::string_view part : absl::StrSplit(*setting.value, '/', absl::SkipEmpty())) {
      if (part == ".." && !parts.empty() && parts.back() != "..") {
        parts.pop_back();
      } else if (part != ".") {
        parts.push_back(part);
      }
    }
    return parts.empty() || absl::StartsWith(path, absl::StrJoin(parts, "/") + "/");
  });
}

}  // namespace

bool IsConfigFile(absl::string_view path) { return path == "config" || path == "config.worktree"; }

std::string WhyFileIsBarred(absl::string_view path, absl::string_view content, uint32_t modes,
                            const ParsedConfig& settings) {
  // Git follows such a file under any name, as when a hook pushes to a remote of that name.
  if (absl::StartsWith(content, "gitdir:")) return "it points Git elsewhere";
  // `git init` puts these into every repository.
  if (MatchesAnyPattern(path, "hooks/*.sample") && std::ranges::count(path, '/') == 1) return "";
  if (IsAmongHooks(path, settings)) return "hooks run as the server";
  if (MatchesAnyPattern(path, kRedirectingFiles)) return "it can point Git outside the repository";
  if ((modes & 0111) != 0 && !MatchesAnyPattern(path, kGitDataFiles)) return "it is executable";
  return "";
}

std::string WhySettingIsBarred(const ParsedConfig::Setting& setting, const ParsedConfig& before) {
  const std::string value = setting.value.value_or("true");
  const bool is_switch = value == "true" || value == "false" || setting.key.starts_with("advice.");
  const char* fault = nullptr;
  if (MatchesAnyPattern(setting.key, kRedirectingSettings)) {
    fault = " can name a program or a path outside the repository";
  } else if (value.empty() || value == "/dev/null" || is_switch) {
    return "";
  } else if (NamesOutsidePath(value)) {
    fault = " names a path outside the repository";
  } else if (MatchesAnyPattern(setting.key, kProgramSettings) ||
             (MatchesAnyPattern(setting.key, kUrlSettings) && NamesRemoteHelper(value))) {
    fault = " names a program";
  }
  const auto is_same = [&](const ParsedConfig::Setting& old) {
    return old.key == setting.key && old.value == setting.value;
  };
  if (fault == nullptr || std::ranges::any_of(before.settings(), is_same)) return "";
  // A subsection may be a URL with a password.
  const size_t first = setting.key.find('.');
  const size_t last = setting.key.rfind('.');
  const std::string name =
      first == last ? setting.key
                    : absl::StrCat(setting.key.substr(0, first), ".*", setting.key.substr(last));
  return name.substr(0, 100) + fault;
}

}  // namespace repotxn::objects
