// The payload directory of one transaction, shared by everything that adds files to it: staged packs of several
// repositories, large files, a large manifest.
//
// Removed when the last holder lets go, unless the entry is in the log (or may be): then it belongs to the log, and goes
// after the checkpoint that covers it. What the entry has itself is not needed for so long.
//
// Thread-safe.
#ifndef REPOTXN_TXN_TRANSACTION_PAYLOAD_H_
#define REPOTXN_TXN_TRANSACTION_PAYLOAD_H_

#include <atomic>
#include <functional>
#include <memory>
#include <optional>
#include <utility>
#include <vector>

#include "absl/base/thread_annotations.h"
#include "absl/container/flat_hash_map.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "storage/base/sync.h"
#include "txn/disk/leftovers.h"
#include "wal/log/payload_store.h"

namespace repotxn::txn {

class TransactionPayload {
 public:
  // `discarded` is told when the entry will never be.
  TransactionPayload(wal::PayloadStore* store, const TransactionId& id,
                     const std::function<void(const TransactionId&)>* discarded, Leftovers* leftovers = nullptr)
      : store_(store), id_(id), discarded_(discarded), leftovers_(leftovers) {}
  ~TransactionPayload();

  absl::StatusOr<wal::PayloadFile> AddBytes(absl::string_view content) ABSL_LOCKS_EXCLUDED(mutex_);
  // For a file of a pack. If it fits into the entry, it does not go to the directory. It is written to staging/, so that a full
  // disk shows before the commit, after which only a rename is left to do.
  absl::StatusOr<wal::PayloadFile> AddPackFile(absl::string_view content) ABSL_LOCKS_EXCLUDED(mutex_);
  // Whether so many more bytes can travel in the entry.
  bool FitsInEntry(int64_t bytes) ABSL_LOCKS_EXCLUDED(mutex_);
  // AddPackFile() for a pack whose room is held back by `claim`, so that it writes nothing (txn/packs/pack_keeper.h).
  absl::StatusOr<wal::PayloadFile> AddClaimedFile(absl::string_view content, std::shared_ptr<const void> claim)
      ABSL_LOCKS_EXCLUDED(mutex_);
  // Null unless the index of `pack`, which comes last, was added so.
  std::shared_ptr<const void> TakeClaim(const wal::AddPack& pack) ABSL_LOCKS_EXCLUDED(mutex_);
  // Where the inline `file` was written, if it is of this payload. The caller moves or removes it.
  std::optional<storage::StorePath> TakeTemporary(const wal::PayloadFile& file) ABSL_LOCKS_EXCLUDED(mutex_);
  absl::StatusOr<wal::PayloadFile> AddLinked(const storage::StorePath& source) ABSL_LOCKS_EXCLUDED(mutex_);
  // Makes what was added so far durable; in a cluster, together with AwaitJournal().
  absl::Status Seal() ABSL_LOCKS_EXCLUDED(mutex_);
  absl::Status AwaitJournal() ABSL_LOCKS_EXCLUDED(mutex_);
  std::vector<wal::PayloadFile> files() ABSL_LOCKS_EXCLUDED(mutex_);
  // Whether there are files that are not within the entry as well.
  bool is_beside_log() ABSL_LOCKS_EXCLUDED(mutex_);
  // The entry is in the log, or nobody knows yet.
  void ReleaseToLog() { belongs_to_log_.store(true); }
  // Nobody needs any of it: all files are within the entry, which is committed, and at their places.
  void RemoveLeftovers() ABSL_LOCKS_EXCLUDED(mutex_);

 private:
  absl::Status EnsureCreated() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  storage::StorePath Directory() const { return store_->path(id_, 0).Parent(); }
  void RemoveFiles() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);

  wal::PayloadStore* const store_;
  const TransactionId id_;
  const std::function<void(const TransactionId&)>* const discarded_;
  Leftovers* const leftovers_;  // may be null
  std::atomic<bool> belongs_to_log_{false};
  // Whether staged_ has a directory or a file. Most transactions have no payload and never take the mutex.
  std::atomic<bool> is_created_{false};
  // Held while files are copied and synced: those who add to one transaction wait for one another.
  storage::Mutex mutex_{storage::MutexRank::kLeaf};
  std::unique_ptr<wal::StagedPayload> staged_ ABSL_GUARDED_BY(mutex_);
  absl::flat_hash_map<uint32_t, storage::StorePath> temporaries_ ABSL_GUARDED_BY(mutex_);  // in staging/, by index
  absl::flat_hash_map<uint32_t, std::shared_ptr<const void>> claims_ ABSL_GUARDED_BY(mutex_);  // by index
};

class TransactionPayloads {
 public:
  // `discarded`: called with each transaction whose files are removed because it is not in the log, with nothing held.
  TransactionPayloads(wal::PayloadStore* store, std::function<void(const TransactionId&)> discarded, Leftovers* leftovers = nullptr)
      : store_(store), discarded_(std::move(discarded)), leftovers_(leftovers) {}
  // The payload of a transaction; the same one for every holder.
  std::shared_ptr<TransactionPayload> Of(const TransactionId& id) ABSL_LOCKS_EXCLUDED(mutex_);
  // Whether somebody holds one.
  bool IsHeld(const TransactionId& id) ABSL_LOCKS_EXCLUDED(mutex_);

 private:
  wal::PayloadStore* const store_;
  const std::function<void(const TransactionId&)> discarded_;
  Leftovers* const leftovers_;  // may be null
  storage::Mutex mutex_{storage::MutexRank::kLeaf};
  absl::flat_hash_map<TransactionId, std::weak_ptr<TransactionPayload>> payloads_ ABSL_GUARDED_BY(mutex_);
  size_t sweep_at_ ABSL_GUARDED_BY(mutex_) = 64;
};

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_TRANSACTION_PAYLOAD_H_
