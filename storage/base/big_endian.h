// Big-endian numbers, as Git's files and our sorted keys have them. Callers check the lengths.
#ifndef REPOTXN_STORAGE_BASE_BIG_ENDIAN_H_
#define REPOTXN_STORAGE_BASE_BIG_ENDIAN_H_

#include <cstdint>
#include <string>

#include "absl/strings/string_view.h"
#include "boost/endian/conversion.hpp"

namespace repotxn {

inline uint32_t LoadBigEndian32(const char* bytes) {
  return boost::endian::load_big_u32(reinterpret_cast<const unsigned char*>(bytes));
}
inline uint64_t LoadBigEndian64(const char* bytes) {
  return boost::endian::load_big_u64(reinterpret_cast<const unsigned char*>(bytes));
}
// For other widths, of at most eight bytes.
inline uint64_t LoadBigEndian(absl::string_view bytes) {
  uint64_t value = 0;
  for (const char byte : bytes) value = value << 8 | static_cast<uint8_t>(byte);
  return value;
}

// Appends the low `bytes` bytes of `value`.
inline void AppendBigEndian(uint64_t value, size_t bytes, std::string* out) {
  while (bytes-- > 0) out->push_back(static_cast<char>(value >> (8 * bytes)));
}
inline void AppendBigEndian32(uint32_t value, std::string* out) { AppendBigEndian(value, 4, out); }

}  // namespace repotxn

#endif  // REPOTXN_STORAGE_BASE_BIG_ENDIAN_H_
