#include "txn/apply/payload_retention.h"

#include <algorithm>

#include "absl/container/flat_hash_map.h"
#include "txn/packs/hold_rules.h"
#include "wal/format/manifest_codec.h"

namespace repotxn::txn {

int64_t LargeFileBytes(const wal::Manifest& manifest) {
  int64_t bytes = 0, pack_bytes = 0;
  for (const wal::Operation& operation : manifest.operations) {
    if (const auto* put = std::get_if<wal::PutFile>(&operation)) bytes += put->content.payload.size;
    if (const auto* add = std::get_if<wal::AddPack>(&operation)) pack_bytes += add->pack.size;
  }
  // An entry's payload is kept as a whole.
  return bytes == 0 ? 0 : bytes + pack_bytes;
}

void PayloadRetention::Note(const wal::DecodedEntry& entry) {
  const int64_t file_bytes = LargeFileBytes(entry.manifest);
  const std::vector<wal::PayloadFile> files = wal::PayloadFilesOf(entry.manifest);
  int64_t bytes = entry.body_payload_bytes;
  for (const wal::PayloadFile& file : files) bytes += file.size;
  Add({entry.lsn, entry.transaction_id, entry.body_payload_bytes, file_bytes, bytes});
  Count(files, entry.body_payload_bytes + file_bytes);
}

void PayloadRetention::Count(const std::vector<wal::PayloadFile>& files, int64_t replayed_bytes) {
  int64_t bytes = 0;
  for (const wal::PayloadFile& file : files) bytes += file.is_inline() ? 0 : file.size;
  const storage::MutexLock lock(&mutex_);
  totals_.all += std::max(bytes, replayed_bytes);
  totals_.replayed += replayed_bytes;
}

PayloadRetention::Totals PayloadRetention::totals() const {
  const storage::MutexLock lock(&mutex_);
  return totals_;
}

void PayloadRetention::Note(wal::Lsn lsn, const TransactionId& id, int64_t manifest_bytes, int64_t file_bytes) {
  Add({lsn, id, manifest_bytes, file_bytes});
}

void PayloadRetention::Add(const Payload& payload) {
  const storage::MutexLock lock(&mutex_);
  payloads_.push_back(payload);
  LowerFirst(payload);
}

bool PayloadRetention::Payload::IsNeeded(wal::Lsn applied, wal::Lsn low_water_mark, wal::Lsn files_mark) const {
  FileRemoval removal{.kind = FileRemoval::Kind::kPayload, .lsn = lsn};
  if (file_bytes > 0) removal.needed_by = HoldStrength::kLargeFiles;
  if (manifest_bytes > 0) removal.needed_by = HoldStrength::kEntries;
  const HoldTerms holds[] = {{HoldOwner::kRecovery, HoldStrength::kPayload, applied},
                             {HoldOwner::kConsumer, HoldStrength::kLargeFiles, files_mark},
                             {HoldOwner::kConsumer, HoldStrength::kEntries, low_water_mark}};
  return FindHolder(removal, holds).has_value();
}

void PayloadRetention::LowerFirst(const Payload& payload) {
  wal::Lsn& first = payload.manifest_bytes > 0 ? first_manifest_ : payload.file_bytes > 0 ? first_files_ : first_plain_;
  first = std::min(first, payload.lsn);
}

std::vector<TransactionId> PayloadRetention::Take(wal::Lsn applied, wal::Lsn low_water_mark, wal::Lsn files_mark) {
  const storage::MutexLock lock(&mutex_);
  const auto keep = std::stable_partition(
      payloads_.begin(), payloads_.end(),
      [&](const Payload& payload) { return payload.IsNeeded(applied, low_water_mark, files_mark); });
  std::vector<TransactionId> taken;
  for (auto it = keep; it != payloads_.end(); ++it) taken.push_back(it->id);
  payloads_.erase(keep, payloads_.end());
  first_plain_ = first_files_ = first_manifest_ = wal::Lsn::Max();
  for (const Payload& payload : payloads_) LowerFirst(payload);
  return taken;
}

bool PayloadRetention::HasAny(wal::Lsn applied, wal::Lsn low_water_mark, wal::Lsn files_mark) const {
  const storage::MutexLock lock(&mutex_);
  return first_plain_ <= applied || first_files_ <= std::min(applied, files_mark) ||
         first_manifest_ <= std::min(applied, low_water_mark);
}

absl::flat_hash_set<TransactionId> PayloadRetention::ids() const {
  const storage::MutexLock lock(&mutex_);
  absl::flat_hash_set<TransactionId> ids;
  for (const Payload& payload : payloads_) ids.insert(payload.id);
  return ids;
}

int64_t PayloadRetention::BytesAbove(wal::Lsn lsn, bool with_files) const {
  const storage::MutexLock lock(&mutex_);
  if (first_manifest_ == wal::Lsn::Max() && (!with_files || first_files_ == wal::Lsn::Max())) return 0;
  int64_t bytes = 0;
  for (const Payload& payload : payloads_) {
    if (payload.lsn > lsn) bytes += payload.manifest_bytes + (with_files ? payload.file_bytes : 0);
  }
  return bytes;
}

PayloadRetention::Sizes PayloadRetention::SizesAbove(wal::Lsn lsn, absl::FunctionRef<int64_t(const TransactionId&)> measure) {
  constexpr size_t kMeasuredMax = 20'000;
  absl::flat_hash_map<TransactionId, int64_t> measured;
  {
    const storage::MutexLock lock(&mutex_);
    for (const Payload& payload : payloads_) {
      if (payload.lsn > lsn && !payload.bytes && measured.size() < kMeasuredMax) measured.emplace(payload.id, 0);
    }
  }
  for (auto& [id, bytes] : measured) bytes = measure(id);
  Sizes sizes;
  {
    const storage::MutexLock lock(&mutex_);
    for (Payload& payload : payloads_) {
      if (!payload.bytes && measured.contains(payload.id)) payload.bytes = measured.at(payload.id);
      if (payload.lsn > lsn && payload.bytes.value_or(0) > 0) sizes.emplace_back(payload.lsn, payload.bytes.value_or(0));
    }
  }
  std::sort(sizes.begin(), sizes.end());
  return sizes;
}

std::map<wal::Lsn, TransactionId> PayloadRetention::LargeAbove(wal::Lsn lsn, int64_t bytes_min) const {
  const storage::MutexLock lock(&mutex_);
  std::map<wal::Lsn, TransactionId> large;
  for (const Payload& payload : payloads_) {
    if (payload.lsn > lsn && payload.bytes.value_or(0) >= bytes_min) large.emplace(payload.lsn, payload.id);
  }
  return large;
}

bool PayloadRetention::Has(const TransactionId& id) const {
  const storage::MutexLock lock(&mutex_);
  return std::any_of(payloads_.begin(), payloads_.end(), [&](const Payload& payload) { return payload.id == id; });
}

}  // namespace repotxn::txn
