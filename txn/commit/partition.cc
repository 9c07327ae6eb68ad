#include "txn/commit/partition.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "storage/base/check.h"

namespace repotxn::txn {
namespace {

// Keys that one sweep evicts from one history: about a tenth of a millisecond.
constexpr size_t kEvictedKeysMax = 1024;

}  // namespace

void PartitionTable::Touch(Slot* slot) {
  if (!std::exchange(slot->is_touched, true)) touched_.push_back(slot->partition->id);
}

std::shared_ptr<Partition> PartitionTable::Pin(wal::PartitionId id) {
  const storage::MutexLock lock(&mutex_);
  Slot& slot = partitions_[id];
  if (slot.partition == nullptr) slot.partition = std::make_shared<Partition>(id, floor_);
  Touch(&slot);
  return slot.partition;
}

void PartitionTable::BeginAnew(wal::Lsn floor) {
  std::vector<std::shared_ptr<Partition>> partitions;
  {
    const storage::MutexLock lock(&mutex_);
    floor_ = floor;
    for (auto& [id, slot] : partitions_) {
      Touch(&slot);
      partitions.push_back(slot.partition);
    }
  }
  for (const std::shared_ptr<Partition>& partition : partitions) {
    const storage::MutexLock lock(&partition->mutex);
    partition->history.BeginAnew(floor);
  }
}

std::vector<wal::PartitionId> PartitionTable::TakeDue(wal::Lsn oldest) {
  std::vector<wal::PartitionId> due;
  {
    const storage::MutexLock lock(&mutex_);
    due.swap(touched_);
  }
  for (auto it = waiting_.begin(); it != waiting_.end() && it->first <= oldest; ++it) {
    due.push_back(it->second);
  }
  std::sort(due.begin(), due.end());
  due.erase(std::unique(due.begin(), due.end()), due.end());
  return due;
}

bool PartitionTable::EvictFrom(wal::PartitionId id, wal::Lsn oldest) {
  std::shared_ptr<Partition> partition;  // destroyed outside the mutex
  {
    const storage::MutexLock lock(&mutex_);
    const auto found = partitions_.find(id);
    if (found == partitions_.end()) return false;
    Slot& slot = found->second;
    slot.is_touched = false;
    // The holder of a pin may record a commit after we have looked at the history.
    if (slot.partition.use_count() > 1) Touch(&slot);
    partition = slot.partition;
    ++visits_;
  }
  bool has_more = false;
  int64_t bytes = 0;
  wal::Lsn first, floor;
  {
    const storage::MutexLock lock(&partition->mutex);
    partition->history.SetOldestSnapshot(oldest);
    has_more = partition->history.Evict(kEvictedKeysMax);
    bytes = static_cast<int64_t>(partition->history.bytes());
    first = partition->history.first_lsn();
    floor = partition->history.floor();
  }
  const storage::MutexLock lock(&mutex_);
  Slot& slot = partitions_.at(id);
  waiting_.erase({slot.first_lsn, id});
  bytes_ -= slot.bytes;
  if (first == wal::Lsn::Max() && !slot.is_touched) {
    REPOTXN_DCHECK(partition.use_count() == 2);
    floor_ = std::max(floor_, floor);
    partitions_.erase(id);
    return false;
  }
  slot.first_lsn = first;
  slot.bytes = bytes;
  bytes_ += bytes;
  waiting_.emplace(first, id);
  return has_more;
}

int64_t PartitionTable::Evict(wal::Lsn oldest, int64_t bytes_max) {
  const storage::MutexLock evicting(&evict_mutex_);
  std::vector<wal::PartitionId> left = TakeDue(oldest);
  do {
    std::vector<wal::PartitionId> more;
    for (const wal::PartitionId id : left) {
      if (EvictFrom(id, oldest)) more.push_back(id);
    }
    left = std::move(more);
  } while (bytes_ > bytes_max && !left.empty());
  return bytes_;
}

size_t PartitionTable::size() const {
  const storage::MutexLock lock(&mutex_);
  return partitions_.size();
}

int64_t PartitionTable::visits() const {
  const storage::MutexLock lock(&mutex_);
  return visits_;
}

}  // namespace repotxn::txn
