#include "storage/text/text_file.h"

#include "absl/status/status.h"
#include "absl/strings/ascii.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_replace.h"
#include "absl/strings/strip.h"
#include "storage/base/utf8.h"

namespace repotxn::storage {
namespace {

bool IsWideSpace(char32_t c) {
  return c == 0xa0 || (c >= 0x2000 && c <= 0x200a) || c == 0x202f || c == 0x205f || c == 0x3000;
}

// The joiners U+200C and U+200D are not listed: they are part of the spelling of some scripts.
bool IsZeroWidth(char32_t c) {
  return c == 0x200b || c == 0x200e || c == 0x200f || (c >= 0x202a && c <= 0x202e) || c == 0x2060 ||
         c == 0xfeff;
}

bool IsAnySpace(char32_t c) {
  return c < 0x80 ? absl::ascii_isspace(static_cast<unsigned char>(c))
                  : IsWideSpace(c) || IsZeroWidth(c);
}

}  // namespace

absl::StatusOr<std::string> DecodeText(absl::string_view bytes) {
  std::string text =
      absl::StrReplaceAll(absl::StripPrefix(bytes, "\ufeff"), {{"\r\n", "\n"}, {"\r", "\n"}});
  int line = 1;
  for (absl::string_view rest = text; !rest.empty();) {
    const Utf8Character c = FirstCharacter(rest);
    // UTF-16 without a byte order mark can be valid UTF-8, but it has NUL bytes.
    if (!c.is_valid || c.code == 0) {
      return absl::InvalidArgumentError(absl::StrFormat(
          "line %d: the text is not UTF-8; save it as UTF-8, or convert it with `iconv -t UTF-8 "
          "-f ENCODING`, where ENCODING is its own, such as UTF-16 or WINDOWS-1252",
          line));
    }
    if (c.code < ' ' && !IsAnySpace(c.code)) {
      return absl::InvalidArgumentError(
          absl::StrFormat("line %d: remove the control character 0x%02x", line, rest.front()));
    }
    if (c.code == '\n') ++line;
    rest.remove_prefix(c.size);
  }
  return text;
}

std::string NormalizeSpaces(absl::string_view text) {
  std::string out;
  while (!text.empty()) {
    const Utf8Character c = FirstCharacter(text);
    if (IsWideSpace(c.code)) {
      out.push_back(' ');
    } else if (!IsZeroWidth(c.code)) {
      out.append(text.data(), c.size);
    }
    text.remove_prefix(c.size);
  }
  return out;
}

size_t LeadingSpaceBytes(absl::string_view text) {
  const Utf8Character c = FirstCharacter(text);
  return IsAnySpace(c.code) ? c.size : 0;
}

absl::string_view StripSpaces(absl::string_view text) {
  while (const size_t bytes = LeadingSpaceBytes(text)) text.remove_prefix(bytes);
  size_t end = 0;
  for (size_t offset = 0; offset < text.size();) {
    const Utf8Character c = FirstCharacter(text.substr(offset));
    offset += c.size;
    if (!IsAnySpace(c.code)) end = offset;
  }
  return text.substr(0, end);
}

bool IsUtf8(absl::string_view text) {
  for (Utf8Character c; !text.empty(); text.remove_prefix(c.size)) {
    c = FirstCharacter(text);
    if (!c.is_valid) return false;
  }
  return true;
}

}  // namespace repotxn::storage
