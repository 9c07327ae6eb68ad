#include "txn/state/repository_table.h"

#include <algorithm>
#include <functional>
#include <optional>
#include <utility>

namespace repotxn::txn {

std::shared_ptr<RepositoryState> RepositoryTable::OpenLocked(const RepositoryId& id, const ClosedRepository& closed) {
  Open open{std::make_shared<RepositoryState>(fs_, packs_, id, closed, set_aside_count_, inventories_), true};
  return open_.emplace(id, std::move(open)).first->second.state;
}

std::shared_ptr<RepositoryState> RepositoryTable::FindLocked(const RepositoryId& id) {
  if (const auto open = open_.find(id); open != open_.end()) {
    open->second.is_used = true;
    return open->second.state;
  }
  const auto closed = closed_.find(id);
  if (closed == closed_.end()) return nullptr;
  std::shared_ptr<RepositoryState> state = OpenLocked(id, closed->second);
  closed_.erase(closed);
  return state;
}

std::shared_ptr<RepositoryState> RepositoryTable::Get(const RepositoryId& id, const RepositoryRow& row) {
  const storage::MutexLock lock(&mutex_);
  if (std::shared_ptr<RepositoryState> state = FindLocked(id)) return state;
  return OpenLocked(id, ClosedRepository{.partition = row.partition, .format = row.format});
}

std::shared_ptr<RepositoryState> RepositoryTable::Find(const RepositoryId& id) {
  const storage::MutexLock lock(&mutex_);
  return FindLocked(id);
}

void RepositoryTable::CloseUnused(absl::Duration now, absl::Duration kept_since, int64_t bytes_max) {
  std::vector<Open> unused;
  {
    const storage::MutexLock lock(&mutex_);
    for (auto& [id, open] : open_) {
      if (std::exchange(open.is_used, false) || open.state.use_count() > 1) {
        open.used_at = now;
        open.suspended_bytes.reset();
      } else {
        unused.push_back(open);
      }
    }
  }
  std::ranges::sort(unused, std::greater(), [](const Open& open) { return std::pair(open.used_at, open.state->id()); });
  int64_t room = bytes_max;
  for (const Open& open : unused) {
    std::optional<int64_t> bytes;
    if (open.used_at > kept_since) bytes = open.suspended_bytes ? open.suspended_bytes : Suspend(*open.state);
    if (bytes && *bytes <= room) {
      room -= *bytes;
    } else {
      CloseIfAtRest(open.state);
    }
  }
}

std::optional<int64_t> RepositoryTable::Suspend(RepositoryState& state) {
  const std::optional<int64_t> bytes = state.Suspend();
  const storage::MutexLock lock(&mutex_);
  if (const auto open = open_.find(state.id()); open != open_.end()) open->second.suspended_bytes = bytes;
  return bytes;
}

bool RepositoryTable::IsOpen(const RepositoryId& id) const {
  const storage::MutexLock lock(&mutex_);
  return open_.contains(id);
}

void RepositoryTable::CloseIfIdle(const RepositoryId& id) {
  std::shared_ptr<RepositoryState> state;
  {
    const storage::MutexLock lock(&mutex_);
    const auto open = open_.find(id);
    if (open == open_.end() || open->second.state.use_count() > 1) return;
    open->second.is_used = false;
    state = open->second.state;
  }
  CloseIfAtRest(state);
}

void RepositoryTable::CloseIfAtRest(const std::shared_ptr<RepositoryState>& state) {
  const std::optional<ClosedRepository> closed = state->AsClosed();
  if (!closed) return;
  const storage::MutexLock lock(&mutex_);
  const auto open = open_.find(state->id());
  // Whoever came since has asked for it here; he may be gone again, and have changed what we know. Ends outside of the mutex.
  if (open == open_.end() || open->second.state != state || open->second.is_used || state.use_count() > 2) return;
  closed_.insert_or_assign(state->id(), *closed);
  dirty_.erase(state->id());
  keeping_.erase(state->id());
  Account(&open->second, wal::Lsn::Max(), 0);
  open_.erase(open);
}

void RepositoryTable::Remove(const RepositoryId& id) {
  std::shared_ptr<RepositoryState> removed;  // ends after the latch is released
  const storage::MutexLock lock(&mutex_);
  const auto it = open_.find(id);
  if (it != open_.end()) {
    Account(&it->second, wal::Lsn::Max(), 0);
    removed = std::move(it->second.state);
    open_.erase(it);
  }
  closed_.erase(id);
  dirty_.erase(id);
  keeping_.erase(id);
}

void RepositoryTable::MarkDirty(const RepositoryId& id) {
  const storage::MutexLock lock(&mutex_);
  dirty_.insert(id);
  keeping_.insert(id);
}

std::vector<std::shared_ptr<RepositoryState>> RepositoryTable::StatesOf(const Ids& ids) const {
  std::vector<std::shared_ptr<RepositoryState>> states;
  for (const RepositoryId& id : ids) {
    const auto it = open_.find(id);
    if (it != open_.end()) states.push_back(it->second.state);
  }
  return states;
}

std::vector<std::shared_ptr<RepositoryState>> RepositoryTable::Dirty() const {
  const storage::MutexLock lock(&mutex_);
  return StatesOf(dirty_);
}

std::vector<std::shared_ptr<RepositoryState>> RepositoryTable::TakeDirty() {
  const storage::MutexLock lock(&mutex_);
  return StatesOf(std::exchange(dirty_, {}));
}

std::vector<std::shared_ptr<RepositoryState>> RepositoryTable::All() const {
  const storage::MutexLock lock(&mutex_);
  std::vector<std::shared_ptr<RepositoryState>> all;
  all.reserve(open_.size());
  for (const auto& [id, open] : open_) all.push_back(open.state);
  return all;
}

std::optional<ClosedRepository> RepositoryTable::FindClosed(const RepositoryId& id) const {
  std::shared_ptr<RepositoryState> suspended;
  {
    const storage::MutexLock lock(&mutex_);
    if (const auto closed = closed_.find(id); closed != closed_.end()) return closed->second;
    // Whoever only counts must not wake a suspended one, which would load its refs and make it the most recently used.
    const auto open = open_.find(id);
    if (open == open_.end() || open->second.is_used || !open->second.suspended_bytes) return std::nullopt;
    suspended = open->second.state;
  }
  return suspended->AsClosed();
}

int64_t RepositoryTable::open_count() const {
  const storage::MutexLock lock(&mutex_);
  return std::ssize(open_);
}

void RepositoryTable::Account(Open* open, wal::Lsn next_trim, int64_t bytes) {
  trim_at_.erase({open->next_trim, open->state->id()});
  if (next_trim != wal::Lsn::Max()) trim_at_.emplace(next_trim, open->state->id());
  open->next_trim = next_trim;
  bytes_ += bytes - open->bytes;
  open->bytes = bytes;
}

RepositoryTable::Trimmed RepositoryTable::Trim(wal::Lsn oldest) {
  const storage::MutexLock trimming(&trim_mutex_);
  std::vector<std::shared_ptr<RepositoryState>> due;
  {
    const storage::MutexLock lock(&mutex_);
    for (auto it = trim_at_.begin(); it != trim_at_.end() && it->first <= oldest; ++it) keeping_.insert(it->second);
    due = StatesOf(std::exchange(keeping_, {}));
  }
  for (const std::shared_ptr<RepositoryState>& state : due) {
    // Asked first: the materializer changes a dirty repository's versions without marking it.
    const bool is_dirty = state->has_dirty();
    state->Trim(oldest);
    const wal::Lsn next_trim = state->next_trim();
    // What one that is set aside owes may stay for long, and grows no more: it must not hold the others back.
    const int64_t bytes = state->overlay_bytes() - (state->fault().ok() ? 0 : state->dirty_bytes());
    const storage::MutexLock lock(&mutex_);
    const auto open = open_.find(state->id());
    if (open == open_.end()) continue;  // purged
    Account(&open->second, next_trim, bytes);
    if (is_dirty) keeping_.insert(state->id());
  }
  const storage::MutexLock lock(&mutex_);
  return {bytes_, std::ssize(due)};
}

}  // namespace repotxn::txn
