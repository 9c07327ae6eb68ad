#include "txn/commit/live_transactions.h"

#include <algorithm>

#include "absl/strings/str_cat.h"
#include "storage/status_macros.h"
#include "txn/format/transaction_id.h"

namespace repotxn::txn {

void LiveTransactions::Announce(const TransactionId& id, const Record& record) {
  const storage::MutexLock lock(&mutex_);
  AddAnnounced(id, record);
}

LiveTransactions::Announced& LiveTransactions::AddAnnounced(const TransactionId& id, const Record& record) {
  constexpr size_t kSweepSlack = 64;
  if (announced_.size() >= sweep_size_) {
    absl::erase_if(announced_, [](const auto& entry) { return entry.second.record.expired(); });
    sweep_size_ = 2 * announced_.size() + kSweepSlack;
  }
  return announced_[id] = {record};
}

LiveTransactions::Record LiveTransactions::FindAnnounced(const TransactionId& id) const {
  const auto found = announced_.find(id);
  Record record = found == announced_.end() ? nullptr : found->second.record.lock();
  return record != nullptr && record->phase() != TransactionRecord::Phase::kEnded ? record : nullptr;
}

absl::Status LiveTransactions::Enter(const TransactionId& id, absl::string_view request_id, Record* record) {
  const storage::MutexLock lock(&mutex_);
  if (is_closed_) return absl::UnavailableError("store is closing");
  if (const Record announced = announced_.empty() ? nullptr : FindAnnounced(id)) {
    REPOTXN_RETURN_IF_ERROR(announced->CheckNotAborted());
    announced_[id].was_entered = true;
    if (record != nullptr) *record = announced;
  }
  if (fenced_.contains(id) || askers_.contains(id)) {
    return absl::FailedPreconditionError(
        "transaction id can no longer be used: its outcome was queried or the transaction was "
        "aborted");
  }
  if (unknown_.contains(id) ||
      !live_.try_emplace(id, Live{std::string(request_id), record != nullptr ? *record : nullptr}).second) {
    return absl::FailedPreconditionError("transaction id is in use");
  }
  return absl::OkStatus();
}

void LiveTransactions::Leave(const TransactionId& id, bool outcome_unknown) {
  const storage::MutexLock lock(&mutex_);
  live_.erase(id);
  if (outcome_unknown) unknown_.insert(id);
}

void LiveTransactions::KeepListed(const TransactionId& id, const Record& record) {
  const storage::MutexLock lock(&mutex_);
  if (record != nullptr && FindAnnounced(id) == nullptr) AddAnnounced(id, record).was_entered = true;
}

void LiveTransactions::GiveUp(const TransactionId& id) {
  const storage::MutexLock lock(&mutex_);
  const auto live = live_.extract(id);
  if (!live || live.mapped().record == nullptr || !live.mapped().record->is_read_only()) fenced_.insert(id);
}

absl::StatusOr<LiveTransactions::Record> LiveTransactions::Abort(const TransactionId& id, const absl::Status& why) {
  return Stop(id, why, /*fences_reader=*/true);
}

absl::StatusOr<LiveTransactions::Record> LiveTransactions::Cancel(const TransactionId& id, const absl::Status& why) {
  return Stop(id, why, /*fences_reader=*/false);
}

absl::StatusOr<LiveTransactions::Record> LiveTransactions::Stop(const TransactionId& id, const absl::Status& why, bool fences_reader) {
  using Phase = TransactionRecord::Phase;
  const storage::MutexLock lock(&mutex_);
  const auto live = live_.find(id);
  Record record = live != live_.end() ? live->second.record : FindAnnounced(id);
  const Phase phase = record != nullptr ? record->Abort(why) : Phase::kEnded;
  if (phase == Phase::kAborted) {
    if (fences_reader || !record->is_read_only()) fenced_.insert(id);
    return record;
  }
  if (phase == Phase::kAdmitted || live != live_.end()) {
    return absl::FailedPreconditionError(
        absl::StrCat("too late: transaction ", id.ToHex(), " is committing or has committed; look up its outcome"));
  }
  return absl::NotFoundError(absl::StrCat("transaction ", id.ToHex(), " is not open; it may have ended already"));
}

absl::flat_hash_map<TransactionId, LiveTransactions::Record> LiveTransactions::Records() const {
  absl::flat_hash_map<TransactionId, Record> records;
  const storage::MutexLock lock(&mutex_);
  for (const auto& [id, announced] : announced_) {
    if (Record record = FindAnnounced(id)) records[id] = std::move(record);
  }
  for (const auto& [id, live] : live_) {
    if (live.record != nullptr) records[id] = live.record;
  }
  return records;
}

LiveTransactions::State LiveTransactions::StateOf(const TransactionId& id) const {
  const storage::MutexLock lock(&mutex_);
  return live_.contains(id) ? State::kLive : unknown_.contains(id) ? State::kUnknown : State::kFenced;
}

LiveTransactions::State LiveTransactions::Fence(const TransactionId& id) {
  const storage::MutexLock lock(&mutex_);
  if (live_.contains(id)) return State::kLive;
  if (unknown_.contains(id)) return State::kUnknown;
  // Its id is listed, so asking about it must not be a way to stop it.
  const Record announced = FindAnnounced(id);
  if (announced != nullptr && announced->phase() == TransactionRecord::Phase::kOpen && !announced_[id].was_entered) {
    return State::kLive;
  }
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
  return std::ranges::any_of(live_, [request_id](const auto& each) { return each.second.request_id == request_id; });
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

size_t LiveTransactions::fenced_count() const {
  const storage::MutexLock lock(&mutex_);
  return fenced_.size();
}

size_t LiveTransactions::unsettled_count() const {
  const storage::MutexLock lock(&mutex_);
  size_t count = live_.size() + askers_.size() + unknown_.size();
  for (const auto& [id, announced] : announced_) count += announced.record.expired() ? 0U : 1U;
  return count;
}

}  // namespace repotxn::txn
