// The newest refs::BulkSummary of one repository, which makes the next load of its refs cheaper.
//
// Private to txn/. Thread-compatible. The table may be null, and must outlive the object.
#ifndef REPOTXN_TXN_STATE_KNOWN_SUMMARY_H_
#define REPOTXN_TXN_STATE_KNOWN_SUMMARY_H_

#include <cstdint>
#include <optional>

#include "refs/ref_image.h"
#include "storage/id128.h"

namespace repotxn::txn {

class InventoryTable;

class KnownSummary {
 public:
  KnownSummary(const InventoryTable* table, const RepositoryId& id) : table_(table), id_(id) {}

  // `ref_count` is that of the inventory. It may read a row.
  std::optional<refs::BulkSummary> Recall(uint64_t ref_count);
  // Replaces it by the summary of `image`.
  void Keep(const refs::RefImage& image);

 private:
  const InventoryTable* const table_;
  const RepositoryId id_;
  std::optional<refs::BulkSummary> summary_;
};

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_STATE_KNOWN_SUMMARY_H_
