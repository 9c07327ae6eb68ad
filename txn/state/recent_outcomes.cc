#include "txn/state/recent_outcomes.h"

#include <algorithm>
#include <utility>

#include "storage/base/check.h"
#include "storage/status_macros.h"
#include "txn/format/outcome_block.h"
#include "txn/format/transaction_id.h"

namespace repotxn::txn {
namespace {

// This covers the index and the spare capacity too.
constexpr int64_t kRecentOutcomeBytes = 2 * sizeof(RecentOutcomes::Entry);
constexpr size_t kSpareOutcomesMax = 4096;

// Whether the id tells the time of the commit closely enough. Only such an outcome goes into a
// block.
bool IdTellsTime(const OutcomeRow& row) {
  // Expiry goes through the ids in order, and one row holds up later ones for at most this long.
  constexpr int64_t kAgeMaxMs = 1000;
  const int64_t age_ms =
      absl::ToUnixMillis(row.created_at) - absl::ToUnixMillis(DrawnAt(row.transaction_id));
  return age_ms >= 0 && age_ms <= kAgeMaxMs;
}

}  // namespace

bool ExpiresById(const OutcomeRow& row) { return row.request_id.empty() && IdTellsTime(row); }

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

absl::StatusOr<std::optional<wal::Lsn>> RecentOutcomes::FindInBlocks(
    storage::MetadataStore& metadata, const TransactionId& id) {
  if (!may_write_blocks_()) return std::nullopt;
  bool may_be_above_all = false;
  {
    const storage::MutexLock lock(&mutex_);
    may_be_above_all = id > highest_written_;
    if (may_be_above_all && above_older_blocks_ && id >= *above_older_blocks_) return std::nullopt;
  }
  const std::string slot_end = EndOfOutcomeSlot(id);
  bool is_above_all = may_be_above_all;
  absl::StatusOr<std::optional<wal::Lsn>> found = std::nullopt;
  const auto search = [&](absl::string_view key, absl::string_view value) {
    is_above_all = false;
    if (key >= slot_end) return false;
    const absl::StatusOr<OutcomeBlock> block = OutcomeBlock::Parse(key, value);
    if (block.ok()) {
      found = block->Find(id);
    } else {
      found = block.status();
    }
    return found.ok() && !*found;
  };
  // Looking past the slot shows whether any block follows, which saves later lookups the scan.
  REPOTXN_RETURN_IF_ERROR(metadata.Scan(
      FirstOutcomeBlockKey(id),
      may_be_above_all ? storage::PrefixEnd(kOutcomeBlockPrefix) : slot_end, std::cref(search)));
  if (is_above_all) {
    const storage::MutexLock lock(&mutex_);
    above_older_blocks_ = std::min(above_older_blocks_.value_or(id), id);
  }
  return found;
}

size_t RecentOutcomes::AddRowsTo(wal::Lsn target, storage::MetadataBatch* batch) const {
  const bool writes_blocks = may_write_blocks_();
  std::vector<Entry> due;
  {
    const storage::MutexLock lock(&mutex_);
    const auto is_due = [target](const Entry& entry) { return entry.lsn <= target; };
    due.assign(entries_.begin(), std::partition_point(entries_.begin(), entries_.end(), is_due));
  }
  std::vector<BlockedOutcome> blocked;
  std::vector<const Entry*> by_id;
  if (writes_blocks) {
    blocked.reserve(due.size());
  } else {
    batch->Reserve(due.size() + 1);
    by_id.reserve(due.size());
  }
  for (const Entry& entry : due) {
    const bool id_tells_time = IdTellsTime(entry.row);
    if (writes_blocks && id_tells_time) {
      blocked.push_back({entry.row.transaction_id, entry.lsn, entry.row.created_at});
    } else {
      by_id.push_back(&entry);
    }
    // The last one shows a later opening how far the log must reach.
    if (&entry == &due.back() || !id_tells_time || !entry.row.request_id.empty())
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
  std::sort(blocked.begin(), blocked.end(),
            [](const BlockedOutcome& a, const BlockedOutcome& b) { return a.id < b.id; });
  PutOutcomeBlocks(blocked, batch);
  return due.size();
}

void RecentOutcomes::NoteWritten(size_t count) {
  const storage::MutexLock lock(&mutex_);
  REPOTXN_DCHECK(count <= entries_.size());
  for (size_t i = 0; i < count; ++i) {
    const OutcomeRow& row = entries_[i].row;
    if ((!lowest_written_ || row.transaction_id < *lowest_written_) && IdTellsTime(row))
      lowest_written_ = row.transaction_id;
  }
  // From the back, because ids mostly ascend and few then need the second test.
  for (size_t i = count; i-- > 0;) {
    const OutcomeRow& row = entries_[i].row;
    if (row.transaction_id > highest_written_ && IdTellsTime(row))
      highest_written_ = row.transaction_id;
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
