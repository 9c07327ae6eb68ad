#include "fuzz/scenario/search/pause_guide.h"

#include <random>

namespace repotxn::scenario {

void PauseGuide::Learn(const Scenario& scenario, const RunResult& result) {
  for (const Step& step : scenario) {
    const auto counts = result.points.find(step.line);
    if (counts == result.points.end()) continue;
    if (step.pause.count > 0) ++pauses_;
    if (result.HasReachedPause(step)) ++pauses_reached_;
    if (counts->second.at(PausePoint::kAny) > 0)
      points_[{step.verb, step.slot == 0}] = counts->second;
  }
}

void PauseGuide::Fit(uint64_t seed, Scenario* scenario) const {
  std::mt19937_64 random(seed);
  for (Step& step : *scenario) {
    const auto known = points_.find({step.verb, step.slot == 0});
    Pause& pause = step.pause;
    // Whether a step has a sink depends on its arguments, which are not learned.
    if (pause.point == PausePoint::kSink) continue;
    if (known == points_.end() || pause.count <= known->second.at(pause.point)) continue;
    while (known->second.at(pause.point) == 0)
      pause.point = static_cast<PausePoint>(random() % kPausePoints);
    pause.count =
        1 + static_cast<int>(random() % static_cast<uint64_t>(known->second.at(pause.point)));
  }
}

}  // namespace repotxn::scenario
