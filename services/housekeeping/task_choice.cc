#include "services/housekeeping/task_choice.h"

#include <algorithm>

#include "storage/status_macros.h"

namespace repotxn::txn {

HousekeepingRules RulesOf(const StoreOptions& options) {
  HousekeepingRules rules;
  rules.loose_refs_max = options.loose_refs_max;
  rules.packs_added_max = options.packs_added_max;
  rules.unreachable_grace = options.unreachable_grace;
  rules.repack_interval = options.repack_interval;
  rules.indexes_interval = options.indexes_interval;
  return rules;
}

bool AsksForPrune(const HousekeepingRun& run) { return run.grace || !run.expire_now.empty(); }

absl::Status CheckIsConsistent(const HousekeepingRun& run) {
  if (run.all && !run.tasks.empty()) {
    return absl::InvalidArgumentError(
        "invalid task selection: expected all tasks or a list of tasks, not both");
  }
  if (run.grace && *run.grace < absl::ZeroDuration())
    return absl::InvalidArgumentError("invalid grace period: expected zero or more");
  if (AsksForPrune(run) && !run.tasks.empty() &&
      std::ranges::count(run.tasks, HousekeepingTask::kRepack) == 0) {
    return absl::InvalidArgumentError(
        "invalid task selection: only a repack prunes objects, so expected it among the tasks");
  }
  if (run.aggressive && !run.all)
    return absl::InvalidArgumentError("invalid task selection: an aggressive run needs all tasks");
  return absl::OkStatus();
}

std::vector<HousekeepingTask> NamedTasks(const HousekeepingRun& run) {
  std::vector<HousekeepingTask> tasks = run.tasks;
  std::sort(tasks.begin(), tasks.end());
  tasks.erase(std::unique(tasks.begin(), tasks.end()), tasks.end());
  return tasks;
}

absl::StatusOr<FileHold> HoldIfCached(CommittedState& state, const RepositoryId& id,
                                      HousekeepingTask task) {
  if (state.gate() == nullptr) return FileHold();
  std::vector<RepositoryId> ids = {id};
  if (task == HousekeepingTask::kRepack) {
    REPOTXN_ASSIGN_OR_RETURN(const auto borrowers,
                             state.BorrowersOf(id, ScopedSnapshot(state.registry()).lsn()));
    ids.insert(ids.end(), borrowers.begin(), borrowers.end());
  }
  return state.Hold(ids, {.owner = HoldOwner::kUpkeep,
                          .download = {PackUse::kIfCached},
                          .since = kCurrentFiles,
                          .is_in_process = true});
}

}  // namespace repotxn::txn
