// Keeps what a node remembers of its cluster in three rows of the metadata store:
//
//   m/history  the store id, then wal/replicated/log_history.h; written with each checkpoint
//   m/cluster  the store id, then wal/replicated/replica_memory.h; written when it changes
//   m/node     the store id, then "node"; written with each checkpoint, until it leaves the cluster
//
// Copies of the store get them. So do backups, but a restored store has another id and ignores
// them, and so does a release that does not know them.
//
// Thread-safe. The metadata store must outlive it.
#ifndef REPOTXN_SERVICES_REPLICA_MEMORY_ROWS_H_
#define REPOTXN_SERVICES_REPLICA_MEMORY_ROWS_H_

#include <string>

#include "absl/base/thread_annotations.h"
#include "absl/functional/function_ref.h"
#include "absl/status/statusor.h"
#include "storage/base/sync.h"
#include "storage/id128.h"
#include "storage/kv/metadata_store.h"
#include "wal/replicated/log_history.h"
#include "wal/replicated/replica_memory.h"

namespace repotxn::txn {

class MemoryRows {
 public:
  MemoryRows(storage::MetadataStore* metadata, const StoreId& store)
      : metadata_(metadata), store_(store) {}

  // Both are empty without a row. Errors: those of the metadata store, and kDataLoss.
  absl::StatusOr<wal::ReplicaMemory> LoadMemory() ABSL_LOCKS_EXCLUDED(mutex_);
  absl::StatusOr<wal::LogHistory> LoadHistory();

  // Stores what `current` returns, durably, unless that is stored already. Errors: those of the
  // metadata store.
  absl::Status SaveMemory(absl::FunctionRef<wal::ReplicaMemory()> current)
      ABSL_LOCKS_EXCLUDED(mutex_);
  void AddHistory(const wal::LogHistory& history, storage::MetadataBatch* rows) const;

  // False also for a directory that left its cluster under a release without that row.
  absl::StatusOr<bool> WasNode();
  // Makes that false, durably, and ends the era, so that STORE names the incarnation again.
  absl::Status ForgetBeingNode() ABSL_LOCKS_EXCLUDED(mutex_);

 private:
  // The value without the store id. Empty if there is no row of this store.
  absl::StatusOr<std::string> Read(absl::string_view key);

  storage::MetadataStore* const metadata_;
  const StoreId store_;
  // Held during a write, so that an older value cannot replace a newer one.
  storage::Mutex mutex_{storage::MutexRank::kSnapshot};
  wal::ReplicaMemory saved_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace repotxn::txn

#endif  // REPOTXN_SERVICES_REPLICA_MEMORY_ROWS_H_
