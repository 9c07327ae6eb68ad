// Keeps the repositories of a store in order: looks what each needs (txn/housekeeping_plan.h) and does it, each task as a
// transaction or two like any other, so that it never holds a push back. Private to txn/.
//
// Workers of its own (housekeeping_workers.h) do it in the background: for a repository that got many packs or objects at once,
// and for all of them every housekeeping_interval. A worker does one task after another. Others may ask for tasks at any time,
// beside the workers and one another: only the same task of the same repository is not done twice at once (task_records.h).
// All tasks reserve their packs (txn/commit/pack_jobs.h).
//
// In a large store a periodic round takes only a slice of the repositories, by id, and those known to need something.
//
// A task without success stays needed, with its age; it is tried again in the next round, or when packs come.
//
// Indexes follow a merge that removed or outgrew the multi-pack-index, and otherwise only every so many merges. In the
// background they come no sooner than kIndexesPause after the last ones, because in a flood of pushes the next merge soon
// outdates them. While pushes outrun the merges, the pause grows with the time that the indexes take.
//
// Thread-safe. Mutex: rank kLeaf, never held while something is measured or done.
#ifndef REPOTXN_TXN_HOUSEKEEPING_H_
#define REPOTXN_TXN_HOUSEKEEPING_H_

#include <atomic>
#include <cstdint>
#include <functional>
#include <memory>
#include <utility>
#include <vector>

#include "absl/base/thread_annotations.h"
#include "absl/container/flat_hash_map.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "services/housekeeping/filter_retries.h"
#include "services/housekeeping/housekeeping_workers.h"
#include "services/housekeeping/task_records.h"
#include "storage/base/sync.h"
#include "storage/id128.h"
#include "storage/wait_limit.h"
#include "txn/commit/pack_jobs.h"
#include "txn/format/entry_effects.h"
#include "txn/housekeeping_plan.h"
#include "txn/housekeeping_status.h"
#include "txn/state/repository_state.h"
#include "wal/lsn.h"

namespace repotxn::txn {

class HistoryTable;

class CommitPipeline;
class CommittedState;
class RefPacker;
class TransactionManager;

class Housekeeper {
 public:
  static constexpr absl::Duration kIndexesPause = absl::Seconds(10);

  // The arguments must outlive it.
  Housekeeper(StoreRoot* root, CommittedState* state, CommitPipeline* pipeline, TransactionManager* transactions,
              RefPacker* ref_packer, const HistoryTable* history);

  // The workers. Stop() calls off what is under way, with its Git children, and begins nothing more; so it does with tasks that
  // others have asked for, unless they can call them off themselves. May be called again.
  void Start() ABSL_LOCKS_EXCLUDED(mutex_);
  void Stop() { workers_.Stop(stop_source_); }

  // A pack was added: asks for a merge when it is time.
  void NotePackAdded(const RepositoryState& repository) ABSL_LOCKS_EXCLUDED(mutex_);
  // The entry is about to become visible. Asks for the indexes of a new pool or a large pack. It does no I/O.
  void NoteEntry(const EntryEffects& effects);
  // Asks for the indexes of a repository that was just adopted, if it is large.
  void NoteAdopted(const RepositoryId& id) ABSL_LOCKS_EXCLUDED(mutex_);
  // Git is about to read it. Asks for a merge when a flood of pushes before the opening of the store has left many packs, and
  // for the indexes when many objects came without them.
  void NoteRead(RepositoryState* repository) ABSL_LOCKS_EXCLUDED(mutex_);

  // A round over all repositories, here and now, paused or not: does what is needed. The first task that failed; what
  // something stood in the way of is no failure of the round.
  absl::Status RunRound();
  absl::StatusOr<HousekeepingPlan> Plan(const RepositoryId& id) ABSL_LOCKS_EXCLUDED(mutex_);
  // One result a task, in the order of the tasks; one that is not successful does not keep the others.
  absl::StatusOr<std::vector<TaskResult>> Run(const RepositoryId& id, const HousekeepingRun& run)
      ABSL_LOCKS_EXCLUDED(mutex_);

  // Without the path.
  RepositoryHousekeeping StatusOf(const RepositoryId& id) const { return records_.StatusOf(id); }
  HousekeepingOverview Overview() ABSL_LOCKS_EXCLUDED(mutex_);
  // While paused no worker begins a task.
  void Pause(bool is_paused) { workers_.Pause(is_paused); }
  // A worker calls `callback` before each task, and it may call Pause(). Set it before Start().
  void set_before_task(std::function<void()> callback) { before_task_ = std::move(callback); }
  // `callback` runs before each merge of packs, on the merging thread. Set it before Start().
  void set_before_merge(std::function<void(RepositoryState&)> callback) { before_merge_ = std::move(callback); }
  void AddTo(StoreMetrics* metrics) const ABSL_LOCKS_EXCLUDED(mutex_);
  // Frees what is remembered of a repository that is gone.
  void Forget(const RepositoryId& id) ABSL_LOCKS_EXCLUDED(mutex_);

 private:
  // What planning needs and the directory does not show. Without it tasks would be repeated.
  struct History {
    // Packs added before a merge that did not succeed.
    int64_t packs_owed = 0;
    bool has_lent = false;
    bool packs_rewritten_since_indexes = false;
    int64_t packs_merged_since_indexes = 0;
    // Set by work that may have removed the commit-graph or made a bitmap possible.
    bool are_indexes_urgent = false;
    absl::Time repacked_at = absl::InfinitePast(), indexed_at = absl::InfinitePast();
    wal::Lsn repacked_lsn;  // newest change that the last repack has seen
    absl::Duration indexes_rest_until = -absl::InfiniteDuration();  // monotonic
    absl::Duration repack_rests_until = -absl::InfiniteDuration();  // monotonic
    absl::Duration flooded_until = -absl::InfiniteDuration();       // monotonic
    FilterRetries filters;
  };

  // Whether the background has to do the task later; then the repository is queued again at that time.
  bool Postpone(const RepositoryId& id, HousekeepingTask task, const RepositorySizes& sizes) ABSL_LOCKS_EXCLUDED(mutex_);
  // What the workers call. The slice has the repositories of the next periodic round.
  std::vector<RepositoryId> NextSlice();
  void TendInBackground(const RepositoryId& id) ABSL_LOCKS_EXCLUDED(mutex_);
  void Relieve(const RepositoryId& id, PackJob::Scope scope) ABSL_LOCKS_EXCLUDED(mutex_);

  // Without rounds, the background tends only repositories that receive many packs.
  bool HasRounds() const { return root_->options().housekeeping_interval > absl::ZeroDuration(); }
  bool GoesOn(bool is_background) const;
  absl::Status Tend(const RepositoryId& id, bool is_background) ABSL_LOCKS_EXCLUDED(mutex_);
  absl::StatusOr<std::shared_ptr<RepositoryState>> Open(const RepositoryId& id);
  absl::StatusOr<RepositorySizes> Measure(const RepositoryId& id) ABSL_LOCKS_EXCLUDED(mutex_);
  // Whether the loose refs are too few for a rewrite of packed-refs, and have not waited for long.
  bool CanLooseRefsWait(const RepositoryId& id, const RepositorySizes& sizes) ABSL_LOCKS_EXCLUDED(mutex_);
  // Whether the indexes are recent and leave out so little that a merge is no reason to update them.
  bool CanIndexesWait(const RepositoryId& id, const RepositorySizes& sizes) ABSL_LOCKS_EXCLUDED(mutex_);
  bool DoManyLackIndexes(const RepositoryId& id) const ABSL_LOCKS_EXCLUDED(mutex_);
  bool LacksOnlyFilters(const RepositoryId& id, RepositorySizes sizes) ABSL_LOCKS_EXCLUDED(mutex_);
  std::vector<TaskResult> RunAll(const RepositoryId& id, const HousekeepingRun& run) ABSL_LOCKS_EXCLUDED(mutex_);
  TaskResult RunTask(const RepositoryId& id, HousekeepingTask task, const HousekeepingRun& run, bool is_background = false)
      ABSL_LOCKS_EXCLUDED(mutex_);
  storage::WaitLimit LimitOf(const HousekeepingRun& run) const;
  void DoTask(RepositoryState* repository, const HousekeepingRun& run, PackJob::Terms terms, TaskResult* result)
      ABSL_LOCKS_EXCLUDED(mutex_);
  // Returns the state of the filters afterwards.
  FilterRetries NoteResult(const RepositoryState& repository, wal::Lsn seen, int64_t packs_seen, const TaskResult& result, bool is_background)
      ABSL_LOCKS_EXCLUDED(mutex_);
  void NoteRewrite(const RepositoryState& repository, const TaskResult& result) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  bool IsFlooded(const RepositoryId& id) const ABSL_LOCKS_EXCLUDED(mutex_);
  History HistoryOf(const RepositoryId& id) const ABSL_LOCKS_EXCLUDED(mutex_);

  StoreRoot* const root_;
  CommittedState* const state_;
  CommitPipeline* const pipeline_;
  TransactionManager* const transactions_;
  RefPacker* const ref_packer_;
  const HistoryTable* const history_;
  HousekeepingRules rules_;
  storage::CancellationSource stop_source_;
  PackJobs& jobs_;

  std::function<void()> before_task_;
  std::function<void(RepositoryState&)> before_merge_;
  mutable storage::Mutex mutex_{storage::MutexRank::kLeaf};
  absl::flat_hash_map<RepositoryId, History> histories_ ABSL_GUARDED_BY(mutex_);
  std::atomic<uint8_t> next_slice_ = 0;  // first byte of its first id
  TaskRecords records_;
  HousekeepingWorkers workers_;
};

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_HOUSEKEEPING_H_
