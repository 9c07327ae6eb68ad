#include "txn/state/inventory_table.h"

#include "absl/strings/escaping.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "storage/log.h"
#include "storage/status_macros.h"
#include "txn/format/catalogue.h"
#include "txn/state/repository_state.h"

namespace repotxn::txn {

std::string InventoryKey(const RepositoryId& id) {
  return absl::StrCat(kInventoryPrefix, id.bytes());
}

absl::Status InventoryTable::Open(wal::Lsn applied, Options options) {
  options_ = std::move(options);
  is_caught_up_.store(!options_.is_replica);
  const std::string end = storage::PrefixEnd(kInventoryPrefix);
  uint64_t kept_until = 0;
  bool has_position = false;
  bool has_rows = false;
  REPOTXN_RETURN_IF_ERROR(
      metadata_->Scan(kInventoryPrefix, end, [&](absl::string_view key, absl::string_view value) {
        has_rows = key != kInventoryPrefix;
        if (!has_rows) has_position = absl::SimpleAtoi(value, &kept_until);
        return !has_rows;
      }));
  if (has_position && kept_until >= applied.value() && options_.keeps_rows) return absl::OkStatus();
  const storage::MutexLock lock(&store_mutex_);
  unwritten_applied_ = applied;
  if (!has_rows) return absl::OkStatus();
  storage::LogWarning(
      "dropping the inventories, since an earlier release may have changed the store");
  storage::MetadataBatch batch;
  batch.DeleteRange(kInventoryPrefix, end);
  return metadata_->Write(batch, storage::MetadataSync::kUnsynced);
}

absl::StatusOr<std::optional<RepositoryInventory>> InventoryTable::Load(const RepositoryId& id) {
  const absl::StatusOr<std::string> row = metadata_->Get(InventoryKey(id));
  if (absl::IsNotFound(row.status())) return std::nullopt;
  REPOTXN_RETURN_IF_ERROR(row.status());
  return DecodeInventoryRow(*row);
}

absl::StatusOr<RepositoryInventory> DecodeInventoryRow(absl::string_view row) {
  REPOTXN_ASSIGN_OR_RETURN(const auto versioned, SplitVersion(row));
  REPOTXN_ASSIGN_OR_RETURN(RepositoryInventory inventory,
                           RepositoryInventory::Decode(versioned.second));
  inventory.lsn = versioned.first;
  return inventory;
}

absl::Status InventoryTable::Store(const std::vector<std::shared_ptr<RepositoryState>>& states) {
  // One at a time, or an older row could overwrite a newer one or come back after a purge.
  const storage::MutexLock storing(&store_mutex_);
  storage::MetadataBatch batch;
  std::vector<std::pair<RepositoryState*, wal::Lsn>> written;
  for (const std::shared_ptr<RepositoryState>& state : states) {
    const auto row = state->UnstoredInventory();
    if (!row) continue;
    batch.Put(InventoryKey(state->id()), WithVersion(row->first, row->second));
    written.emplace_back(state.get(), row->first);
  }
  std::set<RepositoryId> purged;
  {
    const storage::MutexLock lock(&mutex_);
    purged = purged_;
  }
  for (const RepositoryId& id : purged) batch.Delete(InventoryKey(id));
  if (batch.empty()) return absl::OkStatus();
  if (unwritten_applied_) batch.Put(kInventoryPrefix, absl::StrCat(unwritten_applied_->value()));
  REPOTXN_RETURN_IF_ERROR(metadata_->Write(batch, storage::MetadataSync::kUnsynced));
  unwritten_applied_.reset();
  for (const auto& [state, lsn] : written) state->NoteInventoryStored(lsn);
  const storage::MutexLock lock(&mutex_);
  for (const RepositoryId& id : purged) purged_.erase(id);
  return absl::OkStatus();
}

void InventoryTable::AddApplied(wal::Lsn applied, storage::MetadataBatch* batch) {
  const storage::MutexLock storing(&store_mutex_);
  if (unwritten_applied_) unwritten_applied_ = applied;
  batch->Put(kInventoryPrefix, absl::StrCat(applied.value()));
}

void InventoryTable::NotePurged(const RepositoryId& id) {
  const storage::MutexLock lock(&mutex_);
  purged_.insert(id);
  if (blocked_.erase(id) > 0) unblocked_.SignalAll();
}

void InventoryTable::SetBlocked(const RepositoryId& id, std::vector<FileDamage> damage) {
  const storage::MutexLock lock(&mutex_);
  if (damage.empty()) {
    if (blocked_.erase(id) > 0) unblocked_.SignalAll();
    return;
  }
  const auto [block, is_new] = blocked_.try_emplace(id);
  block->second.damage = std::move(damage);
  if (!is_new) return;
  block->second.since = clock_->Monotonic();
  const FileDamage& first = block->second.damage.front();
  storage::LogError(absl::StrCat("repository ", id.ToHex(),
                                 " disagrees with its inventory: ", absl::CHexEscape(first.file),
                                 ": ", absl::CHexEscape(first.problem)));
  if (wake_repairer_) wake_repairer_();
}

InventoryTable::Blocked InventoryTable::blocked() const {
  Blocked all;
  const storage::MutexLock lock(&mutex_);
  for (const auto& [id, block] : blocked_) all.emplace(id, block.damage);
  return all;
}

void InventoryTable::SetRepairer(std::function<void()> wake, absl::Duration patience) {
  const storage::MutexLock lock(&mutex_);
  wake_repairer_ = std::move(wake);
  patience_ = patience;
  unblocked_.SignalAll();
}

bool InventoryTable::AwaitRepair(const RepositoryId& id) {
  const storage::MutexLock lock(&mutex_);
  while (wake_repairer_ && patience_ > absl::ZeroDuration()) {
    const auto block = blocked_.find(id);
    if (block == blocked_.end()) return true;
    const absl::Duration left = block->second.since + patience_ - clock_->Monotonic();
    if (left <= absl::ZeroDuration() || unblocked_.WaitFor(&mutex_, left)) break;
  }
  return false;
}

}  // namespace repotxn::txn
