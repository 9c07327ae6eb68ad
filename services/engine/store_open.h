// The steps of recovery, in order. Each is idempotent, so recovery starts over after a crash.
#ifndef REPOTXN_TXN_ENGINE_STORE_OPEN_H_
#define REPOTXN_TXN_ENGINE_STORE_OPEN_H_

#include <memory>
#include <set>

#include "absl/status/statusor.h"
#include "txn/apply/entry_applier.h"
#include "txn/state/committed_state.h"
#include "txn/state/store_root.h"
#include "wal/log/local_replicator.h"
#include "wal/log/positions.h"

namespace repotxn::txn {

// An existing metadata store stays read-only until PrepareForWriting().
absl::StatusOr<std::unique_ptr<storage::MetadataStore>> OpenMetadata(const StoreRoot& root,
                                                                     bool is_new);

struct LocalLog {
  std::unique_ptr<wal::LocalReplicator> log;
  wal::Positions positions;
  bool was_clean = false;
  bool may_be_dropped = false;  // It holds nothing that is not also durable elsewhere.
};
// Compares the stored positions with CLEAN (txn/state/open_checks.h).
absl::StatusOr<LocalLog> OpenLocalLog(const StoreRoot& root, storage::MetadataStore* metadata,
                                      bool is_only_copy);

// Validates the log, cuts a torn tail and syncs the rest (wal/log/recovery.h).
absl::StatusOr<wal::LogTail> AcquireLog(wal::Replicator& log, bool may_drop_log);

// Makes the first changes, once all checks have passed.
absl::Status PrepareForWriting(StoreRoot& root, storage::MetadataStore& metadata,
                               bool is_metadata_on_disk);

// Replays the entries after the applied position up to `last`. Refs, files and rows stay in memory
// for the materializer, which writes each final state once. Returns the repositories that were set
// aside at the last checkpoint.
absl::StatusOr<std::set<RepositoryId>> LoadTail(CommittedState& committed, EntryApplier& applier,
                                                wal::Replicator& log, wal::Lsn last,
                                                RecoveryReport* report);

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_ENGINE_STORE_OPEN_H_
