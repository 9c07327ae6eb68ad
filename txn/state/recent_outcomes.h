// The outcomes of published entries that the metadata store does not have yet.
//
// Every entry has one, it never changes, and few are ever looked up. So they need no versions, and
// are indexed only when somebody asks. Thread-safe.
#ifndef REPOTXN_TXN_STATE_RECENT_OUTCOMES_H_
#define REPOTXN_TXN_STATE_RECENT_OUTCOMES_H_

#include <optional>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "storage/base/sync.h"
#include "storage/kv/metadata_store.h"
#include "txn/format/catalogue.h"

namespace repotxn::txn {

// Whether the id tells when the outcome expires, so that it needs no "o/" row.
bool ExpiresById(const OutcomeRow& row);

class RecentOutcomes {
 public:
  struct Entry {
    wal::Lsn lsn;
    OutcomeRow row;
  };

  // LSNs must ascend. Returns the growth of bytes().
  int64_t Add(OutcomeRow&& row, wal::Lsn lsn);
  // An entry leaves only after its row is written, so ask here first.
  std::optional<Entry> Find(const TransactionId& id);

  // Adds the rows of the entries up to `target` to `batch`, and returns the number of entries. Pass
  // that to NoteWritten() once the batch is written. One caller at a time.
  size_t AddRowsTo(wal::Lsn target, storage::MetadataBatch* batch) const;
  void NoteWritten(size_t count);
  // Returns the lowest id that was written since the last call, of those that expire by id.
  std::optional<TransactionId> TakeLowestWritten();

  int64_t bytes() const;

 private:
  mutable storage::Mutex mutex_{storage::MutexRank::kLeaf};
  std::vector<Entry> entries_ ABSL_GUARDED_BY(mutex_);
  // The positions of the first `indexed_` entries.
  absl::flat_hash_map<TransactionId, size_t> index_ ABSL_GUARDED_BY(mutex_);
  size_t indexed_ ABSL_GUARDED_BY(mutex_) = 0;
  std::optional<TransactionId> lowest_written_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_STATE_RECENT_OUTCOMES_H_
