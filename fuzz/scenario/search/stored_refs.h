// Lists the writes that meet refs on the disk. A fresh setup has its refs in memory, where one
// table answers for all the ways to store them.
#ifndef REPOTXN_FUZZ_SCENARIO_SEARCH_STORED_REFS_H_
#define REPOTXN_FUZZ_SCENARIO_SEARCH_STORED_REFS_H_

#include <vector>

#include "fuzz/scenario/search/race_selection.h"

namespace repotxn::scenario {

// Always the same list. None of them needs Git.
std::vector<ListedRace> ListStoredRefs(Extent extent);

}  // namespace repotxn::scenario

#endif  // REPOTXN_FUZZ_SCENARIO_SEARCH_STORED_REFS_H_
