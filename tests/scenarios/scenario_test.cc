#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <filesystem>
#include <fstream>
#include <regex>
#include <set>
#include <sstream>

#include "absl/strings/match.h"
#include "absl/strings/str_split.h"
#include "fuzz/scenario/format_generator.h"
#include "fuzz/scenario/format_twins.h"
#include "fuzz/scenario/generator.h"
#include "fuzz/scenario/runner.h"
#include "fuzz/scenario/scenario_git.h"
#include "storage/base/check.h"
#include "tests/support/sampling.h"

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
  for (int count = 1;; ++count) {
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

uint64_t Seeds(int count) { return static_cast<uint64_t>(count / testing::SampleStride()); }

class ConflictScenarioTest : public ::testing::Test {
 protected:
  static void SetUpTestSuite() { InitializeProcess(); }
};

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
        if (!name.starts_with("derive.") && !name.starts_with("check.")) continue;
        EXPECT_NE(TextOf("tests/scenarios/planted/" + name + ".scenario"), "") << name;
        ++bugs;
      }
    }
  }
  EXPECT_GT(bugs, 40);
}

TEST_F(ConflictScenarioTest, SeededScenariosPassInMemory) {
  for (uint64_t seed = 0; seed < Seeds(1000) && !HasFailure(); ++seed)
    ExpectPasses(Generate(seed, false));
}

TEST_F(ConflictScenarioTest, SeededScenariosPassWithGit) {
  for (uint64_t seed = 0; seed < Seeds(300) && !HasFailure(); ++seed)
    ExpectPasses(Generate(seed, true));
}

TEST_F(ConflictScenarioTest, SeededScenariosPassWithReadersAndReruns) {
  for (uint64_t seed = 0; seed < Seeds(200) && !HasFailure(); ++seed)
    ExpectPasses(WithReadersAndReruns(Generate(seed, /*with_git=*/seed % 10 == 0), seed));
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
  std::string header = TextOf("txn/transaction.h");
  header = header.substr(header.find("class Transaction {"));
  header.resize(header.find("\n private:"));
  const std::string driver = TextOf("fuzz/scenario/client.cc") + TextOf("fuzz/scenario/session.cc");
  // A name at the start of a declaration or after its return type.
  const std::regex declaration(R"(^  (?:[\w\[][^(/=]*[ &*])?(\w+)\()");
  int methods = 0;
  for (const std::string& line : std::vector<std::string>(absl::StrSplit(header, '\n'))) {
    std::smatch match;
    if (!std::regex_search(line, match, declaration) || match[1] == "Transaction") continue;
    const std::string call = match.str(1) + "(";
    EXPECT_TRUE(absl::StrContains(driver, "txn." + call) ||
                absl::StrContains(driver, "txn->" + call))
        << "no operation calls Transaction::" << match[1];
    ++methods;
  }
  EXPECT_GE(methods, 48);
}

TEST_F(ConflictScenarioTest, MutationsStayValidAndReachEveryOperation) {
  std::set<Verb> verbs;
  Scenario scenario;
  for (uint64_t seed = 0; seed < 3000; ++seed) {
    const std::string text = Format(Mutate(scenario, seed, seed % 2 == 0));
    const auto parsed = Parse(text);
    ASSERT_TRUE(parsed.ok()) << parsed.status() << "\n" << text;
    scenario = *parsed;
    ASSERT_EQ(Format(scenario), text);
    for (const Step& step : scenario) verbs.insert(step.verb);
  }
  const std::string manual = TextOf("docs/internals/testing.md");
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
