#include "server/admin/base/token_file.h"

#include <algorithm>
#include <map>
#include <optional>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/escaping.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "absl/strings/strip.h"
#include "absl/types/span.h"
#include "storage/base/utf8.h"
#include "storage/status_macros.h"
#include "storage/text/text_file.h"

namespace repotxn::admin {
namespace {

constexpr size_t kTokenBytesMin = 16;
// Punctuation that is common within a single name or token.
constexpr absl::string_view kJoiners = "-_./+@";
constexpr absl::string_view kTokenBlanks = " \t";

struct TokenWord {
  std::string text;
  // A quoted word is never a comment, and is exempt from guesses about what was meant.
  bool is_quoted = false;

  bool has_stray_quote() const { return !is_quoted && (text[0] == '"' || text[0] == '\''); }
  bool starts_comment() const {
    return !is_quoted && (text[0] == '#' || text == ";" || text == "//");
  }
};

using TokenWords = absl::Span<const TokenWord>;

struct TokenLine {
  int number = 0;
  std::vector<TokenWord> words;
};

// The words of a line by their role. The name and the prefix are null if absent.
struct TokenFields {
  const TokenWord* name = nullptr;
  const TokenWord* right = nullptr;
  const TokenWord* prefix = nullptr;
};

absl::Status MalformedTokenLine(absl::string_view cause) {
  return absl::InvalidArgumentError(absl::StrCat(
      cause, "; expected `token [name] ro|push|admin [prefix/]`, separated by spaces"));
}

absl::Status InTokenFile(absl::string_view file_name, absl::string_view message) {
  return absl::InvalidArgumentError(
      absl::StrCat("token file", file_name.empty() ? "" : " ", file_name, ", ", message));
}

absl::Status InTokenLine(absl::string_view file_name, int number, absl::string_view cause) {
  return InTokenFile(file_name, absl::StrCat("line ", number, ": ", cause));
}

std::optional<Right> RightNamed(absl::string_view word) {
  if (absl::EqualsIgnoreCase(word, "ro")) return Right::kRead;
  if (absl::EqualsIgnoreCase(word, "push")) return Right::kPush;
  if (absl::EqualsIgnoreCase(word, "admin")) return Right::kAdmin;
  return std::nullopt;
}

// Removes the first word from `text`, which starts with one.
TokenWord TakeTokenWord(absl::string_view& text) {
  const bool opens = text[0] == '"' || text[0] == '\'';
  const size_t close = opens ? text.find(text[0], 1) : absl::string_view::npos;
  if (close != absl::string_view::npos &&
      (close + 1 == text.size() || absl::StrContains(" \t#", text[close + 1]))) {
    TokenWord word = {std::string(text.substr(1, close - 1)), true};
    text.remove_prefix(close + 1);
    return word;
  }
  absl::string_view word = text.substr(0, text.find_first_of(kTokenBlanks));
  // Tokens and names may contain '#', but a right ends there.
  if (const absl::string_view head = word.substr(0, word.find('#')); RightNamed(head)) word = head;
  text.remove_prefix(word.size());
  return {std::string(word), false};
}

// Returns the lines that are neither blank nor comments. There is at least one.
absl::StatusOr<std::vector<TokenLine>> SplitTokenLines(absl::string_view file,
                                                       absl::string_view file_name) {
  const absl::StatusOr<std::string> decoded = storage::DecodeText(file);
  if (!decoded.ok()) return InTokenFile(file_name, decoded.status().message());
  std::vector<TokenLine> lines;
  int number = 0;
  for (const absl::string_view source : absl::StrSplit(storage::NormalizeSpaces(*decoded), '\n')) {
    TokenLine line;
    line.number = ++number;
    for (absl::string_view text = storage::StripSpaces(source); !text.empty();) {
      line.words.push_back(TakeTokenWord(text));
      text.remove_prefix(std::min(text.find_first_not_of(kTokenBlanks), text.size()));
    }
    if (!line.words.empty() && !line.words.front().starts_comment())
      lines.push_back(std::move(line));
  }
  if (!lines.empty()) return lines;
  return absl::InvalidArgumentError(absl::StrCat(
      "the token file ", file_name, file_name.empty() ? "" : " ", "contains no token"));
}

bool StartsWithUnicodePunctuation(absl::string_view text) {
  const char32_t c = storage::FirstCharacter(text).code;
  // These blocks hold the marks of Latin-1, general punctuation, symbols and full-width marks.
  return (c >= 0x80 && c <= 0xbf) || (c >= 0x2000 && c <= 0x303f) || (c >= 0xfec0 && c <= 0xff3f);
}

bool SuggestsPrefix(absl::string_view word) {
  return absl::EndsWith(word, "/") || absl::EndsWith(word, "/*") ||
         absl::StartsWithIgnoreCase(word, "prefix=");
}

// True for the first word of "TOKEN, alice, ro", but not for a password full of punctuation.
bool TokenEndsWithSeparator(absl::string_view token) {
  const auto is_plain = [](char c) {
    return absl::ascii_isalnum(static_cast<unsigned char>(c)) || c == '=' ||
           absl::StrContains(kJoiners, c);
  };
  return absl::StrContains(",;:", token.back()) &&
         std::all_of(token.begin(), token.end() - 1, is_plain);
}

// True if `word` has a long run of letters and digits that is unlikely to be part of a name.
bool LooksGenerated(absl::string_view word) {
  const auto class_of = [](char c) { return c <= '9' ? 0 : c <= 'Z' ? 1 : 2; };
  int length = 0;
  int digits = 0;
  int class_changes = 0;
  for (size_t i = 0; i < word.size(); ++i) {
    if (!absl::ascii_isalnum(static_cast<unsigned char>(word[i]))) {
      length = digits = class_changes = 0;
      continue;
    }
    if (length++ > 0 && class_of(word[i]) != class_of(word[i - 1])) ++class_changes;
    if (class_of(word[i]) == 0) ++digits;
    if (length >= 12 && (digits >= 9 || (digits > 0 && class_changes >= 7))) {
      return word.size() >= kTokenBytesMin;
    }
  }
  return false;
}

bool LooksLikeWords(absl::string_view word) {
  const auto is_digit = [](char c) { return c >= '0' && c <= '9'; };
  return std::count_if(word.begin(), word.end(), is_digit) <= 4 && !LooksGenerated(word);
}

// True for a comment, section heading or ruler in the syntax of some other file format.
bool LooksLikeComment(absl::string_view word) {
  if (absl::StartsWith(word, "//")) {
    // One in 4,096 random Base64 tokens starts with two slashes.
    std::string decoded;
    if (word.size() % 4 != 0 || !absl::Base64Unescape(word, &decoded)) return true;
  }
  return word.front() == ';' || absl::StartsWith(word, "/*") || absl::StartsWith(word, "<!--") ||
         (word.front() == '[' && word.back() == ']') ||
         std::ranges::all_of(word, absl::ascii_ispunct);
}

absl::Status CheckTokenWord(const TokenLine& line) {
  const TokenWord& word = line.words.front();
  const absl::string_view token = word.text;
  if (!word.is_quoted && LooksLikeComment(token)) {
    return absl::InvalidArgumentError("expected a token, or a comment that starts with '#'");
  }
  if (StartsWithUnicodePunctuation(token)) {
    return absl::InvalidArgumentError(
        "the token starts with a non-ASCII punctuation mark; expected plain quotes or none");
  }
  if (token.find_first_of(kTokenBlanks) != absl::string_view::npos) {
    return MalformedTokenLine("the quoted token contains a space");
  }
  if (token.size() < kTokenBytesMin) {
    return absl::InvalidArgumentError(
        absl::StrCat("token is too short: expected at least ", kTokenBytesMin, " bytes"));
  }
  if (!word.is_quoted && line.words.size() > 1 && TokenEndsWithSeparator(token)) {
    return MalformedTokenLine("the token ends with a separator (quote it if that is part of it)");
  }
  return absl::OkStatus();
}

absl::StatusOr<TokenFields> AssignTokenFields(TokenWords words) {
  size_t end = 1;
  while (end < words.size() && !words[end].starts_comment()) ++end;
  words = words.first(end);
  TokenFields fields;
  for (const TokenWord& word : words) {
    if (word.has_stray_quote())
      return MalformedTokenLine("a quote is not closed at the end of a word");
    if (!word.is_quoted && absl::EqualsIgnoreCase(word.text, "rw")) {
      return MalformedTokenLine(
          "rw is no right: write push to allow fetches and pushes, or admin to allow everything");
    }
  }
  words.remove_prefix(1);
  const size_t count = words.size();
  if (count >= 2 && RightNamed(words[count - 2].text) && !RightNamed(words.back().text)) {
    // Without the slash, a name after the right would pass for a prefix.
    if (!absl::StrContains(words.back().text, '/')) {
      return MalformedTokenLine("the word after the right has no slash, so it is no prefix");
    }
    fields.prefix = &words.back();
    words.remove_suffix(1);
  }
  if (!words.empty() && RightNamed(words.back().text)) {
    fields.right = &words.back();
    words.remove_suffix(1);
  }
  for (size_t i = 0; i + 2 < words.size(); ++i) {
    if (RightNamed(words[i].text) && absl::StrContains(words[i + 1].text, '/')) {
      return MalformedTokenLine("too many words after the right (a token has at most one prefix)");
    }
  }
  if (fields.right == nullptr) return MalformedTokenLine("the right is missing or unknown");
  if (words.size() > 1) return MalformedTokenLine("too many words (quote a name that has spaces)");
  if (!words.empty()) fields.name = &words.front();
  return fields;
}

// Refuses a name that may be a misplaced token, right or prefix.
absl::Status CheckTokenName(const TokenWord& token, const TokenFields& fields) {
  if (fields.name == nullptr || fields.name->is_quoted) return absl::OkStatus();
  const std::string& name = fields.name->text;
  if (LooksGenerated(name) && LooksLikeWords(token.text)) {
    return MalformedTokenLine("the second word looks like the token (quote it if it is the name)");
  }
  const std::optional<Right> right = RightNamed(fields.right->text);
  if (const std::optional<Right> other = RightNamed(name); other && other < right) {
    return MalformedTokenLine("the line has two rights (quote the first if it is the name)");
  }
  // A name such as "ci/deploy" is accepted where taking it for one cannot allow a write.
  const bool may_be_prefix =
      SuggestsPrefix(name) || (absl::StrContains(name, '/') && right != Right::kRead);
  if (fields.prefix == nullptr && may_be_prefix) {
    return MalformedTokenLine("the name looks like a prefix (quote it if it is the name)");
  }
  return absl::OkStatus();
}

absl::StatusOr<PathPrefix> ParsePrefixWord(absl::string_view word) {
  absl::ConsumePrefix(&word, "/");
  if (!absl::ConsumeSuffix(&word, "/*")) absl::ConsumeSuffix(&word, "/");
  absl::StatusOr<PathPrefix> prefix = PathPrefix::Parse(word);
  if (prefix.ok()) return prefix;
  return absl::InvalidArgumentError(
      absl::StrCat("expected a prefix such as team/ or team/app: ", prefix.status().message()));
}

absl::StatusOr<TokenEntry> ParseTokenLine(const TokenLine& line) {
  const TokenWord& token = line.words.front();
  REPOTXN_ASSIGN_OR_RETURN(const TokenFields fields, AssignTokenFields(line.words));
  REPOTXN_RETURN_IF_ERROR(CheckTokenWord(line));
  REPOTXN_RETURN_IF_ERROR(CheckTokenName(token, fields));
  TokenEntry entry;
  entry.token = token.text;
  entry.line = line.number;
  if (fields.name != nullptr) entry.name = fields.name->text;
  const std::string& right = fields.right->text;
  entry.right = RightNamed(right).value_or(Right::kNone);
  if (fields.prefix != nullptr) {
    REPOTXN_ASSIGN_OR_RETURN(entry.prefix, ParsePrefixWord(fields.prefix->text));
  }
  // In "TOKEN admin" the word may be meant as the name or as the right, so it serves as both.
  const bool is_only_admin =
      fields.name == nullptr && fields.prefix == nullptr && absl::EqualsIgnoreCase(right, "admin");
  if (is_only_admin) entry.name = right;
  return entry;
}

}  // namespace

absl::StatusOr<std::vector<TokenEntry>> ParseTokenFile(absl::string_view text,
                                                       absl::string_view file_name) {
  REPOTXN_ASSIGN_OR_RETURN(const std::vector<TokenLine> lines, SplitTokenLines(text, file_name));
  std::vector<TokenEntry> entries;
  std::map<std::string, int> first_lines;
  for (const TokenLine& line : lines) {
    absl::StatusOr<TokenEntry> entry = ParseTokenLine(line);
    if (!entry.ok()) return InTokenLine(file_name, line.number, entry.status().message());
    const auto [first, is_new] = first_lines.emplace(entry->token, line.number);
    if (!is_new) {
      return InTokenLine(file_name, line.number,
                         absl::StrCat("the token is already on line ", first->second));
    }
    entries.push_back(*std::move(entry));
  }
  return entries;
}

absl::StatusOr<std::string> FirstToken(absl::string_view text, absl::string_view file_name) {
  REPOTXN_ASSIGN_OR_RETURN(const std::vector<TokenLine> lines, SplitTokenLines(text, file_name));
  return lines.front().words.front().text;
}

}  // namespace repotxn::admin
