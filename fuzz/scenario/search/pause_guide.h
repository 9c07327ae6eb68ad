// Learns from runs how many mutexes a step acquires, so that new pauses are ones that it reaches.
#ifndef REPOTXN_FUZZ_SCENARIO_SEARCH_PAUSE_GUIDE_H_
#define REPOTXN_FUZZ_SCENARIO_SEARCH_PAUSE_GUIDE_H_

#include <cstdint>
#include <map>
#include <utility>

#include "fuzz/scenario/run/runner.h"

namespace repotxn::scenario {

class PauseGuide {
 public:
  void Learn(const Scenario& scenario, const RunResult& result);
  // Moves each pause that a like step did not reach when it last ran to one that it did reach.
  void Fit(uint64_t seed, Scenario* scenario) const;

  int64_t pauses() const { return pauses_; }
  int64_t pauses_reached() const { return pauses_reached_; }

 private:
  // By the operation, and whether it has a commit of its own.
  std::map<std::pair<Verb, bool>, PointCounts> points_;
  int64_t pauses_ = 0;
  int64_t pauses_reached_ = 0;
};

}  // namespace repotxn::scenario

#endif  // REPOTXN_FUZZ_SCENARIO_SEARCH_PAUSE_GUIDE_H_
