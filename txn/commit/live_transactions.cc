#include "txn/commit/live_transactions.h"

#include "txn/format/transaction_id.h"

namespace repotxn::txn {

absl::Status LiveTransactions::Enter(const TransactionId& id, absl::string_view request_id) {
  const storage::MutexLock lock(&mutex_);
  if (is_closed_) return absl::UnavailableError("store is closing");
  if (fenced_.contains(id) || askers_.contains(id)) {
    return absl::FailedPreconditionError(
        "transaction id can no longer be used: its outcome was queried or the transaction was "
        "aborted");
  }
  if (unknown_.contains(id) ||
      !live_.try_emplace(id, std::string(request_id.data(), request_id.size())).second) {
    return absl::FailedPreconditionError("transaction id is in use");
  }
  return absl::OkStatus();
}

void LiveTransactions::Leave(const TransactionId& id, bool outcome_unknown) {
  const storage::MutexLock lock(&mutex_);
  live_.erase(id);
  if (outcome_unknown) unknown_.insert(id);
}

void LiveTransactions::GiveUp(const TransactionId& id) {
  const storage::MutexLock lock(&mutex_);
  live_.erase(id);
  fenced_.insert(id);
}

absl::StatusOr<LiveTransactions::State> LiveTransactions::Fence(const TransactionId& id) {
  const storage::MutexLock lock(&mutex_);
  if (live_.contains(id)) return State::kLive;
  if (unknown_.contains(id)) return State::kUnknown;
  ++askers_[id];
  return State::kFenced;
}

void LiveTransactions::Unfence(const TransactionId& id) {
  const storage::MutexLock lock(&mutex_);
  if (--askers_[id] == 0) askers_.erase(id);
}

void LiveTransactions::Expire(absl::Time oldest) {
  const storage::MutexLock lock(&mutex_);
  while (!fenced_.empty() && DrawnAt(*fenced_.begin()) < oldest) fenced_.erase(fenced_.begin());
}

bool LiveTransactions::HasRequest(absl::string_view request_id) const {
  const storage::MutexLock lock(&mutex_);
  for (const auto& [id, request] : live_) {
    if (absl::string_view(request) == request_id) return true;
  }
  return false;
}

void LiveTransactions::SettleUnknown() {
  const storage::MutexLock lock(&mutex_);
  fenced_.insert(unknown_.begin(), unknown_.end());
  unknown_.clear();
}

void LiveTransactions::Close() {
  const storage::MutexLock lock(&mutex_);
  is_closed_ = true;
}

size_t LiveTransactions::count() const {
  const storage::MutexLock lock(&mutex_);
  return live_.size();
}

}  // namespace repotxn::txn
