#include "txn/commit/empty_commits.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "storage/status_macros.h"
#include "txn/format/catalogue.h"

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
    batch.Put(TransactionKey(id), EncodeWithVersion(wal::Lsn::Zero(), {now, id, ""}));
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

std::optional<TransactionId> EmptyCommits::TakeLowestWritten() {
  const storage::MutexLock lock(&mutex_);
  return std::exchange(lowest_flushed_, std::nullopt);
}

}  // namespace repotxn::txn
