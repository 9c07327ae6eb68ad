// Lists ordered pairs of calls within one transaction. The second is the "rival" of the race.
#ifndef REPOTXN_FUZZ_SCENARIO_SEARCH_CALL_PAIRS_H_
#define REPOTXN_FUZZ_SCENARIO_SEARCH_CALL_PAIRS_H_

#include <vector>

#include "fuzz/scenario/search/enumeration.h"

namespace repotxn::scenario {

// Each call before each call. Always the same list.
std::vector<ListedRace> ListCallPairs();
// Those in which both calls work on links, packs or objects, mostly of one repository.
std::vector<ListedRace> ListCoreCallPairs();

}  // namespace repotxn::scenario

#endif  // REPOTXN_FUZZ_SCENARIO_SEARCH_CALL_PAIRS_H_
