// Finds out whether a snapshot of this node was the cluster's current state during a request.
//
// The log checks a write that reaches it. A refusal, or a commit that changes nothing, has no such
// check, and this node may be behind, or may have been replaced as the owner without knowing it.
//
// The owner reads the log's head only after it has decided, so that real writes pay nothing. Any
// other node catches up first, because it cannot validate reads against the entries that it
// follows.
#ifndef REPOTXN_TXN_COMMIT_FRESHNESS_H_
#define REPOTXN_TXN_COMMIT_FRESHNESS_H_

#include <atomic>
#include <cstdint>
#include <functional>
#include <optional>

#include "absl/base/thread_annotations.h"
#include "absl/status/statusor.h"
#include "storage/base/sync.h"
#include "storage/wait_limit.h"
#include "txn/state/store_root.h"
#include "wal/log/log_queue.h"

namespace repotxn::txn {

// A replica's access to the head of its cluster's log. Thread-safe. The arguments of the
// constructor must outlive it.
class Freshness {
 public:
  // Returns a position that includes every entry that was committed before the call, once this node
  // shows it. If `is_patient`, it outwaits a short outage. Errors: kUnavailable; those of the
  // limit.
  using Source =
      std::function<absl::StatusOr<wal::Lsn>(const storage::WaitLimit&, bool is_patient)>;

  // Waits as ReadOptions in txn/store.h says, and has its errors and those of the limit.
  using ReadSource = std::function<absl::Status(const storage::WaitLimit&)>;

  // One period in which this node owns the log.
  struct Term {
    uint64_t epoch = 0;
    wal::Lsn reserved;  // No later entry of this term can be in the log yet.
  };

  Freshness(const StoreRoot* root, const wal::LogQueue* queue) : root_(root), queue_(queue) {}

  // `source` must stay usable until the store is closed.
  void SetSource(Source source) ABSL_LOCKS_EXCLUDED(mutex_);
  // The same for reads, which do not wait without one.
  void SetReadSource(ReadSource source) ABSL_LOCKS_EXCLUDED(mutex_);
  // Call it before the queue takes entries of `epoch`.
  void BeginTerm(uint64_t epoch) { epoch_.store(epoch); }
  // Nothing unless this node believes that it owns the log.
  std::optional<Term> CurrentTerm() const;
  // Calls the source.
  absl::StatusOr<wal::Lsn> CatchUp(const storage::WaitLimit& limit, bool is_patient = true)
      ABSL_LOCKS_EXCLUDED(mutex_);
  absl::Status CatchUpForRead(const storage::WaitLimit& limit) ABSL_LOCKS_EXCLUDED(mutex_);

 private:
  const StoreRoot* const root_;
  const wal::LogQueue* const queue_;
  std::atomic<uint64_t> epoch_{0};
  storage::Mutex mutex_{storage::MutexRank::kLeaf};
  Source source_ ABSL_GUARDED_BY(mutex_);
  ReadSource read_source_ ABSL_GUARDED_BY(mutex_);
};

// What one request knows. Construct it before the request's first snapshot. Thread-compatible.
class RequestFreshness {
 public:
  RequestFreshness(Freshness* freshness, storage::WaitLimit limit);

  // The oldest snapshot that is known to have been current during the request. This node shows it
  // on return. After a success, later calls repeat it without waiting.
  absl::StatusOr<wal::Lsn> OldestCurrent();
  // Allows one more read of etcd if the request's limit has passed. Otherwise every timeout of a
  // healthy node would be an unknown outcome.
  void OutlastLimit();
  // After OldestCurrent(): whether this node owned the log from the start of the request until
  // then.
  bool has_kept_log() const { return has_kept_log_; }

 private:
  Freshness* const freshness_;
  storage::WaitLimit limit_;
  const std::optional<Freshness::Term> term_;
  std::optional<wal::Lsn> oldest_;
  bool has_kept_log_ = false;
};

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_COMMIT_FRESHNESS_H_
