// Generates scenarios. The same seed gives the same scenario.
#ifndef REPOTXN_FUZZ_SCENARIO_GENERATOR_H_
#define REPOTXN_FUZZ_SCENARIO_GENERATOR_H_

#include <cstdint>

#include "fuzz/scenario/language.h"

namespace repotxn::scenario {

// Without `with_git`, these add no operation that needs a Git process.
Scenario Generate(uint64_t seed, bool with_git);
// Adds what the seed picks from the functions below, from format_generator.h and from
// store/store_generator.h, except a bucket.
Scenario WithMix(Scenario scenario, uint64_t seed, bool with_git);
// Makes about two thirds of the commits asynchronous and the others blocking.
Scenario WithAsyncCommits(Scenario scenario, uint64_t seed);
// Inserts one or two `accept` steps, a third of them with a pause.
Scenario WithAccepts(Scenario scenario, uint64_t seed);
// Adds readers that stay to the end, and calls of Run() with the ids of earlier transactions.
Scenario WithReadersAndReruns(Scenario scenario, uint64_t seed);

}  // namespace repotxn::scenario

#endif  // REPOTXN_FUZZ_SCENARIO_GENERATOR_H_
