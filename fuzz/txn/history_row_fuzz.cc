// The decoders of the ref history accept or reject any bytes, and what they accept is consistent.
#include <cstdint>
#include <cstdlib>

#include "txn/history/history_row.h"

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  namespace txn = repotxn::txn;
  const absl::string_view bytes(reinterpret_cast<const char*>(data), size);
  const auto coverage = txn::DecodeHistoryCoverage(bytes);
  if (coverage.ok() && txn::EncodeHistoryCoverage(*coverage) != bytes) std::abort();
  const auto id = txn::RepositoryOfHistoryKey(bytes);
  if (id.ok() && bytes.find(txn::HistoryPrefixOf(*id)) != 0) std::abort();
  const auto records = txn::DecodeHistoryRow(bytes);
  if (!records.ok()) return 0;
  if (records->empty()) std::abort();
  for (const txn::HistoryRecord& record : *records) {
    const auto changes = txn::DecodeHistoryChanges(record);
    if (!changes.ok()) continue;
    if (changes->size() != record.count) std::abort();
    for (const txn::HistoryChange& change : *changes) {
      const auto parsed = txn::ParseHistoryChange(change);
      if (parsed.ok() && parsed->name.view() != change.name) std::abort();
    }
  }
  return 0;
}
