// Keys that are accepted encode to exactly the bytes that were consumed.
#include <algorithm>
#include <cstdint>
#include <cstdlib>
#include <string>

#include "services/intake/restored_keys.h"
#include "services/scan/copy_stream.h"

// The first byte is the size of the pieces.
extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  if (size == 0) return 0;
  const std::string bytes(reinterpret_cast<const char*>(data) + 1, size - 1);
  size_t consumed = 0;
  const auto keys = repotxn::txn::ReadRestoredKeys([&](absl::Span<char> out) {
    const size_t read = bytes.copy(out.data(), std::min(out.size(), size_t{1} + data[0]), consumed);
    consumed += read;
    return read;
  });
  if (!keys.ok()) {
    if (!absl::IsInvalidArgument(keys.status())) std::abort();
    return 0;
  }
  std::string again = bytes.substr(0, 4);
  for (const auto& [key, value] : *keys) repotxn::txn::AppendCopiedRow(key, value, &again);
  if (again != bytes.substr(0, consumed)) std::abort();
  return 0;
}
