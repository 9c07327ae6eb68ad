// The parser of outcome blocks accepts or rejects any row, and any sorted outcomes can be found in
// their blocks.
#include <algorithm>
#include <cstdint>
#include <cstdlib>
#include <vector>

#include "txn/format/outcome_block.h"
#include "wal/format/byte_order.h"

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  namespace txn = repotxn::txn;
  using repotxn::TransactionId;
  using repotxn::wal::Lsn;
  absl::string_view bytes(reinterpret_cast<const char*>(data), size);
  const size_t key_bytes = std::min<size_t>(size, 26);
  const auto block = txn::OutcomeBlock::Parse(bytes.substr(0, key_bytes), bytes.substr(key_bytes));
  if (block.ok() && (block->size() == 0 || block->Find(block->highest_id()) == Lsn::Zero()))
    std::abort();

  std::vector<txn::BlockedOutcome> outcomes;
  constexpr size_t kLsnBytes = 5, kBytesEach = TransactionId::kBytes + kLsnBytes;
  for (; bytes.size() >= kBytesEach; bytes.remove_prefix(kBytesEach)) {
    const uint64_t lsn = 1 + repotxn::wal::LoadLittle(bytes, 0, kLsnBytes);
    outcomes.push_back({*TransactionId::FromBytes(bytes.substr(kLsnBytes, TransactionId::kBytes)),
                        Lsn(lsn), absl::UnixEpoch()});
  }
  std::sort(outcomes.begin(), outcomes.end(), [](auto& a, auto& b) { return a.id < b.id; });
  const auto is_same = [](auto& a, auto& b) { return a.id == b.id; };
  outcomes.erase(std::unique(outcomes.begin(), outcomes.end(), is_same), outcomes.end());
  repotxn::storage::MetadataBatch batch;
  txn::PutOutcomeBlocks(outcomes, &batch);
  for (const txn::BlockedOutcome& outcome : outcomes) {
    const auto has_it = [&outcome](const auto& row) {
      return row.key >= txn::FirstOutcomeBlockKey(outcome.id) &&
             row.key < txn::EndOfOutcomeSlot(outcome.id) &&
             txn::OutcomeBlock::Parse(row.key, row.value).value().Find(outcome.id) == outcome.lsn;
    };
    if (std::none_of(batch.edits().begin(), batch.edits().end(), has_it)) std::abort();
  }
  return 0;
}
