#include "txn/state/recent_outcomes.h"

#include <algorithm>
#include <utility>

#include "storage/base/check.h"
#include "txn/format/transaction_id.h"

namespace repotxn::txn {
namespace {

// This covers the index and the spare capacity too.
constexpr int64_t kRecentOutcomeBytes = 2 * sizeof(RecentOutcomes::Entry);
constexpr size_t kSpareOutcomesMax = 4096;

}  // namespace

bool ExpiresById(const OutcomeRow& row) {
  // Expiry goes through the ids in order, and one row holds up later ones for at most this long.
  constexpr int64_t kAgeMaxMs = 1000;
  const int64_t age_ms =
      absl::ToUnixMillis(row.created_at) - absl::ToUnixMillis(DrawnAt(row.transaction_id));
  return row.request_id.empty() && age_ms >= 0 && age_ms <= kAgeMaxMs;
}

int64_t RecentOutcomes::Add(OutcomeRow&& row, wal::Lsn lsn) {
  const storage::MutexLock lock(&mutex_);
  REPOTXN_DCHECK(entries_.empty() || entries_.back().lsn < lsn);
  entries_.push_back({lsn, std::move(row)});
  return kRecentOutcomeBytes;
}

std::optional<RecentOutcomes::Entry> RecentOutcomes::Find(const TransactionId& id) {
  const storage::MutexLock lock(&mutex_);
  for (; indexed_ < entries_.size(); ++indexed_)
    index_[entries_[indexed_].row.transaction_id] = indexed_;
  const auto found = index_.find(id);
  if (found == index_.end()) return std::nullopt;
  return entries_[found->second];
}

size_t RecentOutcomes::AddRowsTo(wal::Lsn target, storage::MetadataBatch* batch) const {
  std::vector<Entry> due;
  {
    const storage::MutexLock lock(&mutex_);
    const auto is_due = [target](const Entry& entry) { return entry.lsn <= target; };
    due.assign(entries_.begin(), std::partition_point(entries_.begin(), entries_.end(), is_due));
  }
  batch->Reserve(due.size() + 1);
  std::vector<const Entry*> by_id;
  by_id.reserve(due.size());
  for (const Entry& entry : due) {
    by_id.push_back(&entry);
    // The last one shows a later opening how far the log must reach.
    if (&entry == &due.back() || !ExpiresById(entry.row))
      batch->Put(OutcomeKey(entry.lsn), EncodeWithVersion(entry.lsn, entry.row));
  }
  // In the order of their keys each row is inserted beside the one before, without a search.
  std::stable_sort(by_id.begin(), by_id.end(), [](const Entry* a, const Entry* b) {
    return a->row.transaction_id < b->row.transaction_id;
  });
  for (const Entry* entry : by_id) {
    batch->Add({.key = TransactionKey(entry->row.transaction_id),
                .value = EncodeWithVersion(entry->lsn, entry->row)});
  }
  return due.size();
}

void RecentOutcomes::NoteWritten(size_t count) {
  const storage::MutexLock lock(&mutex_);
  REPOTXN_DCHECK(count <= entries_.size());
  for (size_t i = 0; i < count; ++i) {
    const OutcomeRow& row = entries_[i].row;
    if ((!lowest_written_ || row.transaction_id < *lowest_written_) && ExpiresById(row))
      lowest_written_ = row.transaction_id;
  }
  const bool has_shrunk = entries_.capacity() > kSpareOutcomesMax + 4 * entries_.size();
  entries_.erase(entries_.begin(), entries_.begin() + static_cast<std::ptrdiff_t>(count));
  if (has_shrunk) entries_.shrink_to_fit();
  index_.clear();
  indexed_ = 0;
}

std::optional<TransactionId> RecentOutcomes::TakeLowestWritten() {
  const storage::MutexLock lock(&mutex_);
  return std::exchange(lowest_written_, std::nullopt);
}

int64_t RecentOutcomes::bytes() const {
  const storage::MutexLock lock(&mutex_);
  return std::ssize(entries_) * kRecentOutcomeBytes;
}

}  // namespace repotxn::txn
