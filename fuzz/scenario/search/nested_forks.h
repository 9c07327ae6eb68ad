// Lists the joins of a fork network at which the forks of a fork exist. A join changes what these
// borrow from, although no call names them.
#ifndef REPOTXN_FUZZ_SCENARIO_SEARCH_NESTED_FORKS_H_
#define REPOTXN_FUZZ_SCENARIO_SEARCH_NESTED_FORKS_H_

#include <vector>

#include "fuzz/scenario/search/race_selection.h"

namespace repotxn::scenario {

// Always the same list. None of them needs Git.
std::vector<ListedRace> ListNestedForks(Extent extent);

}  // namespace repotxn::scenario

#endif  // REPOTXN_FUZZ_SCENARIO_SEARCH_NESTED_FORKS_H_
