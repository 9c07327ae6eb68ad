// Lists a rival beside each pair of writes of one transaction. The second write may replace or
// cancel the first, and must not drop a lock that either needs.
#ifndef REPOTXN_FUZZ_SCENARIO_SEARCH_OWN_WRITES_H_
#define REPOTXN_FUZZ_SCENARIO_SEARCH_OWN_WRITES_H_

#include <vector>

#include "fuzz/scenario/search/race_selection.h"

namespace repotxn::scenario {

// Always the same list. The two writes are the call and the third step.
std::vector<ListedRace> ListOwnWrites(Extent extent);

}  // namespace repotxn::scenario

#endif  // REPOTXN_FUZZ_SCENARIO_SEARCH_OWN_WRITES_H_
