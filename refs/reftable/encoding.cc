#include "refs/reftable/encoding.h"

#include <zlib.h>

#include <array>

namespace repotxn::refs::reftable {

void AppendBigEndian(uint64_t value, size_t bytes, std::string* out) {
  while (bytes-- > 0) out->push_back(static_cast<char>(value >> (8 * bytes)));
}

uint64_t LoadBigEndian(absl::string_view bytes) {
  uint64_t value = 0;
  for (const char byte : bytes) value = value << 8 | static_cast<uint8_t>(byte);
  return value;
}

void AppendVarint(uint64_t value, std::string* out) {
  if (value < 0x80) return out->push_back(static_cast<char>(value));
  std::array<char, 10> bytes{};
  size_t first = bytes.size() - 1;
  bytes[first] = static_cast<char>(value & 0x7f);
  while ((value >>= 7) != 0) bytes[--first] = static_cast<char>(0x80 | (--value & 0x7f));
  out->append(&bytes[first], bytes.size() - first);
}

uint32_t FooterChecksum(absl::string_view bytes) {
  return static_cast<uint32_t>(
      crc32_z(0, reinterpret_cast<const Bytef*>(bytes.data()), bytes.size()));
}

}  // namespace repotxn::refs::reftable
