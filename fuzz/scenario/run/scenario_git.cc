#include "fuzz/scenario/run/scenario_git.h"

#include "absl/algorithm/container.h"
#include "refs/ref_backend.h"

namespace repotxn::scenario {

ScenarioGit::ScenarioGit(const Scenario& scenario) {
  if (!NeedsGit(scenario)) {
    waiver_.emplace();
  } else if (absl::c_any_of(scenario, [](const Step& step) { return TakesFormat(step.verb); })) {
    current_.emplace();
  }
}

absl::Status ScenarioGit::CheckReftableIsUsable() {
  const absl::Status usable = objects::RequireGit(
      refs::RefBackend::Of(RefFormat::kReftable).traits().oldest_git, "reftable");
  return absl::IsFailedPrecondition(usable)
             ? absl::FailedPreconditionError(testing::CurrentGit::kMissing)
             : usable;
}

absl::Status ScenarioGit::CheckHostReadsReftable() {
  const testing::CurrentGit git;
  return CheckReftableIsUsable();
}

}  // namespace repotxn::scenario
