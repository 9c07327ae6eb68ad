#include "txn/state/transaction_life.h"

#include <algorithm>

#include "storage/base/check.h"

namespace repotxn::txn {

absl::Status TransactionLife::EnterCall() {
  const storage::MutexLock lock(&mutex_);
  if (!end_.ok()) return end_;  // I1
  if (has_failed_) return asked_;
  if (calls_++ == 0) is_exempt_ = false;
  return absl::OkStatus();
}

bool TransactionLife::LeaveCall(absl::Duration now) {
  const storage::MutexLock lock(&mutex_);
  REPOTXN_DCHECK(calls_ > 0 && end_.ok());
  used_at_ = std::max(used_at_, now);
  if (--calls_ > 0 || asked_.ok()) return false;
  end_ = asked_;
  return true;
}

bool TransactionLife::End(const absl::Status& why) {
  REPOTXN_DCHECK(!why.ok());
  const storage::MutexLock lock(&mutex_);
  if (!end_.ok()) return false;
  if (calls_ > 0) {
    if (asked_.ok() && !is_exempt_) asked_ = why;  // I2
    return false;
  }
  end_ = asked_.ok() ? why : asked_;
  return true;
}

void TransactionLife::ExemptCall() {
  const storage::MutexLock lock(&mutex_);
  REPOTXN_DCHECK(calls_ > 0);
  is_exempt_ = true;
  if (!has_failed_) asked_ = absl::OkStatus();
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
  if (calls_ > 0) return false;
  end_ = asked_;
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
  end_ = asked_.ok() ? why : asked_;
  return true;
}

}  // namespace repotxn::txn
