// repotxn-scenario: runs, generates and minimizes conflict scenarios.
#include <algorithm>
#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <iostream>
#include <iterator>
#include <map>
#include <optional>
#include <sstream>

#include "absl/strings/match.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_split.h"
#include "absl/strings/strip.h"
#include "absl/time/clock.h"
#include "fuzz/scenario/check/format_twins.h"
#include "fuzz/scenario/run/runner.h"
#include "fuzz/scenario/run/scenario_git.h"
#include "fuzz/scenario/search/borrower_races.h"
#include "fuzz/scenario/search/call_pairs.h"
#include "fuzz/scenario/search/core.h"
#include "fuzz/scenario/search/deletion_crashes.h"
#include "fuzz/scenario/search/enumeration.h"
#include "fuzz/scenario/search/format_generator.h"
#include "fuzz/scenario/search/generator.h"
#include "fuzz/scenario/search/held_readers.h"
#include "fuzz/scenario/search/nested_forks.h"
#include "fuzz/scenario/search/own_writes.h"
#include "fuzz/scenario/search/purged_calls.h"
#include "fuzz/scenario/search/reader_ages.h"
#include "fuzz/scenario/search/repeated_reads.h"
#include "fuzz/scenario/search/repeated_requests.h"
#include "fuzz/scenario/search/stored_refs.h"
#include "fuzz/scenario/search/waiting_races.h"
#include "fuzz/scenario/shrink/failure_report.h"
#include "fuzz/scenario/shrink/minimizer.h"
#include "fuzz/scenario/store/store_generator.h"
#include "storage/status_macros.h"

namespace repotxn::scenario {
namespace {

constexpr int kExitFinding = 1;
constexpr int kExitError = 2;
constexpr const char* kUsage = R"(usage: repotxn-scenario COMMAND
  run FILE                   print each step with its locks and result, and check the run
  minimize FILE              print a smaller scenario that fails in the same way
  report FILE [TO]           also print its finding, save it, and print the command that runs it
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
--waiting adds small packs that wait in memory, with merges and readers.
--bucket adds uploads, evictions, deletions and outages.
With Git, reftable needs version 2.45 or later; REPOTXN_CURRENT_GIT can name one.
REPOTXN_PLANT=NAME turns a planted bug on. If it is unset, a line "# REPOTXN_PLANT=NAME" in the
FILE of run, minimize or report does. Exit status: 0 success, 1 finding, 2 bad input.
)";

int Fail(absl::string_view message) {
  std::cerr << "repotxn-scenario: " << message << "\n";
  return kExitError;
}

struct ScenarioFile {
  Scenario scenario;
  bool has_finding = false;  // A report has saved it.
  std::string planted_bug;
};

absl::StatusOr<ScenarioFile> Load(const std::string& path) {
  std::ifstream file(path, std::ios::binary);
  std::error_code ignored;
  if (path != "-" && (!file || std::filesystem::is_directory(path, ignored)))
    return absl::NotFoundError("cannot be read: expected a scenario file");
  std::ostringstream stream;
  stream << (path == "-" ? std::cin.rdbuf() : file.rdbuf());
  const std::string text = stream.str();
  ScenarioFile loaded;
  REPOTXN_ASSIGN_OR_RETURN(loaded.scenario, Parse(text));
  if (loaded.scenario.empty()) return absl::InvalidArgumentError("expected at least one step");
  for (absl::string_view line : absl::StrSplit(text, absl::ByAnyChar("\r\n"))) {
    loaded.has_finding |= absl::StartsWith(line, kFindingComment);
    if (absl::ConsumePrefix(&line, kPlantComment)) loaded.planted_bug = std::string(line);
  }
  return loaded;
}

int RunCommand(const ScenarioFile& file) {
  const Scenario& scenario = file.scenario;
  if (file.has_finding && NeedsCurrentGit(scenario)) {
    const absl::Status usable = ScenarioGit::CheckHostReadsReftable();
    if (!usable.ok()) return Fail(absl::StrCat("cannot repeat the finding: ", usable.message()));
  }
  // A failed assertion must not take the steps before it along.
  std::cout << std::unitbuf;
  // Deriving locks for the trace warms caches and renews leases, so the verdict comes from a run
  // without it.
  const auto traced = RunScenario(scenario, &std::cout).finding;
  const RunResult plain = RunScenario(scenario);
  if (plain.finding || traced) {
    std::cout << "FINDING " << Format(plain.finding ? *plain.finding : *traced) << "\n";
    return kExitFinding;
  }
  if (plain.skipped_steps > 0)
    std::cout << "note: " << plain.skipped_steps << " steps were skipped\n";
  for (const Step& step : scenario) {
    if (step.pause.count == 0 || step.verb == Verb::kResume ||
        plain.paused_lines.contains(step.line))
      continue;
    std::cout << "note: line " << step.line << " ended before it reached its pause\n";
  }
  if (file.has_finding) std::cout << "note: the finding that the file names has not recurred\n";
  std::cout << "OK: the store agrees with the serial model\n";
  return 0;
}

int MinimizeCommand(const Scenario& scenario) {
  const absl::StatusOr<Failure> failure = MinimizeFailure(scenario);
  if (!failure.ok()) return Fail(failure.status().message());
  std::cout << SavedForm(failure->scenario, Format(failure->finding));
  return 0;
}

// `words` are a command, a file, and perhaps the place for a report.
int FileCommand(const std::vector<std::string>& words) {
  const absl::StatusOr<ScenarioFile> file = Load(words[1]);
  if (!file.ok()) return Fail(absl::StrCat(words[1], ": ", file.status().message()));
  // Without its bug, the saved finding would pass.
  setenv("REPOTXN_PLANT", file->planted_bug.c_str(), /*overwrite=*/0);
  InitializeProcess();
  if (words[0] == "run") return RunCommand(*file);
  if (words[0] == "minimize") return MinimizeCommand(file->scenario);
  const absl::Status reported = ReportFailure(file->scenario, words.size() > 2 ? words[2] : "");
  return reported.ok() ? kExitFinding : Fail(reported.message());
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
  bool with_waiting_packs = false;
};

Scenario Draw(uint64_t seed, const DrawOptions& options) {
  Scenario scenario = Generate(seed, options.with_git);
  if (options.with_waiting_packs)
    scenario = WithWaitingPacks(std::move(scenario), seed, options.with_git);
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

RunResult RunSuspect(const Scenario& scenario, absl::string_view source, Suspect& suspect) {
  suspect.Set(scenario, source);
  RunResult result = RunScenario(scenario);
  if (result.finding) {
    suspect.Convict(scenario, source, *result.finding);
  } else {
    suspect.Clear();
  }
  return result;
}

// Lists each seed that fails, and leaves the first for the report.
int ExploreCommand(uint64_t first, uint64_t count, const DrawOptions& options, bool compares,
                   Suspect& suspect) {
  if (options.with_git && (options.with_formats || options.is_mixed || compares)) {
    const absl::Status usable = ScenarioGit::CheckHostReadsReftable();
    if (!usable.ok()) return Fail(usable.message());
  }
  std::map<uint64_t, Finding> findings;
  for (uint64_t i = 0; i < count; ++i) {
    const Scenario scenario = Draw(first + i, options);
    suspect.Set(scenario, absl::StrCat("seed ", first + i));
    if (const auto finding =
            compares ? CompareRefFormats(scenario) : RunScenario(scenario).finding) {
      std::cout << "seed " << first + i << ": " << Format(*finding) << std::endl;
      findings[first + i] = *finding;
    }
  }
  suspect.Clear();
  std::cout << count - findings.size() << " passed, " << findings.size() << " failed\n";
  if (findings.empty()) return 0;
  // A difference between the formats is no finding of one run, so only its seed shows it again.
  const auto& [seed, finding] = *findings.begin();
  if (!compares) suspect.Convict(Draw(seed, options), absl::StrCat("seed ", seed), finding);
  return kExitFinding;
}

// Stops at the first finding. Otherwise it prints a table.
int EnumerateCommand(const std::vector<ListedRace>& races, uint64_t part, uint64_t parts,
                     const std::string& directory, Suspect& suspect) {
  struct Counts {
    int64_t races = 0, aborted = 0, with_prune = 0;
    absl::Duration time;
  };
  std::map<std::string, Counts> table;
  int status = 0;
  for (uint64_t i = part - 1; i < races.size() && status == 0; i += std::min(parts, races.size())) {
    const SmallRace& race = races[i].race;
    const std::string shape = absl::StrCat(race.shape->name, race.needs_git() ? ", with Git" : "");
    Counts& counts = table[shape];
    ForEachScenarioOf(races[i], [&](const Scenario& scenario) {
      if (!directory.empty() &&
          !(std::ofstream(absl::StrCat(directory, "/race-", i)) << Format(scenario) << std::flush))
        status =
            Fail(absl::StrCat("cannot write to ", directory, ": expected a writable directory"));
      const absl::Time begun = absl::Now();
      RunResult result = RunSuspect(scenario, absl::StrCat("the shape \"", shape, "\""), suspect);
      counts.time += absl::Now() - begun;
      ++counts.races;
      counts.aborted += std::ranges::any_of(
          result.results, [](const auto& each) { return each.second == "aborted"; });
      counts.with_prune += std::ranges::any_of(scenario, [](const Step& step) {
        return step.verb == Verb::kRepack && step.arguments[1] != "keep";
      });
      if (result.finding) status = kExitFinding;
      return result;
    });
  }
  if (status != 0) return status;
  std::cout << "small races                           runs   aborted  with a prune   seconds\n";
  for (const auto& [name, counts] : table) {
    std::cout << absl::StrFormat("%-34s%8d%10d%14d%10.2f\n", name, counts.races, counts.aborted,
                                 counts.with_prune, absl::ToDoubleSeconds(counts.time));
  }
  std::cout << "of a list of " << races.size() << " races\n";
  return 0;
}

int CoreCommand(uint64_t part, uint64_t parts, absl::Span<const std::string> files,
                Suspect& suspect) {
  for (uint64_t i = part - 1; i < files.size(); i += std::min(parts, files.size())) {
    const absl::StatusOr<ScenarioFile> file = Load(files[i]);
    if (!file.ok()) return Fail(absl::StrCat(files[i], ": ", file.status().message()));
    if (RunSuspect(file->scenario, files[i], suspect).finding) return kExitFinding;
  }
  const std::vector<Scenario> of_borrowers = ListBorrowerRaces();
  for (uint64_t i = part - 1; i < of_borrowers.size(); i += std::min(parts, of_borrowers.size())) {
    if (RunSuspect(of_borrowers[i], "the races of borrowers", suspect).finding) return kExitFinding;
  }
  return EnumerateCommand(ListCoreRaces(), part, parts, "", suspect);
}

// `words` are a command, the two numbers, and its files or directory.
int ListCommand(const std::vector<std::string>& words, uint64_t part, uint64_t parts,
                Suspect& suspect) {
  if (words[0] == "core")
    return CoreCommand(part, parts, absl::MakeSpan(words).subspan(3), suspect);
  const bool has_rivals = words[0] == "enumerate";
  std::vector<ListedRace> races = has_rivals ? ListSmallRaces() : ListCallPairs();
  const std::vector with_rivals = {&ListHeldReaders,  &ListOwnWrites,        &ListDeletionCrashes,
                                   &ListWaitingRaces, &ListReaderAges,       &ListNestedForks,
                                   &ListStoredRefs,   &ListRepeatedRequests, &ListPurgedCalls};
  for (const auto list : has_rivals ? with_rivals : std::vector{&ListRepeatedReads})
    std::ranges::copy(list(Extent::kWhole), std::back_inserter(races));
  return EnumerateCommand(races, part, parts, words.size() > 3 ? words[3] : "", suspect);
}

int Main(std::vector<std::string> words) {
  const auto has = [&words](const char* flag) { return std::erase(words, flag) > 0; };
  const DrawOptions options{has("--git"),     has("--async"),    has("--formats"), has("--accept"),
                            has("--readers"), has("--store"),    has("--options"), has("--faults"),
                            has("--mix"),     has("--networks"), has("--host"),    has("--bucket"),
                            has("--waiting")};
  const auto is = [&](const char* command, size_t arguments) {
    return words.size() == arguments + 1 && words[0] == command;
  };
  uint64_t seed = 0;
  uint64_t count = 0;
  if (std::erase(words, "--help") + std::erase(words, "-h") > 0) {
    std::cout << kUsage;
    return 0;
  }
  if (is("run", 1) || is("minimize", 1) || is("report", 1) || is("report", 2))
    return FileCommand(words);
  InitializeProcess();
  if (is("generate", 1) && absl::SimpleAtoi(words[1], &seed)) {
    std::cout << Format(Draw(seed, options));
  } else if ((is("explore", 2) || is("compare", 2)) && absl::SimpleAtoi(words[1], &seed) &&
             absl::SimpleAtoi(words[2], &count)) {
    return RunAndReport([&](Suspect& suspect) {
      return ExploreCommand(seed, count, options, words[0] == "compare", suspect);
    });
  } else if (uint64_t part = 0; (is("enumerate", 2) || is("enumerate", 3) || is("pairs", 2) ||
                                 (words.size() > 2 && words[0] == "core")) &&
                                absl::SimpleAtoi(words[1], &part) &&
                                absl::SimpleAtoi(words[2], &count) && part >= 1 && part <= count) {
    return RunAndReport([&](Suspect& suspect) { return ListCommand(words, part, count, suspect); });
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
