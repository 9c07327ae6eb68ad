#include "services/replica/kept_payload.h"

#include <vector>

#include "absl/container/flat_hash_map.h"
#include "storage/status_macros.h"

namespace repotxn::txn {
namespace {

constexpr int kOldEntriesPerBatch = 128;
constexpr int kOldEntryBatchesPerCall = 32;
// Smaller entries can be too many to examine in each round, and their packs are soon merged.
constexpr int64_t kExaminedEntryBytesMin = 128 << 10;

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

std::vector<storage::FileInfo> KeptPayload::FilesOf(const TransactionId& id) {
  const storage::StorePath directory = payloads_->store()->path(id, 0).Parent();
  std::vector<storage::FileInfo> files;
  for (const auto& file : fs_->List(directory).value_or(std::vector<storage::DirectoryEntry>())) {
    if (const auto info = fs_->Stat(directory / file.name); info.ok()) files.push_back(*info);
  }
  return files;
}

void KeptPayload::DiscountLinks(wal::Lsn trimmed, PayloadUsage* usage) {
  const auto large = payloads_->retention()->LargeAbove(trimmed, kExaminedEntryBytesMin);
  absl::flat_hash_map<uint64_t, int64_t> links_seen;  // By inode.
  for (auto& [lsn, bytes] : usage->entries) {
    const auto entry = large.find(lsn);
    if (entry == large.end()) continue;
    bytes = 0;
    for (const storage::FileInfo& file : FilesOf(entry->second)) {
      if (++links_seen[file.inode] >= file.link_count) bytes += file.size;
    }
  }
}

PayloadUsage KeptPayload::MeasureAbove(wal::Lsn trimmed) {
  const auto measure = [this](const TransactionId& id) {
    int64_t bytes = 0;
    for (const storage::FileInfo& file : FilesOf(id)) bytes += file.size;
    return bytes;
  };
  return {payloads_->retention()->SizesAbove(trimmed, measure),
          fs_->FreeBytes().value_or(INT64_MAX)};
}

}  // namespace repotxn::txn
