// Remembers the transactions that committed without changing anything. Private to txn/.
//
// They have no log entry, and syncing for each would make reads as slow as writes. Their ids are
// buffered and later written to this node's metadata store as ordinary outcome rows with LSN zero,
// which the next checkpoint makes durable. Errors are those of the metadata store. Thread-safe.
#ifndef REPOTXN_TXN_EMPTY_COMMITS_H_
#define REPOTXN_TXN_EMPTY_COMMITS_H_

#include <string>

#include "absl/container/flat_hash_set.h"
#include "absl/status/status.h"
#include "absl/time/time.h"
#include "storage/id128.h"
#include "storage/metadata_store.h"
#include "storage/sync.h"

namespace repotxn::txn {

class EmptyCommits {
 public:
  void Add(const TransactionId& id);
  // An id leaves the buffer only after its row is written, so ask here first.
  bool IsBuffered(const TransactionId& id) const;

  // Writes the buffered ids, unsynced, if there are at least `count_min`.
  absl::Status Flush(storage::MetadataStore& metadata, size_t count_min, absl::Time now);
  // Adds deletions of the rows written before `oldest` to `batch`.
  absl::Status Expire(storage::MetadataStore& metadata, absl::Time oldest,
                      storage::MetadataBatch* batch);

 private:
  mutable storage::Mutex mutex_{storage::MutexRank::kRegistry};
  absl::flat_hash_set<TransactionId> buffered_ ABSL_GUARDED_BY(mutex_);
  // Where Expire() continues, so that it does not pass the rows of logged commits again.
  TransactionId expired_below_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_EMPTY_COMMITS_H_
