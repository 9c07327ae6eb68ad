#include "services/replica/kept_payload.h"

#include <vector>

#include "storage/status_macros.h"

namespace repotxn::txn {
namespace {

constexpr int kOldEntriesPerBatch = 128;
constexpr int kOldEntryBatchesPerCall = 32;

}  // namespace

int64_t PayloadUsage::BytesAbove(wal::Lsn lsn) const {
  int64_t sum = 0;
  for (const auto& [entry, bytes] : entries) sum += entry > lsn ? bytes : 0;
  return sum;
}

wal::Lsn PayloadUsage::OldestWithin(int64_t bytes) const {
  int64_t left = BytesAbove(wal::Lsn::Zero());
  wal::Lsn oldest;
  for (auto entry = entries.begin(); entry != entries.end() && left > bytes; ++entry) {
    oldest = entry->first;
    left -= entry->second;
  }
  return oldest;
}

absl::StatusOr<bool> KeptPayload::FindOldEntries() {
  const storage::MutexLock lock(&mutex_);
  if (!has_listed_ && applied_at_open_ > wal::Lsn::Zero()) {
    REPOTXN_ASSIGN_OR_RETURN(const std::vector<TransactionId> ids, payloads_->store()->List());
    sought_.insert(ids.begin(), ids.end());
    for (const TransactionId& id : payloads_->retention()->ids()) sought_.erase(id);
    has_listed_ = true;
  }
  for (int i = 0; i < kOldEntryBatchesPerCall && !sought_.empty(); ++i) {
    REPOTXN_ASSIGN_OR_RETURN(const std::vector<wal::LogRow> rows,
                             log_->ReadEntries(searched_.Next(), kOldEntriesPerBatch));
    for (const wal::LogRow& row : rows) {
      REPOTXN_ASSIGN_OR_RETURN(const wal::EntryHeader header, wal::HeaderOfRow(row));
      searched_ = header.lsn;
      // The payload of a later entry is noted when that is applied.
      if (header.lsn <= applied_at_open_ && sought_.erase(header.transaction_id) > 0)
        payloads_->retention()->Note(header.lsn, header.transaction_id, /*manifest_bytes=*/0);
    }
    if (rows.empty() || searched_ >= applied_at_open_) sought_.clear();
  }
  return sought_.empty();
}

PayloadUsage KeptPayload::MeasureAbove(wal::Lsn trimmed) {
  const auto measure = [this](const TransactionId& id) {
    const storage::StorePath directory = payloads_->store()->path(id, 0).Parent();
    int64_t bytes = 0;
    for (const auto& file : fs_->List(directory).value_or(std::vector<storage::DirectoryEntry>()))
      bytes += fs_->Stat(directory / file.name).value_or(storage::FileInfo()).size;
    return bytes;
  };
  return {payloads_->retention()->SizesAbove(trimmed, measure),
          fs_->FreeBytes().value_or(INT64_MAX)};
}

}  // namespace repotxn::txn
