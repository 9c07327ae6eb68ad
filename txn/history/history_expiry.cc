#include "txn/history/history_expiry.h"

#include <algorithm>
#include <string>
#include <utility>
#include <vector>

#include "storage/status_macros.h"

namespace repotxn::txn {
namespace {

// A command that opens the store briefly, without the server's options, must not expire anything.
constexpr absl::Duration kFirstHistoryPassDelay = absl::Hours(1);
constexpr absl::Duration kHistoryPassInterval = absl::Hours(24);
constexpr int kHistoryRowsPerStep = 128;

}  // namespace

HistoryExpiry::HistoryExpiry(CommittedState* state, const HistoryTable* table)
    : state_(state),
      table_(table),
      due_at_(state->root().clock()->Monotonic() + kFirstHistoryPassDelay) {}

absl::Status HistoryExpiry::ExpireIfDue() {
  const absl::Duration now = state_->root().clock()->Monotonic();
  if (now < due_at_) return absl::OkStatus();
  absl::Status status = Step();
  if (!status.ok() || next_key_.empty()) {
    due_at_ = now + (status.ok() ? kHistoryPassInterval : kFirstHistoryPassDelay);
    next_key_ = std::string(kHistoryRowPrefix);
    run_ = Run();
  }
  return status;
}

absl::Status HistoryExpiry::Step() {
  const absl::Time expired_before = table_->ExpiredBefore();
  std::vector<Run> finished;
  int rows = 0;
  const auto read = [&](absl::string_view key, absl::string_view value) {
    if (++rows > kHistoryRowsPerStep) {
      next_key_ = std::string(key);
      return false;
    }
    ReadRow(key, value, expired_before, &finished);
    return true;
  };
  const std::string begin = std::exchange(next_key_, "");
  REPOTXN_RETURN_IF_ERROR(
      state_->metadata()->Scan(begin, storage::PrefixEnd(kHistoryRowPrefix), read));
  if (next_key_.empty()) finished.push_back(std::exchange(run_, Run()));
  return Delete(finished);
}

void HistoryExpiry::ReadRow(absl::string_view key, absl::string_view value,
                            absl::Time expired_before, std::vector<Run>* finished) {
  const absl::StatusOr<RepositoryId> id = RepositoryOfHistoryKey(key);
  if (!id.ok()) return;
  if (*id != run_.id) finished->push_back(std::exchange(run_, Run()));
  run_.id = *id;
  const auto records = DecodeHistoryRow(value);
  if (!records.ok()) {
    // Its times are unknown, so it goes only together with a newer row.
    if (!run_.keys.empty()) run_.keys.emplace_back(key);
    return;
  }
  if (std::any_of(records->begin(), records->end(),
                  [&](const HistoryRecord& record) { return record.time >= expired_before; })) {
    run_.keys.clear();
    return;
  }
  if (run_.keys.empty()) {
    const HistoryRecord& newest = records->front();
    run_.marker = ExpiredHistoryRow(*id, newest.lsn, newest.time);
    run_.is_only_marker = newest.is_marker();
  }
  run_.keys.emplace_back(key);
}

absl::Status HistoryExpiry::Delete(const std::vector<Run>& runs) {
  storage::MetadataBatch batch;
  for (const Run& run : runs) {
    if (run.keys.empty()) continue;
    // A purge that was not recorded has left the rows behind.
    REPOTXN_ASSIGN_OR_RETURN(const auto repository, state_->RowOf(run.id, wal::Lsn::Max()));
    if (repository && run.is_only_marker) continue;
    for (const std::string& key : run.keys) batch.Delete(key);
    if (repository) batch.Put(run.marker.key, run.marker.value);
  }
  if (batch.empty()) return absl::OkStatus();
  return state_->metadata()->Write(batch, storage::MetadataSync::kUnsynced);
}

}  // namespace repotxn::txn
