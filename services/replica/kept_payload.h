// Accounts for the payload that a node keeps because other nodes may ask for it: that of every
// entry which the sequencer still has.
//
// Thread-safe. The arguments of the constructor must outlive it.
#ifndef REPOTXN_SERVICES_REPLICA_KEPT_PAYLOAD_H_
#define REPOTXN_SERVICES_REPLICA_KEPT_PAYLOAD_H_

#include <cstdint>
#include <vector>

#include "absl/base/thread_annotations.h"
#include "absl/container/flat_hash_set.h"
#include "absl/status/statusor.h"
#include "storage/base/sync.h"
#include "storage/file_system.h"
#include "txn/apply/payload_manager.h"
#include "wal/replicated/sequenced_replicator.h"

namespace repotxn::txn {

struct PayloadUsage {
  PayloadRetention::Sizes entries;
  int64_t free_bytes = 0;  // On the disk.

  int64_t BytesAbove(wal::Lsn lsn) const;
  // The lowest LSN that has at most `bytes` above it.
  wal::Lsn OldestWithin(int64_t bytes) const;
};

class KeptPayload {
 public:
  // `applied` is the checkpoint from which the store has recovered.
  KeptPayload(storage::FileSystem* fs, PayloadManager* payloads, wal::SequencedReplicator* log,
              wal::Lsn applied)
      : fs_(fs), payloads_(payloads), log_(log), applied_at_open_(applied) {}

  // Recovery finds the entry of a directory by its outcome, which expires. This looks the others up
  // in the sequencer, a part in each call. Until it returns true, a directory without a known entry
  // must not be taken for dead. Errors: those of the sequencer and the file system.
  absl::StatusOr<bool> FindOldEntries() ABSL_LOCKS_EXCLUDED(mutex_);

  // An estimate: a file that cannot be read counts as empty, and a hard link counts in full.
  PayloadUsage MeasureAbove(wal::Lsn trimmed);
  // Lowers such an estimate to what a trim would free. A file that a repository also has counts as
  // empty, and one that entries share counts for the last of them. Links come and go, so each call
  // examines the files again, except those of small entries.
  void DiscountLinks(wal::Lsn trimmed, PayloadUsage* usage);
  // All payload that was committed since the store was opened. Does no I/O.
  int64_t bytes_committed() const { return payloads_->retention()->totals().all; }

 private:
  std::vector<storage::FileInfo> FilesOf(const TransactionId& id);

  storage::FileSystem* const fs_;
  PayloadManager* const payloads_;
  wal::SequencedReplicator* const log_;
  const wal::Lsn applied_at_open_;

  storage::Mutex mutex_{storage::MutexRank::kLifecycle};
  bool has_listed_ ABSL_GUARDED_BY(mutex_) = false;
  absl::flat_hash_set<TransactionId> sought_ ABSL_GUARDED_BY(mutex_);
  wal::Lsn searched_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace repotxn::txn

#endif  // REPOTXN_SERVICES_REPLICA_KEPT_PAYLOAD_H_
