#include "server/daemon/options/config_file.h"

#include <algorithm>
#include <initializer_list>
#include <map>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "absl/strings/strip.h"
#include "storage/base/clean_text.h"
#include "storage/os/host_file.h"
#include "storage/status_macros.h"
#include "storage/text/setting_value.h"
#include "storage/text/text_file.h"

namespace repotxn::daemon {
namespace {

using storage::LeadingSpaceBytes;
using storage::StripSpaces;
using TextList = std::initializer_list<absl::string_view>;

struct QuotePair {
  absl::string_view open;
  absl::string_view close;
  bool is_single;
};

// Word processors replace plain quotes by typographic ones.
constexpr QuotePair kQuotePairs[] = {
    {"\"", "\"", false},         {"'", "'", true},
    {"\u201c", "\u201d", false}, {"\u2018", "\u2019", true},
    {"\u201e", "\u201c", false}, {"\u201d", "\u201d", false},
    {"\u00ab", "\u00bb", false},
};

bool StartsWithAny(absl::string_view text, TextList prefixes) {
  return std::any_of(prefixes.begin(), prefixes.end(),
                     [text](absl::string_view prefix) { return absl::StartsWith(text, prefix); });
}

bool ContainsAny(absl::string_view text, TextList parts) {
  return std::any_of(parts.begin(), parts.end(),
                     [text](absl::string_view part) { return absl::StrContains(text, part); });
}

bool IsAnyIgnoringCase(absl::string_view text, TextList words) {
  return std::any_of(words.begin(), words.end(),
                     [text](absl::string_view word) { return absl::EqualsIgnoreCase(text, word); });
}

bool IsBlankOrComment(absl::string_view text) {
  text = StripSpaces(text);
  return text.empty() || StartsWithAny(text, {"#", ";", "//"});
}

absl::string_view WithoutLeadingSpaces(absl::string_view text) {
  while (const size_t bytes = LeadingSpaceBytes(text)) text.remove_prefix(bytes);
  return text;
}

// A comment starts after whitespace, so that `a#b` and `http://host` are values.
absl::string_view WithoutComment(absl::string_view text) {
  for (size_t i = 0; i < text.size(); ++i) {
    const size_t space = LeadingSpaceBytes(text.substr(i));
    if (space > 0 && StartsWithAny(text.substr(i + space), {"#", ";", "//"})) {
      return StripSpaces(text.substr(0, i));
    }
  }
  return text;
}

bool HasControl(absl::string_view text) {
  return std::any_of(text.begin(), text.end(),
                     [](unsigned char c) { return absl::ascii_iscntrl(c) && c != '\t'; });
}

// Removes a key from the start of `line` and returns it in its usual spelling. Accepts
// --create-on-push, CREATE_ON_PUSH and createOnPush. Returns "" if there is no key.
std::string ConsumeConfigKey(absl::string_view& line) {
  absl::ConsumePrefix(&line, "--");
  std::string key;
  for (unsigned char previous = 0; !line.empty(); line.remove_prefix(1)) {
    const auto c = static_cast<unsigned char>(line.front());
    const bool is_inner = absl::ascii_isdigit(c) || c == '-' || c == '_';
    if (!absl::ascii_isalpha(c) && (key.empty() || !is_inner)) break;
    if (absl::ascii_islower(previous) && absl::ascii_isupper(c)) key.push_back('-');
    key.push_back(c == '_' ? '-' : absl::ascii_tolower(c));
    previous = c;
  }
  return key;
}

// Other sections could be alternatives, or could qualify their keys.
absl::Status CheckSectionHeading(int number, absl::string_view line) {
  if (IsAnyIgnoringCase(WithoutComment(StripSpaces(line)),
                        {"[server]", "[serve]", "[repotxnd]", "[repotxn]", "[default]", "[general]",
                         "[global]", "[main]"})) {
    return absl::OkStatus();
  }
  return ConfigError(number, "unknown section: expected [server] or no section heading");
}

absl::StatusOr<Setting> ParseSettingLine(int number, absl::string_view line,
                                         const std::vector<std::string>& switches) {
  Setting setting{number, ConsumeConfigKey(line), ""};
  absl::string_view value = WithoutLeadingSpaces(line);
  const bool has_sign = absl::ConsumePrefix(&value, "=") || absl::ConsumePrefix(&value, ":");
  if (setting.key.empty() || (!has_sign && !line.empty() && LeadingSpaceBytes(line) == 0)) {
    return ConfigError(number, "invalid key: expected letters, digits and '-', then = and a value");
  }
  if (!has_sign && IsBlankOrComment(value) &&
      std::find(switches.begin(), switches.end(), setting.key) != switches.end()) {
    value = "true";
  }
  // In `store path = x`, the key has two words.
  if (!has_sign && (IsBlankOrComment(value) || ContainsAny(WithoutComment(value), {"=", ": "}))) {
    return ConfigError(number, "expected key = value");
  }
  setting.value = std::string(absl::StripAsciiWhitespace(value));
  if (setting.value.empty()) return ConfigError(number, "the value is missing");
  return setting;
}

struct UnquotedValue {
  absl::string_view text;
  const QuotePair* quotes = nullptr;
};

absl::StatusOr<UnquotedValue> UnquoteValue(absl::string_view written) {
  written = StripSpaces(written);
  for (const QuotePair& quotes : kQuotePairs) {
    if (!absl::ConsumePrefix(&written, quotes.open)) continue;
    const size_t end = written.find(quotes.close);
    if (end == absl::string_view::npos) {
      return absl::InvalidArgumentError("the closing quote is missing");
    }
    const absl::string_view text = written.substr(0, end);
    if (!quotes.is_single && absl::StrContains(text, '\\')) {
      return absl::InvalidArgumentError(
          "a backslash in double quotes could be an escape; use single quotes to keep it");
    }
    if (!IsBlankOrComment(written.substr(end + quotes.close.size()))) {
      return absl::InvalidArgumentError("expected only a comment after the closing quote");
    }
    if (text.empty()) return absl::InvalidArgumentError("the value is missing");
    return UnquotedValue{text, &quotes};
  }
  if (written.empty() || StartsWithAny(written, {"#", ";", "// "})) {
    return absl::InvalidArgumentError("the value is missing");
  }
  return UnquotedValue{WithoutComment(written), nullptr};
}

// Returns what makes an unquoted path doubtful, or "".
absl::string_view DoubtAboutPath(absl::string_view path) {
  if (ContainsAny(path, {"\"", "`", "\u201c", "\u201d"}) || absl::EndsWith(path, "'") ||
      absl::EndsWith(path, "\u2019")) {
    return "has a stray quote";
  }
  if (absl::StrContains(path, '\\')) return "has a backslash";
  if (StartsWithAny(path, {"=", ">", ":"}) || ContainsAny(path, {" =", "= ", " --"})) {
    return "seems to hold a second separator or setting";
  }
  if (ContainsAny(path, {"# ", "; ", " /*"}) || path.back() == ';' || path.back() == ',') {
    return "seems to end in a comment or a separator";
  }
  if (StartsWithAny(path, {"<", "[", "{"})) return "looks like a placeholder or a list";
  if (absl::StrContains(path, "://")) return "looks like a URL";
  if (absl::StrContains(path, '\t') || storage::NormalizeSpaces(path) != path) {
    return "has a tab or a non-ASCII space";
  }
  if (IsAnyIgnoringCase(path, {"none", "null", "off", "no", "false"})) {
    return "looks like a way to turn the option off, which is done by removing the line";
  }
  return "";
}

bool HasVariable(absl::string_view path) {
  for (const absl::string_view name : absl::StrSplit(path, '/')) {
    if (name.size() > 2 && name.front() == '%' && name.back() == '%') return true;
    if (absl::StrContains(name.substr(0, name.size() - 1), '$')) return true;
  }
  return false;
}

}  // namespace

absl::Status ConfigError(int line, absl::string_view what) {
  return absl::InvalidArgumentError(absl::StrCat("line ", line, ": ", what));
}

absl::StatusOr<std::vector<Setting>> ParseConfig(absl::string_view text,
                                                 const std::vector<std::string>& switches) {
  if (text.size() > kConfigBytesMax) {
    return absl::InvalidArgumentError("the file is too large: expected at most 64 KiB");
  }
  REPOTXN_ASSIGN_OR_RETURN(const std::string decoded, storage::DecodeText(text));
  const std::vector<absl::string_view> lines = absl::StrSplit(decoded, '\n');
  std::vector<Setting> settings;
  std::map<std::string, int> first_lines;
  for (size_t i = 0; i < lines.size(); ++i) {
    const int number = static_cast<int>(i) + 1;
    const absl::string_view line = WithoutLeadingSpaces(lines[i]);
    if (IsBlankOrComment(line)) continue;
    if (line.front() == '[') {
      REPOTXN_RETURN_IF_ERROR(CheckSectionHeading(number, line));
      continue;
    }
    REPOTXN_ASSIGN_OR_RETURN(Setting setting, ParseSettingLine(number, line, switches));
    if (absl::string_view(setting.value) == "\\") {
      const absl::string_view next = ++i < lines.size() ? StripSpaces(lines[i]) : "";
      if (IsBlankOrComment(next) || next == "\\" || ContainsAny(next, {"=", ": "})) {
        return ConfigError(number, "expected only the value on the line after a backslash");
      }
      setting.value = std::string(next);
    }
    if (HasControl(setting.value)) {
      return ConfigError(number, "the value contains a control character");
    }
    const auto [first, is_new] = first_lines.emplace(setting.key, number);
    if (!is_new) {
      return ConfigError(number, absl::StrCat("duplicate key ", setting.key,
                                              ": it is already set on line ", first->second));
    }
    settings.push_back(std::move(setting));
  }
  return settings;
}

absl::StatusOr<std::string> ConfigValue(absl::string_view written) {
  REPOTXN_ASSIGN_OR_RETURN(const UnquotedValue value, UnquoteValue(written));
  return std::string(value.text);
}

absl::StatusOr<std::string> ConfigPath(absl::string_view written) {
  REPOTXN_ASSIGN_OR_RETURN(const UnquotedValue value, UnquoteValue(written));
  if (value.quotes != nullptr && value.quotes->is_single) return storage::ExpandHome(value.text);

  std::string path(value.text);
  const size_t first_bytes = std::min(path.find('/'), path.size());
  if (const std::string first = path.substr(0, first_bytes);
      first == "$HOME" || first == "${HOME}") {
    path.replace(0, first_bytes, "~");
  }
  absl::string_view doubt = value.quotes == nullptr ? DoubtAboutPath(path) : "";
  if (HasVariable(path)) doubt = "has a variable, but only a leading ~ or $HOME is expanded";
  if (!doubt.empty()) {
    return absl::InvalidArgumentError(
        absl::StrCat("the path ", doubt, "; put it in single quotes if it is meant as written"));
  }
  return storage::ExpandHome(path);
}

absl::StatusOr<std::string> ReadTextFile(const std::string& path) {
  REPOTXN_ASSIGN_OR_RETURN(std::string text, storage::ReadHostFile(path));
  if (!text.empty()) return text;
  return absl::NotFoundError(storage::CleanLine(absl::StrCat("the file ", path, " is empty")));
}

}  // namespace repotxn::daemon
