// Tests how the fuzzer chooses scenarios, and that the oracle judges them.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <set>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_replace.h"
#include "fuzz/scenario/search/enumeration.h"
#include "fuzz/scenario/search/mutator.h"
#include "fuzz/scenario/search/pause_guide.h"
#include "fuzz/scenario/search/race_features.h"
#include "fuzz/scenario/search/relation.h"
#include "tests/runner/labels.h"

REPOTXN_LABEL("SearchTest.EveryCallMeetsEveryWrite", kSlow);

namespace repotxn::scenario {
namespace {

Scenario StepsOf(absl::string_view text) {
  return Parse(absl::StrReplaceAll(text, {{";", "\n"}})).value();
}

class SearchTest : public ::testing::Test {
 protected:
  static void SetUpTestSuite() { InitializeProcess(); }
};

TEST_F(SearchTest, EveryCallMeetsEveryWrite) {
  std::set<std::pair<Verb, Verb>> pairs;
  std::set<Verb> paused;
  for (const auto& [race, first_point, stride] : ListSmallRaces()) {
    pairs.emplace(race.call->info().verb, race.rival->info().verb);
    if (first_point > 0) paused.insert(race.call->info().verb);
  }
  for (const VerbInfo& call : AllVerbs()) {
    if (!call.is_call()) continue;
    EXPECT_TRUE(paused.contains(call.verb)) << "no fixture lets " << call.name << " succeed";
    for (const VerbInfo& write : AllVerbs()) {
      EXPECT_TRUE(write.kind != VerbKind::kWrite || pairs.contains({call.verb, write.verb}))
          << call.name << " never meets " << write.name;
    }
  }
}

TEST_F(SearchTest, TheStoreIsPopulatedAsTheModelPredicts) {
  for (size_t i = 0; i < FixtureCount(); ++i) {
    const RunResult run = RunScenario(FixtureAt(i).setup);
    EXPECT_FALSE(run.finding) << FixtureAt(i).name;
    for (const auto& [line, result] : run.results)
      EXPECT_TRUE(result.starts_with("ok") || result == "committed")
          << FixtureAt(i).name << ":" << line;
  }
}

TEST_F(SearchTest, RelatesItemsOfOneSubject) {
  const std::pair<const char*, const char*> cases[] = {
      {"read-file A d; put-file A d/e x", "p"},
      {"read-file A d/e/f; remove-dir A d", "d"},
      {"read-file A d; put-file A d-x x", "*"},
      {"list-dir A -; put-file A d x", "p"},
      {"set-ref A refs/heads/a c1; set-ref A refs/tags/v c1", "."},
      {"has-object A c1; set-ref A refs/tags/v tag", "a"},
      {"scan-keys A k m 1; put-key A l x", "<>"},
      {"read-file A d; put-key A d x", ""}};
  for (const auto& [steps, relation] : cases)
    EXPECT_EQ(RelationOf(StepsOf(steps)[0], StepsOf(steps)[1]), relation) << steps;
}

TEST_F(SearchTest, OnlyConcurrentWritesMakeFeatures) {
  const Scenario scenario = StepsOf(
      "create A a; put-file A d/e x; T1 put-file A d/f x; read-file A d/e; put-key A k x; "
      "remove-file A d/x;"
      "make-dir A d/f; T1 commit; remove-dir A d/f");
  EXPECT_THAT(RaceFeatures(scenario, RunScenario(scenario)),
              ::testing::ElementsAre("put-file ok make-dir == aborted"));
}

TEST_F(SearchTest, AFittedPauseIsReached) {
  const Scenario scenario =
      StepsOf("option no-rest; create A a; T1 put-key A k x @log:999; T1 commit @any:99999");
  PauseGuide guide;
  guide.Learn(scenario, RunScenario(scenario));
  EXPECT_EQ(guide.pauses_reached(), 0);
  for (uint64_t seed = 0; seed < 10; ++seed) {
    Scenario fitted = scenario;
    guide.Fit(seed, &fitted);
    EXPECT_THAT(RunScenario(fitted).paused_lines, ::testing::ElementsAre(3, 4)) << Format(fitted);
  }
}

TEST_F(SearchTest, AMutationKeepsMostOfItsInput) {
  const Scenario input = StepsOf(
      "create Q q; put-key Q one x; T1 get-key Q two; T1 put-key Q three x; put-key Q two x; T1 "
      "abort");
  for (uint64_t seed = 0; seed < 200; ++seed) {
    const std::string text = Format(Mutate(input, seed, /*with_git=*/false));
    const auto is_kept = [&text](const Step& step) {
      return text.find(Format(step)) != std::string::npos;
    };
    EXPECT_GE(std::ranges::count_if(input, is_kept), 3) << text;
  }
}

// The tables are ahead of the log here, so that the replay has to look for rows twice.
TEST_F(SearchTest, NoFailedReadOfRecoveryLosesAChange) {
  for (int read = 1; read <= 60; ++read) {
    const RunResult run =
        RunScenario(StepsOf(absl::StrCat("option no-rest; create A a; create B b; checkpoint; "
                                         "put-file A d x; move A c; put-file A d y; put-file B d x;"
                                         "delete A; purge A; materialize; fail recovery-metadata ",
                                         read, " EIO; crash keep")));
    EXPECT_FALSE(run.finding) << "read " << read << ": " << Format(*run.finding);
  }
}

}  // namespace
}  // namespace repotxn::scenario
