// Records the ref changes of published entries and reads them back.
//
// Changes collect in memory as finished rows. A checkpoint writes them before it drops their
// entries, so the log restores whatever a crash loses. Each batch of rows also stores the last LSN
// that it covers. Entries up to that LSN are not recorded again when recovery or a copied node
// applies them. If that LSN is before the applied position, the store ran without recording, and
// the history is complete only from the applied position on.
//
// Thread-safe, but Seal() and WriteSealed() need one caller at a time. The arguments of the
// constructor must outlive it.
#ifndef REPOTXN_TXN_HISTORY_HISTORY_TABLE_H_
#define REPOTXN_TXN_HISTORY_HISTORY_TABLE_H_

#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "absl/base/thread_annotations.h"
#include "absl/container/flat_hash_map.h"
#include "absl/functional/function_ref.h"
#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "storage/base/sync.h"
#include "storage/kv/metadata_store.h"
#include "txn/format/entry_effects.h"
#include "txn/history/history_row.h"
#include "txn/state/store_root.h"

namespace repotxn::txn {

class HistoryTable {
 public:
  HistoryTable(const StoreRoot* root, storage::MetadataStore* metadata)
      : root_(root), metadata_(metadata) {}

  // Call it once, before the entries after `applied` are published.
  absl::Status Load(wal::Lsn applied) ABSL_LOCKS_EXCLUDED(mutex_);

  bool is_on() const { return root_->options().ref_history_retention > absl::ZeroDuration(); }
  // The history is complete after this point, whatever has expired since.
  RefLogStart recorded_since() const {
    return {RefLogStart::Reason::kUnrecorded, since_, since_time_};
  }
  // Changes before this time have expired, whether or not their rows are deleted yet.
  absl::Time ExpiredBefore() const;
  // Changes from this time on keep their objects, for at most `limit`.
  absl::Time ObjectsKeptSince(absl::Duration limit = absl::InfiniteDuration()) const;

  // The value of EntryEffects::history.
  std::string Encode(const wal::Manifest& manifest) const {
    return is_on() ? EncodeEntryHistory(manifest) : std::string();
  }
  // Called for every entry, in LSN order. Does no I/O.
  void Record(const EntryEffects& effects, wal::Lsn lsn) ABSL_LOCKS_EXCLUDED(mutex_);

  // Whether the rows in memory should not wait for the next checkpoint.
  bool IsWriteDue() const ABSL_LOCKS_EXCLUDED(mutex_);
  // Closes the rows recorded so far.
  void Seal() ABSL_LOCKS_EXCLUDED(mutex_);
  // Writes the closed rows, without a sync. After an error they stay in memory for the next call.
  absl::Status WriteSealed() ABSL_LOCKS_EXCLUDED(mutex_);

  // Calls `visit` once with each record, newest first, until it returns false or an error. The
  // first record may start before `from`. `visit` must not call the store.
  using Visitor = absl::FunctionRef<absl::StatusOr<bool>(const HistoryRecord&)>;
  absl::Status Visit(const RepositoryId& id, const RefLogCursor& from, Visitor visit) const
      ABSL_LOCKS_EXCLUDED(mutex_);

 private:
  using Rows = std::vector<std::shared_ptr<HistoryRow>>;  // oldest first; only the last one grows
  // What one write to the metadata store takes.
  struct Batch {
    absl::flat_hash_map<RepositoryId, Rows> rows;
    std::vector<RepositoryId> purged;
    size_t bytes = 0;
    // Unset: there is nothing to write.
    std::optional<wal::Lsn> through;

    void Add(const EntryEffects& effects, wal::Lsn lsn);
  };

  // Newest first.
  Rows UnwrittenRows(const RepositoryId& id) const ABSL_LOCKS_EXCLUDED(mutex_);
  absl::Status Write(const Batch& batch);

  const StoreRoot* const root_;
  storage::MetadataStore* const metadata_;
  // Constant after Load().
  wal::Lsn since_;
  absl::Time since_time_ = absl::UnixEpoch();
  wal::Lsn loaded_through_;

  mutable storage::Mutex mutex_{storage::MutexRank::kLeaf};
  Batch open_ ABSL_GUARDED_BY(mutex_);
  std::vector<std::shared_ptr<const Batch>> sealed_ ABSL_GUARDED_BY(mutex_);  // oldest first
};

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_HISTORY_HISTORY_TABLE_H_
