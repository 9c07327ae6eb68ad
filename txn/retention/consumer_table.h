// The durable positions of a store: applied, and one for each consumer. Private to txn/.
//
// All of them stand in one row of the metadata store (wal/log/positions.h), so that whatever is synced last is one consistent
// set.
//
// Invariants
//   I1  The low-water mark is computed from positions that a synced write has made durable, never from memory alone
//       [hard case B15].
//   I2  A consumer is acknowledged only up to what was delivered to it since the store was opened, or by another node.
//   I3  No position moves back, except by Replace().
//
// If we die between an acknowledgement and the next synced write, the older position holds: its entries are still in
// the log, because the mark was not above it (I1), and are delivered again.
//
// Thread-safe. Mutex: rank kRegistry, held around writes of the metadata store, never while somebody waits for entries.
#ifndef REPOTXN_TXN_CONSUMER_TABLE_H_
#define REPOTXN_TXN_CONSUMER_TABLE_H_

#include <atomic>
#include <deque>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "absl/base/thread_annotations.h"
#include "absl/functional/function_ref.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "absl/time/time.h"
#include "storage/base/sync.h"
#include "storage/kv/metadata_store.h"
#include "wal/log/positions.h"
#include "wal/log/replicator.h"

namespace repotxn::txn {

// What is known of a consumer only while the store is open.
struct ConsumerReader {
  // Ends the wait under way, or the next one.
  std::atomic<bool> is_interrupted{false};
  // The following belong to whoever holds the reader (BeginRead to EndRead).
  std::unique_ptr<wal::EntryCursor> cursor;
  wal::Lsn cursor_at;  // the entry that `cursor` gives next

 private:
  friend class ConsumerTable;
  // Under the table's mutex.
  bool is_taken = false;
  std::deque<wal::LogPosition> delivered;  // and not acknowledged; dense (I2)
};

class ConsumerTable {
 public:
  // `stored`: what Load() found. `metadata` must outlive the table.
  ConsumerTable(storage::MetadataStore* metadata, wal::Positions stored);
  static absl::StatusOr<wal::Positions> Load(storage::MetadataStore* metadata);
  // Reads which consumers want large files. Call it before anything else.
  absl::Status LoadOptions() ABSL_LOCKS_EXCLUDED(mutex_);

  wal::Positions positions() const ABSL_LOCKS_EXCLUDED(mutex_);
  bool WantsLargeFiles(absl::string_view name) const ABSL_LOCKS_EXCLUDED(mutex_);
  // The oldest position of such a consumer, or Lsn::Max(): now, and as of the last synced write.
  wal::Lsn FilesMark() const ABSL_LOCKS_EXCLUDED(mutex_);
  wal::Lsn DurableFilesMark() const ABSL_LOCKS_EXCLUDED(mutex_);

  // Durable when it returns OK. kAlreadyExists; kOutOfRange `acknowledged` is below the low-water mark by now.
  absl::Status Create(absl::string_view name, const wal::LogPosition& acknowledged, bool large_files)
      ABSL_LOCKS_EXCLUDED(mutex_);
  // After a copy, restore or rebuild that could not tell which consumers there were, any name may be that of one. This then
  // creates the consumer as a lost one, unless one of that name was removed since, and returns true. Durable when it does.
  // The presumption ends a week after the first call. Only a restore loses a replicated consumer.
  absl::StatusOr<bool> CreateIfPresumedLost(absl::string_view name, bool is_replicated, absl::Time now)
      ABSL_LOCKS_EXCLUDED(mutex_);
  // Begins that presumption for local consumers. Durable when it returns OK.
  absl::Status PresumeLoss() ABSL_LOCKS_EXCLUDED(mutex_);
  // Durable when it returns OK. kNotFound.
  absl::Status Remove(absl::string_view name) ABSL_LOCKS_EXCLUDED(mutex_);
  // Not synced. kNotFound; kOutOfRange it has been dropped; kFailedPrecondition `lsn` was not delivered (I2), changes
  // nothing. An LSN acknowledged already is fine.
  absl::Status Acknowledge(absl::string_view name, wal::Lsn lsn) ABSL_LOCKS_EXCLUDED(mutex_);

  // For replicated consumers. The writes fail with kUnavailable once the table is closed.
  std::optional<wal::ConsumerPosition> Find(absl::string_view name) const ABSL_LOCKS_EXCLUDED(mutex_);
  // Takes over another node's acknowledgement, unless the consumer is past it, dropped or absent. Not synced.
  absl::Status Advance(absl::string_view name, const wal::LogPosition& acknowledged) ABSL_LOCKS_EXCLUDED(mutex_);
  struct Replacement {
    bool large_files = false;
    bool is_retained = false;  // The log has its entries, even if they are below the low-water mark.
    absl::string_view former;  // Another consumer to remove, or empty.
  };
  // Creates or overwrites a consumer, durably and together with `batch`. kOutOfRange as for Create(). The caller wakes
  // whoever waits.
  absl::Status Replace(const wal::ConsumerPosition& consumer, const Replacement& how, storage::MetadataBatch batch)
      ABSL_LOCKS_EXCLUDED(mutex_);
  // Writes other rows as durably as the positions.
  absl::Status WriteDurably(storage::MetadataBatch batch) ABSL_LOCKS_EXCLUDED(mutex_);

  // Takes the reader of a consumer; no second one while it is held. kNotFound; kOutOfRange dropped; kFailedPrecondition
  // taken; kUnavailable closing. `*acknowledged` is its position.
  absl::StatusOr<std::shared_ptr<ConsumerReader>> BeginRead(absl::string_view name, wal::LogPosition* acknowledged)
      ABSL_LOCKS_EXCLUDED(mutex_);
  // Gives it back; what was `delivered`, in LSN order, may be acknowledged.
  void EndRead(ConsumerReader* reader, const std::vector<wal::LogPosition>& delivered) ABSL_LOCKS_EXCLUDED(mutex_);
  // Whether it may read: OK, kNotFound, kOutOfRange dropped, kUnavailable closing.
  absl::Status Check(absl::string_view name) ABSL_LOCKS_EXCLUDED(mutex_);
  // kNotFound. The caller wakes whoever waits.
  absl::Status Interrupt(absl::string_view name) ABSL_LOCKS_EXCLUDED(mutex_);

  // Advances the applied position, synced, together with every acknowledgement so far and the edits of `batch`. Returns the
  // low-water mark.
  absl::StatusOr<wal::LogPosition> AdvanceApplied(const wal::LogPosition& applied, storage::MetadataBatch batch = {})
      ABSL_LOCKS_EXCLUDED(mutex_);
  // Makes acknowledgements durable; drops those that `lags`, durably. Returns the low-water mark.
  absl::StatusOr<wal::LogPosition> SyncMark(absl::FunctionRef<bool(const wal::ConsumerPosition&, bool large_files)> lags)
      ABSL_LOCKS_EXCLUDED(mutex_);

  // Refuses reading and acknowledging from now on, and interrupts everybody. The caller wakes whoever waits.
  void Close() ABSL_LOCKS_EXCLUDED(mutex_);

 private:
  absl::StatusOr<bool> IsLossPresumed(absl::string_view key, absl::Time now) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  // Stores `next` together with `batch`. Unless that fails, they are the positions from now on.
  absl::Status Write(wal::Positions next, storage::MetadataSync sync, storage::MetadataBatch batch = {})
      ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  // Whoever waits with the reader is interrupted. The next call gets a new one.
  void ResetReader(absl::string_view name) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  wal::Lsn FilesMarkOf(const wal::Positions& positions) const ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  // Its reader. kNotFound; kOutOfRange dropped; kUnavailable closing.
  absl::StatusOr<std::shared_ptr<ConsumerReader>> Usable(absl::string_view name)
      ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);

  storage::MetadataStore* const metadata_;
  mutable storage::Mutex mutex_{storage::MutexRank::kRegistry};
  bool is_closed_ ABSL_GUARDED_BY(mutex_) = false;
  std::string flushed_ ABSL_GUARDED_BY(mutex_);  // the encoded positions at the last flush
  wal::Positions positions_ ABSL_GUARDED_BY(mutex_);
  std::map<std::string, std::shared_ptr<ConsumerReader>> readers_ ABSL_GUARDED_BY(mutex_);
  // May also have names of consumers that no longer exist.
  std::set<std::string> large_files_ ABSL_GUARDED_BY(mutex_);
  wal::Lsn durable_files_mark_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_CONSUMER_TABLE_H_
