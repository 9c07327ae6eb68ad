#include "services/cache/cache_table.h"

#include <algorithm>

#include "storage/base/check.h"

namespace repotxn::txn::cache {

void CacheTable::Change(const RepositoryId& id, absl::FunctionRef<void(Entry&)> change) {
  Entry& entry = entries_[id];
  const Entry before = entry;
  change(entry);
  REPOTXN_DCHECK(entry.holds >= 0);
  totals_.bytes += entry.usage.bytes - before.usage.bytes;
  totals_.backlog += entry.usage.backlog - before.usage.backlog;
  totals_.stranded += entry.usage.stranded - before.usage.stranded;
  totals_.repositories += (entry.usage.bytes > 0) - (before.usage.bytes > 0);
  const auto move = [&id](Order& order, absl::Time from, absl::Time to) {
    if (from == to) return;
    order.erase({from, id});
    if (to != absl::InfiniteFuture()) order.emplace(to, id);
  };
  const auto rank = [](const Entry& of) {
    return of.holds == 0 && of.usage.evictable > 0 ? of.used.value_or(of.usage.written)
                                                   : absl::InfiniteFuture();
  };
  move(victims_, rank(before), rank(entry));
  move(due_, before.usage.due, entry.usage.due);
  if (entry.holds == 0 && !entry.is_evicting && entry.usage.bytes == 0 && !entry.usage.is_stuck &&
      entry.usage.due == absl::InfiniteFuture() && !(entry.used && unmeasured_.contains(id))) {
    REPOTXN_DCHECK(entry.usage.backlog == 0 && entry.usage.evictable == 0 &&
                   entry.usage.stranded == 0);
    entries_.erase(id);
  }
}

std::vector<RepositoryId> CacheTable::Hold(absl::Span<const RepositoryId> ids,
                                           std::optional<absl::Time> now) {
  std::vector<RepositoryId> doubtful;
  const storage::MutexLock lock(&mutex_);
  // The order of uses must not depend on a clock that stands still or goes back.
  if (now) now = last_use_ = std::max(*now, last_use_) + absl::Nanoseconds(1);
  for (const RepositoryId& id : ids) {
    Change(id, [&now](Entry& entry) {
      ++entry.holds;
      if (now) entry.used = now;
    });
    while (entries_.at(id).is_evicting) changed_.Wait(&mutex_);
    if (entries_.at(id).is_whole) continue;
    doubtful.push_back(id);
    // The pass after the start may not have reached it, and its use must be remembered until then.
    if (now) unmeasured_.try_emplace(id);
  }
  return doubtful;
}

void CacheTable::Release(absl::Span<const RepositoryId> ids) {
  const storage::MutexLock lock(&mutex_);
  for (const RepositoryId& id : ids) Change(id, [](Entry& entry) { --entry.holds; });
  changed_.SignalAll();
}

void CacheTable::SetWhole(const RepositoryId& id, bool is_whole) {
  const storage::MutexLock lock(&mutex_);
  REPOTXN_DCHECK(entries_.at(id).holds > 0);
  entries_.at(id).is_whole = is_whole;
}

void CacheTable::NoteChanged(const RepositoryId& id, wal::Lsn lsn, int64_t bytes) {
  const storage::MutexLock lock(&mutex_);
  unmeasured_[id] = std::max(unmeasured_[id], lsn);
  if (bytes == 0) return;
  Change(id, [bytes](Entry& entry) {
    entry.usage.bytes += bytes;
    entry.usage.backlog += bytes;
  });
}

std::vector<RepositoryId> CacheTable::TakeChanged(wal::Lsn committed) {
  std::vector<RepositoryId> ids;
  const storage::MutexLock lock(&mutex_);
  std::erase_if(unmeasured_, [&](const auto& each) {
    ids.push_back(each.first);
    return each.second <= committed;
  });
  return ids;
}

void CacheTable::SetUsage(const RepositoryId& id, const Usage& usage) {
  const storage::MutexLock lock(&mutex_);
  Change(id, [&usage](Entry& entry) { entry.usage = usage; });
  changed_.SignalAll();
}

std::vector<RepositoryId> CacheTable::Due(absl::Time time) const {
  std::vector<RepositoryId> ids;
  const storage::MutexLock lock(&mutex_);
  for (auto each = due_.begin(); each != due_.end() && each->first <= time; ++each)
    ids.push_back(each->second);
  return ids;
}

std::optional<RepositoryId> CacheTable::FindStuck() const {
  const storage::MutexLock lock(&mutex_);
  for (const auto& [id, entry] : entries_) {
    if (entry.usage.is_stuck) return id;
  }
  return std::nullopt;
}

bool CacheTable::CanShrink() const {
  const storage::MutexLock lock(&mutex_);
  return totals_.backlog > 0 || !victims_.empty();
}

std::optional<RepositoryId> CacheTable::ChooseVictim(absl::Time now) {
  const storage::MutexLock lock(&mutex_);
  for (const auto& [used, id] : victims_) {
    Entry& entry = entries_.at(id);
    if (entry.put_off_until > now) continue;
    entry.put_off_until = absl::InfiniteFuture();
    return id;
  }
  return std::nullopt;
}

void CacheTable::PutOff(const RepositoryId& id, absl::Time until) {
  const storage::MutexLock lock(&mutex_);
  Change(id, [until](Entry& entry) { entry.put_off_until = until; });
}

bool CacheTable::BeginEviction(const RepositoryId& id) {
  bool begins = false;
  const storage::MutexLock lock(&mutex_);
  Change(id, [&begins](Entry& entry) {
    begins = !entry.is_evicting && (entry.holds == 0 || REPOTXN_PLANT("cache.evict_held"));
    if (!begins) return;
    entry.is_evicting = true;
    entry.is_whole = false;
  });
  return begins;
}

void CacheTable::EndEviction(const RepositoryId& id) {
  const storage::MutexLock lock(&mutex_);
  Change(id, [](Entry& entry) { entry.is_evicting = false; });
  changed_.SignalAll();
}

CacheTable::Totals CacheTable::totals() const {
  const storage::MutexLock lock(&mutex_);
  return totals_;
}

bool CacheTable::Reserve(int64_t bytes, int64_t cache_bytes, int64_t free_bytes) {
  const storage::MutexLock lock(&mutex_);
  const int64_t reserved = totals_.reserved + bytes;
  if (reserved > free_bytes || totals_.bytes + reserved > cache_bytes) return false;
  totals_.reserved = reserved;
  return true;
}

void CacheTable::Unreserve(int64_t bytes) {
  const storage::MutexLock lock(&mutex_);
  totals_.reserved -= bytes;
  REPOTXN_DCHECK(totals_.reserved >= 0);
  changed_.SignalAll();
}

void CacheTable::AwaitChange(absl::Duration timeout) {
  const storage::MutexLock lock(&mutex_);
  changed_.WaitFor(&mutex_, timeout);
}

}  // namespace repotxn::txn::cache
