// Lists the ways to repeat a request, after each kind of first outcome and all that can happen to
// its record in between.
#ifndef REPOTXN_FUZZ_SCENARIO_SEARCH_REPEATED_REQUESTS_H_
#define REPOTXN_FUZZ_SCENARIO_SEARCH_REPEATED_REQUESTS_H_

#include <vector>

#include "fuzz/scenario/search/race_selection.h"

namespace repotxn::scenario {

// Always the same list. None of them needs Git.
std::vector<ListedRace> ListRepeatedRequests(Extent extent);

}  // namespace repotxn::scenario

#endif  // REPOTXN_FUZZ_SCENARIO_SEARCH_REPEATED_REQUESTS_H_
