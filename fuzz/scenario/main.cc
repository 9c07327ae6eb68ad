// repotxn-scenario: runs, generates and minimizes conflict scenarios.
#include <filesystem>
#include <fstream>
#include <iostream>
#include <sstream>

#include "absl/strings/numbers.h"
#include "absl/strings/str_join.h"
#include "fuzz/scenario/generator.h"
#include "fuzz/scenario/minimizer.h"
#include "fuzz/scenario/runner.h"

namespace repotxn::scenario {
namespace {

constexpr int kExitFinding = 1;
constexpr int kExitError = 2;
constexpr const char* kUsage = R"(usage: repotxn-scenario COMMAND
  run FILE                   print each step with its locks and result, and check the run
  minimize FILE              print a smaller scenario that fails in the same way
  generate SEED [--git]      print a random scenario
  explore SEED COUNT [--git] check COUNT random scenarios, from SEED on
  operations                 list the operations

SEED and COUNT are numbers. FILE may be - for standard input.
--git includes the operations that need a Git process.
--async makes most commits of a random scenario asynchronous.
REPOTXN_PLANT=NAME turns a planted bug on. Exit status: 0 success, 1 finding, 2 bad input.
)";

int Fail(absl::string_view message) {
  std::cerr << "repotxn-scenario: " << message << "\n";
  return kExitError;
}

absl::StatusOr<Scenario> Load(const std::string& path) {
  std::ifstream file(path, std::ios::binary);
  std::error_code ignored;
  if (path != "-" && (!file || std::filesystem::is_directory(path, ignored)))
    return absl::NotFoundError("cannot be read: expected a scenario file");
  std::ostringstream text;
  text << (path == "-" ? std::cin.rdbuf() : file.rdbuf());
  absl::StatusOr<Scenario> scenario = Parse(text.str());
  if (scenario.ok() && scenario->empty())
    return absl::InvalidArgumentError("expected at least one step");
  return scenario;
}

int RunCommand(const Scenario& scenario) {
  // Deriving locks for the trace warms caches and renews leases, so the verdict comes from a run
  // without it.
  const auto traced = RunScenario(scenario, &std::cout).finding;
  const auto [plain, paused_lines, skipped_steps] = RunScenario(scenario);
  if (!plain && !traced) {
    if (skipped_steps > 0) std::cout << "note: " << skipped_steps << " steps were skipped\n";
    for (const Step& step : scenario) {
      if (step.pause.count == 0 || step.verb == Verb::kResume || paused_lines.contains(step.line))
        continue;
      std::cout << "note: line " << step.line << " ended before it reached its pause\n";
    }
    std::cout << "OK: the store agrees with the serial model\n";
    return 0;
  }
  std::cout << "FINDING " << Format(plain ? *plain : *traced) << "\n";
  return kExitFinding;
}

int MinimizeCommand(const Scenario& scenario) {
  const absl::StatusOr<std::string> kind = FindingKindInChild(scenario);
  if (!kind.ok()) return Fail(kind.status().message());
  if (kind->empty()) return Fail("the scenario passes: expected one that fails");
  const Scenario smallest = Minimize(
      scenario, [&](const Scenario& smaller) { return FindingKindInChild(smaller) == kind; });
  std::cout << "# " << *kind << "\n" << Format(smallest);
  return 0;
}

Scenario Draw(uint64_t seed, bool with_git, bool is_async) {
  return is_async ? WithAsyncCommits(Generate(seed, with_git), seed) : Generate(seed, with_git);
}

int ExploreCommand(uint64_t first, uint64_t count, bool with_git, bool is_async) {
  uint64_t failed = 0;
  for (uint64_t i = 0; i < count; ++i) {
    if (const auto finding = RunScenario(Draw(first + i, with_git, is_async)).finding) {
      std::cout << "seed " << first + i << ": " << Format(*finding) << std::endl;
      ++failed;
    }
  }
  std::cout << count - failed << " passed, " << failed << " failed\n";
  return failed == 0 ? 0 : kExitFinding;
}

int Main(std::vector<std::string> words) {
  InitializeProcess();
  const bool with_git = std::erase(words, "--git") > 0;
  const bool is_async = std::erase(words, "--async") > 0;
  const auto is = [&](const char* command, size_t arguments) {
    return words.size() == arguments + 1 && words[0] == command;
  };
  uint64_t seed = 0;
  uint64_t count = 0;
  if (std::erase(words, "--help") + std::erase(words, "-h") > 0) {
    std::cout << kUsage;
  } else if (is("run", 1) || is("minimize", 1)) {
    const absl::StatusOr<Scenario> scenario = Load(words[1]);
    if (!scenario.ok()) return Fail(absl::StrCat(words[1], ": ", scenario.status().message()));
    return words[0] == "run" ? RunCommand(*scenario) : MinimizeCommand(*scenario);
  } else if (is("generate", 1) && absl::SimpleAtoi(words[1], &seed)) {
    std::cout << Format(Draw(seed, with_git, is_async));
  } else if (is("explore", 2) && absl::SimpleAtoi(words[1], &seed) &&
             absl::SimpleAtoi(words[2], &count)) {
    return ExploreCommand(seed, count, with_git, is_async);
  } else if (is("operations", 0)) {
    for (const VerbInfo& info : AllVerbs())
      std::cout << info.Usage() << (info.needs_git ? "  (needs Git)\n" : "\n");
  } else {
    return Fail(absl::StrCat("invalid arguments \"", absl::StrJoin(words, " "), "\"\n", kUsage));
  }
  return 0;
}

}  // namespace
}  // namespace repotxn::scenario

int main(int argc, char** argv) { return repotxn::scenario::Main({argv + 1, argv + argc}); }
