// Writes ids as hexadecimal digits, for listings in which a string for each id would cost more than
// all else. Pure and thread-safe.
#ifndef REPOTXN_STORAGE_BASE_HEX_DIGITS_H_
#define REPOTXN_STORAGE_BASE_HEX_DIGITS_H_

#include <cstdint>
#include <cstring>

#include "absl/strings/string_view.h"
#include "storage/base/check.h"

namespace repotxn::storage {

// Writes two lower-case digits for each byte of `id`, which is empty or has 16 to 32 bytes.
inline void WriteHexDigits(absl::string_view id, char* out) {
  using Block = int8_t __attribute__((vector_size(16)));
  if (id.empty()) return;
  REPOTXN_DCHECK(id.size() >= sizeof(Block) && id.size() <= 2 * sizeof(Block));
  const auto write_block = [&](size_t at) {
    Block bytes;
    std::memcpy(&bytes, id.data() + at, sizeof bytes);
    const auto digits = [](Block values) {
      return values + '0' + ((values > 9) & ('a' - '9' - 1));
    };
    const Block high = digits((bytes >> 4) & 15), low = digits(bytes & 15);
    const Block front =
        __builtin_shufflevector(high, low, 0, 16, 1, 17, 2, 18, 3, 19, 4, 20, 5, 21, 6, 22, 7, 23);
    const Block back = __builtin_shufflevector(high, low, 8, 24, 9, 25, 10, 26, 11, 27, 12, 28, 13,
                                               29, 14, 30, 15, 31);
    std::memcpy(out + 2 * at, &front, sizeof front);
    std::memcpy(out + 2 * at + sizeof front, &back, sizeof back);
  };
  // The two blocks overlap unless there are 32 bytes.
  write_block(0);
  write_block(id.size() - sizeof(Block));
}

}  // namespace repotxn::storage

#endif  // REPOTXN_STORAGE_BASE_HEX_DIGITS_H_
