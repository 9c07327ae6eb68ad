// What decides, besides the sizes of a repository, which of its tasks run. Thread-safe.
#ifndef REPOTXN_SERVICES_HOUSEKEEPING_TASK_CHOICE_H_
#define REPOTXN_SERVICES_HOUSEKEEPING_TASK_CHOICE_H_

#include <vector>

#include "txn/housekeeping_plan.h"
#include "txn/housekeeping_status.h"
#include "txn/state/committed_state.h"
#include "txn/state/file_hold.h"

namespace repotxn::txn {

HousekeepingRules RulesOf(const StoreOptions& options);

// Whether the run wants objects pruned, whether or not a repack is due.
bool AsksForPrune(const HousekeepingRun& run);

// kInvalidArgument: the run contradicts itself.
absl::Status CheckIsConsistent(const HousekeepingRun& run);

// The tasks that a run asks for by name, each once and in their order. None means what is needed.
std::vector<HousekeepingTask> NamedTasks(const HousekeepingRun& run);

// Fails if the task would have to download. A repack reads the packs of all borrowers, to learn
// what they need.
absl::StatusOr<FileHold> HoldIfCached(CommittedState& state, const RepositoryId& id,
                                      HousekeepingTask task);

}  // namespace repotxn::txn

#endif  // REPOTXN_SERVICES_HOUSEKEEPING_TASK_CHOICE_H_
