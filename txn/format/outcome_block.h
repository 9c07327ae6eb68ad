// Blocks of outcomes, which a store of wal::kCompactFormatLevel writes in place of most "t/" rows
// (txn/format/catalogue.h). Integers are little-endian.
//
//   key     "u/", the highest id in the block, and its lowest LSN (8 bytes)
//   value   the time of its newest entry in nanoseconds (8 bytes), then one record for each id in
//           ascending order: the id's last 11 bytes, and its LSN less the lowest (4 bytes)
//
// The ids of a block were drawn in one slot of 32 ms, so a lookup reads from the id to the end of
// its slot. A slot may have several blocks, and they may overlap. A replay writes outcomes a second
// time, in other blocks or as rows, which is harmless because an outcome never changes. For the
// same reason nodes need not have the same blocks.
//
// Thread-safe (pure functions).
#ifndef REPOTXN_TXN_FORMAT_OUTCOME_BLOCK_H_
#define REPOTXN_TXN_FORMAT_OUTCOME_BLOCK_H_

#include <cstddef>
#include <optional>
#include <string>

#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "absl/time/time.h"
#include "absl/types/span.h"
#include "storage/id128.h"
#include "storage/kv/metadata_store.h"
#include "wal/lsn.h"

namespace repotxn::txn {

inline constexpr absl::string_view kOutcomeBlockPrefix = "u/";
// A full block is about as large as a block of RocksDB.
inline constexpr size_t kBlockOutcomesMax = 256;

struct BlockedOutcome {
  TransactionId id;
  wal::Lsn lsn;
  absl::Time created_at;
};

// Adds blocks with all of `outcomes`, which are sorted by id.
void PutOutcomeBlocks(absl::Span<const BlockedOutcome> outcomes, storage::MetadataBatch* batch);

// The blocks that may have `id` have keys from the first of these up to the second, exclusive.
std::string FirstOutcomeBlockKey(const TransactionId& id);
std::string EndOfOutcomeSlot(const TransactionId& id);

// A view of a stored block. It borrows the value.
class OutcomeBlock {
 public:
  // kDataLoss if malformed.
  static absl::StatusOr<OutcomeBlock> Parse(absl::string_view key, absl::string_view value);

  // The LSN at which `id` was committed, if it is in this block.
  std::optional<wal::Lsn> Find(const TransactionId& id) const;
  size_t size() const;
  const TransactionId& highest_id() const { return highest_id_; }
  absl::Time newest_time() const { return newest_time_; }

 private:
  OutcomeBlock() = default;

  TransactionId highest_id_;
  wal::Lsn lowest_lsn_;
  absl::Time newest_time_;
  absl::string_view records_;
};

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_FORMAT_OUTCOME_BLOCK_H_
