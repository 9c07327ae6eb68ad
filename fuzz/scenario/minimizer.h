// Shrinks a failing scenario.
#ifndef REPOTXN_FUZZ_SCENARIO_MINIMIZER_H_
#define REPOTXN_FUZZ_SCENARIO_MINIMIZER_H_

#include <string>

#include "absl/functional/function_ref.h"
#include "fuzz/scenario/language.h"

namespace repotxn::scenario {

// Removes transactions, steps and pauses for as long as `fails` holds. No single step can be
// removed from the result.
Scenario Minimize(Scenario scenario, absl::FunctionRef<bool(const Scenario&)> fails);

// Runs the scenario in a child process, so that a failed assertion or a hang is a result too.
// Returns the kind of the finding, or "" if there is none. The caller must have a single thread.
absl::StatusOr<std::string> FindingKindInChild(const Scenario& scenario);

}  // namespace repotxn::scenario

#endif  // REPOTXN_FUZZ_SCENARIO_MINIMIZER_H_
