#include "fuzz/scenario/search/generator.h"

#include <algorithm>
#include <map>
#include <random>

#include "absl/algorithm/container.h"
#include "absl/strings/ascii.h"
#include "fuzz/scenario/search/dice.h"
#include "fuzz/scenario/search/format_generator.h"
#include "fuzz/scenario/search/prediction.h"
#include "fuzz/scenario/store/store_generator.h"

namespace repotxn::scenario {
namespace {

constexpr size_t kStepsMax = 28;

// Uniformly random calls almost never collide. Each scenario therefore draws most of its calls
// from one theme, and most of its arguments from the few that it has used already. The model weeds
// out most writes that would fail. Races on single files, refs, keys and paths need no theme,
// because search/enumeration.h lists them.
struct Theme {
  std::vector<Verb> calls;  // repeated to weight them; with Git, the first is in every race
  std::vector<Verb> events;
  size_t repositories_max = 1;
  bool has_objects = false;
};

const std::vector<Theme>& Themes(bool with_git) {
  using enum Verb;
  static const auto* const in_memory = new std::vector<Theme>{
      {{kLink, kLink, kFork, kPool, kDelete, kDelete, kUndelete, kMembers, kAlternates},
       {kClock, kBackground},
       5},
      {{kPush, kPush, kAddPack, kMerge, kHasObject, kSetRef, kSetRef, kLink, kFork, kPool, kDelete,
        kWriteObject, kWriteObject},
       {kBackground},
       2,
       true},
      {{kDelete, kUndelete, kMove, kReadAll, kPutFile, kReadFile, kPutKey, kSetRef, kPush},
       {kClock, kBackground},
       2},
      {{kPutKey, kGetKey}, {kOutcome, kOutcome, kRequestOutcome, kReopen, kClock}},
  };
  static const auto* const for_git = new std::vector<Theme>{
      {{kRepack, kSetRef, kSetRef, kPush, kAddPack, kHasObject, kFork, kWriteObject, kResolve},
       {kBackground},
       2,
       true},
      {{kUnlink, kSetRef, kSetRef, kPush, kAddPack, kHasObject, kLink, kWriteObject, kResolve},
       {kEvict},
       3,
       true},
      {{kUnlink, kRepack, kLink, kFork, kPool, kDelete, kUndelete, kSetRef, kPush, kMerge,
        kWriteObject},
       {kClock, kBackground},
       4,
       true},
      {{kWriteIndexes, kWriteIndexes, kMerge, kRepack, kPush, kSetRef}, {kBackground}, 1, true},
      {{kSnapshot, kCapture, kSetRef, kPutFile, kPutKey}, {kPackRefs}, 1, true},
  };
  return with_git ? *for_git : *in_memory;
}

// The state after `step`, or nothing if the step would fail or change nothing.
std::optional<Rows> EffectOf(const Step& step, const Rows& state) {
  const Prediction prediction = Predict(step, &state);
  return prediction.changes() ? std::optional(prediction.view.Result()) : std::nullopt;
}

class Generator : private Dice {
 public:
  Generator(uint64_t seed, bool with_git)
      : Dice(seed), with_git_(with_git), theme_(Pick(Themes(with_git))) {}

  Scenario Generate() {
    AddRepositories();
    for (size_t n = OneIn(2) ? Below(3) : 0; n > 0; --n) AddCall(PickWrite());
    if (OneIn(6)) AddEvent();
    AddRace();
    if (OneIn(24)) AddRace();
    if (OneIn(6)) AddEvent();
    if (OneIn(4)) AddCall(PickCall());
    return Finish();
  }

 private:
  void Append(Step step) { steps_.push_back(std::move(step)); }

  Verb PickAny(VerbKind first, VerbKind last) {
    while (true) {
      const VerbInfo& info = AllVerbs()[Below(static_cast<size_t>(Verb::kCrash) + 1)];
      if (info.kind >= first && info.kind <= last && (with_git_ || !info.needs_git))
        return info.verb;
    }
  }

  Verb PickCall() {
    return OneIn(8) ? PickAny(VerbKind::kRead, VerbKind::kWrite) : Pick(theme_.calls);
  }

  Verb PickWrite() {
    while (true) {
      if (const Verb verb = PickCall(); InfoOf(verb).kind == VerbKind::kWrite) return verb;
    }
  }

  Verb PickEvent() {
    if (OneIn(10)) return Verb::kCrash;
    return OneIn(3) ? PickAny(VerbKind::kStore, VerbKind::kDriver) : Pick(theme_.events);
  }

  Pause PickPause() {
    const auto point = static_cast<PausePoint>(Below(kPausePoints));
    const bool is_frequent =
        point == PausePoint::kAny || point == PausePoint::kDisk || point == PausePoint::kLeaf;
    return {point, static_cast<int>(1 + Below(size_t{1} << Below(is_frequent ? 8 : 4)))};
  }

  std::string PickArgument(Argument argument) {
    const std::vector<std::string>& samples = InfoOf(argument).samples;
    const std::vector<std::string>& created = used_[Argument::kNewRepository];
    if (argument == Argument::kNewRepository) return samples[created.size() % samples.size()];
    if (argument == Argument::kRepository && !created.empty() && OneIn(2)) return Pick(created);
    if (argument == Argument::kRefValue && !used_[Argument::kObject].empty() && OneIn(2))
      return Pick(used_[Argument::kObject]);
    if (argument == Argument::kPath && theme_.repositories_max > 2 && !OneIn(4))
      return "r" + std::to_string(Below(100));
    if (!used_[argument].empty() && (argument == Argument::kRepository || OneIn(2)))
      return Pick(used_[argument]);
    // Earlier samples are likelier.
    const size_t one = Below(samples.size());
    return samples[std::min(one, Below(samples.size() + 1))];
  }

  void Remember(const Step& step) {
    const std::vector<std::string>& a = step.arguments;
    for (size_t i = 0; i < a.size(); ++i) used_[InfoOf(step.verb).arguments[i]].push_back(a[i]);
    if (step.verb == Verb::kFork || step.verb == Verb::kForkAs) links_.push_back({a[1], a[0]});
    if (step.verb == Verb::kLink || step.verb == Verb::kPool) links_.push_back({a[0], a[1]});
    if (step.verb == Verb::kDelete) deleted_.push_back(a[0]);
  }

  // `given` holds the leading arguments; the others are drawn.
  Step Draw(int slot, Verb verb, std::vector<std::string> given) {
    if (verb == Verb::kUnlink && !links_.empty() && !OneIn(8)) given = Pick(links_);
    if (verb == Verb::kUndelete && !deleted_.empty() && !OneIn(8)) given = {Pick(deleted_)};
    const bool is_drawn = given.size() < 2;
    Step step{slot, verb, std::move(given)};
    const std::vector<Argument>& arguments = InfoOf(verb).arguments;
    for (size_t i = step.arguments.size(); i < arguments.size(); ++i)
      step.arguments.push_back(PickArgument(arguments[i]));
    // A thin pack is of interest when its commit has a parent.
    if (!arguments.empty() && arguments.back() == Argument::kPackKind && is_drawn && OneIn(3))
      step.arguments = {step.arguments[0], Pick<std::string>({"c2", "c3"}), "thin"};
    return step;
  }

  // Draws again a few times if a write would fail in `*state`, which then gets its effect.
  Step MakeCall(int slot, Verb verb, Rows* state, const std::vector<std::string>& given = {}) {
    Step step = Draw(slot, verb, given);
    if (InfoOf(verb).kind == VerbKind::kWrite && verb != Verb::kAddPack) {
      std::optional<Rows> effect = EffectOf(step, *state);
      for (int draws = OneIn(6) ? 0 : 4; !effect && draws > 0; --draws) {
        step = Draw(slot, verb, given);
        effect = EffectOf(step, *state);
      }
      if (effect) *state = *std::move(effect);
    }
    Remember(step);
    return step;
  }

  Step MakeStep(int slot, Verb verb, std::vector<std::string> given = {}) {
    Step step = Draw(slot, verb, std::move(given));
    Remember(step);
    return step;
  }

  void AddCall(Verb verb, const std::vector<std::string>& given = {}) {
    Append(MakeCall(0, verb, &state_, given));
  }

  // Creates what the first call of a race would remove or rewrite.
  void PrepareFor(Verb verb) {
    using enum Verb;
    static constexpr std::pair<Verb, Verb> kNeeds[] = {{kRemoveFile, kPutFile},
                                                       {kRemoveDirectory, kMakeDirectory},
                                                       {kRemoveGroup, kEnsureGroup},
                                                       {kDeleteKey, kPutKey},
                                                       {kScanKeys, kPutKey},
                                                       {kUndelete, kDelete},
                                                       {kMerge, kPush}};
    for (const auto& [call, need] : kNeeds) {
      if (call == verb) AddCall(need);
    }
    if (verb == kUnlink && links_.empty()) AddCall(kFork);
  }

  void AddRepositories() {
    AddCall(Verb::kCreate, {"A", OneIn(4) ? "g/a" : "a"});
    std::string last = "A";
    for (size_t left = theme_.repositories_max;; --left) {
      if (theme_.has_objects && (last == "A" || OneIn(4))) {
        AddCall(Verb::kPush, {last, PickArgument(Argument::kObject), "full"});
        if (OneIn(4)) AddCall(Verb::kSetRef, {last});
      }
      if (left == 1 || OneIn(2 * left - 1)) break;
      const std::string next = PickArgument(Argument::kNewRepository);
      const std::string path = absl::AsciiStrToLower(next);
      if (OneIn(4)) {
        AddCall(Verb::kCreate, {next, path});
      } else {
        AddCall(Verb::kFork, {last, next, path});
      }
      last = next;
    }
    used_[Argument::kRepository] = {last};
  }

  void AddEvent() {
    Append(MakeStep(0, PickEvent()));
    // Time alone changes nothing; the next background round acts on it.
    if (steps_.back().verb == Verb::kClock) Append(MakeStep(0, Verb::kBackground));
    if (InfoOf(steps_.back().verb).can_pause() && OneIn(3)) steps_.back().pause = PickPause();
  }

  Scenario MakeTransaction(int slot, Verb subject) {
    using enum Verb;
    Rows state = state_;
    Scenario steps;
    if (OneIn(absl::c_linear_search(theme_.events, kOutcome) ? 1 : 6))
      steps.push_back(MakeStep(slot, Pick<Verb>({kBegin, kBeginReadOnly, kBeginId, kBeginId,
                                                 kBeginRequest, kBeginRequest})));
    const size_t calls = OneIn(2) ? 1 : 1 + Below(OneIn(3) ? 5 : 2);
    const size_t subject_at = Below(calls);
    for (size_t i = 0; i < calls; ++i) {
      Step call = MakeCall(slot, i == subject_at ? subject : PickCall(), &state);
      if (call.verb == kAddPack) steps.push_back(MakeStep(slot, kStage, {call.arguments[0]}));
      if (call.verb == kCapture) steps.push_back(MakeStep(slot, kSnapshot, {call.arguments[0]}));
      steps.push_back(call);
      // Something of the other kind often takes the place of what was removed.
      if ((call.verb == kRemoveDirectory || call.verb == kRemoveFile) && OneIn(2)) {
        steps.push_back(MakeCall(slot, call.verb == kRemoveFile ? kMakeDirectory : kPutFile, &state,
                                 call.arguments));
      }
      if (OneIn(10)) steps.push_back(MakeStep(slot, kExtend));
    }
    // A transaction without a write is never validated.
    const bool writes = absl::c_any_of(
        steps, [](const Step& step) { return InfoOf(step.verb).kind == VerbKind::kWrite; });
    if (OneIn(4) == writes) steps.push_back({slot, kPutKey, {"partition", "w", "x"}});
    steps.push_back(MakeStep(slot, OneIn(20) ? kAbort : kCommit));
    if (OneIn(6)) {
      const size_t paused = Below(steps.size());
      steps[paused].pause = PickPause();
    } else if (OneIn(with_git_ ? 3 : 8)) {
      // Just before or after the critical section.
      steps.back().pause = {OneIn(2) ? PausePoint::kPartition : PausePoint::kPublish, 1};
    }
    return steps;
  }

  void AddRace() {
    std::vector<Scenario> waiting(OneIn(5) ? 1 + Below(kTransactionSlots) : 2);
    const Verb subject = with_git_ ? theme_.calls.front() : PickCall();
    PrepareFor(subject);
    for (size_t i = 0; i < waiting.size(); ++i)
      waiting[i] = MakeTransaction(static_cast<int>(i + 1), i == 0 ? subject : PickCall());
    size_t turn = Below(2);
    while (!waiting.empty()) {
      Scenario& steps = waiting[turn % waiting.size()];
      Append(std::move(steps.front()));
      steps.erase(steps.begin());
      const bool is_paused = steps_.back().pause.count > 0;
      if (is_paused || OneIn(4) != (steps.size() == 1)) ++turn;
      if (is_paused && OneIn(5)) AddCall(PickWrite());
      if (OneIn(is_paused ? 4 : steps.empty() ? 5 : 24)) AddEvent();
      std::erase_if(waiting, [](const Scenario& each) { return each.empty(); });
    }
  }

  Scenario Finish() {
    steps_.resize(std::min(steps_.size(), kStepsMax));
    return Numbered(std::move(steps_));
  }

  const bool with_git_;
  Theme theme_;
  Scenario steps_;
  Rows state_;  // after the steps outside of races
  std::map<Argument, std::vector<std::string>> used_;
  std::vector<std::vector<std::string>> links_;  // member and pool
  std::vector<std::string> deleted_;
};

}  // namespace

Scenario Generate(uint64_t seed, bool with_git) { return Generator(seed, with_git).Generate(); }

Scenario WithMix(Scenario scenario, uint64_t seed, bool with_git) {
  std::mt19937_64 random(seed ^ 0x4d4958);
  if (seed % 19 < 8) scenario = WithHousekeeping(std::move(scenario), seed, with_git);
  if (seed % 11 < 3) scenario = WithNetworks(std::move(scenario), seed, with_git);
  if (seed % 13 < 3) scenario = WithHostCalls(std::move(scenario), seed, with_git);
  if (seed % 5 == 0) scenario = WithRefFormats(std::move(scenario), seed);
  if (seed % 7 == 0) scenario = WithAccepts(std::move(scenario), seed);
  if (seed % 4 == 1) scenario = WithReadersAndReruns(std::move(scenario), seed);
  if (random() % 3 == 0) scenario = WithStoreCalls(std::move(scenario), seed, with_git);
  if (random() % 3 == 0) scenario = WithOptions(std::move(scenario), seed, with_git);
  if (random() % 3 == 0) scenario = WithFaults(std::move(scenario), seed);
  return seed % 3 == 0 ? WithAsyncCommits(std::move(scenario), seed) : scenario;
}

Scenario WithAsyncCommits(Scenario scenario, uint64_t seed) {
  std::mt19937_64 random(~seed);
  for (Step& step : scenario) {
    if (step.verb != Verb::kCommit && step.verb != Verb::kCommitAsync) continue;
    step.verb = random() % 3 == 0 ? Verb::kCommit : Verb::kCommitAsync;
  }
  return scenario;
}

Scenario WithReadersAndReruns(Scenario scenario, uint64_t seed) {
  std::mt19937_64 random(seed ^ 0x484f4c44);
  Scenario steps;
  for (Step& step : scenario) {
    std::optional<Step> added;
    const std::vector<Argument>& arguments = InfoOf(step.verb).arguments;
    if (step.verb == Verb::kCommit || step.verb == Verb::kCommitAsync) {
      added = Step{0, Verb::kRerun, {"T" + std::to_string(step.slot)}};
    } else if (!arguments.empty() && (arguments[0] == Argument::kRepository ||
                                      arguments[0] == Argument::kNewRepository)) {
      added = Step{0, Verb::kHold, {step.arguments[0]}};
    }
    steps.push_back(std::move(step));
    if (!added || random() % 4 != 0) continue;
    if (random() % 4 == 0) {
      added->pause.point = static_cast<PausePoint>(random() % kPausePoints);
      added->pause.count = static_cast<int>(1 + random() % 4);
    }
    steps.push_back(*std::move(added));
  }
  return Numbered(std::move(steps));
}

Scenario WithAccepts(Scenario scenario, uint64_t seed) {
  if (scenario.empty()) return scenario;
  std::mt19937_64 random(seed ^ 0x414343455054);
  const std::vector<std::string>& kinds = InfoOf(Argument::kAccepted).samples;
  for (uint64_t n = 1 + random() % 2; n > 0; --n) {
    const auto before = scenario.begin() + static_cast<ptrdiff_t>(random() % scenario.size());
    const std::vector<Argument>& arguments = InfoOf(before->verb).arguments;
    const bool has_repository = !arguments.empty() && arguments[0] == Argument::kRepository;
    Step step{0, Verb::kAccept, {has_repository ? before->arguments[0] : "A"}};
    step.arguments.push_back(kinds[random() % kinds.size()]);
    if (random() % 3 == 0) {
      step.pause.point = static_cast<PausePoint>(random() % kPausePoints);
      step.pause.count = static_cast<int>(1 + random() % 8);
    }
    scenario.insert(before + 1, std::move(step));
  }
  return Numbered(std::move(scenario));
}

}  // namespace repotxn::scenario
