// The commit of a staged transaction, from admission to publication.
//
// Steps
//   1  admit         at once while there is room, else through the partitions' queues (txn/commit/admission.h); a full queue
//                    is kResourceExhausted, the caller's limit kDeadlineExceeded or kCancelled. If we die here: nothing
//                    happened. An entry that was delayed until here gets a new time (RenewTime).
//   2  check and     the critical section (CheckAndReserve): conflict check in every partition involved, LSN and log
//      reserve       space, history. If we die here: the entry is nowhere, not committed.
//   3  make durable  the leader of the group writes and syncs. If we die here: recovery finds the entry or does not.
//   4  directory     created repositories are renamed into place, packs linked. If we die here: the entry is in the
//      work          log, opening does the work again.
//   5  publish       in LSN order: versions, committed LSN, answer. If we die here: as in step 4.
//
// A commit is *detached* when it goes on without its caller: it is asynchronous, or the caller gave up waiting in step 3.
// Every thread that has written a group or published an entry then does steps 4 and 5 for the detached commits that can
// proceed. A detached entry that nobody writes is left to txn/commit/async_commits.h or the background work.
//
// Invariants
//   I1  The critical section makes no system call but the futex of its mutexes, starts no child and allocates nothing
//       that grows with history or repository. Its two looks at the clock are read from the vDSO, without the kernel.
//   I2  Until step 3 succeeded no live repository is touched.
//   I3  A store defers directory work that fails (txn/apply/deferred_work.h), so the entry is committed all the same.
//   I4  A reserved commit passes steps 3 to 5 whether its caller waits or not.
//
// Thread-safe.
#ifndef REPOTXN_TXN_COMMITTER_H_
#define REPOTXN_TXN_COMMITTER_H_

#include <atomic>
#include <cstdint>
#include <deque>
#include <functional>
#include <memory>
#include <vector>

#include "absl/status/status.h"
#include "locks/footprint.h"
#include "storage/base/check.h"
#include "storage/base/sync.h"
#include "storage/base/time_histogram.h"
#include "storage/clock.h"
#include "storage/wait_limit.h"
#include "txn/commit/admission.h"
#include "txn/commit/conflict_log.h"
#include "txn/commit/partition.h"
#include "txn/format/entry_effects.h"
#include "txn/outcome.h"
#include "txn/state/publisher.h"
#include "txn/state/snapshot_registry.h"
#include "wal/log/log_queue.h"

namespace repotxn::txn {

class Committer {
 public:
  struct Options {
    Admission::Options admission;
    storage::Clock* clock = storage::Clock::System();  // must outlive the committer
    // Gives a prepared entry another time; may do I/O.
    std::function<absl::Status(absl::Time, PendingCommit*)> set_time;
  };
  // Does the directory work of a durable entry.
  using DirectoryWork = std::function<void(const PendingCommit&)>;
  // Makes log space ahead of need; may do I/O.
  using PrepareSpace = std::function<absl::Status()>;

  // All must outlive the committer.
  Committer(wal::LogQueue* queue, Publisher* publisher,
            const SnapshotRegistry* registry, DirectoryWork directory_work, PrepareSpace prepare_space,
            const Options& options)
      : queue_(queue),
        publisher_(publisher),
        registry_(registry),
        directory_work_(std::move(directory_work)),
        prepare_space_(std::move(prepare_space)),
        set_time_(options.set_time),
        clock_(options.clock),
        admission_(options.admission) {}

  // Steps 1 and 2. After an error nothing has happened. After OK the caller must call Await() or Detach().
  absl::Status Reserve(PendingCommit* commit);
  // Steps 3 to 5. Returns false, with an unknown outcome, if the commit's limit came during step 3; the caller must then
  // call Detach().
  bool Await(PendingCommit* commit, CommitResult* result);
  // Takes over a reserved commit. Its settle() and report() get the outcome, possibly before this call returns.
  void Detach(std::unique_ptr<PendingCommit> commit) ABSL_LOCKS_EXCLUDED(detached_mutex_, drain_mutex_);
  // Reserve() and Await() for a commit without a limit.
  CommitResult Commit(PendingCommit* commit);

  // Writes the detached commits up to `wait_for` to the log, waiting within `limit`, and settles those that can be settled.
  void AdvanceDetached(wal::Lsn wait_for, const storage::WaitLimit& limit = {}) ABSL_LOCKS_EXCLUDED(detached_mutex_);
  // Says that asynchronous commits exist although no thread writes them. From then on, a caller that would wait for
  // one writes it first: in admission, and through AdvanceUnattended().
  void NoteUnattendedCommits() { has_unattended_.store(true); }
  void AdvanceUnattended(wal::Lsn wait_for, const storage::WaitLimit& limit) {
    if (!has_unattended_.load()) return;
    queue_->AwaitDecided(wait_for, limit);  // It may be reserved, and not detached yet.
    AdvanceDetached(wait_for, limit);
  }
  // Like AdvanceDetached(), for one group of queued entries.
  void WriteNextGroup() ABSL_LOCKS_EXCLUDED(detached_mutex_);
  // Zero if no commit is detached.
  wal::Lsn newest_detached() const { return wal::Lsn(newest_detached_.load()); }
  // Whether a detached commit is still in the log's queue.
  bool has_queued_detached() const { return newest_detached() > queue_->taken_lsn(); }
  // The check of step 2 alone.
  absl::Status DryRun(const PendingCommit& commit);

  // Refuses every later commit and wakes whoever waits.
  void Poison(const absl::Status& why);

  // Admits nothing more and waits until every commit under way has its outcome.
  void Drain() ABSL_LOCKS_EXCLUDED(drain_mutex_);
  // The second half of it, while the log refuses: ends soon, since who comes is turned away.
  void AwaitNoneUnderWay() ABSL_LOCKS_EXCLUDED(drain_mutex_);

  bool is_draining() const { return is_draining_.load(); }
  Admission* admission() { return &admission_; }
  int detached() const { return detached_count_.load(); }

  int64_t conflicts() const { return conflicts_.load(std::memory_order_relaxed); }
  int64_t commits() const { return commits_.load(std::memory_order_relaxed); }
  // Of each critical section since the beginning, those that found a conflict included: from having the mutexes of all
  // partitions to letting go of the first. The wait for them is not in it.
  storage::TimeCounts section_times() const { return section_times_.counts(); }
  // Of each commit, how long steps 4 and 5 took.
  storage::TimeCounts apply_times() const { return apply_times_.counts(); }
  // Of each commit that succeeded, from PendingCommit::begun_at until it was visible.
  storage::TimeCounts commit_times() const { return commit_times_.counts(); }
  const ConflictLog& conflict_log() const { return conflict_log_; }
  // Counts and lists a conflict, as ConflictLog::AddOnce() describes.
  void NoteConflict(ConflictLog::Entry* conflict) {
    if (conflict_log_.AddOnce(conflict)) conflicts_.fetch_add(1, std::memory_order_relaxed);
  }

 private:
  absl::Status Admit(const PendingCommit& commit);
  void Leave() ABSL_LOCKS_EXCLUDED(drain_mutex_);
  void WakeDrain() ABSL_LOCKS_EXCLUDED(drain_mutex_);
  // Keeps the time of an admitted commit close to the clock. After an error the commit is no longer admitted.
  absl::Status RenewTime(PendingCommit* commit);
  absl::Status CheckAndReserve(PendingCommit* commit);
  // Step 4 of a durable entry; it is ready to be published afterwards.
  void DoDirectoryWork(PendingCommit* commit);
  CommitResult AwaitPublished(PendingCommit* commit);
  // What the log's answer means when it is not "committed".
  CommitResult NotDurable(const PendingCommit& commit, wal::AppendOutcome appended, absl::Status why);
  // Does steps 4 and 5 for detached commits as far as that needs no waiting.
  void SettleDetached() ABSL_LOCKS_EXCLUDED(detached_mutex_);
  // Moves the detached commits that have an outcome to `ended`. Returns one up to `last` that needs step 4, or null.
  PendingCommit* TakeDetached(wal::Lsn last, std::vector<std::unique_ptr<PendingCommit>>* ended)
      ABSL_LOCKS_EXCLUDED(detached_mutex_);
  void Settle(std::unique_ptr<PendingCommit> commit);

  wal::LogQueue* const queue_;
  Publisher* const publisher_;
  const SnapshotRegistry* const registry_;
  const DirectoryWork directory_work_;
  const PrepareSpace prepare_space_;
  const std::function<absl::Status(absl::Time, PendingCommit*)> set_time_;
  std::atomic<int64_t> newest_time_ns_{0};  // The latest time of an entry that got its LSN here.
  storage::Clock* const clock_;
  Admission admission_;
  std::atomic<bool> is_draining_{false};
  std::atomic<bool> has_unattended_{false};
  std::atomic<int> drain_waiters_{0};
  std::atomic<int> admission_waiters_{0};
  storage::Mutex drain_mutex_{storage::MutexRank::kLeaf};
  storage::CondVar drained_;
  // Taken with no partition held; the log's and the publisher's mutexes are taken below it.
  mutable storage::Mutex detached_mutex_{storage::MutexRank::kPartition};
  std::deque<std::unique_ptr<PendingCommit>> detached_ ABSL_GUARDED_BY(detached_mutex_);  // by LSN
  // Written under the mutex.
  std::atomic<int> detached_count_{0};
  std::atomic<uint64_t> newest_detached_{0};
  std::atomic<int64_t> conflicts_{0};
  std::atomic<int64_t> commits_{0};
  storage::TimeHistogram section_times_, apply_times_, commit_times_;
  ConflictLog conflict_log_;
  const int64_t stops_at_opening_ = StoppingInvariants();
};

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_COMMITTER_H_
