// The parsers of findings accept or reject any bytes, and a finding keeps its kind when it is
// stored.
#include <algorithm>
#include <cstdint>

#include "services/scan/stored_damage.h"
#include "tests/support/require.h"

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  namespace txn = repotxn::txn;
  const absl::string_view bytes(reinterpret_cast<const char*>(data), size);
  if (const auto stored = txn::ParseStoredDamage(bytes); stored.ok()) {
    const auto again = txn::ParseStoredDamage(txn::EncodeStoredDamage(*stored));
    Require(again.ok() && *again == *stored);
    Require(
        std::ranges::equal(*again, *stored, {}, &txn::FileDamage::kind, &txn::FileDamage::kind));
  }
  if (const auto told = txn::ParsePeerDamage(bytes); told.ok()) {
    const auto again = txn::ParsePeerDamage(txn::EncodePeerDamage(*told));
    Require(again.ok() && *again == *told);
  }
  return 0;
}
