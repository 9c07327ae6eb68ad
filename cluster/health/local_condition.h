// Judges whether this node's disk and store are fit to own the log.
//
// A probe finds most faults. Others show only when a write fails, such as a disk that has room for
// the probe but not for a pack, so recent failures count too.
//
// Thread-safe. The arguments of the constructor must outlive it.
#ifndef REPOTXN_CLUSTER_LOCAL_CONDITION_H_
#define REPOTXN_CLUSTER_LOCAL_CONDITION_H_

#include <atomic>
#include <cstdint>
#include <set>
#include <string>

#include "absl/base/thread_annotations.h"
#include "absl/status/status.h"
#include "absl/time/time.h"
#include "cluster/base/node_report.h"
#include "storage/base/sync.h"
#include "storage/clock.h"
#include "storage/file_system.h"
#include "txn/store.h"

namespace repotxn::cluster {

// The errno of a failure that this machine caused, also if a Git process reported it; otherwise 0.
// Pushed content that Git quotes has no effect on the result.
int LocalErrnoOf(const absl::Status& failure);

class LocalCondition {
 public:
  // `file_system` is rooted at the store.
  LocalCondition(txn::Store* store, storage::FileSystem* file_system, storage::Clock* clock,
                 absl::Duration lease);

  // Probes the disk. Leaves the results of network probes unset.
  NodeReport Report() ABSL_LOCKS_EXCLUDED(mutex_);
  // Whether a probe of the disk has been running for longer than a lease.
  bool IsDiskHung() const ABSL_LOCKS_EXCLUDED(mutex_);
  // Whether a local error keeps this node from fetching or applying the next entry.
  bool IsStuck() const ABSL_LOCKS_EXCLUDED(mutex_);
  // Whether a recent write has failed because of this machine.
  bool HasFailedWrite() const ABSL_LOCKS_EXCLUDED(mutex_);
  // Whether the store has stopped after an I/O error, and the disk works again. Call it regularly.
  bool ShouldReopen() ABSL_LOCKS_EXCLUDED(mutex_);

  // Ignores failures that this node did not cause. `bytes` is the size of the request.
  void NoteWriteFailure(const absl::Status& failure, int64_t bytes) ABSL_LOCKS_EXCLUDED(mutex_);
  // The result of the latest attempt to apply committed entries.
  void NoteApplied(const absl::Status& applied) ABSL_LOCKS_EXCLUDED(mutex_);
  // The result of the node's latest round of work.
  void NoteRound(const absl::Status& round) ABSL_LOCKS_EXCLUDED(mutex_);
  void NoteHandOver() ABSL_LOCKS_EXCLUDED(mutex_);
  // As Node::DeclareFault().
  void SetDeclaredFault(std::string fault) ABSL_LOCKS_EXCLUDED(mutex_);

 private:
  absl::Status ProbeStore() ABSL_LOCKS_EXCLUDED(mutex_);
  // Creates many files, unless another call is doing so.
  absl::Status ProbeLikeAPush();
  void AddWeakness(NodeReport* report) const ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);

  txn::Store* const store_;
  storage::FileSystem* const file_system_;
  storage::Clock* const clock_;
  const absl::Duration lease_;
  std::atomic<bool> is_probing_{false};

  mutable storage::Mutex mutex_{storage::MutexRank::kLeaf};
  absl::Status apply_failure_ ABSL_GUARDED_BY(mutex_);
  absl::Status round_ ABSL_GUARDED_BY(mutex_) = absl::UnavailableError("node has just started");
  std::string declared_fault_ ABSL_GUARDED_BY(mutex_);
  std::string write_failure_ ABSL_GUARDED_BY(mutex_);
  // The free space that a failed write needed.
  int64_t needed_bytes_ ABSL_GUARDED_BY(mutex_) = 0;
  // Monotonic times.
  absl::Duration write_failure_until_ ABSL_GUARDED_BY(mutex_) = -absl::InfiniteDuration();
  absl::Duration needed_until_ ABSL_GUARDED_BY(mutex_) = -absl::InfiniteDuration();
  absl::Duration handed_over_until_ ABSL_GUARDED_BY(mutex_) = -absl::InfiniteDuration();
  absl::Duration reopen_after_ ABSL_GUARDED_BY(mutex_);
  absl::Duration stopped_at_ ABSL_GUARDED_BY(mutex_) = absl::InfiniteDuration();
  std::multiset<absl::Duration> probes_begun_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace repotxn::cluster

#endif  // REPOTXN_CLUSTER_LOCAL_CONDITION_H_
