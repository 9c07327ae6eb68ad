#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <filesystem>
#include <fstream>
#include <regex>
#include <set>
#include <sstream>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "fuzz/scenario/check/format_twins.h"
#include "fuzz/scenario/run/runner.h"
#include "fuzz/scenario/run/scenario_git.h"
#include "fuzz/scenario/search/format_generator.h"
#include "fuzz/scenario/search/generator.h"
#include "fuzz/scenario/search/mutator.h"
#include "fuzz/scenario/store/store_generator.h"
#include "storage/base/check.h"
#include "tests/runner/labels.h"
#include "tests/support/sampling.h"

REPOTXN_LABEL("*.EachPlantedBugFailsItsScenario", kNoSanitizer);
REPOTXN_LABEL("*.MutationsStayValidAndReachEveryOperation", kNoSanitizer);
REPOTXN_LABEL("*.RegressionsPassWhereverTheyPause", kSlow);
REPOTXN_LABEL("*.RunsAreReproducible", kNoSanitizer);

namespace repotxn::scenario {
namespace {

namespace fs = std::filesystem;
using ::testing::HasSubstr;

std::string TextOf(const fs::path& path) {
  std::ostringstream text;
  text << std::ifstream(REPOTXN_SOURCE_DIR / path).rdbuf();
  return text.str();
}

std::set<fs::path> FilesIn(const fs::path& directory, const char* extension) {
  std::set<fs::path> files;
  for (const auto& entry : fs::recursive_directory_iterator(REPOTXN_SOURCE_DIR / directory)) {
    if (entry.path().extension() == extension) files.insert(entry.path());
  }
  EXPECT_FALSE(files.empty()) << directory;
  return files;
}

Scenario Load(const fs::path& path) {
  const auto scenario = Parse(TextOf(path));
  EXPECT_TRUE(scenario.ok() && !scenario->empty()) << path << ": " << scenario.status();
  return scenario.value_or(Scenario());
}

RunResult ExpectPasses(const Scenario& scenario) {
  RunResult result = RunScenario(scenario);
  if (result.finding) ADD_FAILURE() << Format(*result.finding) << "\n" << Format(scenario);
  return result;
}

// Moves the first pause over every acquisition of its kind of mutex, so that a stored scenario
// keeps its meaning when the code gains or loses one. Stops at the first finding.
std::optional<std::string> Sweep(Scenario scenario) {
  const auto paused = std::find_if(scenario.begin(), scenario.end(),
                                   [](const Step& step) { return step.pause.count > 0; });
  for (int count = 1;; count += testing::SweepStride()) {
    if (paused != scenario.end()) paused->pause.count = count;
    const RunResult result = RunScenario(scenario);
    if (result.finding) return Format(*result.finding) + "\n" + Format(scenario);
    if (paused == scenario.end() || !result.paused_lines.contains(paused->line))
      return std::nullopt;
  }
}

void ExpectSameInBothFormats(uint64_t seed, bool with_git) {
  Scenario scenario = Generate(seed, with_git);
  if (seed % 3 == 0) scenario = WithRefFormats(std::move(scenario), seed);
  if (const auto finding = CompareRefFormats(scenario))
    ADD_FAILURE() << Format(*finding) << "\n" << Format(scenario);
}

std::set<std::string> PublicMethods(const fs::path& path, const std::string& name) {
  std::string header = TextOf("include/repotxn" / path);
  header = header.substr(header.find("class " + name + " {"));
  header.resize(header.find("\n private:"));
  // A name at the start of a declaration or after its return type.
  const std::regex declaration(R"(^  (?:[\w\[][^(/=]*[ &*])?(\w+)\()");
  std::set<std::string> methods;
  for (const std::string& line : std::vector<std::string>(absl::StrSplit(header, '\n'))) {
    std::smatch match;
    if (std::regex_search(line, match, declaration) && match[1] != name) methods.insert(match[1]);
  }
  return methods;
}

bool Calls(const std::string& code, const std::string& object, const std::string& method) {
  return absl::StrContains(code, absl::StrCat(object, ".", method, "(")) ||
         absl::StrContains(code, absl::StrCat(object, "->", method, "("));
}

// The sanitizers get fewer still, because the fuzzer runs the same generators under ASan.
uint64_t Seeds(int count) {
  return static_cast<uint64_t>(
      std::max(2, count / testing::SampleStride() / testing::SweepStride()));
}

class ConflictScenarioTest : public ::testing::Test {
 protected:
  static void SetUpTestSuite() { InitializeProcess(); }
};

TEST_F(ConflictScenarioTest, RegressionsPass) {
  for (const fs::path& path : FilesIn("tests/scenarios/regressions", ".scenario"))
    ExpectPasses(Load(path));
}

TEST_F(ConflictScenarioTest, RegressionsPassWhereverTheyPause) {
  for (const fs::path& path : FilesIn("tests/scenarios/regressions", ".scenario"))
    EXPECT_EQ(Sweep(Load(path)).value_or(""), "") << path;
}

TEST_F(ConflictScenarioTest, EachPlantedBugFailsItsScenario) {
  for (const fs::path& path : FilesIn("tests/scenarios/planted", ".scenario")) {
    ExpectPasses(Load(path));
    const PlantedBug bug(path.stem().string());
    EXPECT_TRUE(RunScenario(Load(path)).finding || Sweep(Load(path))) << path;
  }
}

TEST_F(ConflictScenarioTest, EachPlantedBugHasAScenario) {
  int bugs = 0;
  for (const char* directory : {"locks", "txn"}) {
    for (const fs::path& source : FilesIn(directory, ".cc")) {
      for (const absl::string_view rest : absl::StrSplit(TextOf(source), "REPOTXN_PLANT(\"")) {
        const std::string name(rest.substr(0, rest.find('"')));
        const std::string kind = name.substr(0, name.find('.'));
        if (kind != "rest" && kind != "derive" && kind != "check" && kind != "waiting") continue;
        const fs::path folder = "tests/scenarios/planted/" + (kind == "derive" ? "" : kind);
        EXPECT_NE(TextOf(folder / (name + ".scenario")), "") << name;
        ++bugs;
      }
    }
  }
  EXPECT_GT(bugs, 40);
}

TEST_F(ConflictScenarioTest, SeededScenariosPassInMemory) {
  for (uint64_t seed = 0; seed < Seeds(700) && !HasFailure(); ++seed)
    ExpectPasses(Generate(seed, false));
}

TEST_F(ConflictScenarioTest, SeededScenariosPassWithGit) {
  for (uint64_t seed = 0; seed < Seeds(240) && !HasFailure(); ++seed)
    ExpectPasses(Generate(seed, true));
}

TEST_F(ConflictScenarioTest, SeededScenariosPassWithForkNetworks) {
  for (uint64_t seed = 0; seed < Seeds(200) && !HasFailure(); ++seed) {
    const bool with_git = seed % 5 == 0;
    const Scenario scenario = WithNetworks(Generate(seed, with_git), seed, with_git);
    ExpectPasses(seed % 2 == 0 ? WithHostCalls(scenario, seed, with_git) : scenario);
  }
}

TEST_F(ConflictScenarioTest, SeededScenariosPassWithHousekeeping) {
  for (uint64_t seed = 0; seed < Seeds(100) && !HasFailure(); ++seed) {
    const bool with_git = seed % 5 == 0;
    ExpectPasses(WithHousekeeping(Generate(seed, with_git), seed, with_git));
  }
}

TEST_F(ConflictScenarioTest, SeededScenariosPassWithSlowStreams) {
  int streams = 0;
  for (uint64_t seed = 0; seed < Seeds(100) && !HasFailure(); ++seed) {
    const bool with_git = seed % 5 == 0;
    const Scenario start = seed % 3 == 2 ? Generate(seed, with_git) : *Parse("create A a");
    const Scenario scenario = WithSlowStream(start, seed, with_git);
    const RunResult result = ExpectPasses(scenario);
    for (const Step& step : scenario)
      streams += step.pause.point == PausePoint::kSink && result.HasReachedPause(step) ? 1 : 0;
  }
  EXPECT_GT(streams, 0);
}

TEST_F(ConflictScenarioTest, SeededScenariosPassWithReadersAndReruns) {
  for (uint64_t seed = 0; seed < Seeds(200) && !HasFailure(); ++seed)
    ExpectPasses(WithReadersAndReruns(Generate(seed, /*with_git=*/seed % 10 == 0), seed));
}

TEST_F(ConflictScenarioTest, SeededScenariosPassWithFaultsOptionsAndCallsOfTheStore) {
  for (uint64_t seed = 0; seed < Seeds(300) && !HasFailure(); ++seed) {
    const bool with_git = seed % 10 == 0;
    Scenario scenario = Generate(seed, with_git);
    if (seed % 3 != 0) scenario = WithStoreCalls(std::move(scenario), seed, with_git);
    if (seed % 4 < 2) scenario = WithOptions(std::move(scenario), seed, with_git);
    ExpectPasses(seed % 3 == 1 ? scenario : WithFaults(scenario, seed));
  }
}

TEST_F(ConflictScenarioTest, SeededScenariosPassWithAsyncCommits) {
  for (uint64_t seed = 0; seed < Seeds(300) && !HasFailure(); ++seed)
    ExpectPasses(WithAsyncCommits(Generate(seed, /*with_git=*/seed % 10 == 0), seed));
}

TEST_F(ConflictScenarioTest, SeededScenariosPassWithMigrations) {
  for (uint64_t seed = 0; seed < Seeds(250) && !HasFailure(); ++seed) {
    const Scenario scenario = WithRefFormats(Generate(seed, false), seed);
    ExpectPasses(seed % 4 == 0 ? WithAsyncCommits(scenario, seed) : scenario);
  }
}

TEST_F(ConflictScenarioTest, SeededScenariosPassWithAccepts) {
  for (uint64_t seed = 0; seed < Seeds(100) && !HasFailure(); ++seed) {
    Scenario scenario = Generate(seed, /*with_git=*/seed % 20 == 1);
    if (seed % 4 == 0) scenario = WithRefFormats(std::move(scenario), seed);
    ExpectPasses(WithAccepts(std::move(scenario), seed));
  }
}

TEST_F(ConflictScenarioTest, SeededScenariosPassWithABucket) {
  for (uint64_t seed = 0; seed < Seeds(200) && !HasFailure(); ++seed) {
    const bool with_git = seed % 10 == 1;
    const Scenario scenario = WithBucket(Generate(seed, with_git), seed, with_git);
    ExpectPasses(seed % 2 == 0 ? WithMix(scenario, seed, with_git) : scenario);
  }
}

TEST_F(ConflictScenarioTest, SeededScenariosPassWithWaitingPacks) {
  for (uint64_t seed = 0; seed < Seeds(150) && !HasFailure(); ++seed) {
    const bool with_git = seed % 10 == 1;
    const Scenario start = seed % 3 == 0 ? Generate(seed, with_git) : *Parse("create A a");
    const Scenario scenario = WithWaitingPacks(start, seed, with_git);
    ExpectPasses(seed % 2 == 0 ? WithFaults(scenario, seed) : scenario);
  }
}

// Otherwise a change of the store or of the checks could leave every run without a waiting pack.
TEST_F(ConflictScenarioTest, SmallPacksWaitUpToTheBound) {
  const std::pair<const char*, int> cases[] = {{"", 4},
                                               {"git-refs A", 4},
                                               {"option reserve", 4},
                                               {"option bucket", 4},
                                               {"option few-packs", 2},
                                               {"option no-waiting", 0}};
  for (const auto& [first, packs] : cases) {
    const int64_t before = ProbeCount("waiting.added");
    ExpectPasses(*Parse(absl::StrCat("create A a\n", first, R"(
        push A c1 full
        write-object A c2
        push A c3 thin
        merge A all)")));
    EXPECT_EQ(ProbeCount("waiting.added") - before, packs) << first;
  }
}

TEST_F(ConflictScenarioTest, ResultsAreTheSameInBothRefFormats) {
  for (uint64_t seed = 0; seed < Seeds(150) && !HasFailure(); ++seed)
    ExpectSameInBothFormats(seed, false);
}

TEST_F(ConflictScenarioTest, ReftableScenariosPassWithGit) {
  const absl::Status usable = ScenarioGit::CheckHostReadsReftable();
  if (!usable.ok()) GTEST_SKIP() << usable.message();
  for (uint64_t seed = 0; seed < Seeds(15) && !HasFailure(); ++seed) {
    ExpectPasses(WithRefFormats(Generate(seed, true), seed));
    ExpectSameInBothFormats(seed, true);
  }
}

TEST_F(ConflictScenarioTest, RunsAreReproducible) {
  for (uint64_t seed = 0; seed < 50; ++seed) {
    std::ostringstream first;
    std::ostringstream second;
    RunScenario(Generate(seed, false), &first);
    RunScenario(Generate(seed, false), &second);
    ASSERT_EQ(first.str(), second.str());
  }
}

TEST_F(ConflictScenarioTest, EveryPublicMethodOfTransactionIsCalled) {
  const std::string driver =
      TextOf("fuzz/scenario/run/client.cc") + TextOf("fuzz/scenario/run/session.cc");
  const std::set<std::string> methods = PublicMethods("txn/transaction.h", "Transaction");
  for (const std::string& method : methods)
    EXPECT_TRUE(Calls(driver, "txn", method)) << "no operation calls Transaction::" << method;
  EXPECT_GE(methods.size(), 48U);
}

TEST_F(ConflictScenarioTest, EveryPublicMethodOfStoreIsCalledOrExempt) {
  const std::set<std::string> exempt = {
      // The run with a follower calls it through ReplicaEngine::Of().
      "replica",
      // They act only in a cluster.
      "CheckNotOutsideCluster", "ClaimConsumer", "JoinConsumer", "ReadBarrier", "ReleaseConsumer",
      // They need directories outside of the store, and have crash sweeps of their own.
      "Adopt", "AdoptTree", "Unadopt", "imports",
      // They steer background threads or end waits, and a scenario has neither.
      "InterruptConsumer", "NoteFetched", "PauseHousekeeping", "SetHousekeepingPaused",
      "StopHousekeeping", "SuspectDamage",
      // They report, and change nothing.
      "HousekeepingStatus", "PlanHousekeeping", "ScrubStatus", "incarnation", "lock_descriptor",
      "recovery_report",
      // A repository of a scenario has an inventory from the start.
      "EstablishInventories",
      // PinSnapshot() has the same hold, and a directory in which to check it.
      "PinObjectsOf"};
  std::string driver = TextOf("tests/support/intact_store.h");
  for (const fs::path& source : FilesIn("fuzz/scenario", ".cc")) driver += TextOf(source);
  const std::set<std::string> methods = PublicMethods("txn/store.h", "Store");
  for (const std::string& method : methods) {
    const bool is_called =
        Calls(driver, "store", method) || Calls(driver, "store_", method) || method == "Open";
    EXPECT_NE(is_called, exempt.contains(method))
        << "Store::" << method << " needs either an operation or an exemption";
  }
  EXPECT_GE(methods.size(), 60U);
}

TEST_F(ConflictScenarioTest, EveryOptionOfATransactionIsSetOrExempt) {
  const std::set<std::string> exempt = {
      // They act only in a cluster.
      "allows_stale_reads", "at_least", "is_id_new",
      // The step `expunge` and the store's housekeeping set them.
      "expire_now", "honors_prune_expire",
      // They change what is written, and neither a read nor a lock.
      "aggressive", "head_target", "with_copied_logs",
      // It only reports.
      "has_skipped_head",
      // They steer the Git process, and the tests of RunGit() cover them.
      "checkout", "environment", "input", "output_bytes_max", "settings", "timeout"};
  std::string driver, headers = TextOf("include/repotxn/refs/ref_update.h");
  for (const char* source :
       {"run/client.cc", "run/session.cc", "store/captured_edits.cc", "store/host_calls.cc"})
    driver += TextOf(fs::path("fuzz/scenario") / source);
  for (const char* header :
       {"store.h", "transaction.h", "write_snapshot.h", "ref_history.h", "git_operations.h"})
    headers += TextOf(fs::path("include/repotxn/txn") / header);
  const std::regex field(R"(^  [^/=]*? (\w+)( =|;|\{))");
  int fields = 0;
  for (const char* name :
       {"BeginOptions", "RunOptions", "CreateOptions", "ForkOptions", "PackMergeOptions",
        "RepackOptions", "WriteSnapshotOptions", "RefRestoreOptions", "RefUpdate", "GitOptions"}) {
    std::string body = headers.substr(headers.find(absl::StrCat("struct ", name, " {")));
    body.resize(body.find("\n};"));
    for (const std::string& line : std::vector<std::string>(absl::StrSplit(body, '\n'))) {
      std::smatch match;
      if (!std::regex_search(line, match, field)) continue;
      const bool is_set = std::regex_search(driver, std::regex("\\." + match.str(1) + "( = |\\.)"));
      EXPECT_NE(is_set, exempt.contains(match[1])) << name << "::" << match[1];
      ++fields;
    }
  }
  EXPECT_GE(fields, 29);
}

TEST_F(ConflictScenarioTest, MutationsStayValidAndReachEveryOperation) {
  std::set<Verb> verbs;
  Scenario scenario;
  // Two of three mutations add only a call.
  for (uint64_t seed = 0; seed < 9000; ++seed) {
    const std::string text =
        Format(seed % 10 < 2 ? CrossOver(NewScenario(seed, seed % 2 == 0), scenario, seed)
                             : Mutate(scenario, seed, seed % 2 == 0));
    const auto parsed = Parse(text);
    ASSERT_TRUE(parsed.ok()) << parsed.status() << "\n" << text;
    scenario = *parsed;
    ASSERT_EQ(Format(scenario), text);
    for (const Step& step : scenario) verbs.insert(step.verb);
  }
  const std::string manual = TextOf("fuzz/scenario/README.md");
  for (const VerbInfo& info : AllVerbs()) {
    EXPECT_TRUE(verbs.contains(info.verb)) << info.name;
    EXPECT_TRUE(absl::StrContains(manual, absl::StrCat("`", info.name))) << info.name;
  }
}

TEST_F(ConflictScenarioTest, SyntaxErrorsNameTheLine) {
  const std::pair<const char*, const char*> cases[] = {
      {"T1 putfile A d x", "line 3: invalid operation \"putfile\""},
      {"T5 commit", "line 3: invalid transaction \"T5\": expected T1, T2, T3 or T4"},
      {"commit", "line 3: invalid step \"commit\": expected Tn commit"},
      {"put-file A d", "expected [Tn] put-file REPO FILE VALUE"},
      {"put-file A refs/x y", "line 3: invalid FILE \"refs/x\""},
      {"T1 commit @log:0", "line 3: invalid pause"},
      {"T1 commit => okay", "line 3: invalid result \"okay\""},
      {"T1 commit =>", "line 3: expected a result"},
  };
  for (const auto& [line, message] : cases)
    EXPECT_THAT(std::string(Parse(absl::StrCat("# comment\n\n", line)).status().message()),
                HasSubstr(message));
}

TEST_F(ConflictScenarioTest, ReadsFilesSavedOnWindows) {
  EXPECT_EQ(Format(Parse("\xef\xbb\xbf T1\tcreate A a  =>  ok A # why\r\nT1 commit @log").value()),
            "T1 create A a => ok A\nT1 commit @log:1\n");
}

}  // namespace
}  // namespace repotxn::scenario
