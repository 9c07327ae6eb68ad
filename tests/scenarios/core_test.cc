// Tests that the core of the small races lacks no call and no lock rule.
#include "fuzz/scenario/search/core.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <filesystem>
#include <fstream>
#include <iterator>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "fuzz/scenario/search/call_pairs.h"
#include "fuzz/scenario/search/own_writes.h"
#include "fuzz/scenario/search/relation.h"
#include "fuzz/scenario/search/waiting_races.h"
#include "storage/base/check.h"
#include "tests/runner/labels.h"

REPOTXN_LABEL("*", kSlow);

namespace repotxn::scenario {
namespace {

class CoreRacesTest : public ::testing::Test {
 protected:
  static void SetUpTestSuite() { InitializeProcess(); }
  static const std::vector<ListedRace>& Core() {
    static const auto* const core = new std::vector(ListCoreRaces());
    return *core;
  }
  static bool Collides(const SmallRace& race) {
    return !SharedRowTypes(*race.call, *race.rival).empty();
  }
  static std::vector<SmallRace> CoreRacesIn(const std::string& shape) {
    std::vector<SmallRace> races;
    for (const ListedRace& each : Core()) {
      if (each.race.shape->name == shape) races.push_back(each.race);
    }
    return races;
  }
  static std::set<Verb> RivalsIn(const std::string& shape) {
    std::set<Verb> rivals;
    for (const SmallRace& race : CoreRacesIn(shape)) rivals.insert(race.rival->info().verb);
    return rivals;
  }
  static std::pair<Verb, Verb> VerbsOf(const SmallRace& race) {
    return {race.call->info().verb, race.rival->info().verb};
  }
};

TEST_F(CoreRacesTest, EachCallMeetsEachWriteThatCanConflictWithIt) {
  std::set<std::pair<Verb, Verb>> pairs;
  for (const ListedRace& each : Core()) {
    if (Collides(each.race)) pairs.insert(VerbsOf(each.race));
  }
  for (const ListedRace& each : ListSmallRaces()) {
    const SmallRace& race = each.race;
    EXPECT_TRUE(pairs.contains(VerbsOf(race)) || !Collides(race))
        << race.call->kind << " never meets " << race.rival->kind;
  }
}

TEST_F(CoreRacesTest, EachCallHasANearMissThatCommits) {
  for (const VerbInfo& info : AllVerbs()) {
    const auto commits = [&](const ListedRace& each) {
      const SmallRace& race = each.race;
      return race.call->info().verb == info.verb && race.rival->prediction.changes() &&
             race.shape == &FixedShapes().front() && !Collides(race) &&
             RunScenario(ScenarioOf(race)).results.rbegin()->second == "committed";
    };
    EXPECT_TRUE(!info.is_call() || std::ranges::any_of(Core(), commits)) << info.name;
  }
}

TEST_F(CoreRacesTest, HasEveryShapeAndEachReadInTheBasicOnes) {
  std::set<const RaceShape*> shapes;
  std::set<std::pair<const RaceShape*, Verb>> met;
  for (const ListedRace& each : Core()) {
    shapes.insert(each.race.shape);
    met.emplace(each.race.shape, each.race.call->info().verb);
  }
  for (const auto& list : {FixedShapes(), PausedShapes()}) {
    for (const RaceShape& shape : list) EXPECT_TRUE(shapes.contains(&shape)) << shape.steps;
  }
  for (const Subject subject : {Subject::kPaths, Subject::kFile, Subject::kRefs, Subject::kKeys}) {
    for (const Verb verb : CallsAbout(subject, /*with_git=*/false)) {
      for (const RaceShape* shape : shapes) {
        if (!shape->is_basic || InfoOf(verb).kind != VerbKind::kRead) continue;
        EXPECT_TRUE(met.contains({shape, verb})) << InfoOf(verb).name << " in " << shape->steps;
      }
    }
  }
}

TEST_F(CoreRacesTest, WritesAtBothEdgesOfARangeOfKeys) {
  std::set<std::string> places;
  for (const ListedRace& each : Core()) {
    const Step& scan = each.race.call->modelled;
    if (scan.verb == Verb::kScanKeys)
      places.insert(RelationOf(scan, each.race.rival->modelled) +
                    (Collides(each.race) ? " in" : " out"));
  }
  for (const char* place : {">> out", "=> in", "<> in", "<= out"})
    EXPECT_TRUE(places.contains(place)) << place;
}

TEST_F(CoreRacesTest, PairsHaveEachCallBeforeEachCall) {
  std::set<std::pair<Verb, Verb>> pairs;
  for (const ListedRace& each : ListCallPairs()) pairs.insert(VerbsOf(each.race));
  const auto calls = std::ranges::count_if(AllVerbs(), &VerbInfo::is_call);
  EXPECT_EQ(std::ssize(pairs), calls * calls);
}

TEST_F(CoreRacesTest, PairsFailIfObjectsAreLostOrLeaked) {
  const std::vector<ListedRace> pairs = ListCoreCallPairs();
  for (const auto& rule : {std::pair("check.unlink_after_removal", Verb::kSharePacks),
                           std::pair("check.unlink_added_pack", Verb::kUnlink),
                           std::pair("check.unlink_other_pools", Verb::kUnlink),
                           std::pair("check.unlink_lookups", Verb::kHasObject),
                           std::pair("check.join_whole_packs", Verb::kJoinNetwork)}) {
    const PlantedBug bug(rule.first);
    const auto finds = [&](const ListedRace& each) {
      return VerbsOf(each.race).first == rule.second && RunScenario(ScenarioOf(each.race)).finding;
    };
    EXPECT_TRUE(std::ranges::any_of(pairs, finds)) << rule.first;
  }
}

TEST_F(CoreRacesTest, EachReaderIsHeldAcrossEachWrite) {
  for (const std::string reader :
       {"begin", "begin-read-only", "stage", "snapshot", "stream", "git-refs", "hold", "hold-all",
        "read-snapshot", "pin", "subscribe", "ref-log"}) {
    const std::set<Verb> rivals = RivalsIn("held " + reader);
    for (const VerbInfo& write : AllVerbs()) {
      EXPECT_TRUE(write.kind != VerbKind::kWrite || rivals.contains(write.verb))
          << reader << " is never held across " << write.name;
    }
  }
  for (const VerbInfo& info : AllVerbs()) {
    if (info.kind != VerbKind::kStore) continue;
    EXPECT_FALSE(RivalsIn(std::string("held ") + info.name).empty()) << info.name;
  }
}

TEST_F(CoreRacesTest, AHeldStreamIsPausedDuringTheWrite) {
  for (const char* shape : {"held stream", "held git-refs"}) {
    const Scenario scenario = ScenarioOf(CoreRacesIn(shape).at(0));
    const Step& stream = *std::ranges::find(scenario, PausePoint::kSink,
                                            [](const Step& step) { return step.pause.point; });
    EXPECT_TRUE(RunScenario(scenario).HasReachedPause(stream)) << Format(scenario);
  }
}

TEST_F(CoreRacesTest, ReadsAreRepeatedAroundEachCall) {
  const std::set<Verb> calls = RivalsIn("reads around a call");
  std::set<Verb> reads;
  for (const SmallRace& race : CoreRacesIn("same read again")) reads.insert(race.call->info().verb);
  for (const VerbInfo& info : AllVerbs()) {
    if (!info.is_call() && info.kind != VerbKind::kStore) continue;
    EXPECT_TRUE(calls.contains(info.verb)) << "no reads surround " << info.name;
    if (info.kind != VerbKind::kRead || SubjectOf(info.verb) == Subject::kNone) continue;
    EXPECT_TRUE(reads.contains(info.verb)) << info.name << " is never repeated alone";
  }
}

TEST_F(CoreRacesTest, ARivalMeetsEachPairOfOwnWrites) {
  std::set<std::pair<Verb, Verb>> all, core;
  std::set<Verb> first, second;
  for (const ListedRace& each : ListOwnWrites(Extent::kWhole))
    all.emplace(each.race.call->info().verb, each.race.third->info().verb);
  for (const SmallRace& race : CoreRacesIn("own writes")) {
    core.emplace(race.call->info().verb, race.third->info().verb);
    first.insert(race.call->info().verb);
    second.insert(race.third->info().verb);
  }
  for (const VerbInfo& one : AllVerbs()) {
    if (one.kind != VerbKind::kWrite) continue;
    EXPECT_TRUE(first.contains(one.verb) && second.contains(one.verb)) << one.name;
    for (const VerbInfo& two : AllVerbs()) {
      if (two.kind != VerbKind::kWrite) continue;
      const bool is_due =
          !one.needs_git && !two.needs_git && SubjectOf(one.verb) == SubjectOf(two.verb);
      EXPECT_TRUE(all.contains({one.verb, two.verb})) << one.name << ", " << two.name;
      EXPECT_TRUE(!is_due || core.contains({one.verb, two.verb})) << one.name << ", " << two.name;
    }
  }
}

TEST_F(CoreRacesTest, ACrashKeepsAndLosesEachKindOfDeletion) {
  using enum Verb;
  std::set<std::pair<Verb, std::string>> crashes;
  for (const SmallRace& race : CoreRacesIn("crash after a deletion"))
    crashes.emplace(race.rival->info().verb, ScenarioOf(race).back().arguments.at(0));
  for (const Verb verb : {kRemoveFile, kRemoveDirectory, kRemoveGroup, kDeleteKey, kDelete, kMove,
                          kMerge, kMigrate}) {
    for (const char* kind : {"keep", "lose"})
      EXPECT_TRUE(crashes.contains({verb, kind})) << InfoOf(verb).name << ", " << kind;
  }
  const std::set<Verb> deletions = RivalsIn("crash after a deletion");
  for (const Verb verb : {kSetRef, kPackRefs, kRepack, kUnlink, kPurge})
    EXPECT_TRUE(deletions.contains(verb)) << InfoOf(verb).name;
}

TEST_F(CoreRacesTest, PacksWaitAcrossEachStep) {
  const std::set<Verb> steps = RivalsIn("waiting packs");
  for (const VerbInfo& info : AllVerbs()) {
    EXPECT_TRUE((!info.is_call() && info.kind != VerbKind::kStore) || steps.contains(info.verb))
        << "no pack waits across " << info.name;
  }
}

TEST_F(CoreRacesTest, FailsWithEachPlantedBugOfWaitingPacks) {
  const std::vector<ListedRace> races = ListWaitingRaces(Extent::kCore);
  for (const char* name :
       {"waiting.left_by_checkpoint", "waiting.unlisted", "waiting.link_without_file",
        "waiting.path_without_packs", "waiting.replacement_stays", "waiting.refs_before_packs",
        "waiting.change_before_packs", "waiting.objects_before_refs"}) {
    const PlantedBug bug(name);
    const auto finds = [](const ListedRace& each) {
      bool has_found = false;
      ForEachScenarioOf(each, [&](const Scenario& scenario) {
        RunResult result = RunScenario(scenario);
        has_found |= result.finding.has_value();
        return result;
      });
      return has_found;
    };
    EXPECT_TRUE(std::any_of(races.rbegin(), races.rend(), finds)) << name;
  }
}

// A step that is skipped or refused would leave these stories without their point.
TEST_F(CoreRacesTest, ReadersOfTwoAgesMeetAPrune) {
  const std::vector<SmallRace> races = CoreRacesIn("readers of two ages");
  EXPECT_FALSE(races.empty());
  for (const SmallRace& race : races) {
    const Scenario scenario = ScenarioOf(race);
    const RunResult result = RunScenario(scenario);
    EXPECT_EQ(result.skipped_steps, 0) << Format(scenario);
    const Step& prune = *std::ranges::find(scenario, Verb::kRepack, &Step::verb);
    EXPECT_EQ(result.results.at(prune.line), "ok") << Format(scenario);
  }
}

TEST_F(CoreRacesTest, AJoinAboveForksBothCommitsAndAborts) {
  std::set<std::string> verdicts;
  for (const SmallRace& race : CoreRacesIn("join above forks")) {
    const Scenario scenario = ScenarioOf(race);
    const RunResult result = RunScenario(scenario);
    EXPECT_EQ(result.skipped_steps, 0) << Format(scenario);
    for (const Step& step : scenario) {
      if (step.slot == 1 && step.verb == Verb::kCommit)
        verdicts.insert(result.results.at(step.line));
    }
  }
  EXPECT_EQ(verdicts, (std::set<std::string>{"aborted", "committed"}));
}

TEST_F(CoreRacesTest, EachWriteOfARefMeetsStoredRefsAndEachLookupAPurge) {
  using enum Verb;
  for (const Verb verb : {kSetRef, kSwapRef, kUpdateRef})
    EXPECT_TRUE(RivalsIn("refs on the disk").contains(verb)) << InfoOf(verb).name;
  for (const Verb verb : {kSetRef, kHasObject, kReadObject, kWriteObject, kPush})
    EXPECT_TRUE(RivalsIn("purge in a call").contains(verb)) << InfoOf(verb).name;
}

// To save time, a rule's stored scenario tells which races to try first.
TEST_F(CoreRacesTest, FailsWithoutAnyOneLockRule) {
  int rules = 0;
  for (const auto& file :
       std::filesystem::directory_iterator(REPOTXN_SOURCE_DIR "/tests/scenarios/planted")) {
    const std::string rule = file.path().stem();
    if (!rule.starts_with("derive.")) continue;
    std::ifstream text(file.path());
    const Scenario stored = Parse(std::string(std::istreambuf_iterator<char>(text), {})).value();
    const auto has = [&](const Move* move) {
      return std::ranges::count(stored, move->info().verb, &Step::verb) > 0;
    };
    const PlantedBug bug(rule);
    std::vector<ListedRace> races = Core();
    std::ranges::stable_sort(races, std::greater(), [&](const ListedRace& each) {
      const SmallRace& race = each.race;
      return (rule.ends_with(race.shape->name) ? 4 : 0) + (has(race.call) ? 1 : 0) +
             (has(race.rival) ? 1 : 0);
    });
    const auto finds = [](const ListedRace& each) {
      return RunScenario(ScenarioOf(each.race)).finding.has_value();
    };
    EXPECT_TRUE(std::ranges::any_of(races, finds)) << rule;
    ++rules;
  }
  EXPECT_GT(rules, 35);
}

}  // namespace
}  // namespace repotxn::scenario
