// Plays a scenario on a cluster of two. A follower keeps other packs in memory than a single node
// does, and knows less about the entries that it applies.
#ifndef REPOTXN_FUZZ_SCENARIO_FOLLOWER_RUN_H_
#define REPOTXN_FUZZ_SCENARIO_FOLLOWER_RUN_H_

#include <optional>
#include <ostream>

#include "fuzz/scenario/history.h"
#include "fuzz/scenario/language.h"
#include "txn/store.h"

namespace repotxn::scenario {

// The owner runs the transactions, the follower has the readers, and both do background work.
// Pauses, faults, restarts and the other calls of the store are left out, and so is the model.
// After each step, the directories of both must be sound and the readers must find their objects.
// `trace` may be null.
std::optional<Finding> RunWithFollower(const Scenario& scenario, const txn::StoreOptions& options,
                                       std::ostream* trace);

}  // namespace repotxn::scenario

#endif  // REPOTXN_FUZZ_SCENARIO_FOLLOWER_RUN_H_
