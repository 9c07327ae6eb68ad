#include "objects/git_objects.h"

#include <utility>

#include "absl/algorithm/container.h"
#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_replace.h"
#include "absl/strings/strip.h"
#include "objects/format/input_errors.h"
#include "objects/format/raw_commit.h"
#include "objects/format/raw_tree_entry.h"
#include "objects/read/object_reader.h"
#include "objects/read/tree_listing.h"
#include "storage/status_macros.h"

namespace repotxn::objects {
namespace {

// A header of two bytes takes 64 in memory. An object of 1 MiB, the write limit, has fewer.
constexpr size_t kObjectHeadersMax = 1 << 19;

using TextPair = std::pair<absl::string_view, absl::string_view>;

// Abseil's own string_view searches out of line, which shows in walks of history.
inline TextPair SplitOnce(absl::string_view text, char separator) {
  const size_t at = std::string_view(text.data(), text.size()).find(separator);
  if (at == std::string_view::npos) return {text, ""};
  return {{text.data(), at}, {text.data() + at + 1, text.size() - at - 1}};
}

bool HasNulOrAnyOf(absl::string_view text, absl::string_view bytes) {
  return absl::StrContains(text, '\0') || text.find_first_of(bytes) != absl::string_view::npos;
}

// Returns the message. `content` starts after the links.
absl::StatusOr<std::string> SplitHeaders(absl::string_view content,
                                         std::vector<ExtraHeader>* headers) {
  while (!content.empty()) {
    const auto [line, rest] = SplitOnce(content, '\n');
    content = rest;
    if (line.empty()) break;
    if (line.front() == ' ' && !headers->empty()) {
      std::string& value = headers->back().value;
      // The first such header is usually a signature, and most of what is left.
      if (headers->size() == 1) value.reserve(std::min<size_t>(content.size(), 1000));
      value.push_back('\n');
      value.append(line.data() + 1, line.size() - 1);
    } else if (headers->size() == kObjectHeadersMax) {
      return absl::OutOfRangeError(
          absl::StrCat("object has too many headers: expected at most ", kObjectHeadersMax));
    } else {
      const auto [name, value] = SplitOnce(line, ' ');
      headers->push_back({std::string(name), std::string(value)});
    }
  }
  return std::string(content);
}

std::optional<std::string> TakeHeader(absl::string_view name, std::vector<ExtraHeader>* headers) {
  const auto found =
      absl::c_find_if(*headers, [name](const ExtraHeader& each) { return each.name == name; });
  if (found == headers->end()) return std::nullopt;
  std::string first_line(SplitOnce(found->value, '\n').first);
  headers->erase(found);
  return first_line;
}

Identity ParseIdentity(absl::string_view line) {
  const auto [name, rest] = SplitOnce(line, '<');
  // Some tools wrote two addresses. The date follows the last one.
  const size_t close = FindLast(rest, '>');
  const bool has_date = close != std::string_view::npos;
  const auto zone =
      has_date ? SplitOnce(absl::StripAsciiWhitespace(rest.substr(close + 1)), ' ').second : "";
  return {std::string(absl::StripTrailingAsciiWhitespace(name)),
          std::string(SplitOnce(rest, '>').first), IdentityTime(line),
          zone.empty() ? Identity().timezone : std::string(absl::StripAsciiWhitespace(zone))};
}

absl::Status AppendIdentity(const std::string& role, const Identity& who, std::string* out) {
  if (who.name.empty() || HasNulOrAnyOf(who.name, "<>\n"))
    return InvalidInput(role + " name", who.name, "nonempty text without <, >, newline or NUL");
  if (HasNulOrAnyOf(who.email, "<>\n"))
    return InvalidInput(role + " email", who.email, "text without <, >, newline or NUL");
  if (HasNulOrAnyOf(who.timezone, "<> \n"))
    return InvalidInput(role + " timezone", who.timezone, "+hhmm or -hhmm");
  absl::StrAppend(out, role, " ", who.name, " <", who.email, "> ", who.time, " ", who.timezone,
                  "\n");
  return absl::OkStatus();
}

absl::Status AppendExtraHeaders(const std::vector<ExtraHeader>& headers, std::string* out) {
  static constexpr absl::string_view kStandard[] = {"tree",   "parent", "author", "committer",
                                                    "object", "type",   "tag",    "tagger"};
  for (const auto& [name, value] : headers) {
    if (name.empty() || HasNulOrAnyOf(name, " \n") || absl::c_linear_search(kStandard, name))
      return InvalidInput("extra header name", name, "one word that is not a standard header");
    absl::StrAppend(out, name, value.empty() ? "" : " ",
                    absl::StrReplaceAll(value, {{"\n", "\n "}}), "\n");
  }
  return absl::OkStatus();
}

EntryMode NormalizeMode(uint32_t mode) {
  return static_cast<EntryMode>(RawTreeEntry{.mode = mode}.standard_mode());
}

bool PrecedesInTree(const TreeEntry& a, const TreeEntry& b) {
  return SortsBefore({.name = a.name, .mode = static_cast<uint32_t>(a.mode)},
                     {.name = b.name, .mode = static_cast<uint32_t>(b.mode)});
}

}  // namespace

TreeEdit TreeEdit::Put(std::string path, std::string content, std::optional<EntryMode> mode) {
  return {.kind = Kind::kPut, .path = std::move(path), .content = std::move(content), .mode = mode};
}

TreeEdit TreeEdit::Set(std::string path, const ObjectId& oid, EntryMode mode) {
  return {.kind = Kind::kSet, .path = std::move(path), .oid = oid, .mode = mode};
}

TreeEdit TreeEdit::Remove(std::string path) {
  return {.kind = Kind::kRemove, .path = std::move(path)};
}

TreeEdit TreeEdit::Move(std::string from, std::string path) {
  return {.kind = Kind::kMove, .path = std::move(path), .from = std::move(from)};
}

TreeEdit TreeEdit::SetMode(std::string path, EntryMode mode) {
  return {.kind = Kind::kSetMode, .path = std::move(path), .mode = mode};
}

absl::StatusOr<Commit> ParseCommit(absl::string_view content, ObjectFormat format) {
  std::vector<ObjectId> parents;
  std::vector<ExtraHeader> headers;
  RawCommit raw;
  REPOTXN_RETURN_IF_ERROR(ParseRawCommit(
      content, format, &raw, [&](const ObjectId& parent) { parents.push_back(parent); }));
  // Nearly every commit begins with these two, which then need not pass through the list of
  // headers.
  auto [author, after_author] = SplitOnce(raw.rest, '\n');
  auto [committer, rest] = SplitOnce(after_author, '\n');
  const bool is_usual = absl::ConsumePrefix(&author, "author ") &&
                        absl::ConsumePrefix(&committer, "committer ") &&
                        !absl::StartsWith(rest, " ");
  absl::StatusOr<std::string> message = SplitHeaders(is_usual ? rest : raw.rest, &headers);
  if (!message.ok()) return message.status();
  const auto identity = [&](absl::string_view role, absl::string_view line) {
    return is_usual ? ParseIdentity(line) : ParseIdentity(TakeHeader(role, &headers).value_or(""));
  };
  // The fields are evaluated in order, so the two headers are taken before the rest is moved.
  return Commit{.tree = raw.tree,
                .parents = std::move(parents),
                .author = identity("author", author),
                .committer = identity("committer", committer),
                .message = *std::move(message),
                .extra_headers = std::move(headers)};
}

absl::StatusOr<Tag> ParseTag(absl::string_view content, ObjectFormat format) {
  REPOTXN_ASSIGN_OR_RETURN(const TagTarget target, ParseTagTarget(content, format));
  Tag tag{target.oid, target.type};
  const absl::string_view rest = SplitOnce(SplitOnce(content, '\n').second, '\n').second;
  REPOTXN_ASSIGN_OR_RETURN(tag.message, SplitHeaders(rest, &tag.extra_headers));
  tag.name = TakeHeader("tag", &tag.extra_headers).value_or("");
  if (const auto line = TakeHeader("tagger", &tag.extra_headers)) tag.tagger = ParseIdentity(*line);
  return tag;
}

absl::StatusOr<std::vector<TreeEntry>> ParseTree(absl::string_view content, ObjectFormat format) {
  REPOTXN_ASSIGN_OR_RETURN(const TreeListing listing, TreeListing::Of(content, format));
  return listing.Copy();
}

absl::StatusOr<std::string> FormatCommit(const Commit& commit, ObjectFormat format) {
  REPOTXN_RETURN_IF_ERROR(CheckInputId("tree", commit.tree, format));
  std::string out = absl::StrCat("tree ", commit.tree.ToHex(), "\n");
  for (const ObjectId& parent : commit.parents) {
    REPOTXN_RETURN_IF_ERROR(CheckInputId("parent", parent, format));
    absl::StrAppend(&out, "parent ", parent.ToHex(), "\n");
  }
  REPOTXN_RETURN_IF_ERROR(AppendIdentity("author", commit.author, &out));
  REPOTXN_RETURN_IF_ERROR(AppendIdentity("committer", commit.committer, &out));
  REPOTXN_RETURN_IF_ERROR(AppendExtraHeaders(commit.extra_headers, &out));
  return absl::StrCat(out, "\n", commit.message);
}

absl::StatusOr<std::string> FormatTag(const Tag& tag, ObjectFormat format) {
  REPOTXN_RETURN_IF_ERROR(CheckInputId("tag target", tag.target, format));
  if (HasNulOrAnyOf(tag.name, "\n")) return InvalidInput("tag name", tag.name, "one line");
  std::string out = absl::StrCat("object ", tag.target.ToHex(), "\ntype ",
                                 ObjectTypeName(tag.target_type), "\ntag ", tag.name, "\n");
  if (tag.tagger) REPOTXN_RETURN_IF_ERROR(AppendIdentity("tagger", *tag.tagger, &out));
  REPOTXN_RETURN_IF_ERROR(AppendExtraHeaders(tag.extra_headers, &out));
  return absl::StrCat(out, "\n", tag.message);
}

absl::StatusOr<std::string> FormatTree(std::vector<TreeEntry> entries, ObjectFormat format) {
  for (const TreeEntry& entry : entries) {
    if (entry.name.empty() || HasNulOrAnyOf(entry.name, "/"))
      return InvalidInput("tree entry name", entry.name, "a nonempty name without / or NUL");
    REPOTXN_RETURN_IF_ERROR(CheckEntryId(entry.name, entry.oid, format));
    if (const auto mode = static_cast<uint32_t>(entry.mode); NormalizeMode(mode) != entry.mode) {
      return InvalidInput("tree entry mode", absl::StrFormat("%o", mode),
                          "100644, 100755, 120000, 160000 or 40000");
    }
  }
  absl::c_sort(entries, PrecedesInTree);
  std::string out;
  for (const TreeEntry& entry : entries) {
    absl::StrAppendFormat(&out, "%o %s%c%s", static_cast<uint32_t>(entry.mode), entry.name, '\0',
                          entry.oid.bytes());
  }
  return out;
}

}  // namespace repotxn::objects
