#include "fuzz/scenario/search/format_generator.h"

#include <map>
#include <random>
#include <utility>
#include <vector>

#include "absl/algorithm/container.h"
#include "fuzz/scenario/history.h"

namespace repotxn::scenario {
namespace {

class FormatMixer {
 public:
  explicit FormatMixer(uint64_t seed) : random_(seed ^ 0x5245465441424c45) {}

  Scenario Mix(Scenario scenario) {
    const bool uses_table_paths = OneIn(2);
    const size_t inserted = 1 + Below(4);
    for (Step& step : scenario) {
      if (!letters_.empty() && Below(scenario.size()) < inserted) AddBefore(step);
      if (!OneIn(step.verb == Verb::kFork ? 2 : 8))
        NameFormat(OneIn(2) ? kFiles : kReftable, &step);
      if (uses_table_paths) MoveToTablePath(&step);
      Append(std::move(step));
    }
    if (!letters_.empty() && OneIn(3)) AddRace();
    if (!letters_.empty() && OneIn(3)) AddHistory();
    if (OneIn(3)) AddCrash();
    return std::move(steps_);
  }

 private:
  size_t Below(size_t bound) { return random_() % bound; }
  bool OneIn(size_t n) { return Below(n) == 0; }
  std::string Word(const std::vector<std::string>& from) { return from[Below(from.size())]; }
  std::string Sample(Argument argument) { return Word(InfoOf(argument).samples); }
  std::string TablePath() { return Word({"reftable", "reftable/f", "reftable/tables.list"}); }

  // Keeps a guess of each format, so that most migrations change it.
  void Append(Step step) {
    const std::vector<Argument>& arguments = InfoOf(step.verb).arguments;
    const auto created = absl::c_find(arguments, Argument::kNewRepository);
    if (created != arguments.end()) {
      letters_.push_back(step.arguments[static_cast<size_t>(created - arguments.begin())]);
      if (step.verb == Verb::kFork) formats_[letters_.back()] = formats_[step.arguments[0]];
      if (TakesFormat(step.verb)) formats_[letters_.back()] = step.arguments.back();
    }
    if (step.verb == Verb::kMigrate) formats_[step.arguments[0]] = step.arguments[1];
    step.line = static_cast<int>(steps_.size()) + 1;
    steps_.push_back(std::move(step));
  }

  static void MoveToTablePath(Step* step) {
    const std::vector<Argument>& arguments = InfoOf(step->verb).arguments;
    if (arguments.size() < 2 ||
        (arguments[1] != Argument::kFile && arguments[1] != Argument::kDirectory))
      return;
    std::string& path = step->arguments[1];
    if (path == "d/f") path = "reftable/tables.list";
    if (path == "d" || path == "d-x" || path.starts_with("d/e")) path.replace(0, 1, "reftable");
  }

  Step Migration(int slot, const std::string& letter) {
    return {slot,
            Verb::kMigrate,
            {letter, OneIn(8) ? Sample(Argument::kFormat) : OtherFormat(formats_[letter])}};
  }

  Step RefUpdate(int slot, const std::string& letter) {
    return {slot, Verb::kSetRef, {letter, Sample(Argument::kRef), Sample(Argument::kRefValue)}};
  }

  // A call that meets a migration, or must not.
  Step Rival(int slot, const std::string& letter) {
    using enum Verb;
    switch (Below(14)) {
      case 0:
        return {slot, kRefFormat, {letter}};
      case 1:
        return {slot,
                kPutFile,
                {letter, "config", OneIn(4) ? kForeignConfig : Sample(Argument::kContent)}};
      case 2:
        return {slot, OneIn(2) ? kRemoveFile : kReadFile, {letter, "config"}};
      case 3:
      case 4:
        return {slot, kPutFile, {letter, TablePath(), "x"}};
      case 5:
        return {slot, OneIn(3) ? kReadFile : kRemoveFile, {letter, TablePath()}};
      case 6:
        return {slot, OneIn(2) ? kMakeDirectory : kRemoveDirectory, {letter, "reftable"}};
      case 7:
        return {slot, kListDirectory, {letter, Word({"-", "reftable"})}};
      case 8:
        return {slot, kListRefs, {letter, Sample(Argument::kRefPrefix)}};
      case 9:
        return {slot, kFork, {letter, "H", Word({"f", "g/f"})}};
      default:
        return RefUpdate(slot, letter);
    }
  }

  void AddCall(int slot, const std::string& letter) {
    Append(OneIn(2) ? Migration(slot, letter) : Rival(slot, letter));
  }

  void AddEvent(const std::string& letter) {
    using enum Verb;
    static constexpr Verb kEvents[] = {kMaterialize, kMaterialize, kMaterialize, kCheckpoint,
                                       kBackground,  kEvict,       kPackRefs};
    Step event{0, kEvents[Below(std::size(kEvents))]};
    if (event.verb == kPackRefs) event.arguments = {letter};
    if (OneIn(4))
      event.pause = {OneIn(2) ? PausePoint::kDisk : PausePoint::kAny,
                     1 + static_cast<int>(Below(64))};
    Append(std::move(event));
  }

  // Inside the transaction of `next`, or beside it.
  void AddBefore(const Step& next) {
    const bool is_open = InfoOf(next.verb).is_call() || next.verb == Verb::kCommit;
    const std::string letter = Word(letters_);
    AddCall(is_open && OneIn(2) ? next.slot : 0, letter);
    if (OneIn(2)) AddEvent(letter);
  }

  void AddRace() {
    const std::string letter = Word(letters_);
    Append(Migration(1, letter));
    if (OneIn(3)) AddCall(1, letter);
    Append(Rival(2, letter));
    if (OneIn(2)) Append({2, Verb::kPutKey, {"partition", "w", "x"}});
    const int first = OneIn(2) ? 1 : 2;
    Append({first, Verb::kCommit});
    if (OneIn(2)) AddEvent(letter);
    // This reads an old snapshot from a directory that may have been converted.
    if (OneIn(2)) Append(Rival(3 - first, letter));
    Append({3 - first, Verb::kCommit});
  }

  // Enough changes of one repository for several tables, a compaction and repeated conversions.
  void AddHistory() {
    const std::string letter = Word(letters_);
    Append({0, Verb::kPush, {letter, "tag", "full"}});
    for (size_t n = 3 + Below(10); n > 0; --n) {
      if (OneIn(2)) {
        Append(RefUpdate(0, letter));
      } else {
        AddCall(0, letter);
      }
      if (OneIn(2)) AddEvent(letter);
      if (OneIn(12)) AddCrash();
    }
  }

  // Often in the middle of a batch.
  void AddCrash() {
    if (!OneIn(4))
      Append({0, Verb::kMaterialize, {}, {PausePoint::kDisk, 1 + static_cast<int>(Below(96))}});
    Append({0, Verb::kCrash, {Sample(Argument::kCrashKind)}});
  }

  std::mt19937_64 random_;
  Scenario steps_;
  std::vector<std::string> letters_;
  std::map<std::string, std::string> formats_;
};

}  // namespace

Scenario WithRefFormats(Scenario scenario, uint64_t seed) {
  return FormatMixer(seed).Mix(std::move(scenario));
}

void NameFormat(const std::string& format, Step* step) {
  using enum Verb;
  static constexpr std::pair<Verb, Verb> kNaming[] = {
      {kCreate, kCreateAs}, {kEnsure, kEnsureAs}, {kFork, kForkAs}};
  for (const auto& [plain, naming] : kNaming) {
    if (step->verb != plain) continue;
    step->verb = naming;
    step->arguments.push_back(format);
  }
}

std::string OtherFormat(const std::string& format) {
  return format == kReftable ? kFiles : kReftable;
}

}  // namespace repotxn::scenario
