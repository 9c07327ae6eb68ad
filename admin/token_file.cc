#include "admin/token_file.h"

#include <algorithm>
#include <initializer_list>
#include <map>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/escaping.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "absl/strings/strip.h"
#include "storage/status_macros.h"

namespace repotxn::admin {
namespace {

constexpr size_t kTokenBytesMin = 16;
constexpr absl::string_view kByteOrderMark = "\xef\xbb\xbf";
constexpr absl::string_view kNoBreakSpace = "\xc2\xa0";
// Punctuation that is common within a single name or token.
constexpr absl::string_view kJoiners = "-_./+@";

struct TokenLine {
  int number = 0;
  std::vector<absl::string_view> words;

  absl::Status Error(absl::string_view message) const {
    return absl::InvalidArgumentError(absl::StrCat("token file, line ", number, ": ", message));
  }
};

// Returns the lines that are neither blank nor comments. There is at least one.
absl::StatusOr<std::vector<TokenLine>> SplitTokenLines(absl::string_view file) {
  std::vector<TokenLine> lines;
  TokenLine line;
  for (absl::string_view text : absl::StrSplit(file, '\n')) {
    ++line.number;
    // Concatenated files can have a byte order mark on any line.
    text = absl::StripAsciiWhitespace(absl::StripPrefix(text, kByteOrderMark));
    if (absl::StrContains(text, '\0'))
      return line.Error("found a NUL byte; expected UTF-8 text, not UTF-16");
    if (absl::StrContains(text, '\r'))
      return line.Error("found a lone carriage return; expected LF or CRLF line endings");
    if (text.empty() || text.front() == '#') continue;
    line.words = absl::StrSplit(text, absl::ByAnyChar(" \t"), absl::SkipEmpty());
    lines.push_back(line);
  }
  if (lines.empty()) return absl::InvalidArgumentError("the token file contains no token");
  return lines;
}

// Returns the length of the non-ASCII space or punctuation mark that starts `text`, or 0.
size_t UnicodeSeparatorBytes(absl::string_view text) {
  if (text.size() >= 2 && text.front() == '\xc2') return 2;  // U+0080 to U+00BF
  // U+2000 to U+303F, and U+FEC0 to U+FF3F (byte order mark, full-width punctuation).
  for (const absl::string_view prefix : {"\xe2", "\xe3\x80", "\xef\xbb", "\xef\xbc"}) {
    if (text.size() >= 3 && absl::StartsWith(text, prefix)) return 3;
  }
  return 0;
}

// Splits `word` at punctuation and lowercases the parts. Characters in `ignored` are dropped
// without splitting.
std::vector<std::string> SplitAtPunctuation(absl::string_view word, absl::string_view ignored) {
  std::string spaced;
  bool follows_ascii = true;
  while (!word.empty()) {
    const auto byte = static_cast<unsigned char>(word.front());
    const size_t separator_bytes = UnicodeSeparatorBytes(word);
    // After ASCII these bytes cannot be UTF-8. They are punctuation in Windows-1252.
    const bool is_separator = separator_bytes > 0 || (follows_ascii && byte >= 0x80 && byte < 0xc0);
    follows_ascii = absl::ascii_isascii(byte);
    if (!is_separator && (absl::ascii_isalnum(byte) || !absl::ascii_isascii(byte))) {
      spaced.push_back(absl::ascii_tolower(byte));
    } else if (!absl::StrContains(ignored, word.front())) {
      spaced.push_back(' ');
    }
    word.remove_prefix(std::max<size_t>(separator_bytes, 1));
  }
  return absl::StrSplit(spaced, ' ', absl::SkipEmpty());
}

bool HasAnyWord(const std::vector<std::string>& words,
                std::initializer_list<absl::string_view> wanted) {
  return std::find_first_of(words.begin(), words.end(), wanted.begin(), wanted.end()) !=
         words.end();
}

// True for names such as "read-only", "r/o", "alice,ro" and "ci-ro".
bool NameSuggestsReadOnly(absl::string_view name) {
  if (absl::StrContains(name, '@')) absl::ConsumeSuffix(&name, ".ro");  // A mail domain.
  return HasAnyWord(SplitAtPunctuation(name, ""), {"ro", "read", "readonly"}) ||
         HasAnyWord(SplitAtPunctuation(name, kJoiners),
                    {"r", "ro", "r0", "rd", "rx", "ronly", "rdonly", "reader", "readable", "view",
                     "viewer", "viewonly", "pull", "pullonly", "fetch", "fetchonly", "cloneonly",
                     "nowrite", "nopush"});
}

// True if a right is attached to the token with the wrong separator, as in "TOKEN:alice:ro".
bool TokenSuggestsReadOnly(absl::string_view token) {
  std::vector<std::string> parts = SplitAtPunctuation(token, kJoiners);
  if (!parts.empty()) parts.erase(parts.begin());
  return HasAnyWord(parts, {"ro", "read", "readonly"});
}

// True for a comment, section heading or ruler in the syntax of some other file format.
bool LooksLikeComment(absl::string_view word) {
  if (absl::StartsWith(word, "//")) {
    // One in 4,096 random Base64 tokens starts with two slashes.
    std::string decoded;
    if (word.size() % 4 != 0 || !absl::Base64Unescape(word, &decoded)) return true;
  }
  return word.front() == ';' || absl::StartsWith(word, "/*") || absl::StartsWith(word, "<!--") ||
         (word.front() == '[' && word.back() == ']') || SplitAtPunctuation(word, "").empty();
}

absl::Status CheckTokenWord(const TokenLine& line) {
  const absl::string_view token = line.words.front();
  if (LooksLikeComment(token))
    return line.Error("expected a token, or a comment that starts with '#'");
  if (UnicodeSeparatorBytes(token) > 0 || absl::StrContains(token, kNoBreakSpace)) {
    return line.Error(
        "found a non-ASCII space or punctuation mark; expected plain spaces or tabs around the "
        "token");
  }
  if (token.size() < kTokenBytesMin)
    return line.Error(
        absl::StrCat("token is too short: expected at least ", kTokenBytesMin, " bytes"));
  if ((token.front() == '"' || token.front() == '\'') && token.back() == token.front()) {
    return line.Error("expected a token without quotes");
  }
  return absl::OkStatus();
}

bool IsRightWord(absl::string_view word) {
  return absl::EqualsIgnoreCase(word, "ro") || absl::EqualsIgnoreCase(word, "rw");
}

absl::StatusOr<TokenEntry> ParseTokenLine(const TokenLine& line) {
  REPOTXN_RETURN_IF_ERROR(CheckTokenWord(line));
  std::vector<absl::string_view> rest(line.words.begin() + 1, line.words.end());
  // A comment can only follow a right. Otherwise "TOKEN #7 ro" would be allowed to write.
  const auto right = std::adjacent_find(rest.begin(), rest.end(), [](auto word, auto next) {
    return IsRightWord(word) && next.front() == '#';
  });
  if (right != rest.end()) rest.erase(right + 1, rest.end());

  const bool has_right = !rest.empty() && IsRightWord(rest.back());
  TokenEntry entry;
  entry.token = std::string(line.words.front());
  entry.may_write = !has_right || absl::EqualsIgnoreCase(rest.back(), "rw");
  if (has_right) rest.pop_back();
  if (rest.size() > 1)
    return line.Error(
        "expected `token [name] [ro|rw]`; a name is one word, and a comment must follow ro or rw");
  if (!rest.empty()) entry.name = std::string(rest.front());
  if (!has_right && (NameSuggestsReadOnly(entry.name) || TokenSuggestsReadOnly(entry.token))) {
    return line.Error(
        "the line looks read-only but would allow writes; expected `token [name] ro` or `token "
        "[name] rw`, separated by spaces");
  }
  return entry;
}

}  // namespace

absl::StatusOr<std::vector<TokenEntry>> ParseTokenFile(absl::string_view text) {
  REPOTXN_ASSIGN_OR_RETURN(const std::vector<TokenLine> lines, SplitTokenLines(text));
  std::vector<TokenEntry> entries;
  std::map<std::string, int> first_lines;
  for (const TokenLine& line : lines) {
    REPOTXN_ASSIGN_OR_RETURN(TokenEntry entry, ParseTokenLine(line));
    const auto [first, is_new] = first_lines.emplace(entry.token, line.number);
    if (!is_new) return line.Error(absl::StrCat("the token is already on line ", first->second));
    entries.push_back(std::move(entry));
  }
  return entries;
}

absl::StatusOr<std::string> FirstToken(absl::string_view text) {
  REPOTXN_ASSIGN_OR_RETURN(const std::vector<TokenLine> lines, SplitTokenLines(text));
  return std::string(lines.front().words.front());
}

}  // namespace repotxn::admin
