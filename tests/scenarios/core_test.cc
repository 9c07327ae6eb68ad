// Tests that the core of the small races lacks no call and no lock rule.
#include "fuzz/scenario/search/core.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <filesystem>
#include <fstream>
#include <iterator>
#include <set>
#include <string>

#include "fuzz/scenario/search/call_pairs.h"
#include "fuzz/scenario/search/relation.h"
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
