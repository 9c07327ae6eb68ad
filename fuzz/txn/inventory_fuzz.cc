// The decoder of inventories accepts or rejects any bytes, and accepts only one encoding of each.
#include <cstdint>

#include "tests/support/require.h"
#include "txn/format/inventory.h"

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  const absl::string_view bytes(reinterpret_cast<const char*>(data), size);
  const auto inventory = repotxn::txn::RepositoryInventory::Decode(bytes);
  if (!inventory.ok()) return 0;
  const repotxn::txn::InventorySummary summary = inventory->Summary();
  Require(inventory->Encode() == bytes);
  Require(summary.pack_bytes >= 0 && summary.file_bytes >= 0);
  return 0;
}
