#include "objects/write/object_rules.h"

#include <git2.h>

#include <cstring>
#include <optional>
#include <string>

#include "absl/algorithm/container.h"
#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/numbers.h"
#include "absl/strings/strip.h"
#include "objects/format/input_errors.h"
#include "objects/format/raw_commit.h"
#include "objects/git_objects.h"
#include "objects/read/object_reader.h"
#include "objects/write/special_files.h"
#include "storage/os/c_locale.h"
#include "storage/status_macros.h"

namespace repotxn::objects {
namespace {

// Removes the line "<name> <value>\n" from the front of `text` and returns the value.
absl::StatusOr<absl::string_view> RequireHeader(absl::string_view name, absl::string_view* text) {
  const size_t end = text->find('\n');
  const absl::string_view line = text->substr(0, end);
  if (end == absl::string_view::npos || !absl::StartsWith(line, absl::StrCat(name, " ")))
    return InvalidInput("header", line, absl::StrCat("the ", name, " line"));
  text->remove_prefix(end + 1);
  return line.substr(name.size() + 1);
}

absl::Status RequireIdHeader(absl::string_view name, ObjectFormat format, absl::string_view* text) {
  REPOTXN_ASSIGN_OR_RETURN(const absl::string_view hex, RequireHeader(name, text));
  if (ObjectId::FromHex(hex, format).ok()) return absl::OkStatus();
  return InvalidInput(name, hex, absl::StrCat("a ", ObjectFormatName(format), " object id"));
}

// A commit-graph has 34 bits for a time. With a later one, `git fsck` fails after `git gc`.
constexpr int64_t kIdentityTimeMax = (int64_t{1} << 34) - 1;

struct StrictIdentity {
  absl::string_view name;
  int64_t time = 0;
  int zone_seconds = 0;  // East of UTC.
};

std::optional<StrictIdentity> ParseStrictIdentity(absl::string_view line) {
  const size_t open = line.find(" <");
  const size_t close = line.find("> ");
  if (close == absl::string_view::npos || open > close || absl::c_count(line, '<') != 1 ||
      absl::c_count(line, '>') != 1)
    return std::nullopt;
  StrictIdentity who{line.substr(0, open)};
  line.remove_prefix(close + 2);
  int zone = 0;
  if (!absl::SimpleAtoi(line.substr(0, line.find(' ')), &who.time) ||
      !absl::ConsumePrefix(&line, absl::StrCat(who.time, " ")) || line.size() != 5 ||
      (line[0] != '+' && line[0] != '-') || !absl::c_all_of(line.substr(1), absl::ascii_isdigit) ||
      !absl::SimpleAtoi(line, &zone))
    return std::nullopt;
  who.zone_seconds = (zone / 100 * 60 + zone % 100) * 60;
  return who;
}

// Git strips these from both ends of a name, and cannot rebase or amend a commit if none is left.
bool IsStrippedFromName(unsigned char c) {
  return c <= ' ' || absl::StrContains(".,:;\"\\'", static_cast<char>(c));
}

absl::Status RequireIdentityHeader(absl::string_view role, absl::string_view* text) {
  REPOTXN_ASSIGN_OR_RETURN(const absl::string_view line, RequireHeader(role, text));
  const std::optional<StrictIdentity> who = ParseStrictIdentity(line);
  if (!who)
    return InvalidInput(role, line, "a name, <email>, seconds since 1970, and +hhmm or -hhmm");
  if (absl::c_all_of(who->name, IsStrippedFromName))
    return InvalidInput(role, line, "a name that has more than blanks and punctuation");
  if (who->time > kIdentityTimeMax)
    return InvalidInput(role, line, "a time before 2514-05-30, in seconds and not in milliseconds");
  // `git log` dies at a date that it would have to show as one before 1970.
  if (who->time < 0 || who->time + who->zone_seconds < 0)
    return InvalidInput(role, line, "a time in 1970 or later, both in UTC and in its own zone");
  return absl::OkStatus();
}

absl::Status CheckHeaderBlock(absl::string_view content) {
  const size_t end = content.find("\n\n");
  if ((end != absl::string_view::npos || absl::EndsWith(content, "\n")) &&
      !absl::StrContains(content.substr(0, end), '\0'))
    return absl::OkStatus();
  return absl::InvalidArgumentError("invalid headers: expected complete lines without NUL");
}

absl::Status CheckNewCommit(absl::string_view content, ObjectFormat format) {
  if (absl::StrContains(content, '\0'))
    return absl::InvalidArgumentError("invalid commit: expected text without NUL");
  REPOTXN_RETURN_IF_ERROR(CheckHeaderBlock(content));
  RawCommit commit;
  if (!ParseRawCommit(content, format, &commit, [](const ObjectId&) {}).ok()) {
    // This only says what is wrong with the line at which the parser stopped.
    REPOTXN_RETURN_IF_ERROR(
        RequireIdHeader(commit.tree.empty() ? "tree" : "parent", format, &commit.rest));
  }
  REPOTXN_RETURN_IF_ERROR(RequireIdentityHeader("author", &commit.rest));
  return RequireIdentityHeader("committer", &commit.rest);
}

absl::Status CheckTagName(absl::string_view name) {
  static const bool is_ready = git_libgit2_init() > 0;
  const storage::ScopedCLocale locale;
  int is_valid = 0;
  if (!is_ready ||
      git_reference_name_is_valid(&is_valid, absl::StrCat("refs/tags/", name).c_str()) != 0)
    return absl::ResourceExhaustedError("no memory to check a tag name");
  // libgit2 allows DEL; Git does not.
  if (is_valid != 0 && !absl::StrContains(name, '\x7f')) return absl::OkStatus();
  return InvalidInput("tag name", name, "a name that is valid below refs/tags/");
}

absl::Status CheckNewTag(absl::string_view content, ObjectFormat format) {
  REPOTXN_RETURN_IF_ERROR(CheckHeaderBlock(content));
  REPOTXN_RETURN_IF_ERROR(RequireIdHeader("object", format, &content));
  REPOTXN_ASSIGN_OR_RETURN(const absl::string_view type, RequireHeader("type", &content));
  if (!ParseObjectType(type).ok())
    return InvalidInput("target type", type, "commit, tree, blob or tag");
  REPOTXN_ASSIGN_OR_RETURN(const absl::string_view name, RequireHeader("tag", &content));
  REPOTXN_RETURN_IF_ERROR(CheckTagName(name));
  return RequireIdentityHeader("tagger", &content);
}

// Whether CheckUnusualEntry() can be skipped, as it can for nearly all names. Each spelling of a
// special file starts with a dot or an invisible character, or has a tilde or a backslash.
bool IsUsualEntryName(absl::string_view name) {
  return name.size() <= kEntryNameBytesMax && name[0] != '.' && (name[0] & 0x80) == 0 &&
         // In a tree, a NUL follows the name.
         std::strcspn(name.data(), "/\\~") == name.size();
}

bool HasStandardMode(const RawTreeEntry& entry) {
  const absl::string_view text = entry.bytes;
  return absl::StartsWith(text, "100644 ") || absl::StartsWith(text, "100755 ") ||
         absl::StartsWith(text, "40000 ") || absl::StartsWith(text, "120000 ") ||
         absl::StartsWith(text, "160000 ");
}

absl::Status CheckUnusualEntry(const std::string& name, EntryMode mode) {
  if (absl::StrContains(name, '/'))
    return InvalidInput("tree entry name", name, "a nonempty name without / or NUL");
  if (name.size() > kEntryNameBytesMax)
    return InvalidInput("tree entry name", name, "at most 4096 bytes");
  if (name == "." || name == ".." || IsDotGit(name))
    return InvalidInput("tree entry name", name, "a name other than ., .. or a spelling of .git");
  if (mode == EntryMode::kFile || mode == EntryMode::kExecutable) return absl::OkStatus();
  if (IsDotGitmodules(name) || (mode != EntryMode::kSymlink && IsDotGitattributes(name)))
    return InvalidInput("tree entry", name, "a regular file");
  return absl::OkStatus();
}

}  // namespace

absl::Status CheckNewTree(absl::string_view content, ObjectFormat format,
                          std::vector<RawTreeEntry>* unusual) {
  // A file and a directory of one name need not be neighbors, but all names between them start
  // with theirs. So it is enough to remember the earlier names that the last one starts with.
  std::vector<absl::string_view> prefixes;
  for (RawTreeEntry entry, last; !content.empty(); content.remove_prefix(entry.bytes.size())) {
    if (!ParseRawTreeEntry(content, format, &entry) || entry.name.empty())
      return absl::InvalidArgumentError(
          "invalid tree: expected entries of mode, name and object id");
    while (!prefixes.empty() && !absl::StartsWith(entry.name, prefixes.back())) prefixes.pop_back();
    if (!prefixes.empty() && prefixes.back() == entry.name)
      return InvalidInput("tree entry", entry.name, "each name only once");
    prefixes.push_back(entry.name);
    if (!HasStandardMode(entry) || !SortsBefore(last, entry))
      return absl::InvalidArgumentError(
          "invalid tree: expected sorted entries with standard modes");
    last = entry;
    // Only the zero id can be wrong here.
    if (entry.id[0] == '\0')
      REPOTXN_RETURN_IF_ERROR(
          CheckInputId("tree entry id", *ObjectId::FromBytes(entry.id), format));
    if (IsUsualEntryName(entry.name)) continue;
    REPOTXN_RETURN_IF_ERROR(
        CheckUnusualEntry(std::string(entry.name), static_cast<EntryMode>(entry.mode)));
    if (unusual != nullptr) unusual->push_back(entry);
  }
  return absl::OkStatus();
}

absl::Status CheckNewObject(ObjectType type, absl::string_view content, ObjectFormat format) {
  const int64_t bytes_max =
      type == ObjectType::kCommit || type == ObjectType::kTag ? kContentBytesMax : kObjectBytesMax;
  if (std::ssize(content) > bytes_max) {
    return absl::OutOfRangeError(absl::StrCat("cannot write a ", ObjectTypeName(type), " of ",
                                              content.size(), " bytes: expected at most ",
                                              bytes_max));
  }
  switch (type) {
    case ObjectType::kBlob:
      return absl::OkStatus();
    case ObjectType::kTree:
      return CheckNewTree(content, format, nullptr);
    case ObjectType::kCommit:
      return CheckNewCommit(content, format);
    case ObjectType::kTag:
      return CheckNewTag(content, format);
  }
  return absl::InvalidArgumentError("invalid object type: expected commit, tree, blob or tag");
}

}  // namespace repotxn::objects
