#include "storage/id128.h"

#include "absl/strings/str_cat.h"

namespace repotxn::internal {
namespace {

// Value of a hex digit, -1 for anything else.
constexpr std::array<int8_t, 256> kHexValues = [] {
  std::array<int8_t, 256> values{};
  values.fill(-1);
  for (size_t i = 0; i < 16; ++i) {
    values[static_cast<uint8_t>("0123456789abcdef"[i])] = static_cast<int8_t>(i);
    values[static_cast<uint8_t>("0123456789ABCDEF"[i])] = static_cast<int8_t>(i);
  }
  return values;
}();

}  // namespace

void WriteHex(absl::string_view bytes, char* out) {
  // Without a table, the compiler can convert many bytes at once.
  const auto digit = [](int value) { return static_cast<char>(value + (value > 9 ? 'a' - 10 : '0')); };
  for (const char byte : bytes) {
    *out++ = digit(byte >> 4 & 15);
    *out++ = digit(byte & 15);
  }
}

std::string HexOf(const uint8_t* bytes, size_t size) {
  std::string hex(2 * size, '0');
  WriteHex({reinterpret_cast<const char*>(bytes), size}, hex.data());
  return hex;
}

bool BytesOfHex(absl::string_view hex, uint8_t* bytes, size_t size) {
  if (hex.size() != 2 * size) return false;
  int all = 0;  // It is negative after any invalid digit, which spares the loop its branches.
  for (size_t i = 0; i < size; ++i) {
    const int high = kHexValues[static_cast<uint8_t>(hex.data()[2 * i])];
    const int low = kHexValues[static_cast<uint8_t>(hex.data()[2 * i + 1])];
    all |= high | low;
    bytes[i] = static_cast<uint8_t>(high * 16 + low);
  }
  return all >= 0;
}

absl::Status MalformedId(absl::string_view what) {
  return absl::InvalidArgumentError(absl::StrCat("malformed ", what, ": expected 32 hex digits, or 16 bytes in binary form"));
}

}  // namespace repotxn::internal
