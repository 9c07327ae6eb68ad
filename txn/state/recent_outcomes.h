// The outcomes of published entries that the metadata store does not have yet.
//
// Every entry has one, it never changes, and few are ever looked up. So they need no versions, and
// are indexed only when somebody asks. Thread-safe.
#ifndef REPOTXN_TXN_STATE_RECENT_OUTCOMES_H_
#define REPOTXN_TXN_STATE_RECENT_OUTCOMES_H_

#include <cstdint>
#include <functional>
#include <optional>
#include <utility>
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

  // From the time that this returns true, AddRowsTo() writes blocks. Set it before the first use.
  void set_may_write_blocks(std::function<bool()> may) { may_write_blocks_ = std::move(may); }

  // LSNs must ascend. Returns the growth of bytes().
  int64_t Add(OutcomeRow&& row, wal::Lsn lsn);
  // An entry leaves only after its row is written, so ask here first.
  std::optional<Entry> Find(const TransactionId& id);

  // Returns the LSN of `id` if a stored block has it. Most ids that are asked for are newer than
  // all blocks, which takes no read. Errors: those of the metadata store, and kDataLoss.
  absl::StatusOr<std::optional<wal::Lsn>> FindInBlocks(storage::MetadataStore& metadata,
                                                       const TransactionId& id);

  // Adds the rows of the entries up to `target` to `batch`, and returns the number of entries. Pass
  // that to NoteWritten() once the batch is written. One caller at a time.
  size_t AddRowsTo(wal::Lsn target, storage::MetadataBatch* batch) const;
  void NoteWritten(size_t count);
  // Returns the lowest id that was written since the last call, of those that may expire by id.
  std::optional<TransactionId> TakeLowestWritten();

  int64_t bytes() const;

 private:
  mutable storage::Mutex mutex_{storage::MutexRank::kLeaf};
  std::vector<Entry> entries_ ABSL_GUARDED_BY(mutex_);
  // The positions of the first `indexed_` entries.
  absl::flat_hash_map<TransactionId, size_t> index_ ABSL_GUARDED_BY(mutex_);
  size_t indexed_ ABSL_GUARDED_BY(mutex_) = 0;
  std::optional<TransactionId> lowest_written_ ABSL_GUARDED_BY(mutex_);
  // No block has an id that is above both of these. The first covers the blocks that were written
  // since the store was opened, and the second, once it is known, the older ones.
  TransactionId highest_written_ ABSL_GUARDED_BY(mutex_);
  std::optional<TransactionId> above_older_blocks_ ABSL_GUARDED_BY(mutex_);
  std::function<bool()> may_write_blocks_ = [] { return false; };
};

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_STATE_RECENT_OUTCOMES_H_
