#include "txn/commit/outcome_expiry.h"

#include <algorithm>
#include <utility>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "storage/status_macros.h"
#include "txn/format/catalogue.h"

namespace repotxn::txn {
namespace {

constexpr uint64_t kExpiryBatchesMin = 8;
constexpr absl::Duration kExpiryPause = absl::Seconds(1);
constexpr absl::Duration kOutcomeClockSkewMax = absl::Hours(1);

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
  bool more_logged = true, more_empty = true;
  for (uint64_t i = 0; more_logged && i < batches; ++i) {
    REPOTXN_ASSIGN_OR_RETURN(more_logged, ExpireLogged(materialized, now));
  }
  for (uint64_t i = 0; more_empty && i < batches; ++i) {
    REPOTXN_ASSIGN_OR_RETURN(more_empty, ExpireEmpty(now));
  }
  if (more_logged || more_empty) due_at_ = clock_->Monotonic();
  return absl::OkStatus();
}

absl::StatusOr<bool> OutcomeExpiry::ExpireLogged(wal::Lsn materialized, absl::Time now) {
  const absl::Time oldest = now - retention_;
  Cursor cursor = cursor_.earliest_skipped < oldest ? Cursor{cursor_.first_skipped} : cursor_;
  if (cursor.next > materialized) return false;
  storage::MetadataBatch batch;
  RowSpace::RowVersions requests;
  int rows = 0;
  const auto take = [&](absl::string_view key, absl::string_view value) -> absl::StatusOr<bool> {
    REPOTXN_ASSIGN_OR_RETURN(const auto split, SplitVersion(value));
    REPOTXN_ASSIGN_OR_RETURN(const OutcomeRow row, DecodeOutcomeRow(split.second));
    cursor.next = split.first;
    if (rows == kBatchOutcomes) return false;
    if (row.created_at > now + kOutcomeClockSkewMax) {
      cursor.first_skipped = std::min(cursor.first_skipped, split.first);
      cursor.earliest_skipped = std::min(cursor.earliest_skipped, row.created_at);
    } else if (row.created_at >= oldest) {
      return false;
    } else {
      batch.Delete(key);
      batch.Delete(TransactionKey(row.transaction_id));
      if (!row.request_id.empty()) requests.emplace_back(RequestKey(row.request_id), split.first);
    }
    ++rows;
    return true;
  };
  absl::StatusOr<bool> took_all = true;
  const auto visit = [&](absl::string_view key, absl::string_view value) {
    took_all = take(key, value);
    return took_all.value_or(false);
  };
  // Not beyond `materialized`: after recovery those rows are written once more, behind the cursor.
  REPOTXN_RETURN_IF_ERROR(
      metadata_->Scan(OutcomeKey(cursor.next), OutcomeKey(materialized.Next()), visit));
  REPOTXN_RETURN_IF_ERROR(took_all.status());
  if (*took_all) cursor.next = materialized.Next();
  REPOTXN_RETURN_IF_ERROR(Delete(std::move(batch), requests, oldest));
  cursor_ = cursor;
  return rows == kBatchOutcomes;
}

absl::StatusOr<bool> OutcomeExpiry::ExpireEmpty(absl::Time now) {
  const absl::Time oldest = now - retention_;
  REPOTXN_ASSIGN_OR_RETURN(EmptyCommits::Expired expired,
                           empty_commits_->FindExpired(*metadata_, oldest, kBatchOutcomes));
  REPOTXN_RETURN_IF_ERROR(Delete(std::move(expired.deletions), {}, oldest));
  empty_commits_->NoteDeleted(expired.next);
  return expired.has_more;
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
