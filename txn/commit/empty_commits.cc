#include "txn/commit/empty_commits.h"

#include <algorithm>
#include <vector>

#include "absl/strings/strip.h"
#include "storage/status_macros.h"
#include "txn/format/catalogue.h"
#include "txn/format/transaction_id.h"

namespace repotxn::txn {

void EmptyCommits::Add(const TransactionId& id) {
  const storage::MutexLock lock(&mutex_);
  buffered_.insert(id);
}

bool EmptyCommits::IsBuffered(const TransactionId& id) const {
  const storage::MutexLock lock(&mutex_);
  return buffered_.contains(id);
}

absl::Status EmptyCommits::Flush(storage::MetadataStore& metadata, size_t count_min,
                                 absl::Time now) {
  std::vector<TransactionId> ids;
  {
    const storage::MutexLock lock(&mutex_);
    if (buffered_.empty() || buffered_.size() < count_min) return absl::OkStatus();
    ids.assign(buffered_.begin(), buffered_.end());
  }
  std::sort(ids.begin(), ids.end());
  storage::MetadataBatch batch;
  for (const TransactionId& id : ids)
    batch.Put(TransactionKey(id), WithVersion(wal::Lsn::Zero(), Encode(OutcomeRow{now, id, ""})));
  REPOTXN_RETURN_IF_ERROR(metadata.Write(batch, storage::MetadataSync::kUnsynced));
  const storage::MutexLock lock(&mutex_);
  for (const TransactionId& id : ids) buffered_.erase(id);
  flushed_ += ids.size();
  lowest_flushed_ = std::min(lowest_flushed_.value_or(ids.front()), ids.front());
  return absl::OkStatus();
}

uint64_t EmptyCommits::flushed() const {
  const storage::MutexLock lock(&mutex_);
  return flushed_;
}

absl::StatusOr<EmptyCommits::Expired> EmptyCommits::FindExpired(storage::MetadataStore& metadata,
                                                                absl::Time oldest, int rows_max) {
  TransactionId start;
  {
    const storage::MutexLock lock(&mutex_);
    if (lowest_flushed_) expired_below_ = std::min(expired_below_, *lowest_flushed_);
    lowest_flushed_.reset();
    start = expired_below_;
  }
  Expired expired;
  expired.next = std::max(start, LowestIdDrawnAt(std::max(oldest, absl::UnixEpoch())));
  if (expired.next == start) return expired;
  const std::string no_lsn = WithVersion(wal::Lsn::Zero(), "");
  int rows = 0;
  const auto visit = [&](absl::string_view key, absl::string_view value) {
    const auto id = TransactionId::FromBytes(key.substr(2));
    if (!id.ok()) return true;
    expired.has_more = ++rows > rows_max;
    if (!expired.has_more) {
      if (!absl::ConsumePrefix(&value, no_lsn)) return true;
      const auto row = DecodeOutcomeRow(value);
      if (!row.ok() || row->created_at < oldest) {
        expired.deletions.Delete(key);
        return true;
      }
    }
    expired.next = *id;
    return false;
  };
  REPOTXN_RETURN_IF_ERROR(
      metadata.Scan(TransactionKey(start), TransactionKey(expired.next), visit));
  return expired;
}

void EmptyCommits::NoteDeleted(const TransactionId& next) {
  const storage::MutexLock lock(&mutex_);
  expired_below_ = next;
}

}  // namespace repotxn::txn
