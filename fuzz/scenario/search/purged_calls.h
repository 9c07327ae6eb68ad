// Lists each call with a purge of its repository at the points where it reads the disk. A purge on
// demand waits for nobody, so the call must not take a missing directory for an answer.
#ifndef REPOTXN_FUZZ_SCENARIO_SEARCH_PURGED_CALLS_H_
#define REPOTXN_FUZZ_SCENARIO_SEARCH_PURGED_CALLS_H_

#include <vector>

#include "fuzz/scenario/search/race_selection.h"

namespace repotxn::scenario {

// Always the same list. Only the whole of it has calls that need Git.
std::vector<ListedRace> ListPurgedCalls(Extent extent);

}  // namespace repotxn::scenario

#endif  // REPOTXN_FUZZ_SCENARIO_SEARCH_PURGED_CALLS_H_
