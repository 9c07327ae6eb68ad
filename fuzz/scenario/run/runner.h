// Runs a scenario on a new store and checks it against the serial model.
#ifndef REPOTXN_FUZZ_SCENARIO_RUNNER_H_
#define REPOTXN_FUZZ_SCENARIO_RUNNER_H_

#include <map>
#include <optional>
#include <ostream>
#include <set>
#include <string>

#include "fuzz/scenario/history.h"
#include "fuzz/scenario/language.h"

namespace repotxn::scenario {

struct RunResult {
  std::optional<Finding> finding;
  std::set<int> paused_lines;  // of the steps that did pause or block
  int skipped_steps = 0;
  std::map<int, std::string> results;  // of the steps, by line
  std::map<int, PointCounts> points;   // The points that each step has passed, by line.

  bool HasReachedPause(const Step& step) const {
    const auto passed = points.find(step.line);
    return step.pause.count > 0 && passed != points.end() &&
           passed->second.at(step.pause.point) >= step.pause.count;
  }
};

// Prints each step with its locks and result to `trace`, if given. One run at a time per process.
RunResult RunScenario(const Scenario& scenario, std::ostream* trace = nullptr);

// "line 7: missed conflict in put-file: ...".
std::string Format(const Finding& finding);

// Sets up a process that only runs scenarios: silences the log, moves temporary files to tmpfs, and
// plants the bug named by the environment variable REPOTXN_PLANT.
void InitializeProcess();

}  // namespace repotxn::scenario

#endif  // REPOTXN_FUZZ_SCENARIO_RUNNER_H_
