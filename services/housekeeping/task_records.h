// What callers are told about the housekeeping of each repository: which tasks are needed, which
// run, and how they ended. It also keeps a task from running twice at once in one repository.
//
// Thread-safe. Its mutex is a leaf.
#ifndef REPOTXN_SERVICES_HOUSEKEEPING_TASK_RECORDS_H_
#define REPOTXN_SERVICES_HOUSEKEEPING_TASK_RECORDS_H_

#include <array>
#include <cstddef>
#include <cstdint>
#include <map>
#include <vector>

#include "absl/base/thread_annotations.h"
#include "storage/base/sync.h"
#include "storage/wait_limit.h"
#include "txn/housekeeping_plan.h"
#include "txn/housekeeping_status.h"
#include "txn/store.h"

namespace repotxn::txn {

inline size_t IndexOf(HousekeepingTask task) { return static_cast<size_t>(task); }

class TaskRecords {
 public:
  // Records are kept for so many recently handled repositories, and for all that need attention.
  static constexpr size_t kRecentRecords = 1024;

  // The other tasks are no longer needed.
  void NoteNeeds(const RepositoryId& id, const std::vector<TaskNeed>& needs, absl::Time now);
  // A caller waits within `limit` while the background runs the task. Otherwise, kAborted if it
  // runs.
  absl::Status MarkRunning(const RepositoryId& id, HousekeepingTask task,
                           const storage::WaitLimit& limit, bool is_background);
  // Ends that run and counts it. If it `leaves_filters`, the task stays needed.
  void NoteEnd(const RepositoryId& id, const TaskResult& result, bool leaves_filters);
  void Count(const TaskResult& result);
  void Forget(const RepositoryId& id);

  // The paths are empty. A task needs attention if it is needed, runs, or has not succeeded.
  RepositoryHousekeeping StatusOf(const RepositoryId& id) const;
  std::vector<RepositoryHousekeeping> NeedingAttention() const;
  std::vector<RepositoryId> Ids() const;
  void AddTo(StoreMetrics* metrics, absl::Time now) const;

 private:
  struct Record {
    std::array<TaskStatus, kHousekeepingTasks> tasks;
    std::array<bool, kHousekeepingTasks> runs_in_background = {};
    uint64_t last_use = 0;  // Zero if it is not in `recent_`.

    bool needs_attention() const;
  };

  // Makes the record if there is none, and may free others.
  Record& UseRecord(const RepositoryId& id) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);

  mutable storage::Mutex mutex_{storage::MutexRank::kLeaf};
  storage::CondVar task_ended_;
  std::map<RepositoryId, Record> records_ ABSL_GUARDED_BY(mutex_);
  std::map<uint64_t, RepositoryId> recent_ ABSL_GUARDED_BY(mutex_);  // By `last_use`.
  decltype(StoreMetrics::housekeeping_results) results_ ABSL_GUARDED_BY(mutex_) = {};
};

}  // namespace repotxn::txn

#endif  // REPOTXN_SERVICES_HOUSEKEEPING_TASK_RECORDS_H_
