#include "txn/commit/outcome_expiry.h"

#include <algorithm>
#include <utility>

#include "absl/functional/function_ref.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "storage/status_macros.h"
#include "txn/format/catalogue.h"
#include "txn/format/outcome_block.h"
#include "txn/format/transaction_id.h"
#include "txn/state/recent_outcomes.h"

namespace repotxn::txn {
namespace {

constexpr uint64_t kExpiryBatchesMin = 8;
constexpr absl::Duration kExpiryPause = absl::Seconds(1);
constexpr absl::Duration kOutcomeClockSkewMax = absl::Hours(1);

// Shows `take` the rows in [begin, end) until it returns false. Returns whether it took them all.
absl::StatusOr<bool> TakeOutcomeRows(
    storage::MetadataStore& metadata, absl::string_view begin, absl::string_view end,
    absl::FunctionRef<bool(absl::string_view, wal::Lsn, const OutcomeRow&)> take) {
  const auto decode = [&](absl::string_view key, absl::string_view value) -> absl::StatusOr<bool> {
    REPOTXN_ASSIGN_OR_RETURN(const auto split, SplitVersion(value));
    REPOTXN_ASSIGN_OR_RETURN(const OutcomeRow row, DecodeOutcomeRow(split.second));
    return take(key, split.first, row);
  };
  absl::StatusOr<bool> took_all = true;
  const auto visit = [&](absl::string_view key, absl::string_view value) {
    took_all = decode(key, value);
    return took_all.value_or(false);
  };
  REPOTXN_RETURN_IF_ERROR(metadata.Scan(begin, end, visit));
  return took_all;
}

}  // namespace

absl::Status OutcomeExpiry::Load(wal::Lsn applied) {
  const storage::MutexLock lock(&mutex_);
  outcomes_seen_ = applied.value();
  const auto stored = metadata_->Get(kForgottenKey);
  if (absl::IsNotFound(stored.status())) return absl::OkStatus();
  if (!stored.ok()) return stored.status();
  int64_t nanoseconds = 0;
  if (!absl::SimpleAtoi(*stored, &nanoseconds)) {
    return absl::DataLossError("damaged row of the metadata store: outcome expiry time");
  }
  forgotten_before_.store(nanoseconds);
  return absl::OkStatus();
}

absl::Time OutcomeExpiry::OldestKnown() const {
  return std::max(clock_->Now() - retention_, forgotten_before());
}

absl::Status OutcomeExpiry::ExpireIfDue(wal::Lsn materialized) {
  {
    const storage::MutexLock lock(&mutex_);
    if (clock_->Monotonic() < due_at_) return absl::OkStatus();
  }
  return Expire(materialized);
}

absl::Status OutcomeExpiry::Expire(wal::Lsn materialized) {
  const storage::MutexLock lock(&mutex_);
  const absl::Time now = clock_->Now();
  due_at_ = clock_->Monotonic() + kExpiryPause;
  live_->Expire(now - retention_);
  const uint64_t outcomes =
      std::max(outcomes_seen_, materialized.value() + empty_commits_->flushed());
  const uint64_t batches = kExpiryBatchesMin + 2 * (outcomes - outcomes_seen_) / kBatchOutcomes;
  outcomes_seen_ = outcomes;
  bool more_logged = true, more_by_id = true, more_blocks = true;
  for (uint64_t i = 0; more_logged && i < batches; ++i) {
    REPOTXN_ASSIGN_OR_RETURN(more_logged, ExpireLogged(materialized, now));
  }
  RewindToWritten();
  for (uint64_t i = 0; more_by_id && i < batches; ++i) {
    REPOTXN_ASSIGN_OR_RETURN(more_by_id, ExpireById(now));
  }
  for (uint64_t i = 0; more_blocks && i < batches; ++i) {
    REPOTXN_ASSIGN_OR_RETURN(more_blocks, ExpireBlocks(now));
  }
  if (more_logged || more_by_id || more_blocks) due_at_ = clock_->Monotonic();
  return absl::OkStatus();
}

absl::StatusOr<bool> OutcomeExpiry::ExpireLogged(wal::Lsn materialized, absl::Time now) {
  const absl::Time oldest = now - retention_;
  Cursor cursor = cursor_.earliest_skipped < oldest ? Cursor{cursor_.first_skipped} : cursor_;
  if (cursor.next > materialized) return false;
  storage::MetadataBatch batch;
  RowSpace::RowVersions requests;
  int rows = 0;
  const auto take = [&](absl::string_view key, wal::Lsn lsn, const OutcomeRow& row) {
    cursor.next = lsn;
    if (rows == kBatchOutcomes) return false;
    if (row.created_at > now + kOutcomeClockSkewMax) {
      cursor.first_skipped = std::min(cursor.first_skipped, lsn);
      cursor.earliest_skipped = std::min(cursor.earliest_skipped, row.created_at);
    } else if (row.created_at >= oldest) {
      return false;
    } else {
      batch.Delete(key);
      if (!ExpiresById(row)) batch.Delete(TransactionKey(row.transaction_id));
      if (!row.request_id.empty()) requests.emplace_back(RequestKey(row.request_id), lsn);
    }
    ++rows;
    return true;
  };
  // Not beyond `materialized`: after recovery those rows are written once more, behind the cursor.
  REPOTXN_ASSIGN_OR_RETURN(
      const bool took_all,
      TakeOutcomeRows(*metadata_, OutcomeKey(cursor.next), OutcomeKey(materialized.Next()), take));
  if (took_all) cursor.next = materialized.Next();
  REPOTXN_RETURN_IF_ERROR(Delete(std::move(batch), requests, oldest));
  cursor_ = cursor;
  return rows == kBatchOutcomes;
}

void OutcomeExpiry::RewindToWritten() {
  next_id_ = std::min(next_id_, empty_commits_->TakeLowestWritten().value_or(next_id_));
  if (const std::optional<TransactionId> lowest = rows_->outcomes()->TakeLowestWritten()) {
    next_id_ = std::min(next_id_, *lowest);
    next_block_id_ = std::min(next_block_id_, *lowest);
  }
}

absl::StatusOr<bool> OutcomeExpiry::ExpireBlocks(absl::Time now) {
  const absl::Time oldest = now - retention_;
  TransactionId end = LowestIdDrawnAt(std::max(oldest, absl::UnixEpoch()));
  if (end <= next_block_id_) return false;
  storage::MetadataBatch batch;
  int64_t outcomes = 0;
  absl::Status parsed;
  const auto take = [&](absl::string_view key, absl::string_view value) {
    const absl::StatusOr<OutcomeBlock> block = OutcomeBlock::Parse(key, value);
    parsed = block.status();
    if (!block.ok()) return false;
    if (outcomes >= kBatchOutcomes || block->newest_time() >= oldest) {
      end = block->highest_id();
      return false;
    }
    batch.Delete(key);
    outcomes += static_cast<int64_t>(block->size());
    return true;
  };
  REPOTXN_RETURN_IF_ERROR(
      metadata_->Scan(FirstOutcomeBlockKey(next_block_id_), FirstOutcomeBlockKey(end), take));
  REPOTXN_RETURN_IF_ERROR(parsed);
  REPOTXN_RETURN_IF_ERROR(Delete(std::move(batch), {}, oldest));
  next_block_id_ = end;
  return outcomes >= kBatchOutcomes;
}

absl::StatusOr<bool> OutcomeExpiry::ExpireById(absl::Time now) {
  const absl::Time oldest = now - retention_;
  TransactionId end = LowestIdDrawnAt(std::max(oldest, absl::UnixEpoch()));
  if (end <= next_id_) return false;
  storage::MetadataBatch batch;
  int rows = 0;
  const auto take = [&](absl::string_view key, wal::Lsn lsn, const OutcomeRow& row) {
    // A commit without changes has no LSN. If its time is far ahead, it must not hold up the rest.
    const bool is_mine =
        lsn == wal::Lsn::Zero() ? row.created_at <= now + kOutcomeClockSkewMax : ExpiresById(row);
    if (rows == kBatchOutcomes || (is_mine && row.created_at >= oldest)) {
      end = row.transaction_id;
      return false;
    }
    if (is_mine) batch.Delete(key);
    ++rows;
    return true;
  };
  REPOTXN_RETURN_IF_ERROR(
      TakeOutcomeRows(*metadata_, TransactionKey(next_id_), TransactionKey(end), take).status());
  REPOTXN_RETURN_IF_ERROR(Delete(std::move(batch), {}, oldest));
  next_id_ = end;
  return rows == kBatchOutcomes;
}

absl::Status OutcomeExpiry::Delete(storage::MetadataBatch batch,
                                   const RowSpace::RowVersions& requests, absl::Time oldest) {
  if (batch.empty()) return absl::OkStatus();
  // Stored with the deletions, so that a clock that is set back cannot turn a forgotten outcome
  // into "not committed".
  forgotten_before_.store(std::max(forgotten_before_.load(), absl::ToUnixNanos(oldest)));
  batch.Put(kForgottenKey, absl::StrCat(forgotten_before_.load()));
  // A request id may have been used again after it expired on another node, or before a crash.
  return rows_->DeleteOutcomes(std::move(batch), requests);
}

}  // namespace repotxn::txn
