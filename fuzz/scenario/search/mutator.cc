#include "fuzz/scenario/search/mutator.h"

#include <algorithm>
#include <optional>
#include <random>
#include <string>
#include <utility>
#include <vector>

#include "absl/algorithm/container.h"
#include "fuzz/scenario/search/dice.h"
#include "fuzz/scenario/search/format_generator.h"
#include "fuzz/scenario/search/generator.h"
#include "fuzz/scenario/search/prediction.h"
#include "fuzz/scenario/search/race_shapes.h"
#include "fuzz/scenario/search/relation.h"
#include "fuzz/scenario/store/store_generator.h"

namespace repotxn::scenario {
namespace {

// Counterexamples are short. In a long scenario, one conflict also hides the lack of another.
constexpr size_t kMutatedStepsMax = 40;
// PauseGuide moves a pause with this count to any point that the step reaches.
constexpr int kUnplacedPause = 100'000;
constexpr int kDrawsMax = 16;

class StepMutator : private Dice {
 public:
  StepMutator(Scenario steps, uint64_t seed, bool with_git)
      : Dice(seed),
        with_git_(with_git),
        steps_max_(std::max(steps.size(), kMutatedStepsMax)),
        steps_(std::move(steps)) {}

  void MutateOnce() {
    // Most edits at a random place leave the races of a scenario as they were.
    if (!OneIn(3) && (OneIn(2) ? AddRival() : AddContender())) return;
    const size_t at = LatePosition();
    const Step step = steps_[at];
    switch (Below(16)) {
      case 0:
      case 1:
        return Erase(at);
      case 2:
        Erase(at);
        return Insert(LatePosition(), step);
      case 3:
      case 4:
        return ChangeArgument(&steps_[at]);
      case 5:
      case 6:
        if (InfoOf(step.verb).is_call()) Erase(at);
        return Insert(at, CallNear(step, step.slot));
      case 7:
        Insert(at, step);
        return ChangeArgument(&steps_[at + Below(2)]);
      case 8:
      case 9:
        return Insert(at, CallNear(steps_[LatePosition()], OneIn(2) ? 0 : step.slot));
      case 10:
        return Insert(at + Below(2), EventNear(step));
      case 11:
      case 12:
        if (InfoOf(step.verb).can_pause())
          steps_[at].pause = {static_cast<PausePoint>(Below(kPausePoints)),
                              OneIn(5) ? 0 : kUnplacedPause};
        return;
      case 13:
        return ChangeTransaction(at);
      default:
        return AddEpisode();
    }
  }

  void Weave(const Scenario& other) {
    size_t at = LatePosition();
    const bool swaps_slots = OneIn(2);
    for (size_t i = other.size() - std::min(other.size(), 2 + Below(4)); i < other.size(); ++i) {
      Step step = other[i];
      if (step.slot != 0 && swaps_slots) step.slot = step.slot % kTransactionSlots + 1;
      Insert(at, std::move(step));
      at += 1 + Below(2);
    }
  }

  Scenario Finish() {
    while (steps_.size() > steps_max_) Erase(LatePosition());
    for (Step& step : steps_) step.expected.clear();
    return Numbered(std::move(steps_));
  }

 private:
  // The first steps populate the store, and the others would be skipped without them.
  size_t LatePosition() {
    size_t at = 0;
    for (int draws = 0; draws < 3; ++draws) at = std::max(at, Below(steps_.size()));
    return at;
  }
  void Insert(size_t at, Step step) {
    steps_.insert(steps_.begin() + static_cast<ptrdiff_t>(std::min(at, steps_.size())),
                  std::move(step));
  }
  void Erase(size_t at) {
    if (steps_.size() > 1) steps_.erase(steps_.begin() + static_cast<ptrdiff_t>(at));
  }

  // A word that `near` or another step has for such an argument, or else a sample.
  std::string WordFor(Argument argument, const Step& near) {
    if (argument == Argument::kNewRepository) return Pick<std::string>({"X", "Y", "Z"});
    const bool is_place = argument == Argument::kRepository || argument == Argument::kSpace;
    for (int draws = OneIn(is_place ? 12 : 2) ? 0 : 6; draws > 0; --draws) {
      const Step& from = draws == 6 && !OneIn(3) ? near : steps_[Below(steps_.size())];
      for (size_t i = 0; i < from.arguments.size(); ++i) {
        const Argument has = InfoOf(from.verb).arguments[i];
        const bool is_letter = has == Argument::kRepository || has == Argument::kNewRepository;
        const bool is_target = argument == Argument::kRefValue && has == Argument::kObject &&
                               from.arguments[i] != "blob";
        if ((has == argument || (is_place && is_letter) || is_target) && !OneIn(4))
          return from.arguments[i];
      }
    }
    const std::string word = Pick(InfoOf(argument).samples);
    return word == "shallow" && !with_git_ ? "escalate" : word;
  }

  Step StepNear(const Step& near, int slot, Verb verb) {
    Step step{slot, verb};
    for (const Argument argument : InfoOf(verb).arguments)
      step.arguments.push_back(WordFor(argument, near));
    return step;
  }

  Verb AnyVerb(VerbKind first, VerbKind last) {
    while (true) {
      const VerbInfo& info = AllVerbs()[Below(AllVerbs().size())];
      if (info.kind >= first && info.kind <= last && (with_git_ || !info.needs_git))
        return info.verb;
    }
  }

  Step CallNear(const Step& near, int slot) {
    while (true) {
      const Verb verb = OneIn(3) ? AnyVerb(VerbKind::kRead, VerbKind::kWrite)
                                 : Pick(CallsAbout(SubjectOf(near.verb), with_git_));
      // A read that commits at once races with nothing.
      if (slot != 0 || InfoOf(verb).kind == VerbKind::kWrite || OneIn(4))
        return StepNear(near, slot, verb);
    }
  }

  Step EventNear(const Step& near) {
    using enum Verb;
    return StepNear(near, 0,
                    OneIn(2) ? AnyVerb(VerbKind::kStore, VerbKind::kDriver)
                             : Pick<Verb>({kBackground, kMaterialize, kCheckpoint, kEvict,
                                           kPackRefs, kCrash, kCrash}));
  }

  void ChangeArgument(Step* step) {
    if (step->arguments.empty()) return;
    const size_t i = Below(step->arguments.size());
    step->arguments[i] = WordFor(InfoOf(step->verb).arguments[i], steps_[LatePosition()]);
  }

  // Begins a transaction in another way, or gives a lone call one that stays open for a while.
  void ChangeTransaction(size_t at) {
    const Step step = steps_[at];
    if (step.slot != 0) {
      const auto first = std::ranges::find(steps_, step.slot, &Step::slot);
      const Verb verb = OneIn(2) ? Verb::kRun : AnyVerb(VerbKind::kControl, VerbKind::kControl);
      steps_.insert(first, StepNear(step, step.slot, verb));
    } else if (InfoOf(step.verb).is_call()) {
      const int slot = steps_[at].slot = 2 + static_cast<int>(Below(kTransactionSlots - 1));
      Insert(at + 2 + Below(3), {slot, Verb::kCommit});
    }
  }

  // Roughly what the store holds before that step, as if every call before it had committed.
  Rows StateBefore(size_t at) const {
    Rows state;
    for (size_t i = 0; i < at; ++i) {
      if (InfoOf(steps_[i].verb).kind != VerbKind::kWrite) continue;
      const Prediction prediction = Predict(steps_[i], &state);
      if (prediction.changes()) state = prediction.view.Result();
    }
    return state;
  }

  template <typename Fits>
  std::optional<size_t> LateStepThat(Fits fits) {
    for (int draws = 0; draws < kDrawsMax; ++draws) {
      if (const size_t at = LatePosition(); fits(steps_[at])) return at;
    }
    return std::nullopt;
  }

  // Puts a write that has an effect behind a call whose transaction is still open.
  bool AddRival() {
    const std::optional<size_t> at = LateStepThat([](const Step& step) {
      return step.pause.count > 0 || (step.slot != 0 && InfoOf(step.verb).is_call() &&
                                      !absl::c_linear_search(step.arguments, "partition"));
    });
    if (!at) return false;
    const Rows state = StateBefore(*at);
    for (int draws = 0; draws < kDrawsMax; ++draws) {
      const Step rival = CallNear(steps_[*at], 0);
      if (!Predict(rival, &state).changes()) continue;
      // The old rival would hide the new one if it aborts the transaction.
      if (*at + 1 < steps_.size() && steps_[*at + 1].slot == 0 && OneIn(2)) Erase(*at + 1);
      Insert(*at + 1, rival);
      return true;
    }
    return false;
  }

  // Puts a transaction with one call around a write, so that the call has a verdict of its own.
  bool AddContender() {
    const std::optional<size_t> at = LateStepThat([](const Step& step) {
      return step.slot == 0 && InfoOf(step.verb).kind == VerbKind::kWrite;
    });
    if (!at) return false;
    int slot = kTransactionSlots;
    while (slot > 0 && absl::c_any_of(absl::MakeSpan(steps_).subspan(*at),
                                      [slot](const Step& step) { return step.slot == slot; }))
      --slot;
    if (slot == 0) return false;
    const Step call = CallNear(steps_[*at], slot);
    Step commit{slot, Verb::kCommit};
    if (OneIn(4)) commit.pause = {static_cast<PausePoint>(Below(kPausePoints)), kUnplacedPause};
    const size_t end = commit.pause.count > 0 ? *at : *at + 1 + Below(4);
    Insert(end, commit);
    // A call after the write has to see the older snapshot.
    Insert(OneIn(3) ? std::min(end, steps_.size() - 1) : *at, call);
    // A transaction without a write is never validated.
    Insert(*at, {slot, Verb::kPutKey, {"partition", "w", "x"}});
    return true;
  }

  void AddEpisode() {
    // Most of what these steps can break shows only when the store comes to rest.
    std::erase_if(steps_, [](const Step& step) {
      return step.verb == Verb::kOption && step.arguments[0] == "no-rest";
    });
    if (steps_.empty()) steps_.push_back({0, Verb::kCheck});
    const uint64_t seed = NewSeed();
    using Plain = Scenario (*)(Scenario, uint64_t);
    using ByGit = Scenario (*)(Scenario, uint64_t, bool);
    if (OneIn(2)) {
      const auto add = Pick<Plain>({WithFaults, WithFaults, WithRefFormats, WithAsyncCommits,
                                    WithAccepts, WithReadersAndReruns});
      steps_ = add(std::move(steps_), seed);
    } else {
      const auto add = Pick<ByGit>({WithHousekeeping, WithOptions, WithStoreCalls, WithNetworks,
                                    WithHostCalls, WithBucket, WithSlowStream, WithWaitingPacks});
      steps_ = add(std::move(steps_), seed, with_git_);
    }
  }

  const bool with_git_;
  const size_t steps_max_;
  Scenario steps_;  // Never empty.
};

}  // namespace

Scenario NewScenario(uint64_t seed, bool with_git) {
  const Scenario start = {{0, Verb::kCreate, {"A", "a"}}};
  switch (std::mt19937_64(~seed)() % 14) {
    case 0:
      return Generate(seed, with_git);
    case 1:
    case 2:
      return WithMix(Generate(seed, with_git), seed, with_git);
    // The additions of a mix get in each other's way: one deletes the repository or restarts the
    // store that another has prepared. Alone, each runs to its end.
    case 3:
      return WithBucket(start, seed, with_git);
    case 4:
      if (!with_git) return WithUnwrittenChanges(start, seed);
      [[fallthrough]];
    case 5:
    case 6:
      return WithHousekeeping(start, seed, with_git);
    case 7:
      return WithSlowStream(start, seed, with_git);
    case 8:
      return WithWaitingPacks(start, seed, with_git);
    default:
      Scenario race = ScenarioOf(DrawSmallRace(seed, with_git));
      for (Step& step : race) {
        if (step.pause.count > 0 && step.pause.point == PausePoint::kAny)
          step.pause.count = kUnplacedPause;
      }
      return race;
  }
}

Scenario Mutate(Scenario scenario, uint64_t seed, bool with_git) {
  if (scenario.empty()) return NewScenario(seed, with_git);
  StepMutator mutator(std::move(scenario), seed, with_git);
  for (uint64_t n = 0; n <= seed % 3; ++n) mutator.MutateOnce();
  return mutator.Finish();
}

Scenario CrossOver(Scenario scenario, const Scenario& other, uint64_t seed) {
  if (scenario.empty()) scenario.push_back({0, Verb::kCreate, {"A", "a"}});
  StepMutator mutator(std::move(scenario), seed, /*with_git=*/false);
  mutator.Weave(other);
  return mutator.Finish();
}

}  // namespace repotxn::scenario
