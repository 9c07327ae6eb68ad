// Turns a failing scenario into what a developer needs: its smallest form, the finding, and a
// command that shows it again. These functions fork, so the caller must have a single thread.
#ifndef REPOTXN_FUZZ_SCENARIO_FAILURE_REPORT_H_
#define REPOTXN_FUZZ_SCENARIO_FAILURE_REPORT_H_

#include <string>

#include "absl/functional/function_ref.h"
#include "absl/status/status.h"
#include "absl/strings/string_view.h"
#include "fuzz/scenario/history.h"
#include "fuzz/scenario/language.h"

namespace repotxn::scenario {

// The comments that end a saved failure. They follow the steps, so the lines keep their numbers.
inline constexpr const char* kFindingComment = "# FINDING ";
inline constexpr const char* kPlantComment = "# REPOTXN_PLANT=";

// Whether some steps are skipped unless the Git of the run reads reftables.
bool NeedsCurrentGit(const Scenario& scenario);

// The steps, and comments that name the finding and the bug that is planted.
std::string SavedForm(const Scenario& scenario, const std::string& finding);

// Prints the report, and saves the scenario at `path`, or if that is empty in `findings/` beside
// the program. kFailedPrecondition if the scenario passes.
absl::Status ReportFailure(const Scenario& scenario, const std::string& path);

// Names the scenario that is under suspicion if `work` of RunAndReport() fails or dies.
class Suspect {
 public:
  // `descriptor` is an empty file that the reporting process has open too.
  explicit Suspect(int descriptor) : descriptor_(descriptor) {}

  // If neither call follows within a few minutes, the process ends as hung.
  void Set(const Scenario& scenario, absl::string_view source);
  void Clear();
  // The same with the finding, which is reported if a new process does not show it again.
  void Convict(const Scenario& scenario, absl::string_view source, const Finding& finding);

 private:
  void Write(const std::string& text);

  const int descriptor_;
};

// Runs `work` in a child process, and returns its exit status, or 1 if it dies. Unless that is 0,
// it reports the suspect, so a failed assertion gets the same report as a finding.
int RunAndReport(absl::FunctionRef<int(Suspect&)> work);

}  // namespace repotxn::scenario

#endif  // REPOTXN_FUZZ_SCENARIO_FAILURE_REPORT_H_
