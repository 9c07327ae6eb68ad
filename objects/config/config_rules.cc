#include "objects/config/config_rules.h"

#include <cstdint>
#include <cstdlib>
#include <limits>
#include <optional>
#include <utility>

#include "absl/algorithm/container.h"
#include "absl/container/flat_hash_map.h"
#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_replace.h"
#include "absl/strings/str_split.h"
#include "absl/strings/strip.h"
#include "objects/error_detail.h"
#include "storage/os/host_checks.h"

namespace repotxn::objects {
namespace {

constexpr int64_t kConfigIntMax = std::numeric_limits<int32_t>::max();
// Each setting takes some 100 bytes of memory, here and in every Git child.
constexpr size_t kConfigTextBytesMax = 4 << 20;

enum class ValueType : uint8_t {
  kBool,
  kNumber,
  kWord,
  kText,
  kPath,
  kCharacter,
  kAbbrev,
  kColor,
  kSharing,
  kPackUri
};

struct ValueRule {
  const char* names;  // separated by spaces; * stands for any subsection or any key
  ValueType type;
  const char* words = "";  // values that are accepted beside those of the type
  int64_t min = 0;
  int64_t max = 0;
};

// The settings that Git 2.39 parses when it serves a fetch or a push.
constexpr ValueRule kValueRules[] = {
    {"advice.* color.pager commitgraph.readchangedpaths core.bare core.commitgraph "
     "core.filemode core.fsyncobjectfiles core.ignorecase core.ignorestat core.multipackindex "
     "core.precomposeunicode core.prefersymlinkrefs core.preloadindex core.protecthfs "
     "core.protectntfs core.quotepath core.sparsecheckout core.sparsecheckoutcone "
     "core.symlinks core.trustctime core.usereplacerefs core.warnambiguousrefs "
     "extensions.preciousobjects extensions.worktreeconfig feature.experimental "
     "feature.manyfiles fetch.writecommitgraph gc.writecommitgraph index.sparse "
     "pack.allowpackreuse pack.usebitmaps pack.usesparse pack.writebitmaphashcache "
     "pack.writebitmaplookuptable pack.writereverseindex pager.color receive.advertiseatomic "
     "receive.advertisepushoptions receive.autogc receive.denydeletes "
     "receive.denynonfastforwards receive.fsckobjects receive.shallowupdate "
     "receive.updateserverinfo repack.usedeltabaseoffset sparse.expectfilesoutsideofpatterns "
     "transfer.advertisesid transfer.fsckobjects uploadpack.allowanysha1inwant "
     "uploadpack.allowfilter uploadpack.allowreachablesha1inwant uploadpack.allowrefinwant "
     "uploadpack.allowsidebandall uploadpack.allowtipsha1inwant uploadpackfilter.allow "
     "uploadpackfilter.*.allow user.useconfigonly",
     ValueType::kBool},
    // Read by `git http-backend`, or by later versions of Git.
    {"http.getanyfile http.receivepack http.uploadarchive http.uploadpack promisor.advertise "
     "core.lockfilepid index.skiphash pack.readreverseindex pack.usebitmapboundarytraversal "
     "pack.usepathwalk transfer.advertiseobjectinfo uploadarchive.allowunreachable "
     "uploadpack.advertisebundleuris",
     ValueType::kBool},
    {"commitgraph.changedpathsversion core.maxtreedepth", ValueType::kNumber, "", -kConfigIntMax,
     kConfigIntMax},
    {"http.maxrequestbuffer", ValueType::kNumber, "", 0, kConfigSizeMax},
    {"core.autocrlf", ValueType::kBool, "input"},
    {"core.safecrlf", ValueType::kBool, "warn"},
    {"core.logallrefupdates", ValueType::kBool, "always"},
    {"branch.autosetupmerge", ValueType::kBool, "always inherit simple"},
    {"color.advice color.ui", ValueType::kBool, "never always auto"},
    {"receive.denycurrentbranch receive.denydeletecurrent", ValueType::kBool,
     "ignore warn refuse updateinstead"},
    {"commitgraph.generationversion core.filesreflocktimeout core.packedrefstimeout "
     "index.version pack.deltacachelimit pack.deltacachesize pack.depth receive.keepalive "
     "receive.unpacklimit transfer.unpacklimit uploadpack.keepalive",
     ValueType::kNumber, "", -kConfigIntMax, kConfigIntMax},
    {"core.bigfilethreshold core.deltabasecachelimit core.packedgitlimit "
     "core.packedgitwindowsize pack.packsizelimit pack.windowmemory receive.maxinputsize "
     "uploadpackfilter.*.maxdepth",
     ValueType::kNumber, "", 0, kConfigSizeMax},
    {"core.compression core.loosecompression pack.compression", ValueType::kNumber, "", -1, 9},
    {"core.repositoryformatversion", ValueType::kNumber, "", 0, 1},
    {"pack.indexversion", ValueType::kNumber, "", 0, 2},
    // Git allocates an array of this many elements.
    {"pack.threads", ValueType::kNumber, "", 0, 1 << 20},
    {"pack.window", ValueType::kNumber, "", -kConfigIntMax, 1 << 20},
    {"branch.autosetuprebase", ValueType::kWord, "never local remote always"},
    {"core.createobject", ValueType::kWord, "rename link"},
    {"core.disambiguate", ValueType::kWord, "none commit committish tree treeish blob"},
    {"extensions.objectformat", ValueType::kWord, "sha1 sha256"},
    {"fetch.negotiationalgorithm", ValueType::kWord, "consecutive skipping noop default"},
    {"fsck.*", ValueType::kWord, "error warn ignore"},
    {"lsrefs.unborn", ValueType::kWord, "advertise allow ignore"},
    {"push.default", ValueType::kWord, "nothing matching simple upstream tracking current"},
    {"author.email author.name committer.email committer.name core.askpass "
     "core.checkroundtripencoding core.checkstat core.editor core.fsync core.fsyncmethod "
     "core.notesref core.untrackedcache core.whitespace i18n.commitencoding "
     "i18n.logoutputencoding mailmap.blob receive.hiderefs transfer.hiderefs "
     "receive.procreceiverefs uploadpack.hiderefs user.email user.name",
     ValueType::kText},
    {"core.attributesfile core.excludesfile core.hookspath fsck.skiplist mailmap.file",
     ValueType::kPath},
    {"core.commentchar", ValueType::kCharacter, "auto"},
    {"core.abbrev", ValueType::kAbbrev, "auto false no off"},
    {"color.*.hint color.*.reset", ValueType::kColor},
    {"core.sharedrepository", ValueType::kSharing, "umask group all world everybody"},
    {"uploadpack.blobpackfileuri", ValueType::kPackUri},
};

bool IsAmongWords(absl::string_view value, absl::string_view words) {
  return absl::c_linear_search(absl::StrSplit(words, ' ', absl::SkipEmpty()), value);
}

std::string SettingName(const ConfigEntry& entry) {
  return absl::StrCat(entry.section, entry.has_subsection ? ".*." : ".", entry.key);
}

const ValueRule* FindValueRule(const ConfigEntry& entry) {
  static const auto* const by_name = [] {
    auto* rules = new absl::flat_hash_map<std::string, const ValueRule*>;
    for (const ValueRule& rule : kValueRules) {
      for (absl::string_view name : absl::StrSplit(rule.names, ' ')) (*rules)[name] = &rule;
    }
    return rules;
  }();
  auto found = by_name->find(SettingName(entry));
  if (found == by_name->end()) found = by_name->find(entry.section + ".*");
  return found == by_name->end() ? nullptr : found->second;
}

bool IsConfigColor(const std::string& text) {
  int colors = 0;
  for (absl::string_view word : absl::StrSplit(text, ' ', absl::SkipEmpty())) {
    const absl::string_view attribute =
        absl::StripPrefix(word, absl::StartsWith(word, "no-") ? "no-" : "no");
    if (word == "reset" || IsAmongWords(attribute, "bold dim italic ul blink reverse strike"))
      continue;
    int number = 0;
    const bool is_color = IsAmongWords(word, "normal default") ||
                          IsAmongWords(absl::StripPrefix(word, "bright"),
                                       "black red green yellow blue magenta cyan white") ||
                          (absl::SimpleAtoi(word, &number) && number >= -1 && number <= 255) ||
                          (word.size() == 7 && word[0] == '#' &&
                           absl::c_all_of(word.substr(1), absl::ascii_isxdigit));
    if (!is_color || ++colors > 2) return false;
  }
  return true;
}

bool IsConfigPath(const std::string& text) {
  const std::string first = text.substr(0, text.find('/'));
  return !first.starts_with('~') || first == "~" || storage::UserExists(first.substr(1));
}

bool IsConfigSharing(const std::string& text) {
  char* end = nullptr;
  const int64_t mode = std::strtoll(text.c_str(), &end, 8);
  if (*end != '\0') return ConfigBool(text).has_value();
  return (mode >= 0 && mode <= 2) || (mode & 0600) == 0600;
}

bool IsConfigPackUri(const std::string& text, ObjectFormat format) {
  const std::vector<absl::string_view> fields = absl::StrSplit(text, absl::MaxSplits(' ', 2));
  return fields.size() == 3 && ObjectId::FromHex(fields[0], format).ok() &&
         ObjectId::FromHex(fields[1], format).ok();
}

// Whether a value is of a rule's type, and how to describe that type.
std::pair<bool, std::string> MatchValueType(const ValueRule& rule, const ConfigEntry& entry,
                                            ObjectFormat format) {
  const std::string& value = entry.value;
  const auto number = [&value](int64_t min, int64_t max) {
    return std::pair(ConfigNumber(value, min, max).has_value(),
                     absl::StrCat("a number from ", min, " to ", max));
  };
  switch (rule.type) {
    case ValueType::kBool:
      return {ConfigBool(value).has_value(), "a boolean"};
    case ValueType::kNumber:
      return number(rule.min, rule.max);
    case ValueType::kAbbrev:
      return number(4, static_cast<int64_t>(2 * ObjectIdBytes(format)));
    case ValueType::kText:
      return {entry.has_value, "a value"};
    case ValueType::kPath:
      return {entry.has_value && IsConfigPath(value), "a path; ~user must name an existing user"};
    case ValueType::kCharacter:
      return {value.size() == 1, "one character"};
    case ValueType::kColor:
      return {IsConfigColor(value), "a color"};
    case ValueType::kSharing:
      return {IsConfigSharing(value), "a boolean, an octal mode that includes 0600"};
    case ValueType::kPackUri:
      return {IsConfigPackUri(value, format), "<object id> <pack id> <uri>"};
    case ValueType::kWord:
      break;
  }
  return {false, ""};
}

// Git accepts any prefix of a rule's name; "t" means trailing-space.
bool HasWhitespaceRule(absl::string_view rules, absl::string_view name) {
  bool is_on = false;
  for (absl::string_view rule : absl::StrSplit(rules, ',')) {
    rule = absl::StripLeadingAsciiWhitespace(rule);
    const bool is_negated = absl::ConsumePrefix(&rule, "-");
    if (!rule.empty() && rule != "t" && absl::StartsWith(name, rule)) is_on = !is_negated;
  }
  return is_on;
}

// What is wrong with one setting; empty if nothing is.
std::string SettingFault(const ConfigEntry& entry, ObjectFormat format) {
  const std::string name = SettingName(entry);
  if (name == "core.worktree") return "core.worktree is set: expected a bare repository";
  if (name == "core.whitespace" && HasWhitespaceRule(entry.value, "tab-in-indent") &&
      HasWhitespaceRule(entry.value, "indent-with-non-tab")) {
    return "invalid value of core.whitespace: expected tab-in-indent or indent-with-non-tab, not "
           "both";
  }
  const ValueRule* const rule = FindValueRule(entry);
  if (rule == nullptr) {
    const bool is_refused = entry.section == "extensions" && name != "extensions.noop";
    return is_refused ? absl::StrCat(name.substr(0, 100), " is not supported") : "";
  }
  const bool ignores_case = rule->type != ValueType::kWord && rule->type != ValueType::kSharing &&
                            entry.section != "branch";
  if (IsAmongWords(ignores_case ? absl::AsciiStrToLower(entry.value) : entry.value, rule->words))
    return "";
  auto [matches, expected] = MatchValueType(*rule, entry, format);
  if (matches) return "";
  if (*rule->words != '\0') {
    absl::StrAppend(&expected, expected.empty() ? "" : " or ",
                    absl::StrReplaceAll(rule->words, {{" ", "|"}}));
  }
  return absl::StrCat("invalid value of ", name.substr(0, 100), ": expected ", expected);
}

// The same for extensions.refStorage. Git 2.39 refuses even the value "files".
std::string RefFormatFault(absl::string_view value, RefFormat format) {
  if (value == RefFormatName(format)) {
    if (format != RefFormat::kFiles) return "";
    return "extensions.refstorage is not supported for the files format: leave it out";
  }
  return absl::StrCat("extensions.refstorage is not supported with this value: the ref format is ",
                      RefFormatName(format), ", and only `repo migrate` changes it");
}

absl::Status ConfigLineError(const std::string& line, absl::string_view fault) {
  return WithDetail(
      absl::InvalidArgumentError(absl::StrCat("configuration line ", line, ": ", fault)), "line",
      line);
}

absl::Status CheckDeclaredFormat(const std::vector<ConfigEntry>& entries, ObjectFormat format,
                                 RefFormat ref_format) {
  bool is_version_one = false;
  bool has_ref_format = false;
  std::string declared;
  for (const ConfigEntry& entry : entries) {
    const std::string name = SettingName(entry);
    if (name == "core.repositoryformatversion")
      is_version_one = ConfigNumber(entry.value, 0, 1) == 1;
    if (name == "extensions.objectformat") declared = entry.value;
    has_ref_format |= name == "extensions.refstorage";
  }
  if (ref_format != RefFormat::kFiles && !(has_ref_format && is_version_one)) {
    return absl::InvalidArgumentError(absl::StrCat(
        "configuration does not give the ref format: expected extensions.refStorage = ",
        RefFormatName(ref_format), " and core.repositoryformatversion = 1"));
  }
  if (!declared.empty() && !is_version_one) {
    return absl::InvalidArgumentError(
        "extensions.objectformat is set: expected core.repositoryformatversion = 1");
  }
  if (declared.empty()) declared = "sha1";
  if (declared == ObjectFormatName(format)) return absl::OkStatus();
  return absl::InvalidArgumentError(absl::StrCat("configuration gives the object format ", declared,
                                                 ": expected ", ObjectFormatName(format)));
}

// "now", or a relative date such as "2.weeks.ago". Months and years are rounded up.
absl::Duration ParsePruneExpire(const std::string& text) {
  if (IsAmongWords(text, "now all")) return absl::ZeroDuration();
  std::vector<std::string> words =
      absl::StrSplit(absl::AsciiStrToLower(text), absl::ByAnyChar(". "), absl::SkipEmpty());
  if (!words.empty() && words.back() == "ago") words.pop_back();
  uint32_t count = 0;
  if (words.size() != 2 || !absl::SimpleAtoi(words[0], &count)) return absl::InfiniteDuration();
  constexpr std::pair<absl::string_view, absl::Duration> kUnits[] = {
      {"second", absl::Seconds(1)},   {"minute", absl::Minutes(1)},
      {"hour", absl::Hours(1)},       {"day", absl::Hours(24)},
      {"week", absl::Hours(7 * 24)},  {"month", absl::Hours(31 * 24)},
      {"year", absl::Hours(366 * 24)}};
  for (const auto& [unit, length] : kUnits) {
    if (absl::StripSuffix(words[1], "s") == unit) return length * count;
  }
  return absl::InfiniteDuration();
}

}  // namespace

std::optional<int64_t> ConfigNumber(const std::string& text, int64_t min, int64_t max) {
  char* end = nullptr;
  const int64_t number = std::strtoll(text.c_str(), &end, 0);
  if (end == text.c_str() || (min >= 0 && absl::StrContains(text, '-'))) return std::nullopt;
  const std::string unit = absl::AsciiStrToLower(end);
  int64_t factor = 1;
  if (!unit.empty()) {
    if (!IsAmongWords(unit, "k m g")) return std::nullopt;
    factor <<= 10 * (1 + static_cast<int>(absl::string_view("kmg").find(unit)));
  }
  if (number > max / factor || number < min / factor || number * factor < min) return std::nullopt;
  return number * factor;
}

std::optional<bool> ConfigBool(const std::string& text) {
  const std::string word = absl::AsciiStrToLower(text);
  if (IsAmongWords(word, "true yes on")) return true;
  if (word.empty() || IsAmongWords(word, "false no off")) return false;
  const auto number = ConfigNumber(text, -kConfigIntMax, kConfigIntMax);
  return number ? std::optional(*number != 0) : std::nullopt;
}

absl::Status CheckConfigIsUsable(absl::string_view text, ObjectFormat format, ConfigFile file,
                                 RefFormat ref_format) {
  if (text.size() > kConfigTextBytesMax || absl::StrContains(text, '\0')) {
    return absl::InvalidArgumentError(
        "invalid configuration: expected at most 4 MiB of text without NUL bytes");
  }
  const auto entries = ParseConfigEntries(text);
  if (!entries.ok())
    return ConfigLineError(ErrorDetail(entries.status(), "line"), entries.status().message());
  for (const ConfigEntry& entry : *entries) {
    const bool is_ref_format =
        file == ConfigFile::kMain && SettingName(entry) == "extensions.refstorage";
    const std::string fault =
        is_ref_format ? RefFormatFault(entry.value, ref_format) : SettingFault(entry, format);
    if (!fault.empty()) return ConfigLineError(absl::StrCat(entry.line), fault);
  }
  return file == ConfigFile::kMain ? CheckDeclaredFormat(*entries, format, ref_format)
                                   : absl::OkStatus();
}

absl::Duration ConfiguredGrace(absl::string_view text) {
  const auto entries = ParseConfigEntries(text);
  if (!entries.ok()) return absl::InfiniteDuration();
  absl::Duration grace = absl::ZeroDuration();
  bool is_precious = false;
  for (const ConfigEntry& entry : *entries) {
    const std::string name = SettingName(entry);
    if (name == "gc.pruneexpire") grace = ParsePruneExpire(entry.value);
    if (name == "extensions.preciousobjects") is_precious = ConfigBool(entry.value).value_or(true);
  }
  return is_precious ? absl::InfiniteDuration() : grace;
}

}  // namespace repotxn::objects
