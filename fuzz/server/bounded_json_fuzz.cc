// An accepted document can be printed, and the printed text parses to the same value.
#include <cstdint>
#include <cstdlib>

#include "server/admin/base/bounded_json.h"

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  constexpr size_t kDepth = 8;
  const auto value =
      repotxn::admin::ParseBoundedJson({reinterpret_cast<const char*>(data), size}, kDepth);
  if (!value.ok()) return 0;
  const auto again = repotxn::admin::ParseBoundedJson(value->dump(), kDepth);
  if (!again.ok() || *again != *value) std::abort();
  return 0;
}
