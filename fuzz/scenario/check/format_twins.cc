#include "fuzz/scenario/check/format_twins.h"

#include <string>
#include <utility>

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_replace.h"
#include "fuzz/scenario/run/runner.h"
#include "fuzz/scenario/search/format_generator.h"

namespace repotxn::scenario {
namespace {

bool DependsOnFormat(const Step& step, bool has_pool) {
  const std::vector<Argument>& arguments = InfoOf(step.verb).arguments;
  // A new pool has the files format in both runs.
  if (step.verb == Verb::kMigrate || step.verb == Verb::kRefFormat) return has_pool;
  if (arguments.size() < 2 ||
      (arguments[1] != Argument::kFile && arguments[1] != Argument::kDirectory))
    return false;
  return IsTablePath(step.arguments[1]) ||
         (step.verb == Verb::kRemoveFile && step.arguments[1] == "config");
}

Scenario ComparablePart(Scenario scenario) {
  const bool has_pool =
      absl::c_any_of(scenario, [](const Step& step) { return step.verb == Verb::kPool; });
  std::erase_if(scenario, [&](const Step& step) { return DependsOnFormat(step, has_pool); });
  for (Step& step : scenario) {
    step.pause = {};
    step.expected.clear();
    if (step.verb == Verb::kCommitAsync) step.verb = Verb::kCommit;
    // With the format named, both runs use the same Git.
    if (step.verb != Verb::kFork) NameFormat(kFiles, &step);
  }
  return scenario;
}

std::string WithoutFormat(const std::string& result) {
  return absl::StrReplaceAll(result, {{kDeclaresReftable, ""}, {" format=reftable", ""}});
}

}  // namespace

std::optional<Finding> CompareRefFormats(const Scenario& scenario) {
  Scenario steps = ComparablePart(scenario);
  const RunResult original = RunScenario(steps);
  if (original.finding) return original.finding;
  for (Step& step : steps) {
    if (TakesFormat(step.verb)) step.arguments.back() = OtherFormat(step.arguments.back());
  }
  RunResult twin = RunScenario(steps);
  if (twin.finding) {
    twin.finding->detail += " (with the formats exchanged)";
    return twin.finding;
  }
  for (const Step& step : steps) {
    const std::string& found = twin.results.at(step.line);
    std::string expected = original.results.at(step.line);
    if (step.verb == Verb::kRefFormat && expected.starts_with("ok "))
      expected = absl::StrCat("ok ", OtherFormat(expected.substr(3)));
    if (WithoutFormat(found) != WithoutFormat(expected)) {
      return Finding{"result depends on the ref format", step.line,
                     absl::StrCat("with the formats exchanged it is \"", found, "\", expected \"",
                                  expected, "\"")};
    }
  }
  return std::nullopt;
}

}  // namespace repotxn::scenario
