// Lists reads that are made before and after a call, which finds an answer that a cache has kept
// for too long.
#ifndef REPOTXN_FUZZ_SCENARIO_SEARCH_REPEATED_READS_H_
#define REPOTXN_FUZZ_SCENARIO_SEARCH_REPEATED_READS_H_

#include <vector>

#include "fuzz/scenario/search/race_selection.h"

namespace repotxn::scenario {

// Always the same list. The call between the reads is the rival.
std::vector<ListedRace> ListRepeatedReads(Extent extent);

}  // namespace repotxn::scenario

#endif  // REPOTXN_FUZZ_SCENARIO_SEARCH_REPEATED_READS_H_
