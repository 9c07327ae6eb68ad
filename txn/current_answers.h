// For requests that may write, but decide in a read-only transaction or outside any. In a cluster
// they may answer only from a state that was current during the request (txn/commit/freshness.h).
// On a single node nothing here waits or fails. Private to the library.
//
// Errors: kUnavailable etcd does not answer, or this node cannot catch up; kDeadlineExceeded;
// kCancelled.
#ifndef REPOTXN_TXN_CURRENT_ANSWERS_H_
#define REPOTXN_TXN_CURRENT_ANSWERS_H_

#include <memory>

#include "absl/status/statusor.h"
#include "txn/store.h"

namespace repotxn::txn {

class RequestFreshness;

// Waits until this node shows every entry that was committed before the call. Thread-safe.
absl::Status CatchUpWithCluster(Store& store, absl::Time deadline = absl::InfiniteFuture(),
                                const storage::CancellationToken& cancellation = {});

// Waits as ReadOptions says. Thread-safe.
absl::Status CatchUpForRead(Store& store, absl::Time deadline = absl::InfiniteFuture(),
                            const storage::CancellationToken& cancellation = {});
// For the library's own reads: their request has caught up already or is confirmed later, or they
// concern only this node.
inline constexpr ReadOptions kLocalRead = {.allows_stale_reads = true};
inline BeginOptions LocalReading() {
  BeginOptions begin;
  begin.access = Access::kReadOnly;
  begin.allows_stale_reads = true;
  return begin;
}

// CatchUpWithCluster() for a request that writes nothing, and so has to be answered without etcd
// too. Returns whether the node is current.
bool TryToCatchUpWithCluster(Store& store, absl::Time deadline = absl::InfiniteFuture(),
                             const storage::CancellationToken& cancellation = {});
// The warning for its answer if not.
inline constexpr const char* kMayLackCommits =
    "this node may lack the newest commits of its cluster";

// Begins a transaction that stages writes only to show them, and must not be committed. Like a
// read-only one, it answers from this node's state. Errors: those of Store::Begin().
absl::StatusOr<std::unique_ptr<Transaction>> BeginDryRun(Store& store, absl::Time deadline);

// The guarantee of CatchUpWithCluster(), at no cost to a request that goes on to commit. Construct
// it before the request's first snapshot. Thread-compatible. The store must outlive it.
class RefusalCheck {
 public:
  RefusalCheck(Store& store, absl::Time deadline, const storage::CancellationToken& cancellation);

  // Whether the state at `seen` may answer the request. If not, every new snapshot may.
  absl::StatusOr<bool> IsCurrent(wal::Lsn seen);
  // For decisions that cannot be repeated, such as a hook's: fails if another owner's entries were
  // missing at `seen`.
  absl::Status CheckNotOvertaken(wal::Lsn seen);

 private:
  std::shared_ptr<RequestFreshness> freshness_;  // Null outside a cluster.
};

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_CURRENT_ANSWERS_H_
