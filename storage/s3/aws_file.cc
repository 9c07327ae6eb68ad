#include "storage/s3/aws_file.h"

#include <algorithm>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "storage/status_macros.h"
#include "storage/text/text_file.h"

namespace repotxn::storage {
namespace {

// A comment must follow a space or a title, because a secret may contain its characters.
absl::string_view WithoutAwsComment(absl::string_view line) {
  line = StripSpaces(line);
  for (size_t at = line.find_first_of("#;"); at != line.npos;
       at = line.find_first_of("#;", at + 1)) {
    if (at == 0 || line[at - 1] == ' ' || line[at - 1] == '\t' ||
        (line.front() == '[' && line[at - 1] == ']')) {
      return StripSpaces(line.substr(0, at));
    }
  }
  return line;
}

absl::string_view WithoutAwsQuotes(absl::string_view text) {
  text = StripSpaces(text);
  const bool is_quoted =
      text.size() >= 2 && text.front() == text.back() && (text[0] == '"' || text[0] == '\'');
  return is_quoted ? text.substr(1, text.size() - 2) : text;
}

std::string AwsTitle(absl::string_view title) {
  std::string kind = absl::AsciiStrToLower(title.substr(0, title.find_first_of(" \t")));
  if (kind.size() < title.size() && (kind == "profile" || kind == "services")) {
    title.remove_prefix(kind.size());
  } else {
    kind = "profile";
  }
  title = WithoutAwsQuotes(title);
  return absl::StrCat(kind, " ", title);
}

}  // namespace

absl::StatusOr<AwsFile> ParseAwsFile(absl::string_view bytes) {
  REPOTXN_ASSIGN_OR_RETURN(const std::string text, DecodeText(bytes));
  AwsFile file;
  AwsSection* section = nullptr;
  std::string parent;  // The latest key without a value, and a dot.
  size_t parent_indent = 0;
  size_t key_indent = std::string::npos;
  int number = 0;
  const auto expected = [&](absl::string_view what) {
    return absl::InvalidArgumentError(absl::StrCat("line ", number, ": expected ", what));
  };
  for (const absl::string_view whole : absl::StrSplit(NormalizeSpaces(text), '\n')) {
    ++number;
    const absl::string_view line = WithoutAwsComment(whole);
    if (line.empty()) continue;
    if (line.front() == '[') {
      if (line.back() != ']') return expected("] at the end");
      section = &file[AwsTitle(StripSpaces(line.substr(1, line.size() - 2)))];
      parent.clear();
      key_indent = std::string::npos;
      continue;
    }
    if (section == nullptr) return expected("a section, such as [default]");
    const size_t indent = whole.find_first_not_of(" \t");
    const size_t separator = line.find_first_of("=:");
    if (separator == line.npos || separator == 0) {
      // The settings of other programs may continue on indented lines.
      if (indent > key_indent) continue;
      return expected("NAME = VALUE");
    }
    key_indent = std::min(key_indent, indent);
    if (indent <= parent_indent) parent.clear();
    const std::string key = absl::AsciiStrToLower(StripSpaces(line.substr(0, separator)));
    const absl::string_view value = WithoutAwsQuotes(line.substr(separator + 1));
    if (!value.empty()) {
      (*section)[parent + key] = std::string(value);
    } else if (parent.empty()) {
      parent = key + ".";
      parent_indent = indent;
    }
  }
  return file;
}

}  // namespace repotxn::storage
