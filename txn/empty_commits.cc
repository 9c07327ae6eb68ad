#include "txn/empty_commits.h"

#include <algorithm>
#include <vector>

#include "absl/strings/strip.h"
#include "storage/status_macros.h"
#include "txn/catalogue.h"
#include "txn/transaction_id.h"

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
  expired_below_ = std::min(expired_below_, ids.front());
  return absl::OkStatus();
}

absl::Status EmptyCommits::Expire(storage::MetadataStore& metadata, absl::Time oldest,
                                  storage::MetadataBatch* batch) {
  constexpr int kRowsMax = 1 << 22;
  TransactionId position;
  {
    const storage::MutexLock lock(&mutex_);
    position = expired_below_;
  }
  const std::string no_lsn = WithVersion(wal::Lsn::Zero(), "");
  const TransactionId start = position;
  int rows = 0;
  REPOTXN_RETURN_IF_ERROR(metadata.Scan(TransactionKey(position), storage::PrefixEnd("t/"),
                                        [&](absl::string_view key, absl::string_view value) {
                                          const auto id = TransactionId::FromBytes(key.substr(2));
                                          if (!id.ok() || DrawnAt(*id) >= oldest) return false;
                                          if (absl::ConsumePrefix(&value, no_lsn)) {
                                            const auto row = DecodeOutcomeRow(value);
                                            if (row.ok() && row->created_at >= oldest) return false;
                                            batch->Delete(key);
                                          }
                                          position = *id;
                                          return ++rows < kRowsMax;
                                        }));
  const storage::MutexLock lock(&mutex_);
  if (expired_below_ == start) expired_below_ = position;
  return absl::OkStatus();
}

}  // namespace repotxn::txn
