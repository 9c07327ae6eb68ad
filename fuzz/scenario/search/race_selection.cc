#include "fuzz/scenario/search/race_selection.h"

#include <algorithm>
#include <map>
#include <set>
#include <utility>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_replace.h"
#include "absl/strings/strip.h"
#include "fuzz/scenario/search/dice.h"
#include "fuzz/scenario/search/relation.h"
#include "storage/base/check.h"

namespace repotxn::scenario {
namespace {

std::string CentralEffectsOf(const Fixture& fixture, const Move& move) {
  const RowView& view = move.prediction.view;
  std::set<std::string> effects;
  for (const auto& [row, write] : view.writes()) {
    if (!fixture.row_types.contains(RowType(row))) continue;
    const std::string before = view.PeekBase(row), value = write.value.value_or(before);
    const bool holds_others = value == kDirectoryRow || value == kGroupRow;
    // A write to a child ensures its parents, which does nothing if they exist.
    if (holds_others && write.value == before) continue;
    effects.insert(absl::StrCat(!write.value     ? "-"
                                : before.empty() ? "+"
                                                 : "=",
                                RowType(row), holds_others ? "/" : "",
                                value.starts_with("refs/") ? "@" : ""));
  }
  return absl::StrJoin(effects, "");
}

// Below a directory of its own, a write creates or removes more than one file.
bool IsNested(const Move& move) {
  return std::ranges::any_of(move.modelled.arguments, [](absl::string_view word) {
    absl::ConsumePrefix(&word, "refs/heads/");
    return absl::StrContains(word, "/") && !absl::StartsWith(word, "refs/");
  });
}

FixtureMove PlaceMove(const Fixture& fixture, const Move& move) {
  const std::vector<std::string> letters = LettersOf(move.modelled);
  const bool has_letter = !letters.empty() && letters.front() != kNetworkLetter;
  return {&fixture, &move, CentralEffectsOf(fixture, move), has_letter ? letters.front() : "A"};
}

const RaceShape& LastingCopyOf(const RaceShape& shape) {
  static auto* const shapes = new std::map<std::pair<std::string, std::string>, RaceShape>;
  const auto [entry, is_new] = shapes->try_emplace({shape.name, shape.steps}, shape);
  if (is_new) {
    entry->second.name = entry->first.first.c_str();
    entry->second.steps = entry->first.second.c_str();
  }
  REPOTXN_DCHECK(entry->second.needs_git == shape.needs_git &&
                 entry->second.checks_rest == shape.checks_rest);
  return entry->second;
}

}  // namespace

bool FixtureMove::destroys() const {
  if (move->creates_repository()) return false;
  const std::string& effects = move->effects;
  return absl::StrContains(effects, "-") || absl::StrContains(central, "=") ||
         absl::StrContains(effects, "=repository") || absl::StrContains(effects, "rewritten") ||
         absl::StrContains(effects, "format");
}

bool FixtureMove::replaces_packs() const {
  const Verb verb = info().verb;
  return (verb == Verb::kMerge || verb == Verb::kRepack) && fixture->name == "garbage" &&
         letter == "A";
}

bool FixtureMove::is_on_repository() const {
  const Subject subject = SubjectOf(move->modelled.verb);
  return (subject == Subject::kNone || subject == Subject::kPaths) &&
         !LettersOf(move->modelled).empty();
}

const std::vector<FixtureMove>& RankedMoves() {
  static const auto* const ranked = [] {
    Dice dice(/*seed=*/1);
    std::map<std::tuple<bool, bool, bool, bool, bool, bool, uint64_t>, FixtureMove> by_rank;
    for (size_t i = 0; i < FixtureCount(); ++i) {
      for (const Move& move : FixtureAt(i).moves) {
        // A run skips this step, which the model does not predict.
        if (move.info().verb == Verb::kGitSetRef && move.modelled.arguments[1] == "HEAD") continue;
        const FixtureMove placed = PlaceMove(FixtureAt(i), move);
        by_rank[{!move.prediction.is_ok(), !move.prediction.changes(), placed.central.empty(),
                 !placed.destroys(), placed.letter != "A", !IsNested(move), dice.NewSeed()}] =
            placed;
      }
    }
    auto* const moves = new std::vector<FixtureMove>;
    for (auto& [rank, placed] : by_rank) moves->push_back(std::move(placed));
    return moves;
  }();
  return *ranked;
}

Prediction PredictAfter(const Move& move, const Rows* state) {
  Step step = move.modelled;
  for (size_t i = 0; i < step.arguments.size(); ++i) {
    const Argument argument = InfoOf(step.verb).arguments[i];
    if (argument == Argument::kNewRepository) step.arguments[i] = "Y";
    if (argument == Argument::kPath && step.arguments[i] == kFreshPath) step.arguments[i] = "y";
  }
  return Predict(step, state);
}

void RaceSelection::Add(SmallRace race, const RaceShape& shape) {
  race.shape = &LastingCopyOf(shape);
  race.seed = races_.size();
  races_.push_back({race});
}

void RaceSelection::AddPaused(const SmallRace& race, const RaceShape& shape, int stride) {
  REPOTXN_DCHECK(stride > 0);
  for (int i = 0; i < (is_whole() ? stride : 1); ++i) {
    Add(race, shape);
    races_.back().point_stride = stride;
    races_.back().first_point = 1 + static_cast<int>(races_.size()) % stride;
  }
}

void RaceSelection::AddStory(const char* name, const std::string& steps) {
  // This move only fills the places of the race.
  const auto any = std::ranges::find_if(RankedMoves(), [](const FixtureMove& each) {
    return each.info().is_call() && !each.info().needs_git;
  });
  REPOTXN_DCHECK(any != RankedMoves().end());
  const bool needs_git = NeedsGit(Parse(absl::StrReplaceAll(steps, {{";", "\n"}})).value());
  Add({any->fixture, any->move, any->move},
      {.name = name, .steps = steps.c_str(), .needs_git = needs_git});
}

std::vector<ListedRace> RaceSelection::Finish() {
  std::stable_partition(races_.begin(), races_.end(),
                        [](const ListedRace& each) { return !each.race.needs_git(); });
  return std::move(races_);
}

}  // namespace repotxn::scenario
