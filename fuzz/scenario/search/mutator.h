// Makes the fuzzer's next scenario. The same seed gives the same result. Without `with_git`, these
// add no operation that needs a Git process.
#ifndef REPOTXN_FUZZ_SCENARIO_SEARCH_MUTATOR_H_
#define REPOTXN_FUZZ_SCENARIO_SEARCH_MUTATOR_H_

#include <cstdint>

#include "fuzz/scenario/language.h"

namespace repotxn::scenario {

// A small race or a generated scenario, which owes nothing to the corpus.
Scenario NewScenario(uint64_t seed, bool with_git);
// Changes, adds or removes a few steps. New steps mostly name what the others do.
Scenario Mutate(Scenario scenario, uint64_t seed, bool with_git);
// Lets the last steps of `other` run among those of `scenario`.
Scenario CrossOver(Scenario scenario, const Scenario& other, uint64_t seed);

}  // namespace repotxn::scenario

#endif  // REPOTXN_FUZZ_SCENARIO_SEARCH_MUTATOR_H_
