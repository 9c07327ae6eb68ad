#include "txn/history/history_table.h"

#include <algorithm>
#include <memory>
#include <string>
#include <utility>

#include "storage/base/check.h"
#include "storage/status_macros.h"

namespace repotxn::txn {
namespace {

constexpr int64_t kUnwrittenHistoryBytesMax = 4 << 20;
// The memory of a row beside its records.
constexpr size_t kHistoryRowOverhead = 200;

}  // namespace

absl::Status HistoryTable::Load(wal::Lsn applied) {
  if (!is_on()) return absl::OkStatus();
  const absl::StatusOr<std::string> stored = metadata_->Get(kHistoryCoverageKey);
  if (!absl::IsNotFound(stored.status())) REPOTXN_RETURN_IF_ERROR(stored.status());
  const absl::StatusOr<HistoryCoverage> coverage = DecodeHistoryCoverage(stored.value_or(""));
  if (coverage.ok() && coverage->through >= applied) {
    since_ = coverage->since;
    since_time_ = coverage->since_time;
    loaded_through_ = coverage->through;
  } else if (applied > wal::Lsn::Zero()) {
    since_ = loaded_through_ = applied;
    since_time_ = absl::FromUnixMicros(absl::ToUnixMicros(root_->clock()->Now()));
    const storage::MutexLock lock(&mutex_);
    open_.through = applied;
  }
  return absl::OkStatus();
}

absl::Time HistoryTable::ExpiredBefore() const {
  if (!is_on()) return absl::InfiniteFuture();
  return root_->clock()->Now() - root_->options().ref_history_retention;
}

absl::Time HistoryTable::ObjectsKeptSince(absl::Duration limit) const {
  const StoreOptions& options = root_->options();
  const absl::Duration kept =
      std::min({limit, options.ref_history_retention,
                options.ref_history_objects_kept.value_or(options.unreachable_grace)});
  return kept > absl::ZeroDuration() ? root_->clock()->Now() - kept : absl::InfiniteFuture();
}

void HistoryTable::Batch::Add(const EntryEffects& effects, wal::Lsn lsn) {
  through = lsn;
  SplitEntryHistory(effects.history, [&](const RepositoryId& id, absl::string_view record) {
    Rows& own = rows[id];
    if (own.empty() || own.back()->value.size() + record.size() > kHistoryRowBytes) {
      own.push_back(std::make_shared<HistoryRow>());
      bytes += kHistoryRowOverhead;
    }
    own.back()->Append(id, lsn, record);
    bytes += record.size();
  });
  for (const RepositoryId& id : effects.purged) {
    rows.erase(id);
    purged.push_back(id);
  }
}

void HistoryTable::Record(const EntryEffects& effects, wal::Lsn lsn) {
  if (!is_on() || lsn <= loaded_through_) return;
  const storage::MutexLock lock(&mutex_);
  REPOTXN_DCHECK(!open_.through || lsn == open_.through->Next());
  open_.Add(effects, lsn);
}

bool HistoryTable::IsWriteDue() const {
  const storage::MutexLock lock(&mutex_);
  return std::cmp_greater(open_.bytes,
                          std::min(kUnwrittenHistoryBytesMax, root_->options().overlay_bytes_high));
}

void HistoryTable::Seal() {
  const storage::MutexLock lock(&mutex_);
  if (open_.through) sealed_.push_back(std::make_shared<Batch>(std::exchange(open_, Batch())));
}

absl::Status HistoryTable::WriteSealed() {
  while (true) {
    std::shared_ptr<const Batch> oldest;
    {
      const storage::MutexLock lock(&mutex_);
      if (sealed_.empty()) return absl::OkStatus();
      oldest = sealed_.front();
    }
    REPOTXN_RETURN_IF_ERROR(Write(*oldest));
    const storage::MutexLock lock(&mutex_);
    sealed_.erase(sealed_.begin());
  }
}

absl::Status HistoryTable::Write(const Batch& batch) {
  std::vector<const HistoryRow*> sorted;
  for (const auto& [id, rows] : batch.rows) {
    for (const auto& row : rows) sorted.push_back(row.get());
  }
  // RocksDB inserts neighbouring keys faster.
  std::sort(sorted.begin(), sorted.end(),
            [](const HistoryRow* a, const HistoryRow* b) { return a->key < b->key; });
  storage::MetadataBatch edits;
  for (const RepositoryId& id : batch.purged) {
    const std::string prefix = HistoryPrefixOf(id);
    REPOTXN_RETURN_IF_ERROR(metadata_->Scan(prefix, storage::PrefixEnd(prefix),
                                            [&](absl::string_view key, absl::string_view) {
                                              edits.Delete(key);
                                              return true;
                                            }));
  }
  for (const HistoryRow* row : sorted) edits.Put(row->key, row->value);
  edits.Put(kHistoryCoverageKey,
            EncodeHistoryCoverage({since_, since_time_, batch.through.value_or(since_)}));
  return metadata_->Write(edits, storage::MetadataSync::kUnsynced);
}

HistoryTable::Rows HistoryTable::UnwrittenRows(const RepositoryId& id) const {
  Rows rows;
  const auto add = [&](const Batch& batch) {
    const auto found = batch.rows.find(id);
    if (found == batch.rows.end()) return false;
    rows.insert(rows.end(), found->second.begin(), found->second.end());
    return true;
  };
  const storage::MutexLock lock(&mutex_);
  for (const auto& batch : sealed_) add(*batch);
  if (add(open_)) rows.back() = std::make_shared<HistoryRow>(*rows.back());
  std::reverse(rows.begin(), rows.end());
  return rows;
}

absl::Status HistoryTable::Visit(const RepositoryId& id, const RefLogCursor& from,
                                 Visitor visit) const {
  const auto visit_row = [&](absl::string_view value) -> absl::StatusOr<bool> {
    REPOTXN_ASSIGN_OR_RETURN(const std::vector<HistoryRecord> records, DecodeHistoryRow(value));
    for (const HistoryRecord& record : records) {
      if (record.lsn > from.lsn) continue;
      REPOTXN_ASSIGN_OR_RETURN(const bool goes_on, visit(record));
      if (!goes_on) return false;
    }
    return true;
  };
  // Memory comes first: a row leaves it only after it is stored. The scan starts after the last
  // row seen, so it does not repeat the ones that were written meanwhile.
  std::string begin = HistoryKeyAt(id, from);
  for (const auto& row : UnwrittenRows(id)) {
    if (row->key < begin) continue;
    REPOTXN_ASSIGN_OR_RETURN(const bool goes_on, visit_row(row->value));
    if (!goes_on) return absl::OkStatus();
    begin = row->key + '\0';
  }
  absl::StatusOr<bool> last = true;
  REPOTXN_RETURN_IF_ERROR(metadata_->Scan(begin, storage::PrefixEnd(HistoryPrefixOf(id)),
                                          [&](absl::string_view, absl::string_view value) {
                                            last = visit_row(value);
                                            return last.value_or(false);
                                          }));
  return last.status();
}

}  // namespace repotxn::txn
