#include "txn/state/row_space.h"

#include <algorithm>
#include <map>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "storage/base/check.h"
#include "storage/status_macros.h"
#include "txn/format/transaction_id.h"
#include "txn/state/recent_outcomes.h"

namespace repotxn::txn {

namespace {

// Rows that Materialize() alone writes; outcomes are also forgotten behind its back.
bool IsRemembered(absl::string_view key, const std::optional<Row>& row, size_t value_bytes_max) {
  if (!row) return absl::StartsWith(key, "a/");
  return (absl::StartsWith(key, "r/") || absl::StartsWith(key, "p/") || absl::StartsWith(key, "a/")) &&
         row->value.size() <= value_bytes_max;
}

}  // namespace

RowSpace::RowSpace(storage::MetadataStore* metadata) : metadata_(metadata), outcomes_(std::make_unique<RecentOutcomes>()) {}
RowSpace::~RowSpace() = default;

absl::StatusOr<std::optional<Row>> RowSpace::GetStored(absl::string_view key) {
  stored_reads_.fetch_add(1, std::memory_order_relaxed);
  const auto stored = metadata_->Get(key);
  if (absl::IsNotFound(stored.status())) return std::optional<Row>();
  if (!stored.ok()) return stored.status();
  REPOTXN_ASSIGN_OR_RETURN(auto split, SplitVersion(*stored));
  return std::optional<Row>(
      Row{std::string(key.data(), key.size()), split.first, std::move(split.second)});
}

bool RowSpace::ChangedSince(absl::string_view key, wal::Lsn at) const {
  const storage::MutexLock lock(&mutex_);
  const auto* newest = rows_.FindAt(key, wal::Lsn::Max());
  return newest != nullptr && newest->lsn > at;
}

absl::StatusOr<std::optional<Row>> RowSpace::Get(absl::string_view key, wal::Lsn at) {
  if (absl::StartsWith(key, "t/")) {
    const TransactionId id = TransactionId::FromBytes(key.substr(2)).value_or(TransactionId());
    const auto recent = outcomes_->Find(id);
    if (recent && recent->lsn <= at) return std::optional<Row>(Row{std::string(key), recent->lsn, Encode(recent->row)});
    // Blocks come before rows, because an entry replaces the row of a commit without changes. A block keeps only the LSN.
    REPOTXN_ASSIGN_OR_RETURN(const std::optional<wal::Lsn> lsn, outcomes_->FindInBlocks(*metadata_, id));
    if (lsn) return std::optional<Row>(Row{std::string(key), *lsn, Encode(OutcomeRow{DrawnAt(id), id, ""})});
  }
  bool found = false;
  std::optional<Row> row;
  const auto find_version = [&]() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_) {
    const auto* version = rows_.FindAt(key, at);
    if (version == nullptr) return;
    found = true;
    row.reset();
    if (version->state.value) {
      row = Row{std::string(key.data(), key.size()), version->lsn, *version->state.value};
    }
  };
  uint64_t round = 0;
  {
    const storage::MutexLock lock(&mutex_);
    find_version();
    if (found) return row;
    if (const std::optional<Row>* remembered = stored_.Find(key)) return *remembered;
    round = rounds_;
  }
  auto stored = GetStored(key);
  const storage::MutexLock lock(&mutex_);
  find_version();  // overwritten meanwhile: the base was captured first
  if (found) return row;
  if (stored.ok() && IsRemembered(key, *stored, kCachedRowBytes) &&
      (round == rounds_ || REPOTXN_PLANT("txn.remember_overtaken_row")) &&
      !rows_.chains().contains(key)) {
    stored_.Put(key, *stored);
  }
  return stored;
}

absl::StatusOr<std::vector<Row>> RowSpace::Scan(absl::string_view prefix, absl::string_view after,
                                                wal::Lsn at, int limit) {
  // Versions may move to the store, never the other way, while we look; so they are read before and after, and what
  // either look shows wins over the store.
  std::map<std::string, std::optional<Row>> merged;
  const auto look = [&] {
    const storage::MutexLock lock(&mutex_);
    const auto& chains = rows_.chains();
    int present = 0;  // the result ends at the `limit`-th of these, or earlier
    for (auto it = chains.lower_bound(std::max(prefix, after));
         present < limit && it != chains.end() && absl::StartsWith(it->first, prefix); ++it) {
      if (absl::string_view(it->first) <= after) continue;
      const auto* version = VersionTable<RowState>::NewestAt(it->second, at);
      if (version == nullptr) continue;
      std::optional<Row>& row = merged[it->first];
      row.reset();
      if (version->state.value) row = Row{it->first, version->lsn, *version->state.value};
      if (row) ++present;
    }
  };
  look();
  const size_t wanted = static_cast<size_t>(limit) + merged.size();
  std::vector<Row> stored;
  absl::Status damage;
  REPOTXN_RETURN_IF_ERROR(metadata_->Scan(
      std::max(prefix, after), storage::PrefixEnd(prefix),
      [&](absl::string_view key, absl::string_view value) {
        if (key <= after) return true;
        auto split = SplitVersion(value);
        if (!split.ok()) {
          damage = split.status();
          return false;
        }
        stored.push_back(
            Row{std::string(key.data(), key.size()), split->first, std::move(split->second)});
        return stored.size() < wanted;
      }));
  REPOTXN_RETURN_IF_ERROR(damage);
  look();
  const std::string last = stored.empty() ? std::string() : stored.back().key;
  for (Row& row : stored) {
    std::string key = row.key;
    merged.try_emplace(std::move(key), std::move(row));
  }
  std::vector<Row> rows;
  for (auto& [key, row] : merged) {
    if (static_cast<int>(rows.size()) >= limit) break;
    // Beyond the last stored row of a cut-off scan the store was not asked.
    if (stored.size() >= wanted && key > last) break;
    if (row) rows.push_back(*std::move(row));
  }
  if (stored.size() < wanted || static_cast<int>(rows.size()) >= limit) return rows;
  // Rows that were materialized after the first look, and that the snapshot does not see, have used up the scan.
  REPOTXN_ASSIGN_OR_RETURN(std::vector<Row> rest, Scan(prefix, last, at, limit - static_cast<int>(rows.size())));
  std::move(rest.begin(), rest.end(), std::back_inserter(rows));
  return rows;
}

absl::StatusOr<std::vector<Row>> RowSpace::ScanRemoved(int64_t due_ns, wal::Lsn at, int limit) {
  if (due_ns < 0) return std::vector<Row>();
  std::string last = RemovedKey(due_ns, RepositoryId());
  std::fill_n(last.rbegin(), RepositoryId::kBytes, '\xff');
  std::string after;
  {
    const storage::MutexLock lock(&mutex_);
    if (removed_from_ > last) return std::vector<Row>();
    after = removed_from_;
  }
  after.pop_back();  // Scan() excludes `after` itself
  REPOTXN_ASSIGN_OR_RETURN(std::vector<Row> rows, Scan("d/", after, at, limit));
  const storage::MutexLock lock(&mutex_);
  if (last_removal_ <= at) removed_from_ = rows.empty() ? storage::PrefixEnd("d/") : rows.front().key;
  std::erase_if(rows, [&last](const Row& row) { return row.key > last; });
  return rows;
}

absl::Status RowSpace::DeleteOutcomes(storage::MetadataBatch batch, const RowVersions& if_unchanged) {
  const storage::MutexLock write(&write_mutex_);
  for (const auto& [key, version] : if_unchanged) {
    REPOTXN_ASSIGN_OR_RETURN(const std::optional<Row> row, GetStored(key));
    if (row && row->version == version) batch.Delete(key);
  }
  return metadata_->Write(batch, storage::MetadataSync::kUnsynced);
}

int64_t RowSpace::Publish(KeyChanges changes, wal::Lsn lsn) {
  const storage::MutexLock lock(&mutex_);
  const int64_t before = rows_.bytes();
  for (auto& [key, value] : changes) {
    if (absl::StartsWith(key, "r/") || absl::StartsWith(key, "a/")) repositories_changed_.store(lsn.value());
    if (value && absl::StartsWith(key, "d/")) {
      removed_from_ = std::min(removed_from_, key);
      last_removal_ = lsn;
    }
    rows_.Publish(std::move(key), lsn, RowState{std::move(value)});
  }
  return rows_.bytes() - before;
}

absl::Status RowSpace::Materialize(wal::Lsn target, wal::Lsn oldest, const RowVisitor& on_row) {
  std::vector<std::pair<std::string, VersionTable<RowState>::Version>> dirty;
  std::vector<std::string> without_base;
  {
    const storage::MutexLock lock(&mutex_);
    dirty = rows_.DirtyAt(target);
    for (const auto& [key, version] : dirty) {
      if (version.lsn > oldest && rows_.NeedsBase(key, oldest)) without_base.push_back(key);
    }
  }
  for (const std::string& key : without_base) {
    REPOTXN_ASSIGN_OR_RETURN(auto stored, GetStored(key));
    const storage::MutexLock lock(&mutex_);
    if (stored) {
      rows_.CaptureBase(key, stored->version, RowState{std::move(stored->value)});
    } else {
      rows_.CaptureBase(key, wal::Lsn::Zero(), RowState{});
    }
  }
  // Parents before children: a group's directory before the links in it.
  std::sort(dirty.begin(), dirty.end(),
            [](const auto& a, const auto& b) { return a.first < b.first; });
  for (const auto& [key, version] : dirty) REPOTXN_RETURN_IF_ERROR(on_row(key, version.state.value));
  storage::MetadataBatch batch;
  for (const auto& [key, version] : dirty) {
    if (version.state.value) {
      batch.Add({.key = key, .value = WithVersion(version.lsn, *version.state.value)});
    } else {
      batch.Delete(key);
    }
  }
  const size_t outcomes = outcomes_->AddRowsTo(target, &batch);
  if (!batch.empty()) {
    const storage::MutexLock write(&write_mutex_);
    REPOTXN_RETURN_IF_ERROR(metadata_->Write(batch, storage::MetadataSync::kUnsynced));
  }
  outcomes_->NoteWritten(outcomes);
  const storage::MutexLock lock(&mutex_);
  for (const auto& [key, version] : dirty) {
    rows_.Materialized(key, target, oldest);
    stored_.Erase(key);
  }
  if (!dirty.empty()) ++rounds_;
  rows_.TrimClean(oldest);
  return absl::OkStatus();
}

void RowSpace::Trim(wal::Lsn oldest) {
  const storage::MutexLock lock(&mutex_);
  rows_.TrimClean(oldest);
}

int64_t RowSpace::DropReplacedVersions() {
  const storage::MutexLock lock(&mutex_);
  return rows_.DropReplaced();
}

int64_t RowSpace::dirty_bytes() const {
  const storage::MutexLock lock(&mutex_);
  return rows_.dirty_bytes() + outcomes_->bytes();
}

int64_t RowSpace::bytes() const {
  const storage::MutexLock lock(&mutex_);
  return rows_.bytes() + outcomes_->bytes();
}

}  // namespace repotxn::txn
