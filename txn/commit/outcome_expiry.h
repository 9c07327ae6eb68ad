// Deletes the outcome rows that are older than the retention time. Private to txn/.
//
// Blocks and most rows are deleted in the order of their ids, and the other rows in LSN order. Each
// of the three has a cursor, so a call never passes the tombstones of an earlier one.
//
// Writes are not synced: after a crash the rows are deleted again. Errors are those of the
// metadata store, and kDataLoss for a malformed row; the next call repeats the failed batch.
//
// Thread-safe.
#ifndef REPOTXN_TXN_OUTCOME_EXPIRY_H_
#define REPOTXN_TXN_OUTCOME_EXPIRY_H_

#include <atomic>
#include <cstdint>

#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "storage/base/sync.h"
#include "storage/clock.h"
#include "storage/kv/metadata_store.h"
#include "txn/commit/empty_commits.h"
#include "txn/commit/live_transactions.h"
#include "txn/state/row_space.h"
#include "wal/lsn.h"

namespace repotxn::txn {

// Nanoseconds since 1970, in decimal: outcomes from before this time may have been forgotten.
inline constexpr absl::string_view kForgottenKey = "m/forgotten";

class OutcomeExpiry {
 public:
  // Outcomes in one write to the metadata store.
  static constexpr int kBatchOutcomes = 4096;

  // The arguments must outlive it.
  OutcomeExpiry(absl::Duration retention, storage::Clock* clock, storage::MetadataStore* metadata,
                RowSpace* rows, EmptyCommits* empty_commits, LiveTransactions* live)
      : retention_(retention),
        clock_(clock),
        metadata_(metadata),
        rows_(rows),
        empty_commits_(empty_commits),
        live_(live) {}

  // Reads forgotten_before(). Call it once, first, with the applied LSN.
  absl::Status Load(wal::Lsn applied);

  // Deletes expired outcomes up to `materialized`. The work is limited to a few batches plus twice
  // the outcomes added since the last call, so a backlog shrinks at any commit rate.
  absl::Status Expire(wal::Lsn materialized);
  // The same, but at most once a second unless there is a backlog.
  absl::Status ExpireIfDue(wal::Lsn materialized);

  absl::Time forgotten_before() const { return absl::FromUnixNanos(forgotten_before_.load()); }
  // A transaction or request from this time on that has no row did not commit.
  absl::Time OldestKnown() const;

 private:
  struct Cursor {
    wal::Lsn next;
    // Rows stamped by a clock that ran far ahead are skipped, or they would hold up all later
    // ones. The cursor returns to the first of them when the earliest has expired.
    wal::Lsn first_skipped = wal::Lsn::Max();
    absl::Time earliest_skipped = absl::InfiniteFuture();
  };

  // Each deletes one batch and returns whether more may have expired.
  absl::StatusOr<bool> ExpireLogged(wal::Lsn materialized, absl::Time now)
      ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  absl::StatusOr<bool> ExpireById(absl::Time now) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  absl::StatusOr<bool> ExpireBlocks(absl::Time now) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  // Recovery, a follower that is behind, or a clock that was set back writes behind the cursors.
  void RewindToWritten() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  absl::Status Delete(storage::MetadataBatch batch, const RowSpace::RowVersions& requests,
                      absl::Time oldest) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);

  const absl::Duration retention_;
  storage::Clock* const clock_;
  storage::MetadataStore* const metadata_;
  RowSpace* const rows_;
  EmptyCommits* const empty_commits_;
  LiveTransactions* const live_;
  std::atomic<int64_t> forgotten_before_{0};

  storage::Mutex mutex_{storage::MutexRank::kSnapshot};
  Cursor cursor_ ABSL_GUARDED_BY(mutex_);
  TransactionId next_id_ ABSL_GUARDED_BY(mutex_);
  TransactionId next_block_id_ ABSL_GUARDED_BY(mutex_);
  uint64_t outcomes_seen_ ABSL_GUARDED_BY(mutex_) = 0;
  absl::Duration due_at_ ABSL_GUARDED_BY(mutex_);  // monotonic
};

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_OUTCOME_EXPIRY_H_
