// Remembers the transactions that committed without changing anything. Private to txn/.
//
// They have no log entry, and syncing for each would make reads as slow as writes. Their ids are
// buffered and later written to this node's metadata store as ordinary outcome rows with LSN zero,
// which the next checkpoint makes durable. Errors are those of the metadata store. Thread-safe.
#ifndef REPOTXN_TXN_EMPTY_COMMITS_H_
#define REPOTXN_TXN_EMPTY_COMMITS_H_

#include <cstdint>
#include <optional>

#include "absl/container/flat_hash_set.h"
#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "storage/base/sync.h"
#include "storage/id128.h"
#include "storage/kv/metadata_store.h"

namespace repotxn::txn {

class EmptyCommits {
 public:
  void Add(const TransactionId& id);
  // An id leaves the buffer only after its row is written, so ask here first.
  bool IsBuffered(const TransactionId& id) const;

  // Writes the buffered ids, unsynced, if there are at least `count_min`.
  absl::Status Flush(storage::MetadataStore& metadata, size_t count_min, absl::Time now);
  // Ids written so far.
  uint64_t flushed() const;
  // Returns the lowest id that was written since the last call.
  std::optional<TransactionId> TakeLowestWritten();

 private:
  mutable storage::Mutex mutex_{storage::MutexRank::kRegistry};
  absl::flat_hash_set<TransactionId> buffered_ ABSL_GUARDED_BY(mutex_);
  uint64_t flushed_ ABSL_GUARDED_BY(mutex_) = 0;
  std::optional<TransactionId> lowest_flushed_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_EMPTY_COMMITS_H_
