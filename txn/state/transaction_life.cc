#include "txn/state/transaction_life.h"

#include <algorithm>

#include "storage/base/check.h"

namespace repotxn::txn {

absl::Status TransactionLife::EnterCall() {
  const storage::MutexLock lock(&mutex_);
  if (!end_.ok()) return end_;  // I1
  if (has_failed_) return asked_;
  if (calls_ == waits_) is_exempt_ = false;
  if (calls_++ > 0) return absl::OkStatus();
  scope_outside_call_ = storage::ChildScope::MakeCurrent(&children_);
  return absl::OkStatus();
}

bool TransactionLife::LeaveCall(absl::Duration now) {
  const storage::MutexLock lock(&mutex_);
  REPOTXN_DCHECK(calls_ > waits_);
  used_at_ = std::max(used_at_, now);
  if (--calls_ > waits_) return false;
  while (!holds_.empty() && holds_.back().waits >= waits_) holds_.pop_back();
  if (calls_ == 0) {
    [[maybe_unused]] const storage::ChildScope* const inside = storage::ChildScope::MakeCurrent(scope_outside_call_);
    REPOTXN_DCHECK(inside == &children_);
    if (!end_.ok()) children_.End(end_);
  }
  if (!end_.ok() || asked_.ok()) return false;
  EndFor(asked_);
  return true;
}

void TransactionLife::EnterWait(bool needs_snapshot) {
  const storage::MutexLock lock(&mutex_);
  REPOTXN_DCHECK(waits_ < calls_);
  ++waits_;
  if (needs_snapshot) ++waits_needing_snapshot_;
}

void TransactionLife::LeaveWait(bool needs_snapshot) {
  const storage::MutexLock lock(&mutex_);
  --waits_;
  if (needs_snapshot) --waits_needing_snapshot_;
  REPOTXN_DCHECK(0 <= waits_needing_snapshot_ && waits_needing_snapshot_ <= waits_);
  // The wait that has spared the children is over, and the outer ones cannot use their results.
  if (!end_.ok() && waits_ > 0 && waits_needing_snapshot_ == waits_) children_.End(end_);
}

absl::Status TransactionLife::CheckNotEnded() const {
  const storage::MutexLock lock(&mutex_);
  return end_;
}

bool TransactionLife::EndIfFailed() {
  const storage::MutexLock lock(&mutex_);
  if (!has_failed_ || !end_.ok() || calls_ > waits_) return false;
  EndFor(asked_);
  return true;
}

void TransactionLife::Hold(absl::Span<const RepositoryId> ids, const std::atomic<uint64_t>& committed) {
  const storage::MutexLock lock(&mutex_);
  REPOTXN_DCHECK(calls_ > waits_);
  // Whoever deletes a pack has seen its removal committed, and then looks at the holds under this mutex. So one sees the other.
  const wal::Lsn now(committed.load());
  for (const RepositoryId& id : ids) {
    if (std::ranges::count(holds_, id, &CallHold::id) == 0) holds_.push_back({id, now, now, waits_});
  }
}

TransactionLife::CallHolds TransactionLife::call_holds() const {
  const storage::MutexLock lock(&mutex_);
  return holds_;
}

wal::Lsn TransactionLife::HeldSince(const RepositoryId& id) const {
  const storage::MutexLock lock(&mutex_);
  const auto hold = std::ranges::find(holds_, id, &CallHold::id);
  return hold == holds_.end() ? wal::Lsn::Max() : hold->whole_since;
}

void TransactionLife::WidenHolds(wal::Lsn lsn) {
  const storage::MutexLock lock(&mutex_);
  for (CallHold& hold : holds_) hold.since = std::min(hold.since, lsn);
}

void TransactionLife::AdvanceHolds(wal::Lsn lsn) {
  const storage::MutexLock lock(&mutex_);
  for (CallHold& hold : holds_) hold.since = hold.whole_since = std::max(hold.whole_since, lsn);
}

void TransactionLife::EndFor(const absl::Status& why) {
  end_ = asked_.ok() ? why : asked_;  // I2
  if (waits_needing_snapshot_ == waits_) children_.End(end_);
}

bool TransactionLife::End(const absl::Status& why) {
  REPOTXN_DCHECK(!why.ok());
  const storage::MutexLock lock(&mutex_);
  if (!end_.ok()) return false;
  if (calls_ > waits_) {
    if (asked_.ok() && !is_exempt_) asked_ = why;  // I2
    return false;
  }
  EndFor(why);
  return true;
}

void TransactionLife::ExemptCall() {
  const storage::MutexLock lock(&mutex_);
  REPOTXN_DCHECK(calls_ > 0);
  is_exempt_ = has_had_long_step_ = true;
  if (!has_failed_) asked_ = absl::OkStatus();
}

bool TransactionLife::has_had_long_step() const {
  const storage::MutexLock lock(&mutex_);
  return has_had_long_step_;
}

void TransactionLife::Fail(const absl::Status& why) {
  const storage::MutexLock lock(&mutex_);
  REPOTXN_DCHECK(calls_ > 0 && !why.ok());
  has_failed_ = true;
  asked_.Update(why);  // I2
}

bool TransactionLife::Interrupt(const absl::Status& why) {
  REPOTXN_DCHECK(!why.ok());
  const storage::MutexLock lock(&mutex_);
  if (!end_.ok()) return false;
  asked_.Update(why);  // I2
  has_failed_ = true;
  // A call that waits for Git would otherwise last until Git ends by itself.
  children_.End(asked_);
  if (calls_ > waits_) return false;
  EndFor(asked_);
  return true;
}

std::optional<absl::Duration> TransactionLife::IdleSince() const {
  const storage::MutexLock lock(&mutex_);
  return calls_ > 0 ? std::nullopt : std::optional(used_at_);
}

void TransactionLife::NoteUse(absl::Duration now) {
  const storage::MutexLock lock(&mutex_);
  used_at_ = std::max(used_at_, now);
}

bool TransactionLife::EndIfIdleSince(absl::Duration since, const absl::Status& why) {
  REPOTXN_DCHECK(!why.ok());
  const storage::MutexLock lock(&mutex_);
  if (!end_.ok() || calls_ > 0 || used_at_ > since) return false;
  EndFor(why);
  return true;
}

}  // namespace repotxn::txn
