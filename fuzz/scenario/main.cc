// repotxn-scenario: runs, generates and minimizes conflict scenarios.
#include <unistd.h>

#include <algorithm>
#include <csignal>
#include <filesystem>
#include <fstream>
#include <iostream>
#include <map>
#include <sstream>

#include "absl/strings/numbers.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_join.h"
#include "absl/time/clock.h"
#include "fuzz/scenario/format_generator.h"
#include "fuzz/scenario/format_twins.h"
#include "fuzz/scenario/generator.h"
#include "fuzz/scenario/minimizer.h"
#include "fuzz/scenario/runner.h"
#include "fuzz/scenario/scenario_git.h"
#include "fuzz/scenario/search/borrower_races.h"
#include "fuzz/scenario/search/call_pairs.h"
#include "fuzz/scenario/search/core.h"
#include "fuzz/scenario/search/enumeration.h"
#include "fuzz/scenario/store/store_generator.h"

namespace repotxn::scenario {
namespace {

constexpr int kExitFinding = 1;
constexpr int kExitError = 2;
constexpr const char* kUsage = R"(usage: repotxn-scenario COMMAND
  run FILE                   print each step with its locks and result, and check the run
  minimize FILE              print a smaller scenario that fails in the same way
  generate SEED [--git]      print a random scenario
  explore SEED COUNT [--git] check COUNT random scenarios, from SEED on
  compare SEED COUNT [--git] run them in both ref formats, and compare every result
  enumerate PART PARTS [DIR] check one of PARTS equal parts of the small races, and save them in DIR
  core PART PARTS [FILE...]  check such a part of the core races, and of those scenarios
  pairs PART PARTS           check such a part of the pairs of calls in one transaction
  operations                 list the operations

SEED and COUNT are numbers, and PART is from 1 to PARTS. FILE may be - for standard input.
--git includes the operations that need a Git process.
--async makes most commits of a random scenario asynchronous.
--formats adds reftable repositories and migrations to a random scenario.
--accept adds steps that log an inventory.
--readers adds readers, and calls of Run with used ids.
--networks adds a fork network, and --host Git commands, merges, copies and quotas.
--store adds purges, the read-only switch, the ref history, a consumer, limits and an early close.
--options turns options on.
--faults makes file-system calls fail.
--mix lets each seed choose among all these additions and housekeeping.
--bucket adds uploads, evictions, deletions and outages.
With Git, reftable needs version 2.45 or later; REPOTXN_CURRENT_GIT can name one.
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
  const auto [plain, paused_lines, skipped_steps, results, points] = RunScenario(scenario);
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

struct DrawOptions {
  bool with_git = false;
  bool is_async = false;
  bool with_formats = false;
  bool with_accepts = false;
  bool with_readers = false;
  bool with_store_calls = false;
  bool with_options = false;
  bool with_faults = false;
  bool is_mixed = false;
  bool with_networks = false;
  bool with_host_calls = false;
  bool with_bucket = false;
};

Scenario Draw(uint64_t seed, const DrawOptions& options) {
  Scenario scenario = Generate(seed, options.with_git);
  if (options.with_networks) scenario = WithNetworks(std::move(scenario), seed, options.with_git);
  if (options.with_host_calls)
    scenario = WithHostCalls(std::move(scenario), seed, options.with_git);
  if (options.with_formats) scenario = WithRefFormats(std::move(scenario), seed);
  if (options.with_accepts) scenario = WithAccepts(std::move(scenario), seed);
  if (options.with_readers) scenario = WithReadersAndReruns(std::move(scenario), seed);
  if (options.with_store_calls)
    scenario = WithStoreCalls(std::move(scenario), seed, options.with_git);
  if (options.with_options) scenario = WithOptions(std::move(scenario), seed, options.with_git);
  if (options.with_bucket) scenario = WithBucket(std::move(scenario), seed, options.with_git);
  if (options.with_faults) scenario = WithFaults(std::move(scenario), seed);
  if (options.is_mixed) scenario = WithMix(std::move(scenario), seed, options.with_git);
  return options.is_async ? WithAsyncCommits(std::move(scenario), seed) : scenario;
}

// A failed assertion ends the process, and would not say which seed has reached it.
std::string abort_note;
extern "C" void ReportAbort(int /*signal*/) {
  // NOLINTNEXTLINE(bugprone-signal-handler,cert-sig30-c): these calls only read the string.
  if (write(STDOUT_FILENO, abort_note.data(), abort_note.size()) < 0) return;
}

int ExploreCommand(uint64_t first, uint64_t count, const DrawOptions& options, bool compares) {
  if (options.with_git && (options.with_formats || options.is_mixed || compares)) {
    const absl::Status usable = ScenarioGit::CheckHostReadsReftable();
    if (!usable.ok()) return Fail(usable.message());
  }
  uint64_t failed = 0;
  (void)std::signal(SIGABRT, ReportAbort);
  for (uint64_t i = 0; i < count; ++i) {
    abort_note = absl::StrCat("seed ", first + i, ": aborted\n");
    const Scenario scenario = Draw(first + i, options);
    if (const auto finding =
            compares ? CompareRefFormats(scenario) : RunScenario(scenario).finding) {
      std::cout << "seed " << first + i << ": " << Format(*finding) << std::endl;
      ++failed;
    }
  }
  std::cout << count - failed << " passed, " << failed << " failed\n";
  return failed == 0 ? 0 : kExitFinding;
}

// Stops at the first finding, and prints it as a scenario. Otherwise it prints a table.
int EnumerateCommand(const std::vector<ListedRace>& races, uint64_t part, uint64_t parts,
                     const std::string& directory) {
  struct Counts {
    int64_t races = 0, aborted = 0, with_prune = 0;
    absl::Duration time;
  };
  std::map<std::string, Counts> table;
  int status = 0;
  (void)std::signal(SIGABRT, ReportAbort);
  for (uint64_t i = part - 1; i < races.size() && status == 0; i += std::min(parts, races.size())) {
    const SmallRace& race = races[i].race;
    Counts& counts = table[absl::StrCat(race.shape->name, race.needs_git() ? ", with Git" : "")];
    ForEachScenarioOf(races[i], [&](const Scenario& scenario) {
      abort_note = Format(scenario);
      if (!directory.empty() &&
          !(std::ofstream(absl::StrCat(directory, "/race-", i)) << abort_note << std::flush))
        status =
            Fail(absl::StrCat("cannot write to ", directory, ": expected a writable directory"));
      const absl::Time begun = absl::Now();
      RunResult result = RunScenario(scenario);
      counts.time += absl::Now() - begun;
      ++counts.races;
      counts.aborted += std::ranges::any_of(
          result.results, [](const auto& each) { return each.second == "aborted"; });
      counts.with_prune += std::ranges::any_of(scenario, [](const Step& step) {
        return step.verb == Verb::kRepack && step.arguments[1] != "keep";
      });
      if (result.finding) {
        std::cout << abort_note << "# FINDING " << Format(*result.finding) << std::endl;
        status = kExitFinding;
      }
      return result;
    });
  }
  if (status != 0) return status;
  std::cout << "small races                      runs   aborted  with a prune   seconds\n";
  for (const auto& [name, counts] : table) {
    std::cout << absl::StrFormat("%-29s%8d%10d%14d%10.2f\n", name, counts.races, counts.aborted,
                                 counts.with_prune, absl::ToDoubleSeconds(counts.time));
  }
  std::cout << "of a list of " << races.size() << " races\n";
  return 0;
}

bool Passes(const Scenario& scenario, absl::string_view source) {
  abort_note = absl::StrCat(Format(scenario), "# from ", source, "\n");
  const auto finding = RunScenario(scenario).finding;
  if (finding) std::cout << abort_note << "# FINDING " << Format(*finding) << std::endl;
  return !finding;
}

int CoreCommand(uint64_t part, uint64_t parts, absl::Span<const std::string> files) {
  (void)std::signal(SIGABRT, ReportAbort);
  for (uint64_t i = part - 1; i < files.size(); i += std::min(parts, files.size())) {
    const absl::StatusOr<Scenario> scenario = Load(files[i]);
    if (!scenario.ok()) return Fail(absl::StrCat(files[i], ": ", scenario.status().message()));
    if (!Passes(*scenario, files[i])) return kExitFinding;
  }
  const std::vector<Scenario> of_borrowers = ListBorrowerRaces();
  for (uint64_t i = part - 1; i < of_borrowers.size(); i += std::min(parts, of_borrowers.size())) {
    if (!Passes(of_borrowers[i], "the races of borrowers")) return kExitFinding;
  }
  return EnumerateCommand(ListCoreRaces(), part, parts, "");
}

int Main(std::vector<std::string> words) {
  InitializeProcess();
  const auto has = [&words](const char* flag) { return std::erase(words, flag) > 0; };
  const DrawOptions options{has("--git"),     has("--async"),    has("--formats"), has("--accept"),
                            has("--readers"), has("--store"),    has("--options"), has("--faults"),
                            has("--mix"),     has("--networks"), has("--host"),    has("--bucket")};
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
    std::cout << Format(Draw(seed, options));
  } else if ((is("explore", 2) || is("compare", 2)) && absl::SimpleAtoi(words[1], &seed) &&
             absl::SimpleAtoi(words[2], &count)) {
    return ExploreCommand(seed, count, options, words[0] == "compare");
  } else if (uint64_t part = 0; (is("enumerate", 2) || is("enumerate", 3) || is("pairs", 2) ||
                                 (words.size() > 2 && words[0] == "core")) &&
                                absl::SimpleAtoi(words[1], &part) &&
                                absl::SimpleAtoi(words[2], &count) && part >= 1 && part <= count) {
    if (words[0] == "core") return CoreCommand(part, count, absl::MakeSpan(words).subspan(3));
    if (words[0] == "pairs") return EnumerateCommand(ListCallPairs(), part, count, "");
    return EnumerateCommand(ListSmallRaces(), part, count, words.size() > 3 ? words[3] : "");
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
