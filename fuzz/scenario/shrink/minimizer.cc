#include "fuzz/scenario/shrink/minimizer.h"

#include <optional>
#include <utility>

#include "absl/time/clock.h"
#include "fuzz/scenario/shrink/child_run.h"
#include "storage/status_macros.h"

namespace repotxn::scenario {

Scenario Minimize(Scenario scenario, absl::FunctionRef<bool(const Scenario&)> fails) {
  bool has_shrunk = true;
  const auto attempt = [&](absl::FunctionRef<void(Scenario&)> shrink) {
    Scenario smaller = scenario;
    shrink(smaller);
    if (Format(smaller) == Format(scenario) || !fails(smaller)) return;
    scenario = std::move(smaller);
    has_shrunk = true;
  };
  while (std::exchange(has_shrunk, false)) {
    for (int slot = 1; slot <= kTransactionSlots; ++slot) {
      attempt([slot](Scenario& steps) {
        std::erase_if(steps, [slot](const Step& step) { return step.slot == slot; });
      });
    }
    for (size_t i = scenario.size(); i-- > 0;) {
      attempt([i](Scenario& steps) { steps[i].pause = {}; });
      attempt([i](Scenario& steps) { steps.erase(steps.begin() + static_cast<ptrdiff_t>(i)); });
    }
  }
  return scenario;
}

absl::StatusOr<Failure> MinimizeFailure(Scenario scenario) {
  scenario = Numbered(std::move(scenario));
  Scenario bare = scenario;
  for (Step& step : bare) step.expected.clear();
  REPOTXN_ASSIGN_OR_RETURN(std::optional<Finding> finding, RunInChild(bare));
  if (!finding) {
    REPOTXN_ASSIGN_OR_RETURN(finding, RunInChild(scenario));
    if (!finding)
      return absl::FailedPreconditionError("the scenario passes: expected one that fails");
    // Only an expected result fails. Without an earlier step, it could fail on a sound store too.
    if (finding->line > 0) scenario.resize(static_cast<size_t>(finding->line));
    return Failure{std::move(scenario), *std::move(finding)};
  }
  // Each attempt on a hang takes half a minute.
  const absl::Time deadline = absl::Now() + absl::Minutes(2);
  Scenario smallest = Minimize(std::move(bare), [&](const Scenario& smaller) {
    if (absl::Now() > deadline) return false;
    const std::optional<Finding> again = RunInChild(Numbered(smaller)).value_or(std::nullopt);
    if (!again || again->kind != finding->kind) return false;
    finding = again;
    return true;
  });
  return Failure{Numbered(std::move(smallest)), *std::move(finding)};
}

}  // namespace repotxn::scenario
