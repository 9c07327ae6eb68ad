// Lists each step, taken while committed packs wait in memory, and the readers and faults that
// meet such packs. The steps come from the vocabulary.
#ifndef REPOTXN_FUZZ_SCENARIO_SEARCH_WAITING_RACES_H_
#define REPOTXN_FUZZ_SCENARIO_SEARCH_WAITING_RACES_H_

#include <vector>

#include "fuzz/scenario/search/race_selection.h"

namespace repotxn::scenario {

// Always the same list. In the shape "waiting packs", the step is the rival.
std::vector<ListedRace> ListWaitingRaces(Extent extent);

}  // namespace repotxn::scenario

#endif  // REPOTXN_FUZZ_SCENARIO_SEARCH_WAITING_RACES_H_
