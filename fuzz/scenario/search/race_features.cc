#include "fuzz/scenario/search/race_features.h"

#include <map>
#include <utility>

#include "absl/strings/str_cat.h"
#include "fuzz/scenario/search/relation.h"

namespace repotxn::scenario {
namespace {

class FeatureCollector {
 public:
  explicit FeatureCollector(const RunResult* result) : result_(*result) {}

  void Add(const Step& step) {
    const VerbInfo& info = InfoOf(step.verb);
    if (step.verb == Verb::kReopen || step.verb == Verb::kCrash) {
      EndPaused();
      open_.clear();
    }
    if (step.verb == Verb::kResume) EndPaused();
    if (info.kind == VerbKind::kDriver || WordAt(step) == kSkipped) return;
    OpenRace& own = open_[step.slot];
    if (info.kind != VerbKind::kControl) own.calls.push_back(&step);
    const bool is_paused = result_.HasReachedPause(step);
    if (is_paused) own.pause = absl::StrCat(" @", static_cast<int>(step.pause.point));
    if (step.verb == Verb::kAbort) open_.erase(step.slot);
    if (step.slot != 0 && !IsCommit(step.verb)) return;
    OpenRace ended = std::move(open_.extract(step.slot).mapped());
    ended.verdict = WordAt(step) == "ok" ? "committed" : WordAt(step);
    if (is_paused) return paused_.push_back(std::move(ended));
    for (const Step* call : ended.calls) {
      if (ended.verdict != "committed" || WordAt(*call) != "ok" ||
          InfoOf(call->verb).kind == VerbKind::kRead)
        continue;
      for (auto& [slot, other] : open_) other.rivals.push_back(call);
      for (OpenRace& other : paused_) other.rivals.push_back(call);
    }
    End(ended);
  }

  std::vector<std::string> Finish() {
    EndPaused();
    return std::move(features_);
  }

 private:
  struct OpenRace {
    std::vector<const Step*> calls, rivals;
    std::string verdict, pause;
  };

  std::string WordAt(const Step& step) const {
    const auto found = result_.results.find(step.line);
    return found == result_.results.end() ? kSkipped
                                          : found->second.substr(0, found->second.find(' '));
  }

  void EndPaused() {
    for (const OpenRace& race : std::exchange(paused_, {})) End(race);
  }

  void End(const OpenRace& race) {
    if (race.verdict != "committed" && race.verdict != "aborted") return;
    for (const Step* call : race.calls) {
      for (const Step* rival : race.rivals) {
        const std::string items = RelationOf(*call, *rival);
        // A file and a ref have nothing to do with each other, and such pairs would fill the
        // corpus.
        if (items.empty() && SubjectOf(call->verb) != Subject::kNone &&
            SubjectOf(rival->verb) != Subject::kNone)
          continue;
        const bool is_same_place = LettersOf(*call) == LettersOf(*rival);
        features_.push_back(
            absl::StrCat(InfoOf(call->verb).name, WordAt(*call) == "ok" ? " ok " : " failed ",
                         InfoOf(rival->verb).name, is_same_place ? " =" : " .", items, " ",
                         race.verdict, is_same_place ? race.pause : ""));
      }
    }
  }

  const RunResult& result_;
  std::map<int, OpenRace> open_;  // By slot.
  std::vector<OpenRace> paused_;  // Their last step has begun.
  std::vector<std::string> features_;
};

}  // namespace

std::vector<std::string> RaceFeatures(const Scenario& scenario, const RunResult& result) {
  FeatureCollector collector(&result);
  for (const Step& step : scenario) collector.Add(step);
  return collector.Finish();
}

}  // namespace repotxn::scenario
