// Chooses the Git of one run, for the lifetime of the object.
//
// A store in memory starts no Git, so it may use reftable on any host. A scenario that needs Git
// and names a ref format uses the program in REPOTXN_CURRENT_GIT, if that is set. Others use the
// default.
#ifndef REPOTXN_FUZZ_SCENARIO_SCENARIO_GIT_H_
#define REPOTXN_FUZZ_SCENARIO_SCENARIO_GIT_H_

#include <optional>

#include "absl/status/status.h"
#include "fuzz/scenario/language.h"
#include "objects/child/git_program.h"
#include "tests/support/current_git.h"

namespace repotxn::scenario {

class ScenarioGit {
 public:
  explicit ScenarioGit(const Scenario& scenario);

  // During a run: kFailedPrecondition, with the reason, if it cannot have reftable repositories.
  static absl::Status CheckReftableIsUsable();
  // Outside of a run: the same for any scenario that needs Git.
  static absl::Status CheckHostReadsReftable();

 private:
  std::optional<objects::GitRequirementWaiver> waiver_;
  std::optional<testing::CurrentGit> current_;
};

}  // namespace repotxn::scenario

#endif  // REPOTXN_FUZZ_SCENARIO_SCENARIO_GIT_H_
