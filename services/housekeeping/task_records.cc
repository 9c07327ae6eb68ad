#include "services/housekeeping/task_records.h"

#include <algorithm>
#include <string>
#include <utility>

#include "storage/status_macros.h"

namespace repotxn::txn {

bool TaskRecords::Record::needs_attention() const {
  return std::ranges::any_of(tasks, [](const TaskStatus& task) {
    return task.is_needed() || task.is_running || (task.last && !task.last->is_success());
  });
}

void TaskRecords::NoteNeeds(const RepositoryId& id, const std::vector<TaskNeed>& needs,
                            absl::Time now) {
  const storage::MutexLock lock(&mutex_);
  if (needs.empty() && !records_.contains(id)) return;
  std::array<TaskStatus, kHousekeepingTasks>& tasks = UseRecord(id).tasks;
  std::array<std::string, kHousekeepingTasks> reasons;
  for (const TaskNeed& need : needs) reasons[IndexOf(need.task)] = need.reason;
  for (size_t i = 0; i < kHousekeepingTasks; ++i) {
    tasks[i].needed_since =
        reasons[i].empty() ? absl::InfiniteFuture() : std::min(tasks[i].needed_since, now);
    tasks[i].reason = std::move(reasons[i]);
  }
}

absl::Status TaskRecords::MarkRunning(const RepositoryId& id, HousekeepingTask task,
                                      const storage::WaitLimit& limit, bool is_background) {
  const storage::CancellationWaker waker(limit, &mutex_, &task_ended_);
  const storage::MutexLock lock(&mutex_);
  while (true) {
    Record& record = UseRecord(id);
    bool& runs_in_background = record.runs_in_background[IndexOf(task)];
    if (!std::exchange(record.tasks[IndexOf(task)].is_running, true)) {
      runs_in_background = is_background;
      return absl::OkStatus();
    }
    if (is_background || !runs_in_background)
      return absl::AbortedError("this task is already running for the repository");
    REPOTXN_RETURN_IF_ERROR(limit.Check());
    storage::WaitWithin(limit, &task_ended_, &mutex_);
  }
}

void TaskRecords::NoteEnd(const RepositoryId& id, const TaskResult& result, bool leaves_filters) {
  const storage::MutexLock lock(&mutex_);
  ++results_[IndexOf(result.task)][static_cast<size_t>(result.outcome())];
  TaskStatus& task = UseRecord(id).tasks[IndexOf(result.task)];
  task.is_running = false;
  task_ended_.SignalAll();
  task.last = result;
  if (!result.is_success()) return;
  task.needed_since =
      leaves_filters ? std::min(task.needed_since, result.started_at) : absl::InfiniteFuture();
  task.reason = leaves_filters ? "the commit-graph lacks changed-path filters" : "";
}

void TaskRecords::Count(const TaskResult& result) {
  const storage::MutexLock lock(&mutex_);
  ++results_[IndexOf(result.task)][static_cast<size_t>(result.outcome())];
}

void TaskRecords::Forget(const RepositoryId& id) {
  const storage::MutexLock lock(&mutex_);
  const auto found = records_.find(id);
  if (found == records_.end()) return;
  recent_.erase(found->second.last_use);
  records_.erase(found);
  task_ended_.SignalAll();
}

TaskRecords::Record& TaskRecords::UseRecord(const RepositoryId& id) {
  Record& record = records_[id];
  recent_.erase(record.last_use);
  record.last_use = recent_.empty() ? 1 : recent_.rbegin()->first + 1;
  recent_.emplace(record.last_use, id);
  if (recent_.size() > kRecentRecords) {
    const auto oldest = records_.find(recent_.begin()->second);
    recent_.erase(recent_.begin());
    oldest->second.last_use = 0;
    // One that stays becomes recent again when its tasks change.
    if (!oldest->second.needs_attention()) records_.erase(oldest);
  }
  return record;
}

RepositoryHousekeeping TaskRecords::StatusOf(const RepositoryId& id) const {
  RepositoryHousekeeping status;
  status.id = id;
  const storage::MutexLock lock(&mutex_);
  const auto found = records_.find(id);
  if (found != records_.end()) status.tasks = found->second.tasks;
  return status;
}

std::vector<RepositoryHousekeeping> TaskRecords::NeedingAttention() const {
  std::vector<RepositoryHousekeeping> found;
  const storage::MutexLock lock(&mutex_);
  for (const auto& [id, record] : records_) {
    if (record.needs_attention()) found.push_back({id, "", record.tasks});
  }
  return found;
}

std::vector<RepositoryId> TaskRecords::Ids() const {
  const storage::MutexLock lock(&mutex_);
  std::vector<RepositoryId> ids;
  ids.reserve(records_.size());
  for (const auto& [id, record] : records_) ids.push_back(id);
  return ids;
}

void TaskRecords::AddTo(StoreMetrics* metrics, absl::Time now) const {
  const storage::MutexLock lock(&mutex_);
  metrics->housekeeping_results = results_;
  metrics->pack_merges =
      results_[IndexOf(HousekeepingTask::kMergePacks)][static_cast<size_t>(TaskOutcome::kDone)];
  absl::Time oldest = now;
  for (const auto& [id, record] : records_) {
    bool is_waiting = false;
    for (const TaskStatus& task : record.tasks) {
      is_waiting = is_waiting || task.is_needed();
      // Some filters can never be computed, and their age must not hide that of a real backlog.
      const bool has_run =
          task.last && task.last->is_success() && task.last->indexes.missing_path_filters > 0;
      if (!has_run) oldest = std::min(oldest, task.needed_since);
    }
    if (is_waiting) ++metrics->repositories_needing_housekeeping;
  }
  metrics->housekeeping_oldest_need = now - oldest;
}

}  // namespace repotxn::txn
