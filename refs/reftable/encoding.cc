#include "refs/reftable/encoding.h"

#include <zlib.h>

#include <array>

namespace repotxn::refs::reftable {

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
