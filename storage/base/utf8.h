// Decodes UTF-8. Pure and thread-safe.
#ifndef REPOTXN_STORAGE_BASE_UTF8_H_
#define REPOTXN_STORAGE_BASE_UTF8_H_

#include <boost/locale/utf.hpp>
#include <cstddef>

#include "absl/strings/string_view.h"

namespace repotxn::storage {

struct Utf8Character {
  char32_t code = U'\ufffd';
  size_t size = 1;  // In bytes.
  bool is_valid = false;
};

// Returns the character that starts `text`. If there is none, returns an invalid one of one byte.
inline Utf8Character FirstCharacter(absl::string_view text) {
  namespace utf = boost::locale::utf;
  const char* next = text.begin();
  const utf::code_point code = utf::utf_traits<char>::decode(next, text.end());
  if (!utf::is_valid_codepoint(code)) return {};
  return {static_cast<char32_t>(code), static_cast<size_t>(next - text.begin()), true};
}

}  // namespace repotxn::storage

#endif  // REPOTXN_STORAGE_BASE_UTF8_H_
