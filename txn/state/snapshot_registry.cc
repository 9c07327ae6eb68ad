#include "txn/state/snapshot_registry.h"

#include <algorithm>
#include <iterator>

#include "storage/base/check.h"

namespace repotxn::txn {

namespace {

constexpr size_t kSpareNodesMax = 1024;

}  // namespace

SnapshotRegistry::Counts::iterator SnapshotRegistry::PlaceOf(wal::Lsn lsn, Counts* counts) {
  return std::lower_bound(counts->begin(), counts->end(), lsn,
                          [](const auto& count, wal::Lsn other) { return count.first < other; });
}

void SnapshotRegistry::Add(wal::Lsn lsn, Counts* counts) {
  auto it = PlaceOf(lsn, counts);
  if (it == counts->end() || it->first != lsn) it = counts->emplace(it, lsn, 0);
  ++it->second;
}

wal::Lsn SnapshotRegistry::Take(Counts* counts) {
  const wal::Lsn lsn(committed_->load(std::memory_order_acquire));
  Add(lsn, counts);
  return lsn;
}

void SnapshotRegistry::Drop(wal::Lsn lsn, Counts* counts) {
  const auto it = PlaceOf(lsn, counts);
  const bool is_counted = it != counts->end() && it->first == lsn;
  REPOTXN_DCHECK(is_counted);
  if (is_counted && --it->second == 0) counts->erase(it);
}

wal::Lsn SnapshotRegistry::Enter() {
  const storage::MutexLock lock(&mutex_);
  return Take(&readers_);
}

void SnapshotRegistry::Leave(wal::Lsn lsn) {
  const storage::MutexLock lock(&mutex_);
  Drop(lsn, &readers_);
}

wal::Lsn SnapshotRegistry::EnterDirectory() {
  const storage::MutexLock lock(&mutex_);
  return Take(&directories_);
}

void SnapshotRegistry::LeaveDirectory(wal::Lsn lsn) {
  const storage::MutexLock lock(&mutex_);
  Drop(lsn, &directories_);
}

std::shared_ptr<const wal::Lsn> SnapshotRegistry::HoldFiles(std::vector<RepositoryId> repositories, wal::Lsn lsn, Held held) {
  {
    const storage::MutexLock lock(&mutex_);
    REPOTXN_DCHECK(OldestUseOfAll() <= lsn);
    for (const RepositoryId& id : repositories) Add(lsn, &(held == Held::kFiles ? holds_ : object_holds_)[id]);
  }
  return {new wal::Lsn(lsn), [this, held, repositories = std::move(repositories)](const wal::Lsn* kept) {
            const std::unique_ptr<const wal::Lsn> owned(kept);
            const storage::MutexLock lock(&mutex_);
            auto& holds = held == Held::kFiles ? holds_ : object_holds_;
            for (const RepositoryId& id : repositories) {
              Counts& counts = holds[id];
              Drop(*owned, &counts);
              if (counts.empty()) holds.erase(id);
            }
          }};
}

wal::Lsn SnapshotRegistry::Open(TransactionLife* life) {
  const storage::MutexLock lock(&mutex_);
  REPOTXN_DCHECK(!life->is_registered_);
  life->registered_lsn_ = Take(&readers_);
  life->is_registered_ = true;
  if (spare_.empty()) spare_.emplace_back();
  life->place_ = spare_.begin();
  *life->place_ = life;
  open_.splice(open_.end(), spare_, life->place_);
  return life->registered_lsn_;
}

void SnapshotRegistry::Unlink(TransactionLife* life) {
  spare_.splice(spare_.begin(), open_, life->place_);
  if (spare_.size() > kSpareNodesMax) spare_.pop_back();
  life->is_registered_ = false;
  Drop(life->registered_lsn_, &readers_);
  if (life->files_lsn_) Drop(*life->files_lsn_, &directories_);
}

bool SnapshotRegistry::Close(TransactionLife* life) {
  const storage::MutexLock lock(&mutex_);
  if (!life->is_registered_) return false;  // I2
  Unlink(life);
  return true;
}

void SnapshotRegistry::Move(TransactionLife* life, wal::Lsn entered) {
  const storage::MutexLock lock(&mutex_);
  REPOTXN_DCHECK(life->is_registered_ && life->registered_lsn_ <= entered);
  Drop(life->registered_lsn_, &readers_);
  life->registered_lsn_ = entered;
  // Others may have come meanwhile with a newer one: back from the end, past a few.
  auto place = open_.end();
  while (place != open_.begin() && (*std::prev(place))->registered_lsn_ > entered) --place;
  open_.splice(place, open_, life->place_);  // I1
}

void SnapshotRegistry::KeepFiles(TransactionLife* life) {
  const storage::MutexLock lock(&mutex_);
  REPOTXN_DCHECK(life->is_registered_);
  if (life->files_lsn_) return;
  life->files_lsn_ = life->registered_lsn_;
  Add(life->registered_lsn_, &directories_);
}

void SnapshotRegistry::AddMovable(std::shared_ptr<MovableSnapshot> snapshot) {
  const storage::MutexLock lock(&mutex_);
  movable_.push_back(std::move(snapshot));
}

void SnapshotRegistry::RemoveMovable(const std::shared_ptr<MovableSnapshot>& snapshot) {
  const storage::MutexLock lock(&mutex_);
  std::erase(movable_, snapshot);
}

std::vector<std::shared_ptr<MovableSnapshot>> SnapshotRegistry::Movable() const {
  const storage::MutexLock lock(&mutex_);
  return movable_;
}

void SnapshotRegistry::EnterChild(const TransactionId& id) {
  const storage::MutexLock lock(&mutex_);
  ++children_[id];
}

void SnapshotRegistry::LeaveChild(const TransactionId& id, absl::Duration now) {
  const storage::MutexLock lock(&mutex_);
  const auto it = children_.find(id);
  REPOTXN_DCHECK(it != children_.end());
  if (it != children_.end() && --it->second == 0) children_.erase(it);
  for (TransactionLife* life : open_) {
    if (life->id() == id) life->NoteUse(now);
  }
}

std::vector<SnapshotRegistry::Ended> SnapshotRegistry::EndIdle(absl::Duration since,
                                                               const absl::Status& why) {
  std::vector<Ended> ended;
  const storage::MutexLock lock(&mutex_);
  for (auto it = open_.begin(); it != open_.end();) {
    TransactionLife* const life = *it++;
    if (children_.contains(life->id()) || !life->EndIfIdleSince(since, why)) continue;
    ended.push_back(Ended{life->id(), life->is_attempt()});
    Unlink(life);
  }
  return ended;
}

std::vector<SnapshotRegistry::Ended> SnapshotRegistry::EndOldest(
    absl::FunctionRef<absl::Status(wal::Lsn snapshot)> why) {
  std::vector<Ended> ended;
  const storage::MutexLock lock(&mutex_);
  if (open_.empty()) return ended;
  const wal::Lsn oldest = open_.front()->registered_lsn_;
  if (oldest.value() >= committed_->load(std::memory_order_acquire)) return ended;
  const absl::Status reason = why(oldest);
  for (auto it = open_.begin(); it != open_.end() && (*it)->registered_lsn_ == oldest;) {
    TransactionLife* const life = *it++;
    if (!life->End(reason)) continue;
    ended.push_back(Ended{life->id(), life->is_attempt()});
    Unlink(life);
  }
  return ended;
}

std::vector<SnapshotRegistry::Ended> SnapshotRegistry::Interrupt(const TransactionId& id,
                                                                 const absl::Status& why) {
  std::vector<Ended> ended;
  const storage::MutexLock lock(&mutex_);
  for (auto it = open_.begin(); it != open_.end();) {
    TransactionLife* const life = *it++;
    if (life->id() != id || !life->Interrupt(why)) continue;
    ended.push_back(Ended{id, life->is_attempt()});
    Unlink(life);
  }
  return ended;
}

absl::flat_hash_map<TransactionId, SnapshotRegistry::Use> SnapshotRegistry::Uses() const {
  absl::flat_hash_map<TransactionId, Use> uses;
  const storage::MutexLock lock(&mutex_);
  for (const TransactionLife* life : open_) {
    uses[life->id()] = {life->registered_lsn_, children_.contains(life->id()) ? std::nullopt : life->IdleSince()};
  }
  return uses;
}

wal::Lsn SnapshotRegistry::OldestReaderLocked() const {
  return readers_.empty() ? wal::Lsn(committed_->load(std::memory_order_acquire)) : readers_.begin()->first;
}

wal::Lsn SnapshotRegistry::OldestReader() const {
  const storage::MutexLock lock(&mutex_);
  return OldestReaderLocked();
}

wal::Lsn SnapshotRegistry::OldestUseOfAll() const {
  const wal::Lsn reader = OldestReaderLocked();
  return directories_.empty() ? reader : std::min(reader, directories_.begin()->first);
}

wal::Lsn SnapshotRegistry::OldestInUse() const {
  const storage::MutexLock lock(&mutex_);
  wal::Lsn oldest = OldestUseOfAll();
  for (const auto& [id, counts] : holds_) oldest = std::min(oldest, counts.front().first);
  for (const auto& [id, counts] : object_holds_) oldest = std::min(oldest, counts.front().first);
  return oldest;
}

wal::Lsn SnapshotRegistry::OldestUseOf(const RepositoryId& id, wal::Lsn objects_removed) const {
  if (REPOTXN_PLANT("rest.hold_whole_store")) return OldestInUse();
  const storage::MutexLock lock(&mutex_);
  const auto oldest_in = [&id](const auto& holds) {
    const auto held = holds.find(id);
    return held == holds.end() ? wal::Lsn::Max() : held->second.front().first;
  };
  const wal::Lsn of_objects = oldest_in(object_holds_);
  return std::min({OldestUseOfAll(), oldest_in(holds_), of_objects < objects_removed ? of_objects : wal::Lsn::Max()});
}

}  // namespace repotxn::txn
