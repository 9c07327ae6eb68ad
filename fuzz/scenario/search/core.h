// Chooses the few small races with which every run begins.
//
// A race is in the core if it is the first with some feature, such as "this call against this
// write" or "this call beside a new key at the end of its range". The features come from the
// vocabulary and the model, so a new operation joins by itself.
#ifndef REPOTXN_FUZZ_SCENARIO_SEARCH_CORE_H_
#define REPOTXN_FUZZ_SCENARIO_SEARCH_CORE_H_

#include <vector>

#include "fuzz/scenario/search/enumeration.h"

namespace repotxn::scenario {

// Always the same list. Races in memory come before those with Git.
std::vector<ListedRace> ListCoreRaces();

}  // namespace repotxn::scenario

#endif  // REPOTXN_FUZZ_SCENARIO_SEARCH_CORE_H_
