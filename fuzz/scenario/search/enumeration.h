// Lists the small races: every call against every concurrent write, on each fixture.
//
// Pairs that differ only in their names are listed once. Each pair runs as a plain race, and those
// that collide also run in the other shapes.
#ifndef REPOTXN_FUZZ_SCENARIO_SEARCH_ENUMERATION_H_
#define REPOTXN_FUZZ_SCENARIO_SEARCH_ENUMERATION_H_

#include <cstdint>
#include <vector>

#include "absl/functional/function_ref.h"
#include "fuzz/scenario/run/runner.h"
#include "fuzz/scenario/search/race_shapes.h"

namespace repotxn::scenario {

struct ListedRace {
  SmallRace race;
  // A moving pause is divided among several entries, which begin at different points.
  int first_point = 0;
  int point_stride = 32;
};

// Always the same list. Races in memory come before those with Git, and plain ones first.
std::vector<ListedRace> ListSmallRaces();

// Calls `run` with the race's scenario, or with one for each of its points that the step reaches.
void ForEachScenarioOf(const ListedRace& listed, absl::FunctionRef<RunResult(const Scenario&)> run);

}  // namespace repotxn::scenario

#endif  // REPOTXN_FUZZ_SCENARIO_SEARCH_ENUMERATION_H_
