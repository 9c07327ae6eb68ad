// Lists the races of a prune with its borrowers: each kind of use, in each kind of borrower, at
// each stage of the prune. Most need several steps, so pairs of moves do not reach them.
#ifndef REPOTXN_FUZZ_SCENARIO_SEARCH_BORROWER_RACES_H_
#define REPOTXN_FUZZ_SCENARIO_SEARCH_BORROWER_RACES_H_

#include <vector>

#include "fuzz/scenario/language.h"

namespace repotxn::scenario {

// Always the same list. All of them need Git.
std::vector<Scenario> ListBorrowerRaces();

}  // namespace repotxn::scenario

#endif  // REPOTXN_FUZZ_SCENARIO_SEARCH_BORROWER_RACES_H_
