#include "txn/apply/deferred_work.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "storage/log.h"

namespace repotxn::txn {
namespace {

bool HaveCommonId(const std::set<RepositoryId>& few, const std::set<RepositoryId>& many) {
  return std::any_of(few.begin(), few.end(), [&](const auto& id) { return many.contains(id); });
}

bool ChangesObjectsOf(const EntryEffects& effects, const RepositoryId& id) {
  const auto is_its = [&id](const auto& operation) { return operation.id == id; };
  return std::ranges::any_of(effects.created, is_its) ||
         std::ranges::any_of(effects.packs, is_its) ||
         std::ranges::any_of(effects.alternates, is_its);
}

}  // namespace

void DeferredWork::DoOrDefer(const EntryEffects& effects, const TransactionId& id, wal::Lsn lsn) {
  if (!effects.has_directory_work()) return;
  uint64_t newest = newest_started_.load();
  while (newest < lsn.value() && !newest_started_.compare_exchange_weak(newest, lsn.value())) {
  }
  if (!empty()) {
    const storage::MutexLock lock(&mutex_);
    DropWorkOfPurged(effects);
    if (HaveCommonId(DirectoriesOf(effects), blocked_)) {
      return Defer(lsn, {id, effects,
                         absl::UnavailableError("an earlier change to the directory has failed")});
    }
  }
  // Entries that are in flight together do not conflict, so their work may run in any order.
  absl::Status status = work_(effects, id, lsn);
  if (status.ok()) return;
  const storage::MutexLock lock(&mutex_);
  Defer(lsn, {id, effects, std::move(status)});
}

void DeferredWork::Defer(wal::Lsn lsn, Entry entry) {
  storage::LogError(
      absl::StrCat("directory work of entry ", lsn.value(),
                   " failed; its repositories are set aside: ", entry.failure.message()));
  is_empty_.store(false);
  generation_.fetch_add(1);
  for (const wal::CreateRepository& created : entry.effects.created) {
    repositories_->Get(created.id, RepositoryRow{created.path, created.partition, created.format});
  }
  NoteFailure(entry);
  blocked_.merge(DirectoriesOf(entry.effects));
  for (const auto& [id, target] : entry.effects.released) {
    if (auto state = repositories_->Find(id))
      entry.effects.released_states.push_back(std::move(state));
  }
  entry.effects.repositories.clear();
  entry.effects.keys.clear();
  entries_.emplace(lsn, std::move(entry));
}

// This lets an operator get rid of a directory that cannot be repaired.
void DeferredWork::DropWorkOfPurged(const EntryEffects& purge) {
  if (!purge.released.empty()) return;
  for (const RepositoryId& id : purge.purged) {
    if (blocked_.erase(id) == 0) continue;
    const auto is_purged = [&id](const auto& operation) { return operation.id == id; };
    for (auto& [lsn, entry] : entries_) {
      std::erase_if(entry.effects.created, is_purged);
      std::erase_if(entry.effects.packs, is_purged);
      std::erase_if(entry.effects.derived, is_purged);
      std::erase_if(entry.effects.alternates, is_purged);
    }
  }
}

void DeferredWork::NoteFailure(Entry& entry) {
  entry.retry_at = clock_->Monotonic() + entry.delay;
  // Writes should resume as soon as space returns.
  if (!absl::IsResourceExhausted(entry.failure))
    entry.delay = std::min(2 * entry.delay, absl::Minutes(1));
  // The cause may have a code such as kNotFound, which a reader would take for an answer.
  const absl::Status fault =
      absl::UnavailableError(absl::StrCat("repository is set aside: ", entry.failure.message()));
  for (const RepositoryId& id : DirectoriesOf(entry.effects)) {
    const std::shared_ptr<RepositoryState> state = repositories_->Find(id);
    if (state == nullptr) continue;  // Purged.
    const storage::MutexLock latch(state->latch());
    state->SetAside(fault, clock_->Monotonic());
    state->SetOwesDirectoryWork(true, ChangesObjectsOf(entry.effects, id));
  }
}

absl::Status DeferredWork::Retry(Materializer::Try which) {
  if (empty()) return absl::OkStatus();
  const storage::MutexLock lock(&mutex_);
  std::set<RepositoryId> still_blocked;
  for (auto it = entries_.begin(); it != entries_.end();) {
    Entry& entry = it->second;
    std::set<RepositoryId> ids = DirectoriesOf(entry.effects);
    if (!HaveCommonId(ids, still_blocked) &&
        (which == Materializer::Try::kAll || clock_->Monotonic() >= entry.retry_at)) {
      entry.failure = work_(entry.effects, entry.id, it->first);
      if (entry.failure.ok()) {
        it = entries_.erase(it);
        continue;
      }
      NoteFailure(entry);
    }
    still_blocked.merge(ids);
    ++it;
  }
  if (still_blocked != blocked_) {
    for (const RepositoryId& id : blocked_) {
      const auto state = still_blocked.contains(id) ? nullptr : repositories_->Find(id);
      if (state == nullptr) continue;
      const storage::MutexLock latch(state->latch());
      state->SetOwesDirectoryWork(false);
    }
    generation_.fetch_add(1);
    blocked_ = std::move(still_blocked);
  }
  is_empty_.store(entries_.empty());
  return entries_.empty() ? absl::OkStatus() : entries_.begin()->second.failure;
}

bool DeferredWork::Concerns(const RepositoryId& id) const {
  if (empty()) return false;
  const storage::MutexLock lock(&mutex_);
  return blocked_.contains(id);
}

}  // namespace repotxn::txn
