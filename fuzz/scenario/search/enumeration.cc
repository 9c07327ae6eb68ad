#include "fuzz/scenario/search/enumeration.h"

#include <algorithm>
#include <map>
#include <random>
#include <set>
#include <string>
#include <tuple>

#include "absl/container/flat_hash_set.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "fuzz/scenario/model/model_graph.h"
#include "fuzz/scenario/search/relation.h"

namespace repotxn::scenario {
namespace {

constexpr int kPointStride = ListedRace().point_stride;
// A race with Git takes ten times as long, so a pair runs in only a few shapes.
constexpr size_t kGitShapeStride = 6;

// How much a pair can show, and thus how many shapes it is worth.
enum class Closeness : uint8_t { kApart, kColliding, kCentral };

struct PairClass {
  std::string name;
  Closeness closeness = Closeness::kApart;
};

// Sorts the pairs of one fixture into classes.
class PairClassifier {
 public:
  explicit PairClassifier(const Fixture* fixture) : fixture_(*fixture) {
    RowView view(&fixture_.state);
    for (const std::string& repository : RepositoriesIn(fixture_.state))
      chains_[repository] = ChainOf(view, repository);
  }

  PairClass Classify(const SmallRace& race) const {
    const Move &call = *race.call, &rival = *race.rival;
    const std::string verbs = absl::StrCat(call.info().name, " ", rival.info().name, " ");
    // Git reads the refs and files from a directory that the store has to build.
    if (call.info().needs_git && call.info().kind != VerbKind::kWrite &&
        SubjectOf(call.modelled.verb) == Subject::kNone && !rival.info().needs_git &&
        Place(race) == "=" && IsCentral(SharedRowTypes(rival, rival)))
      return {absl::StrCat(verbs, rival.kind), Closeness::kCentral};
    if (!call.info().is_call()) return ClassifyStoreCall(race, verbs);
    std::set<std::string> types = SharedRowTypes(call, rival);
    const std::set<std::string> back = SharedRowTypes(rival, call);
    // A prune does not read the uses that it loses to.
    if (back.contains("removed")) types.insert("removed");
    if (types.empty()) {
      const bool prunes =
          call.modelled.verb == Verb::kRepack || rival.modelled.verb == Verb::kRepack;
      if (race.needs_git() && prunes && fixture_.row_types.contains("removed") &&
          call.prediction.is_ok())
        return {absl::StrCat(verbs, "beside a prune ", Place(race))};
      if (race.needs_git() || !rival.info().is_call()) return {verbs};
      const std::string items = RelationOf(call.modelled, rival.modelled);
      const char* const place = Place(race) == "=" ? "=" : ".";
      const bool is_near = !items.empty() && IsCentral(back);
      return {absl::StrCat(verbs, place, items, is_near ? call.kind + rival.kind : "")};
    }
    // Every call loses to the deletion of its repository, whatever else it does.
    if (types.contains("repository") && SubjectOf(call.modelled.verb) != Subject::kPaths) {
      std::erase_if(types,
                    [](const auto& type) { return type != "repository" && type != "member"; });
    }
    const std::string rows = absl::StrJoin(types, ",");
    if (race.needs_git()) {
      if (!types.contains("removed") || !call.prediction.is_ok())
        return {absl::StrCat(verbs, rows, call.prediction.is_ok())};
      return {absl::StrCat(fixture_.name, call.kind, rival.kind, Place(race)), Closeness::kCentral};
    }
    if (!IsCentral(types))
      return {absl::StrCat(verbs, rows, call.prediction.is_ok()), Closeness::kColliding};
    return {absl::StrCat(fixture_.name, call.kind, rival.kind, Place(race), rows,
                         RelationOf(call.modelled, rival.modelled)),
            Closeness::kCentral};
  }

 private:
  // The model does not know what a call of the store reads.
  PairClass ClassifyStoreCall(const SmallRace& race, const std::string& verbs) const {
    const Move& rival = *race.rival;
    if (race.needs_git() || Place(race) == "." || !IsCentral(SharedRowTypes(rival, rival)))
      return {verbs};
    if (Place(race) != "=") return {verbs + "near", Closeness::kColliding};
    return {absl::StrCat(verbs, rival.kind), Closeness::kCentral};
  }

  bool IsCentral(const std::set<std::string>& types) const {
    return std::ranges::any_of(
        types, [this](const auto& type) { return fixture_.row_types.contains(type); });
  }

  // Whether the call's repository is the rival's, borrows from it or lends to it.
  std::string Place(const SmallRace& race) const {
    std::string place;
    for (const std::string& own : LettersOf(race.call->modelled)) {
      for (const std::string& other : LettersOf(race.rival->modelled)) {
        const std::string one = ModelName(own), two = ModelName(other);
        const bool borrows = chains_.at(one).contains(two), lends = chains_.at(two).contains(one);
        place += one == two ? '=' : borrows ? 'b' : lends ? 'l' : '.';
      }
    }
    return place;
  }

  const Fixture& fixture_;
  std::map<std::string, Names> chains_;
};

class RaceLister {
 public:
  explicit RaceLister(uint64_t seed) : random_(seed) {}

  void AddPairsOf(const Fixture& fixture) {
    const PairClassifier classifier(&fixture);
    for (const Move& rival : fixture.moves) {
      if (!rival.can_be_rival()) continue;
      for (const Move& call : fixture.moves) {
        const SmallRace race{&fixture, &call, &rival};
        PairClass found = classifier.Classify(race);
        if (classes_.insert(std::move(found.name)).second) AddPair(race, found.closeness);
      }
    }
  }

  std::vector<ListedRace> Finish() {
    for (const auto& [verb, by_closeness] : pairs_of_verb_) {
      const std::vector<SmallRace>& closest = by_closeness.rbegin()->second;
      for (const RaceShape& shape :
           PausedShapes().first(InfoOf(verb).needs_git ? 2 : PausedShapes().size())) {
        AddPaused(closest[random_() % closest.size()], shape);
      }
    }
    std::ranges::stable_sort(races_, {}, [](const ListedRace& each) {
      return std::tuple(each.race.needs_git(), each.first_point > 0, each.race.shape);
    });
    return std::move(races_);
  }

 private:
  void AddPair(const SmallRace& race, Closeness closeness) {
    const absl::Span<const RaceShape> others = FixedShapes().subspan(1);
    Add(race, FixedShapes().front());
    if (!race.rival->info().needs_git && race.call->prediction.is_ok())
      pairs_of_verb_[race.call->info().verb][closeness].push_back(race);
    if (closeness == Closeness::kApart) return;
    if (race.needs_git()) {
      // A prune looks for uses outside the critical section, so each kind of use meets each point.
      if (race.call->modelled.verb == Verb::kRepack && !race.rival->info().needs_git &&
          SharedRowTypes(*race.rival, *race.call).contains("removed") &&
          classes_
              .insert(absl::StrCat("use ", static_cast<int>(SubjectOf(race.rival->modelled.verb))))
              .second)
        AddPaused(race, PausedShapes().front());
      Add(race, others.front());
      for (size_t i = 1 + random_() % kGitShapeStride; i < others.size(); i += kGitShapeStride)
        Add(race, others[i]);
      return;
    }
    // Two kinds of move meet in every shape on the same item, on a child, and on another relative.
    const std::string items = RelationOf(race.call->modelled, race.rival->modelled).substr(0, 1);
    const std::string kinship = items == "=" || items == "p" ? items : "";
    const bool is_special = std::ranges::any_of(race.rival->modelled.arguments, IsTablePath);
    const bool is_first =
        closeness == Closeness::kCentral &&
        classes_.insert(absl::StrCat(race.call->kind, race.rival->kind, kinship, is_special))
            .second;
    for (const RaceShape& shape : is_first ? others : others.subspan(random_() % others.size(), 1))
      Add(race, shape);
  }

  void AddPaused(SmallRace race, const RaceShape& shape) {
    race.shape = &shape;
    for (int point = 1; point <= kPointStride; ++point) races_.push_back({race, point});
  }

  void Add(SmallRace race, const RaceShape& shape) {
    race.shape = &shape;
    race.seed = random_();
    races_.push_back({race});
  }

  std::mt19937_64 random_;
  absl::flat_hash_set<std::string> classes_;
  std::map<Verb, std::map<Closeness, std::vector<SmallRace>>> pairs_of_verb_;
  std::vector<ListedRace> races_;
};

}  // namespace

std::vector<ListedRace> ListSmallRaces() {
  RaceLister lister(/*seed=*/1);
  for (size_t i = 0; i < FixtureCount(); ++i) lister.AddPairsOf(FixtureAt(i));
  return lister.Finish();
}

void ForEachScenarioOf(const ListedRace& listed,
                       absl::FunctionRef<RunResult(const Scenario&)> run) {
  Scenario scenario = ScenarioOf(listed.race);
  if (listed.first_point == 0) {
    run(scenario);
    return;
  }
  Step& paused = *std::ranges::find_if(scenario, [](const Step& step) {
    return step.pause.count > 0 &&
           (step.pause.point == PausePoint::kAny || step.pause.point == PausePoint::kDisk);
  });
  for (paused.pause.count = listed.first_point;; paused.pause.count += listed.point_stride) {
    const RunResult result = run(scenario);
    if (result.finding || !result.HasReachedPause(paused)) return;
  }
}

}  // namespace repotxn::scenario
