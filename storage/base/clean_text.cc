#include "storage/base/clean_text.h"

#include "absl/strings/str_format.h"
#include "storage/base/utf8.h"

namespace repotxn::storage {
namespace {

// Bytes of the UTF-8 sequence at `offset`, 0 when there is none.
size_t SequenceBytes(absl::string_view text, size_t offset) {
  const Utf8Character c = FirstCharacter(text.substr(offset));
  return c.is_valid ? c.size : 0;
}

std::string EscapedByte(char byte) { return absl::StrFormat("\\x%02x", static_cast<unsigned char>(byte)); }

std::string Clean(absl::string_view text, bool keep_lines, size_t bytes_max) {
  std::string out;
  for (size_t i = 0; i < text.size();) {
    const unsigned char c = static_cast<unsigned char>(text[i]);
    const size_t size = SequenceBytes(text, i);
    const bool is_kept_control = keep_lines && (c == '\n' || c == '\t');
    // U+0080 to U+009F are control characters too, and terminals obey them.
    const bool is_c1 = c == 0xc2 && size == 2 && static_cast<unsigned char>(text[i + 1]) < 0xa0;
    const bool is_control = (c < 0x20 || c == 0x7f || is_c1) && !is_kept_control;
    const size_t take = size == 0 ? 1 : size;
    if (out.size() + (size == 0 ? 4 : size) > bytes_max) break;
    if (size == 0) {
      out += EscapedByte(text[i]);
    } else if (is_control) {
      out.append(size, '?');
    } else {
      out.append(text.data() + i, size);
    }
    i += take;
  }
  return out;
}

}  // namespace

std::string CleanLine(absl::string_view text, size_t bytes_max) {
  std::string line = Clean(text, /*keep_lines=*/false, bytes_max);
  while (!line.empty() && line.back() == ' ') line.pop_back();
  return line.empty() ? "unknown reason" : line;
}

std::string CleanText(absl::string_view text) {
  return Clean(text, /*keep_lines=*/true, std::string::npos);
}

std::string EscapeInvalidUtf8(absl::string_view text) {
  std::string out;
  for (size_t i = 0; i < text.size();) {
    const size_t size = SequenceBytes(text, i);
    if (size == 0) out += EscapedByte(text[i++]);
    out.append(text.data() + i, size);
    i += size;
  }
  return out;
}

}  // namespace repotxn::storage
