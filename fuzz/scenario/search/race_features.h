// Describes the races of a run to the fuzzer. A missing lock makes no new edge in the code, so
// coverage alone cannot tell a new race from an old one.
#ifndef REPOTXN_FUZZ_SCENARIO_SEARCH_RACE_FEATURES_H_
#define REPOTXN_FUZZ_SCENARIO_SEARCH_RACE_FEATURES_H_

#include <string>
#include <vector>

#include "fuzz/scenario/run/runner.h"

namespace repotxn::scenario {

// One feature for each call and each related write that committed while its transaction was open:
// both operations, whether the call failed, how their items are related, the verdict, and the
// kind of mutex at which the call was paused. For example "read-ref ok set-ref == aborted".
std::vector<std::string> RaceFeatures(const Scenario& scenario, const RunResult& result);

}  // namespace repotxn::scenario

#endif  // REPOTXN_FUZZ_SCENARIO_SEARCH_RACE_FEATURES_H_
