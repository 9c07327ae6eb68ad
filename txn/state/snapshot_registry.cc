#include "txn/state/snapshot_registry.h"

#include <algorithm>
#include <iterator>

#include "absl/container/inlined_vector.h"
#include "storage/base/check.h"
#include "txn/state/file_hold.h"

namespace repotxn::txn {

namespace {

constexpr size_t kSpareNodesMax = 1024;

bool HasWait(const std::vector<std::shared_ptr<SnapshotRegistry::GitWait>>& waits, const TransactionLife* life) {
  return std::ranges::any_of(waits, [life](const auto& wait) { return wait->life == life; });
}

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

wal::Lsn SnapshotRegistry::HoldStore(HoldOwner owner) {
  const storage::MutexLock lock(&mutex_);
  return Take(owner == HoldOwner::kSnapshot ? &readers_ : &holds_[{std::nullopt, owner, HoldStrength::kFiles}]);
}

void SnapshotRegistry::HoldRepositories(absl::Span<const RepositoryId> ids, const HoldTerms& terms) {
  const storage::MutexLock lock(&mutex_);
  for (const RepositoryId& id : ids) Add(terms.since, &holds_[{id, terms.owner, terms.strength}]);
}

void SnapshotRegistry::Release(absl::Span<const RepositoryId> ids, const HoldTerms& terms) {
  const storage::MutexLock lock(&mutex_);
  if (terms.owner == HoldOwner::kSnapshot) return Drop(terms.since, &readers_);
  if (ids.empty()) DropHold({std::nullopt, terms.owner, terms.strength}, terms.since);
  DropHolds(ids, terms);
}

SnapshotRegistry::BoundKey SnapshotRegistry::Bind(const TransactionId& id, BoundHold hold) {
  const storage::MutexLock lock(&mutex_);
  return bound_holds_.emplace(BoundKey(id, ++last_bound_hold_), std::move(hold)).first->first;
}

void SnapshotRegistry::ReleaseBound(const BoundKey& key) {
  const storage::MutexLock lock(&mutex_);
  if (const auto bound = bound_holds_.extract(key)) DropHolds(bound.mapped().ids, bound.mapped().terms);
}

void SnapshotRegistry::EndBoundHolds(const TransactionId& id, HoldEnd reached) {
  for (auto next = bound_holds_.lower_bound({id, 0}); next != bound_holds_.end() && next->first.first == id;) {
    const auto bound = next++;
    if (bound->second.end > reached) continue;
    DropHolds(bound->second.ids, bound->second.terms);
    bound_holds_.erase(bound);
  }
}

void SnapshotRegistry::DropHolds(absl::Span<const RepositoryId> ids, const HoldTerms& terms) {
  for (const RepositoryId& id : ids) DropHold({id, terms.owner, terms.strength}, terms.since);
}

void SnapshotRegistry::DropHold(const HoldKey& key, wal::Lsn since) {
  const auto held = holds_.find(key);
  if (REPOTXN_STOP_IF(held == holds_.end())) return;
  Drop(since, &held->second);
  if (held->second.empty()) holds_.erase(held);
}

wal::Lsn SnapshotRegistry::Open(TransactionLife* life) {
  const storage::MutexLock lock(&mutex_);
  REPOTXN_DCHECK(!life->is_registered_);
  life->registered_lsn_ = wal::Lsn(committed_->load(std::memory_order_acquire));
  life->is_registered_ = true;
  if (spare_.empty()) spare_.emplace_back();
  life->place_ = spare_.begin();
  *life->place_ = life;
  open_.splice(open_.end(), spare_, life->place_);
  return life->registered_lsn_;
}

void SnapshotRegistry::AddGitWait(std::shared_ptr<GitWait> wait) {
  const storage::MutexLock lock(&mutex_);
  git_waits_.push_back(std::move(wait));
}

void SnapshotRegistry::RemoveGitWait(const std::shared_ptr<GitWait>& wait) {
  const storage::MutexLock lock(&mutex_);
  std::erase(git_waits_, wait);
  const TransactionLife* const life = wait->life;
  if (life->is_attempt() && !life->is_registered_ && !HasWait(git_waits_, life)) EndBoundHolds(life->id(), HoldEnd::kSnapshotEnd);
}

std::shared_ptr<TransactionRecord> SnapshotRegistry::RecordOfGitWait(const TransactionId& id) const {
  const storage::MutexLock lock(&mutex_);
  for (const auto& wait : git_waits_) {
    if (wait->life->id() == id) return {wait, wait->record.get()};
  }
  return nullptr;
}

void SnapshotRegistry::Unlink(TransactionLife* life) {
  spare_.splice(spare_.begin(), open_, life->place_);
  if (spare_.size() > kSpareNodesMax) spare_.pop_back();
  life->is_registered_ = false;
  if (bound_holds_.empty()) return;
  // The retry will rely on what a step finds in a write snapshot, so RemoveGitWait() ends these holds.
  if (life->is_attempt() && !life->is_aborted_ && HasWait(git_waits_, life)) return;
  const bool is_lost = !life->is_attempt() && !life->CheckNotEnded().ok();
  EndBoundHolds(life->id(), life->is_aborted_ ? HoldEnd::kAbort : is_lost ? HoldEnd::kLoss : HoldEnd::kSnapshotEnd);
}

bool SnapshotRegistry::Close(TransactionLife* life) {
  const storage::MutexLock lock(&mutex_);
  if (!life->is_registered_) return false;  // I2
  Unlink(life);
  return true;
}

void SnapshotRegistry::Move(TransactionLife* life, const ScopedSnapshot& snapshot) {
  const wal::Lsn entered = snapshot.lsn();
  const storage::MutexLock lock(&mutex_);
  REPOTXN_DCHECK(life->is_registered_ && life->registered_lsn_ <= entered);
  life->registered_lsn_ = entered;
  // Others may have come meanwhile with a newer one: back from the end, past a few.
  auto place = open_.end();
  while (place != open_.begin() && (*std::prev(place))->registered_lsn_ > entered) --place;
  open_.splice(place, open_, life->place_);  // I1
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
  bool is_in_call = false;
  for (auto it = open_.begin(); it != open_.end();) {
    TransactionLife* const life = *it++;
    if (life->id() != id) continue;
    life->is_aborted_ = true;
    if (!life->Interrupt(why)) {
      is_in_call = true;
      continue;
    }
    ended.push_back(Ended{id, life->is_attempt()});
    Unlink(life);
  }
  // A staged pack can precede the snapshot, and a download can outlast it.
  if (!is_in_call) EndBoundHolds(id, HoldEnd::kAbort);
  for (const auto& wait : git_waits_) {
    if (wait->life->id() == id) wait->life->children_.End(why);
  }
  return ended;
}

absl::flat_hash_map<TransactionId, SnapshotRegistry::Use> SnapshotRegistry::Uses() const {
  absl::flat_hash_map<TransactionId, Use> uses;
  const storage::MutexLock lock(&mutex_);
  for (const TransactionLife* life : open_) {
    Use& use = uses[life->id()];
    use = {life->registered_lsn_, children_.contains(life->id()) ? std::nullopt : life->IdleSince(), life->registered_lsn_};
    for (const auto& hold : life->call_holds()) use.streamed.push_back(hold.id);
  }
  for (const auto& wait : git_waits_) {
    Use& use = uses[wait->life->id()];
    use.snapshot_lsn = wait->life->registered_lsn_;
    use.streamed.insert(use.streamed.end(), wait->repositories.begin(), wait->repositories.end());
  }
  for (const auto& [key, bound] : bound_holds_) {
    const auto use = uses.find(key.first);
    // Has() would take any other hold for one since the snapshot, and blame the wrong transaction.
    if (use == uses.end() || bound.terms.owner != HoldOwner::kTransaction || bound.terms.since != use->second.snapshot_lsn) continue;
    use->second.streamed.insert(use->second.streamed.end(), bound.ids.begin(), bound.ids.end());
  }
  return uses;
}

bool SnapshotRegistry::Use::Has(const HoldTerms& hold) const {
  if (!hold.repository) return files_lsn == hold.since;
  return (snapshot_lsn <= hold.since || hold.since == wal::Lsn::Zero()) && std::ranges::count(streamed, *hold.repository) > 0;
}

wal::Lsn SnapshotRegistry::OldestReaderLocked() const {
  return open_.empty() ? OldestOfAllFiles() : std::min(OldestOfAllFiles(), open_.front()->registered_lsn_);
}

wal::Lsn SnapshotRegistry::OldestOfAllFiles() const {
  return readers_.empty() ? wal::Lsn(committed_->load(std::memory_order_acquire)) : readers_.begin()->first;
}

wal::Lsn SnapshotRegistry::OldestReader() const {
  const storage::MutexLock lock(&mutex_);
  return OldestReaderLocked();
}

std::vector<HoldTerms> SnapshotRegistry::HoldsOfSnapshots(const RepositoryId* only) const {
  std::vector<HoldTerms> holds = {{HoldOwner::kSnapshot, HoldStrength::kFiles, OldestOfAllFiles()}};
  if (!open_.empty()) holds.push_back({HoldOwner::kSnapshot, HoldStrength::kObjects, open_.front()->registered_lsn_});
  std::map<RepositoryId, wal::Lsn> oldest;
  for (const TransactionLife* life : open_) {
    for (const auto& hold : life->call_holds()) {
      if (only != nullptr && hold.id != *only) continue;
      wal::Lsn& since = oldest.try_emplace(hold.id, hold.since).first->second;
      since = std::min(since, hold.since);
    }
  }
  for (const auto& [id, since] : oldest) holds.push_back({HoldOwner::kTransaction, HoldStrength::kFiles, since, id});
  return holds;
}

std::vector<HoldTerms> SnapshotRegistry::Holds() const {
  const storage::MutexLock lock(&mutex_);
  std::vector<HoldTerms> holds = HoldsOfSnapshots(nullptr);
  for (const auto& [key, counts] : holds_) {
    const auto& [id, owner, strength] = key;
    holds.push_back({owner, strength, counts.front().first, id});
  }
  // A call and its directory may hold the same.
  const auto key = [](const HoldTerms& hold) { return HoldKey(hold.repository, hold.owner, hold.strength); };
  std::sort(holds.begin() + 1, holds.end(), [&](const auto& a, const auto& b) { return std::pair(key(a), a.since) < std::pair(key(b), b.since); });
  holds.erase(std::unique(holds.begin(), holds.end(), [&](const auto& a, const auto& b) { return key(a) == key(b); }), holds.end());
  return holds;
}

std::optional<HoldTerms> SnapshotRegistry::HolderOf(const FileRemoval& removal) const {
  return FindHolder(removal, HoldsOn(removal.repository));
}

std::vector<HoldTerms> SnapshotRegistry::HoldsOn(const RepositoryId& repository) const {
  if (REPOTXN_PLANT("rest.hold_whole_store")) return {HoldTerms{.since = OldestInUse()}};
  const storage::MutexLock lock(&mutex_);
  std::vector<HoldTerms> holds = HoldsOfSnapshots(&repository);
  // Commits need the mutex, so the holds of other repositories are not visited.
  for (const auto& scope : {std::optional<RepositoryId>(), std::optional(repository)}) {
    for (auto held = holds_.lower_bound({scope, HoldOwner{}, HoldStrength{}}); held != holds_.end(); ++held) {
      const auto& [id, owner, strength] = held->first;
      if (id != scope) break;
      holds.push_back({owner, strength, held->second.front().first, id});
    }
  }
  return holds;
}

size_t SnapshotRegistry::size() const {
  const storage::MutexLock lock(&mutex_);
  return readers_.size() + git_waits_.size() + holds_.size() + bound_holds_.size() + open_.size() + children_.size() + movable_.size();
}

wal::Lsn SnapshotRegistry::OldestInUse() const {
  wal::Lsn oldest = wal::Lsn::Max();
  for (const HoldTerms& hold : Holds()) {
    // A hold of all packs of a repository is no snapshot.
    if (!hold.repository || hold.since != wal::Lsn::Zero()) oldest = std::min(oldest, hold.since);
  }
  return oldest;
}

}  // namespace repotxn::txn
