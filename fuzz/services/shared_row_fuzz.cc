// A shared row that decodes must encode to the same bytes, since the sequencer compares them.
#include <cstdint>
#include <cstdlib>
#include <string>

#include "services/shared/shared_row.h"

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  const std::string bytes(reinterpret_cast<const char*>(data), size);
  const auto row = repotxn::txn::DecodeSharedRow(bytes);
  if (!row.ok()) return 0;
  if (repotxn::txn::EncodeSharedRow(*row) != bytes) std::abort();
  if (repotxn::txn::MergeSharedRows(*row, *row) != *row) std::abort();
  return 0;
}
