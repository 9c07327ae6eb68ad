// Shrinks a failing scenario.
#ifndef REPOTXN_FUZZ_SCENARIO_MINIMIZER_H_
#define REPOTXN_FUZZ_SCENARIO_MINIMIZER_H_

#include "absl/functional/function_ref.h"
#include "absl/status/statusor.h"
#include "fuzz/scenario/history.h"
#include "fuzz/scenario/language.h"

namespace repotxn::scenario {

// Removes transactions, steps and pauses for as long as `fails` holds. No single step can be
// removed from the result.
Scenario Minimize(Scenario scenario, absl::FunctionRef<bool(const Scenario&)> fails);

struct Failure {
  Scenario scenario;
  Finding finding;  // Its line is one of Format(scenario).
};

// The smallest scenario with the same kind of finding that two minutes yield. kFailedPrecondition
// if the scenario passes. It runs in child processes, so the caller must have a single thread.
absl::StatusOr<Failure> MinimizeFailure(Scenario scenario);

}  // namespace repotxn::scenario

#endif  // REPOTXN_FUZZ_SCENARIO_MINIMIZER_H_
