// Checks that the results of a scenario do not depend on the ref format.
#ifndef REPOTXN_FUZZ_SCENARIO_FORMAT_TWINS_H_
#define REPOTXN_FUZZ_SCENARIO_FORMAT_TWINS_H_

#include <optional>

#include "fuzz/scenario/history.h"
#include "fuzz/scenario/language.h"

namespace repotxn::scenario {

// Runs the scenario twice, the second time with the formats exchanged, and compares the result of
// each step. The model checks both runs too.
//
// Both runs leave out what may differ: steps on `reftable/` and the removal of `config`. They also
// run without pauses and asynchronous commits, whose timing depends on the store's own entries.
std::optional<Finding> CompareRefFormats(const Scenario& scenario);

}  // namespace repotxn::scenario

#endif  // REPOTXN_FUZZ_SCENARIO_FORMAT_TWINS_H_
