// Runs a scenario in a child process, so that a failed assertion or a hang is a finding too.
#ifndef REPOTXN_FUZZ_SCENARIO_CHILD_RUN_H_
#define REPOTXN_FUZZ_SCENARIO_CHILD_RUN_H_

#include <optional>
#include <string>

#include "absl/status/statusor.h"
#include "fuzz/scenario/history.h"
#include "fuzz/scenario/language.h"

namespace repotxn::scenario {

// The kind of a crash names the assertion, or the error of the sanitizer. kUnavailable if no child
// can be started. The caller must have a single thread.
absl::StatusOr<std::optional<Finding>> RunInChild(const Scenario& scenario);

// All that has been written to a file, whatever the position of the descriptor is.
std::string ContentOfDescriptor(int descriptor);

}  // namespace repotxn::scenario

#endif  // REPOTXN_FUZZ_SCENARIO_CHILD_RUN_H_
