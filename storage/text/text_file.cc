#include "storage/text/text_file.h"

#include <algorithm>
#include <boost/locale/utf.hpp>
#include <cstdint>
#include <iterator>
#include <utility>

#include "absl/status/status.h"
#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "absl/strings/strip.h"
#include "storage/status_macros.h"

namespace repotxn::storage {
namespace {

namespace utf = boost::locale::utf;

constexpr absl::string_view kUtf8Mark = "\xef\xbb\xbf";
constexpr absl::string_view kUtf16LittleEndianMark = "\xff\xfe";
constexpr absl::string_view kUtf16BigEndianMark = "\xfe\xff";

enum class CharacterKind : uint8_t { kVisible, kAsciiSpace, kWideSpace, kZeroWidth };

struct TextCharacter {
  CharacterKind kind;
  size_t bytes;
};

CharacterKind KindOfCodePoint(utf::code_point c) {
  if (c < 0x80) {
    return absl::ascii_isspace(static_cast<unsigned char>(c)) ? CharacterKind::kAsciiSpace
                                                              : CharacterKind::kVisible;
  }
  if (c == 0xa0 || (c >= 0x2000 && c <= 0x200a) || c == 0x202f || c == 0x205f || c == 0x3000) {
    return CharacterKind::kWideSpace;
  }
  // The joiners U+200C and U+200D are not listed: they are part of the spelling of some scripts.
  if (c == 0x200b || c == 0x200e || c == 0x200f || (c >= 0x202a && c <= 0x202e) || c == 0x2060 ||
      c == 0xfeff) {
    return CharacterKind::kZeroWidth;
  }
  return CharacterKind::kVisible;
}

// A byte that is not UTF-8 is taken as one Latin-1 character. `text` must not be empty.
TextCharacter FirstCharacter(absl::string_view text) {
  const char* next = text.data();
  const utf::code_point c = utf::utf_traits<char>::decode(next, text.data() + text.size());
  if (!utf::is_valid_codepoint(c)) {
    return {KindOfCodePoint(static_cast<unsigned char>(text.front())), 1};
  }
  return {KindOfCodePoint(c), static_cast<size_t>(next - text.data())};
}

std::string NormalizeLineEndings(absl::string_view text) {
  std::string out;
  while (!text.empty()) {
    absl::ConsumePrefix(&text, kUtf8Mark);
    const size_t end = std::min(text.find_first_of("\r\n"), text.size());
    out.append(text.data(), end);
    text.remove_prefix(end);
    if (text.empty()) break;
    out.push_back('\n');
    // A file that was converted to CRLF twice has two carriage returns.
    if (!absl::ConsumePrefix(&text, "\r\r\n") && !absl::ConsumePrefix(&text, "\r\n")) {
      text.remove_prefix(1);
    }
  }
  return out;
}

absl::Status ErrorAfterText(absl::string_view before, absl::string_view cause) {
  const std::string lines = NormalizeLineEndings(before);
  return absl::InvalidArgumentError(
      absl::StrCat("line ", 1 + std::count(lines.begin(), lines.end(), '\n'), ": ", cause));
}

absl::StatusOr<std::string> Utf16ToUtf8(absl::string_view bytes, bool is_big_endian) {
  constexpr absl::string_view kBroken = "found broken UTF-16; save the file as UTF-8";
  std::u16string units;
  for (size_t i = 0; i + 1 < bytes.size(); i += 2) {
    const auto high = static_cast<unsigned char>(bytes[is_big_endian ? i : i + 1]);
    const auto low = static_cast<unsigned char>(bytes[is_big_endian ? i + 1 : i]);
    units.push_back(static_cast<char16_t>(high << 8 | low));
  }
  std::string text;
  for (auto next = units.cbegin(); next != units.cend();) {
    const utf::code_point c = utf::utf_traits<char16_t>::decode(next, units.cend());
    // Appending 8-bit text to a UTF-16 file turns its line feed into half of a code unit.
    if (!utf::is_valid_codepoint(c) || (next == units.cend() && bytes.back() == '\n' && c > 0xff)) {
      return ErrorAfterText(text, kBroken);
    }
    utf::utf_traits<char>::encode(c, std::back_inserter(text));
  }
  if (bytes.size() % 2 != 0) return ErrorAfterText(text, kBroken);
  return text;
}

}  // namespace

absl::StatusOr<std::string> DecodeText(absl::string_view bytes) {
  std::string converted;
  const bool is_big_endian = absl::StartsWith(bytes, kUtf16BigEndianMark);
  if (is_big_endian || absl::StartsWith(bytes, kUtf16LittleEndianMark)) {
    REPOTXN_ASSIGN_OR_RETURN(converted, Utf16ToUtf8(bytes, is_big_endian));
    bytes = converted;
  }
  if (const size_t nul = bytes.find('\0'); nul != absl::string_view::npos) {
    return ErrorAfterText(bytes.substr(0, nul),
                          "found a NUL byte; expected UTF-8, or UTF-16 with a byte order mark");
  }
  // DOS tools end a file with Ctrl-Z.
  return NormalizeLineEndings(absl::StripSuffix(bytes, "\x1a"));
}

absl::StatusOr<std::vector<TextLine>> DecodeTextLines(absl::string_view bytes) {
  REPOTXN_ASSIGN_OR_RETURN(const std::string text, DecodeText(bytes));
  std::vector<TextLine> lines;
  int number = 0;
  for (const absl::string_view line : absl::StrSplit(text, '\n')) {
    ++number;
    std::string clean = NormalizeSpaces(StripSpaces(line));
    if (!clean.empty()) lines.push_back({number, std::move(clean)});
  }
  return lines;
}

std::string NormalizeSpaces(absl::string_view text) {
  std::string out;
  while (!text.empty()) {
    const TextCharacter c = FirstCharacter(text);
    if (c.kind == CharacterKind::kWideSpace) {
      out.push_back(' ');
    } else if (c.kind != CharacterKind::kZeroWidth) {
      out.append(text.data(), c.bytes);
    }
    text.remove_prefix(c.bytes);
  }
  return out;
}

size_t LeadingSpaceBytes(absl::string_view text) {
  if (text.empty()) return 0;
  const TextCharacter c = FirstCharacter(text);
  return c.kind == CharacterKind::kVisible ? 0 : c.bytes;
}

absl::string_view StripSpaces(absl::string_view text) {
  while (const size_t bytes = LeadingSpaceBytes(text)) text.remove_prefix(bytes);
  size_t end = 0;
  for (size_t offset = 0; offset < text.size();) {
    const TextCharacter c = FirstCharacter(text.substr(offset));
    offset += c.bytes;
    if (c.kind == CharacterKind::kVisible) end = offset;
  }
  return text.substr(0, end);
}

bool IsUtf8(absl::string_view text) {
  for (const char* next = text.begin(); next != text.end();) {
    if (!utf::is_valid_codepoint(utf::utf_traits<char>::decode(next, text.end()))) return false;
  }
  return true;
}

}  // namespace repotxn::storage
