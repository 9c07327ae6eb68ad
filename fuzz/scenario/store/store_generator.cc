#include "fuzz/scenario/store/store_generator.h"

#include <algorithm>
#include <iterator>
#include <random>
#include <string>
#include <utility>
#include <vector>

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"

namespace repotxn::scenario {
namespace {

class StepInserter {
 public:
  StepInserter(Scenario steps, uint64_t seed) : random_(seed), steps_(std::move(steps)) {}

  size_t Below(size_t bound) { return random_() % bound; }
  bool OneIn(size_t n) { return Below(n) == 0; }

  void AddFault() {
    using enum Verb;
    if (OneIn(4)) return AddRestartWithUnwrittenChanges();
    size_t at = Anywhere();
    // Most other steps make few calls, or none.
    for (int draws = 0; draws < 3 && at < steps_.size() && !IsBusy(steps_[at]); ++draws)
      at = Anywhere();
    if (OneIn(3) && AddFaultToDirectoryWork()) return;
    const std::string calls = OneIn(3) ? "any" : Sample(Argument::kCalls);
    const bool is_in_recovery = calls.starts_with("recovery");
    const size_t nth = 1 + Below(size_t{1} << Below(calls == "any" || is_in_recovery ? 8 : 5));
    const bool stays = OneIn(3);
    Insert(at,
           {0, stays ? kFailFrom : kFail, {calls, absl::StrCat(nth), Sample(Argument::kError)}});
    if (is_in_recovery) {
      Insert(After(at), OneIn(4) ? Step{0, kReopen} : Crash());
    } else if (at + 1 == steps_.size() || OneIn(3)) {
      if (OneIn(3)) Insert(++at, {0, kClock, {"2h"}});
      Insert(After(at), {0, Pick<Verb>({kBackground, kBackground, kCheckpoint, kMaterialize})});
    }
    if (OneIn(stays ? 2 : 4)) Insert(After(at + 1), {0, kHeal});
    if (OneIn(6)) Insert(After(at + 1), Crash());
  }

  void ToggleOption(bool with_git) {
    std::string name = Sample(Argument::kOptionName);
    if ((name == "shallow" || name == "hooks") && !with_git) name = "escalate";
    if (std::erase_if(steps_, [&](const Step& step) {
          return step.verb == Verb::kOption && step.arguments[0] == name;
        }) > 0)
      return;
    if (name == "tight-memory") AddLargeFiles();
    if (name == "grace" && with_git) AddCruft();
    Insert(0, {0, Verb::kOption, {name}});
  }

  void AddStoreCalls(bool with_git) {
    using enum Verb;
    const size_t at = Anywhere();
    const std::string letter = LetterNear(at);
    if (with_git && OneIn(4)) return AddExpunge(at, letter);
    switch (Below(8)) {
      case 0:
        return AddPurge(at, letter);
      case 1:
        Insert(at, {SlotAt(at), kSetReadOnly, {letter, "on"}});
        if (OneIn(2)) AddAfter(at, kIsReadOnly, {letter});
        if (OneIn(2)) AddAfter(at, kSetReadOnly, {letter, "off"});
        return;
      case 2:
        Insert(at, {0, kSetRef, {letter, Sample(Argument::kRef), Sample(Argument::kRefValue)}});
        AddAfter(at, kRestoreRefs, {letter, Sample(Argument::kLimit)});
        return Insert(After(at), Paused({0, kRefLog, {letter}}));
      case 3:
        if (OneIn(6)) Insert(After(at), Paused({0, kUnsubscribe}));
        Insert(steps_.size(), {0, kConsume});
        if (OneIn(3)) Insert(After(at), OneIn(2) ? Crash() : Step{0, kCheckpoint});
        Insert(After(at), Paused({0, kConsume}));
        return Insert(Below(at + 1), Paused({0, kSubscribe}));
      case 4:
        return AddLimit();
      case 5:
        if (OneIn(2)) Insert(After(at), {0, kReopen});
        return Insert(at, Paused({0, kClose}));
      case 6:
        if (OneIn(4)) Insert(After(at), {0, kRelease});
        if (OneIn(2)) Insert(After(at), {0, kBackground});
        if (with_git && OneIn(2)) {
          Insert(After(at), {0, kBackground});
          return Insert(at, Paused({0, kPin, {letter}}));
        }
        return Insert(at, Paused({0, with_git ? kReadSnapshot : kHold, {letter}}));
      default:
        // Together they have more keys than one record can delete.
        if (OneIn(2)) Insert(After(at), {0, kDelete, {letter}});
        Insert(at, {SlotAt(at), kPutKeys, {letter, "j"}});
        return Insert(at, {0, kPutKeys, {letter, "l"}});
    }
  }

  // Turns forks into those of a network, and has its pool fed, merged and pruned in between.
  void AddNetwork(bool with_git) {
    using enum Verb;
    for (Step& step : steps_) {
      if ((step.verb == kFork || step.verb == kPool) && !OneIn(3)) step.verb = kForkNetwork;
    }
    const size_t at = Below(steps_.size() / 2 + 1) + 1;
    const std::string letter = LetterNear(std::min(at, steps_.size()));
    for (size_t n = 1 + Below(6); n > 0; --n) {
      const size_t later = After(at);
      const std::string member = OneIn(2) ? letter : Pick<std::string>({"A", "B", "C", "F"});
      const std::string path = Pick<std::string>({"n", "o", "p"});
      const std::string object = Sample(Argument::kObject);
      Step step = Pick<Step>({{0, kSharePacks, {member}},
                              {0, kJoinNetwork, {member}},
                              {0, kFork, {member, "F", path}},
                              {0, kFork, {member, "B", path}},
                              {0, kPush, {member, object, Sample(Argument::kPackKind)}},
                              {0, kHasObject, {member, object}},
                              {0, kSetRef, {member, "refs/tags/v", OneIn(2) ? object : "-"}},
                              {0, kDelete, {member}},
                              {0, kMerge, {kNetworkLetter, "all"}},
                              {0, kRepack, {kNetworkLetter, "prune"}},
                              {0, kRepack, {kNetworkLetter, "prune"}},
                              {0, kRepack, {member, "prune"}},
                              {0, kWriteIndexes, {kNetworkLetter}},
                              {0, kUnlink, {member, kNetworkLetter}}});
      if (InfoOf(step.verb).needs_git && !with_git) continue;
      step.slot = SlotAt(later);
      Insert(later, Paused(std::move(step)));
    }
    if (OneIn(2)) Insert(OneIn(2) ? at : After(at), {0, kPutFile, {letter, kSharingFile, "x"}});
    Insert(at, OneIn(2) ? Step{SlotAt(at), kJoinNetwork, {letter}}
                        : Step{SlotAt(at), kForkNetwork, {letter, OneIn(2) ? "B" : "F", "m"}});
    if (OneIn(4)) AddJoinWithHistory(at, letter);
  }

  // Only a ref history needs an object of the fork that a join takes out of the chain.
  void AddJoinWithHistory(size_t at, const std::string& root) {
    using enum Verb;
    const std::string object = Sample(Argument::kObject), user = OneIn(2) ? "H" : "I";
    for (const Step& step : Scenario{{0, kFork, {root, "G", "between"}},
                                     {0, kFork, {"G", "H", "joins"}},
                                     {0, kFork, {"H", "I", "borrows"}},
                                     {0, kPush, {"G", object, "full"}},
                                     {0, kSetRef, {user, "refs/tags/v", object}},
                                     {0, kSetRef, {user, "refs/tags/v", "-"}}})
      Insert(at++, step);
    Insert(After(at), Paused({0, kJoinNetwork, {"H"}}));
  }

  // Holds tasks of housekeeping open while others write to the same repositories.
  void AddHousekeeping(bool with_git) {
    using enum Verb;
    // Near the start, the repositories still exist and have few of the objects.
    size_t at = OneIn(2) ? 1 : Anywhere();
    const std::string source = LetterNear(at), fork = OneIn(4) ? source : "H";
    if (fork != source) Insert(at++, {0, OneIn(6) ? kForkNetwork : kFork, {source, fork, "h"}});
    const std::string writer = OneIn(4) ? source : fork;
    const size_t first = at;
    for (Step& write : LifeOfRef(writer, source)) Insert(at++, std::move(write));
    const size_t writes = at - first;
    const int tasks = OneIn(with_git ? 6 : 2) ? 2 : 1;
    for (int i = 0; i < tasks; ++i) {
      Step task = HousekeepingTask(OneIn(6) ? source : writer, source, with_git);
      // Git has nothing to work on before the first push.
      const size_t begin = first + (InfoOf(task.verb).needs_git && OneIn(2) ? 1 : Below(writes));
      if (InfoOf(task.verb).is_call() && !OneIn(4)) {
        task.slot = kTransactionSlots - i;
        Insert(at++, {task.slot, kCommit});
      } else {
        task.pause = {PausePoint::kPartition, 1};
        task = Paused(std::move(task));
        Insert(at++, {0, kResume});
      }
      Insert(begin, std::move(task));
      ++at;
    }
    if (OneIn(2)) Insert(first + Below(at - first), {0, kMaterialize});
    if (with_git && OneIn(3)) AddReaderAcrossPrune(first, writer, source);
  }

  // A transaction reads an object that only a ref of its snapshot still reaches.
  void AddReaderAcrossPrune(size_t at, const std::string& reader, const std::string& source) {
    using enum Verb;
    const int slot = 2;
    const std::string object = Sample(Argument::kObject);
    const Step removal = reader != source && OneIn(2) ? Step{0, kUnlink, {reader, source}}
                                                      : Step{0, kRepack, {source, "prune"}};
    const Step read = Pick<Step>({{slot, kReadObject, {reader, object, Sample(Argument::kReader)}},
                                  {slot, kResolve, {reader, "refs/tags/v"}},
                                  {slot, kCombine, {reader, object, object}},
                                  {slot, kGitRefs, {reader}}});
    for (const Step& step : Scenario{{0, kPush, {source, object, "full"}},
                                     {0, kSetRef, {reader, "refs/tags/v", object}},
                                     {slot, OneIn(2) ? kBegin : kBeginReadOnly},
                                     {0, kSetRef, {reader, "refs/tags/v", "-"}},
                                     removal,
                                     {0, OneIn(2) ? kBackground : kCheckpoint},
                                     Paused(read),
                                     {slot, kCommit}})
      Insert(at++, step);
  }

  // The directories stay at an earlier state until the store has restarted.
  void AddRestartWithUnwrittenChanges() {
    using enum Verb;
    size_t at = Anywhere();
    if (at < steps_.size() && OneIn(2)) {
      Insert(at, {0, kMaterialize});
      at = OneIn(2) ? steps_.size() : After(at);
    } else {
      for (Step& step : Replacement(LetterNear(at))) Insert(at++, std::move(step));
      // Many of the later steps would write the changes out.
      if (OneIn(3)) at = After(at);
    }
    const size_t nth = 1 + Below(size_t{1} << Below(4));
    Insert(at++, {0, kFailFrom, {"repositories", absl::StrCat(nth), "EIO"}});
    if (OneIn(2)) Insert(at++, {0, kCheckpoint});
    Insert(at, OneIn(4) ? Crash() : Step{0, kReopen});
  }

  void AddHostCalls(bool with_git) {
    using enum Verb;
    for (size_t n = 1 + Below(4); n > 0; --n) {
      const size_t at = Anywhere();
      const std::string letter = LetterNear(at), other = Sample(Argument::kRepository);
      const std::string object = Sample(Argument::kObject);
      Step step = Pick<Step>({{0, kGitRefs, {letter}},
                              {0, kGitSetRef, {letter, Sample(Argument::kRef), object}},
                              {0, kCombine, {letter, object, Sample(Argument::kObject)}},
                              {0, kCopyCommits, {letter, other, object}},
                              {0, kCopyCommits, {other, letter, object}},
                              {0, kReserve, {letter}}});
      if (InfoOf(step.verb).needs_git && !with_git) step = {0, kReserve, {letter}};
      // These calls matter most after what their transaction has staged.
      step.slot = steps_.at(std::min(at, steps_.size()) - 1).slot;
      Insert(at, Paused(step));
      if (step.verb == kReserve) Insert(Below(at) + 1, {0, kSetQuota, {letter, "on"}});
      if (step.verb == kReserve && OneIn(2)) AddAfter(at, kSetQuota, {letter, "off"});
      if (step.verb == kCopyCommits)
        Insert(at + 1, {step.slot, kSetRef, {step.arguments[0], "refs/tags/v", object}});
    }
  }

  void AddBucket(bool with_git) {
    using enum Verb;
    for (size_t n = 1 + Below(3); n > 0; --n) {
      const size_t at = Anywhere();
      const std::string letter = LetterNear(at);
      Scenario story;
      if (OneIn(2)) story.push_back({0, kPush, {letter, Sample(Argument::kObject), "full"}});
      story.push_back({0, OneIn(4) ? kBucketRound : kUpload});
      if (OneIn(3)) absl::c_move(BucketEpisode(letter, with_git), std::back_inserter(story));
      story.push_back({0, kEvictPacks, {letter}});
      for (size_t more = Below(3); more > 0; --more)
        absl::c_move(BucketEpisode(letter, with_git), std::back_inserter(story));
      Interleave(at, std::move(story));
    }
    if (absl::c_none_of(steps_, [](const Step& step) { return step.verb == kPush; }))
      Insert(1, {0, kPush, {"A", "c2", "full"}});
    if (!HasOption(steps_, "bucket"))
      Insert(0, {0, kOption, {OneIn(4) ? "small-cache" : "bucket"}});
  }

  void AddSlowStream(bool with_git) {
    using enum Verb;
    constexpr int kSlot = kTransactionSlots;
    size_t at = Anywhere();
    const auto add = [&](const Scenario& story) {
      for (const Step& step : story) Insert(at++, step);
    };
    const std::vector<std::string> letters = {LetterNear(at), "S"};
    add({OneIn(3) ? Step{0, kFork, {letters[0], "S", "s"}} : Step{0, kCreate, {"S", "s"}}});
    for (const std::string& letter : letters) {
      add({{0, kPush, {letter, "c2", "full"}},
           {0, kPush, {letter, "c4", "full"}},
           {0, kSetRef, {letter, "refs/tags/v", "c4"}}});
    }
    if (OneIn(3)) add({{kSlot, kBeginReadOnly}});
    if (OneIn(3)) add({UseOfObjects(kSlot, Pick(letters), with_git)});
    const Pause slow{PausePoint::kSink, 1};
    add({with_git && OneIn(2) ? Step{kSlot, kGitRefs, {Pick(letters)}, slow}
                              : Step{kSlot, kReadObject, {Pick(letters), "c4", "stream"}, slow}});
    const Step round{0, kBackground};
    for (const std::string& letter : letters) {
      if (!OneIn(4)) add({{0, kMerge, {letter, "all"}}, {0, kMaterialize}, round});
      if (with_git && OneIn(2))
        add({{0, kSetRef, {letter, "refs/tags/v", "-"}}, {0, kRepack, {letter, "prune"}}, round});
    }
    if (OneIn(2)) add({{0, kDelete, {Pick(letters)}}, {0, kClock, {"2h"}}, round});
    // The stream may end in the middle of a round.
    if (steps_[at - 1].verb == kBackground) steps_[at - 1] = Paused(round);
    for (const std::string& letter : letters)
      add({{kSlot, kReadObject, {letter, "c4", Sample(Argument::kReader)}}});
    add({UseOfObjects(kSlot, Pick(letters), with_git), {kSlot, kCommit}});
  }

  void AddWaitingPacks(bool with_git) {
    using enum Verb;
    // Near the start, the repositories still exist and have few of the objects.
    const size_t at = OneIn(2) ? 1 : Anywhere();
    const std::vector<std::string> letters = {LetterNear(at), "W"};
    Scenario story = {{0, OneIn(4) ? kForkNetwork : kFork, {letters[0], "W", "w"}}};
    for (const char* object : {"c1", "c2", "c4", "c3"}) {
      const std::string& writer = letters[OneIn(4) ? 1 : 0];
      story.push_back(OneIn(3) ? Step{0, kWriteObject, {writer, object}}
                               : Step{0, kPush, {writer, object, Sample(Argument::kPackKind)}});
      if (!OneIn(4))
        story.push_back({0, kSetRef, {Pick(letters), absl::StrCat("refs/tags/", object), object}});
      if (OneIn(2)) story.push_back({0, kMerge, {writer, "all"}});
      if (OneIn(2)) story.push_back(UseOfWaitingPacks(Pick(letters), with_git));
    }
    story.push_back({0, kBackground});
    if (OneIn(3)) story.push_back(Crash());
    Interleave(at, std::move(story));
    if (OneIn(4) && !HasOption(steps_, "few-packs")) Insert(0, {0, kOption, {"few-packs"}});
    if (OneIn(2) && !HasOption(steps_, "follower")) Insert(0, {0, kOption, {"follower"}});
    if (with_git && OneIn(4) && !HasOption(steps_, "hooks")) Insert(0, {0, kOption, {"hooks"}});
  }

  Scenario Finish() { return Numbered(std::move(steps_)); }

 private:
  static bool IsBusy(const Step& step) {
    const VerbKind kind = InfoOf(step.verb).kind;
    return step.verb == Verb::kCommit || step.verb == Verb::kCommitAsync ||
           kind == VerbKind::kStore || (kind == VerbKind::kWrite && step.slot == 0);
  }

  template <typename T>
  T Pick(const std::vector<T>& from) {
    return from[Below(from.size())];
  }
  std::string Sample(Argument argument) { return Pick(InfoOf(argument).samples); }
  // A position behind the step `at`, up to the end.
  size_t After(size_t at) {
    return at >= steps_.size() ? steps_.size() : at + 1 + Below(steps_.size() - at);
  }
  size_t Anywhere() { return After(0); }
  void Insert(size_t at, Step step) {
    steps_.insert(steps_.begin() + static_cast<ptrdiff_t>(std::min(at, steps_.size())),
                  std::move(step));
  }
  void AddAfter(size_t at, Verb verb, std::vector<std::string> arguments) {
    at = After(at);
    Insert(at, {SlotAt(at), verb, std::move(arguments)});
  }
  Step Crash() { return {0, Verb::kCrash, {Sample(Argument::kCrashKind)}}; }
  Step Paused(Step step) {
    if (OneIn(3))
      step.pause = {static_cast<PausePoint>(Below(kPausePoints)), static_cast<int>(1 + Below(6))};
    return step;
  }
  // The transaction of the step at this position, or none.
  int SlotAt(size_t at) { return at < steps_.size() && OneIn(2) ? steps_[at].slot : 0; }
  std::string LetterNear(size_t at) {
    while (at-- > 0) {
      const std::vector<Argument>& arguments = InfoOf(steps_[at].verb).arguments;
      if (!arguments.empty() && arguments[0] == Argument::kRepository && !OneIn(4))
        return steps_[at].arguments[0];
    }
    return "A";
  }

  // Writes that build on each other: an object arrives, a ref takes it, and may leave it again.
  Scenario LifeOfRef(const std::string& writer, const std::string& source) {
    using enum Verb;
    const std::string ref = Sample(Argument::kRef);
    Scenario writes;
    do {
      const std::string object = Sample(Argument::kObject);
      writes.push_back({0, kPush, {OneIn(5) ? writer : source, object, "full"}});
      // A thin pack needs the objects of an earlier one.
      if (writes.size() > 1 && OneIn(2)) writes.back().arguments = {writer, object, "thin"};
      if (OneIn(8)) continue;
      writes.push_back({0, kSetRef, {writer, ref, object}});
      if (OneIn(3)) continue;
      writes.push_back({0, kSetRef, {writer, ref, OneIn(4) ? Sample(Argument::kRefValue) : "-"}});
    } while (OneIn(4));
    return writes;
  }

  Step UseOfObjects(int slot, const std::string& letter, bool with_git) {
    using enum Verb;
    if (with_git && OneIn(2)) {
      return Pick<Step>({{slot, kGitRefs, {letter}},
                         {slot, kRepack, {letter, "keep"}},
                         {slot, kWriteIndexes, {letter}}});
    }
    return Pick<Step>({{slot, kReadObject, {letter, "c2", Sample(Argument::kReader)}},
                       {slot, kSetRef, {letter, "refs/heads/a", "c2"}},
                       {slot, kMerge, {letter, "all"}},
                       {slot, kForkNetwork, {letter, "F", "n"}}});
  }

  Step UseOfWaitingPacks(const std::string& letter, bool with_git) {
    using enum Verb;
    if (with_git && !OneIn(3)) {
      return Pick<Step>({{0, kPin, {letter}},
                         {0, kPin, {letter}},
                         {0, kReadSnapshot, {letter}},
                         {0, kSnapshot, {letter, "command"}},
                         {0, kCombine, {letter, "c1", "c2"}},
                         {0, kRepack, {letter, "prune"}}});
    }
    return Pick<Step>({{0, kHold, {letter}},
                       {0, kHoldAll},
                       {0, kBackground},
                       {0, kCheckpoint},
                       {0, kEvict},
                       {0, kBackup, {"disk"}},
                       {0, kSharePacks, {letter}},
                       {0, kPool, {letter, "V", "v"}},
                       {0, kReadObject, {letter, "c1", Sample(Argument::kReader)}}});
  }

  // `letter` is `source` or borrows from it.
  Step HousekeepingTask(const std::string& letter, const std::string& source, bool with_git) {
    using enum Verb;
    if (with_git && !OneIn(6)) {
      return Pick<Step>(
          {{0, kRepack, {source, "prune"}},
           {0, kRepack, {source, "history"}},
           {0, kRepack, {letter, Pick<std::string>({"prune", "history", "expire", "keep"})}},
           {0, kWriteIndexes, {letter}},
           {0, kUnlink, {letter, source}}});
    }
    return Pick<Step>({{0, kPackRefs, {letter}},
                       {0, kBackground},
                       {0, kMerge, {letter, Sample(Argument::kMergeKind)}},
                       {0, kJoinNetwork, {letter}},
                       {0, kSharePacks, {letter}}});
  }

  // Writes a file, directory or ref to the disk, removes it, and creates one with a related name.
  Scenario Replacement(const std::string& letter) {
    using enum Verb;
    const bool is_ref = OneIn(3);
    const auto life = [&]() -> Scenario {
      const std::string name = absl::StrCat(is_ref ? "refs/heads/a" : "d", OneIn(2) ? "" : "/e");
      if (is_ref) return {{0, kSetRef, {letter, name, "c1"}}, {0, kSetRef, {letter, name, "-"}}};
      if (OneIn(3))
        return {{0, kMakeDirectory, {letter, name}}, {0, kRemoveDirectory, {letter, name}}};
      return {{0, kPutFile, {letter, name, "x"}}, {0, kRemoveFile, {letter, name}}};
    };
    const Scenario old = life();
    Scenario steps = {old.front(), {0, kMaterialize}, old.back(), life().front()};
    if (is_ref) steps.insert(steps.begin(), {0, kPush, {letter, "c1", "full"}});
    return steps;
  }

  // Makes the disk fail between the log entry of a commit and the work on its directories.
  bool AddFaultToDirectoryWork() {
    using enum Verb;
    static constexpr Verb kWithWork[] = {kWriteIndexes, kRepack, kMerge, kUnlink,
                                         kLink,         kPool,   kFork,  kPush};
    std::vector<size_t> commits;
    for (size_t at = 0; at < steps_.size(); ++at) {
      if (!absl::c_linear_search(kWithWork, steps_[at].verb)) continue;
      const int slot = steps_[at].slot;
      size_t end = at;
      while (slot != 0 && end < steps_.size() &&
             (steps_[end].slot != slot || InfoOf(steps_[end].verb).is_call()))
        ++end;
      if (slot != 0 || OneIn(3)) commits.push_back(end);
    }
    if (commits.empty()) return false;
    const size_t at = Pick(commits);
    Insert(at, {0,
                kFailFrom,
                {OneIn(2) ? "rename" : "repositories", absl::StrCat(1 + Below(3)),
                 Sample(Argument::kError)}});
    if (OneIn(2)) Insert(After(at + 1), OneIn(4) ? Crash() : Step{0, kHeal});
    // A pack that waits in memory leaves its commit no such work.
    if (OneIn(2) && !HasOption(steps_, "no-waiting")) Insert(0, {0, kOption, {"no-waiting"}});
    return true;
  }

  // Keeps the order of `story`. Its steps take many locks, so their pauses may come late.
  void Interleave(size_t at, Scenario story) {
    using enum PausePoint;
    for (Step& step : story) {
      if (InfoOf(step.verb).can_pause() && OneIn(5)) {
        step.pause.point =
            Pick<PausePoint>({kAny, kDisk, kDisk, kLeaf, kLatch, kPartition, kPublish});
        const bool is_frequent = step.pause.point == kAny || step.pause.point >= kLeaf;
        step.pause.count = static_cast<int>(1 + Below(is_frequent ? size_t{16} << Below(5) : 4));
      }
      Insert(at, std::move(step));
      at += OneIn(4) ? 2 + Below(2) : 1;
    }
  }

  Scenario BucketEpisode(const std::string& letter, bool with_git) {
    using enum Verb;
    const std::string object = Sample(Argument::kObject);
    const Step evict{0, kEvictPacks, {letter}}, round{0, kBucketRound}, checkpoint{0, kCheckpoint};
    const Step push{0, kPush, {letter, object, "full"}}, use{0, kHasObject, {letter, object}};
    const Step rewrite = with_git && OneIn(2) ? Step{0, kRepack, {letter, "prune"}}
                                              : Step{0, kMerge, {letter, "all"}};
    const Step reader =
        OneIn(2) ? Step{0, kHoldAll}
                 : Step{0, with_git ? Pick<Verb>({kPin, kReadSnapshot}) : kHold, {letter}};
    const Step survey = OneIn(3) ? Step{0, kBackup, {Sample(Argument::kRestoredTo)}}
                                 : Step{0, with_git && OneIn(2) ? kVerify : kScrub};
    // It may be paused while it streams a pack that is then removed.
    const Step slow_backup{
        0, kBackup, {"disk"}, {PausePoint::kDisk, static_cast<int>(70 + Below(80))}};
    const Step outage{0, kOutage, {Sample(Argument::kLost), absl::StrCat(1 + Below(4))}};
    Scenario steps = Pick<Scenario>(
        {{use, evict},
         {use, Crash()},
         {Crash()},
         {reader, evict},
         {survey, OneIn(2) ? evict : use},
         {push, rewrite, round, checkpoint, round},
         {OneIn(2) ? reader : slow_backup, push, rewrite, round, checkpoint, round, evict},
         {push, rewrite, round, push, checkpoint, round, evict},
         {{0, kSetRef, {letter, "refs/tags/v", object}}, evict, {0, kBackground}},
         {{0, kDelete, {letter}}, {0, kClock, {"2h"}}, {0, kBackground}, round, checkpoint, round},
         {outage, push, round, {0, kHeal}},
         {outage},
         {{0, kSetRef, {letter, "refs/heads/a", "c1"}},
          checkpoint,
          {0, kMigrate, {letter, Sample(Argument::kFormat)}},
          {0, kEvictPacks, {"A"}},
          {0, kMaterialize}},
         {{0, kCreate, {"G", "l"}},
          {0, kHasObject, {"G", object}, {PausePoint::kAny, static_cast<int>(1 + Below(64))}},
          {0, kLink, {"G", letter}},
          evict},
         {{0, kDamage, {letter, Sample(Argument::kHarm)}}, evict, round},
         {{0, kDetach}, OneIn(3) ? Crash() : evict, {0, kAttach}, round},
         {with_git ? Step{0, kExpunge, {letter, object}} : Step{0, kEvict}}});
    std::erase_if(steps, [this](const Step&) { return OneIn(8); });
    return steps;
  }

  void AddPurge(size_t at, const std::string& letter) {
    if (OneIn(3)) AddAfter(at, Verb::kUndelete, {letter, "u"});
    Insert(OneIn(2) ? at : After(at), Paused({0, Verb::kPurge, {letter}}));
    if (!OneIn(4)) Insert(at, {0, Verb::kDelete, {letter}});
  }

  void AddExpunge(size_t at, const std::string& letter) {
    const std::string object = Pick<std::string>({"c2", "c3", "c3", "c4", "c4", "tag"});
    if (OneIn(2)) AddAfter(at, Verb::kHasObject, {letter, object});
    if (OneIn(3)) AddAfter(at, Verb::kSetRef, {letter, "refs/tags/v", object});
    Insert(OneIn(2) ? at : After(at), Paused({0, Verb::kExpunge, {letter, object}}));
    if (!OneIn(4)) Insert(at, {0, Verb::kPush, {letter, object, "full"}});
  }

  void AddLimit() {
    const int slot = OneIn(2) ? 1 : 2;
    const auto first = absl::c_find_if(steps_, [&](const Step& step) { return step.slot == slot; });
    const auto at = static_cast<size_t>(first - steps_.begin());
    Insert(at, {slot, Verb::kBeginLimited, {"1m"}});
    Insert(After(at), OneIn(2) ? Step{0, Verb::kClock, {"2h"}}
                               : Step{0, Verb::kCancel, {absl::StrCat("T", slot)}});
  }

  void AddLargeFiles() {
    for (size_t n = Below(4); n > 0; --n) {
      const size_t at = Anywhere();
      if (OneIn(2)) Insert(at, {0, Verb::kBackground});
      Insert(at, {0, Verb::kPutFile, {LetterNear(at), Pick<std::string>({"f", "d/f"}), "large"}});
    }
  }

  // Sets a ref to an object that a repack has found unreachable, and takes it away again.
  void AddCruft() {
    for (Step& step : steps_) {
      if (step.verb == Verb::kRepack && OneIn(2)) step.arguments[1] = "expire";
    }
    size_t at = Anywhere();
    const std::string letter = LetterNear(at);
    const std::string object = Sample(Argument::kObject);
    Insert(at++, {0, Verb::kPush, {"A", object, "full"}});
    Insert(at++, {0, Verb::kRepack, {"A", "expire"}});
    if (OneIn(2)) Insert(at++, {0, Verb::kClock, {"2h"}});
    Insert(at, {0, Verb::kSetRef, {letter, "refs/tags/v", object}});
    AddAfter(at, Verb::kSetRef, {letter, "refs/tags/v", "-"});
    if (OneIn(2)) AddAfter(at, Verb::kRepack, {"A", "expire"});
  }

  std::mt19937_64 random_;
  Scenario steps_;
};

}  // namespace

Scenario WithFaults(Scenario scenario, uint64_t seed) {
  StepInserter inserter(std::move(scenario), seed ^ 0x4641554c54);
  inserter.AddFault();
  if (inserter.OneIn(4)) inserter.AddFault();
  return inserter.Finish();
}

Scenario WithUnwrittenChanges(Scenario scenario, uint64_t seed) {
  StepInserter inserter(std::move(scenario), seed ^ 0x554e5752);
  inserter.AddRestartWithUnwrittenChanges();
  return inserter.Finish();
}

Scenario WithOptions(Scenario scenario, uint64_t seed, bool with_git) {
  StepInserter inserter(std::move(scenario), seed ^ 0x4f5054494f4e);
  inserter.ToggleOption(with_git);
  if (inserter.OneIn(2)) inserter.ToggleOption(with_git);
  return inserter.Finish();
}

Scenario WithStoreCalls(Scenario scenario, uint64_t seed, bool with_git) {
  StepInserter inserter(std::move(scenario), seed ^ 0x53544f5245);
  inserter.AddStoreCalls(with_git);
  if (inserter.OneIn(3)) inserter.AddStoreCalls(with_git);
  return inserter.Finish();
}

Scenario WithHostCalls(Scenario scenario, uint64_t seed, bool with_git) {
  if (scenario.empty()) return scenario;
  StepInserter inserter(std::move(scenario), seed ^ 0x484f5354);
  inserter.AddHostCalls(with_git);
  return inserter.Finish();
}

Scenario WithHousekeeping(Scenario scenario, uint64_t seed, bool with_git) {
  StepInserter inserter(std::move(scenario), seed ^ 0x484f555345);
  inserter.AddHousekeeping(with_git);
  return inserter.Finish();
}

Scenario WithSlowStream(Scenario scenario, uint64_t seed, bool with_git) {
  StepInserter inserter(std::move(scenario), seed ^ 0x534c4f57);
  inserter.AddSlowStream(with_git);
  return inserter.Finish();
}

Scenario WithWaitingPacks(Scenario scenario, uint64_t seed, bool with_git) {
  StepInserter inserter(std::move(scenario), seed ^ 0x57414954);
  inserter.AddWaitingPacks(with_git);
  return inserter.Finish();
}

Scenario WithBucket(Scenario scenario, uint64_t seed, bool with_git) {
  StepInserter inserter(std::move(scenario), seed ^ 0x4255434b4554);
  inserter.AddBucket(with_git);
  return inserter.Finish();
}

Scenario WithNetworks(Scenario scenario, uint64_t seed, bool with_git) {
  StepInserter inserter(std::move(scenario), seed ^ 0x4e4554);
  inserter.AddNetwork(with_git);
  return inserter.Finish();
}

}  // namespace repotxn::scenario
