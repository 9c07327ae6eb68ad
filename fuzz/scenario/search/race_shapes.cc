#include "fuzz/scenario/search/race_shapes.h"

#include <algorithm>
#include <random>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "absl/strings/strip.h"
#include "fuzz/scenario/search/relation.h"

namespace repotxn::scenario {
namespace {

constexpr RaceShape kFixedShapes[] = {
    {"plain", "SETUP; T1 CALL; RIVAL; T1 commit"},
    {"late rival", "SETUP; T1 CALL; T1 commit @partition; RIVAL"},
    {"two rivals", "SETUP; T1 CALL; RIVAL; SPOIL; T1 commit"},
    {"new repository", "T1 begin; SETUP; T1 CALL; T1 commit", true},
    // One transaction has two locks on the item, and each of the two demands has to survive.
    {"read and write", "SETUP; T1 CALL; T1 RIVAL; RIVAL; T1 commit", true},
    {"read and write", "SETUP; T1 CALL; T2 READ; T2 RIVAL; T2 commit; T1 commit", true},
    {"repeated read", "SETUP; T1 CALL; RIVAL; T1 CALL; materialize; T1 CALL; T1 dry-run; T1 commit",
     true},
    {"aged", "SETUP; AGE; T1 CALL; RIVAL; pack-refs A; materialize; T1 commit; reopen; CALL"},
    {"aged",
     "SETUP; migrate A reftable; AGE; reopen; T1 CALL; RIVAL; materialize; T1 commit; CALL"},
    {"request",
     "SETUP; T1 run-request q 2; T1 CALL; T2 begin-request q; T2 put-key store e x; T2 commit; T1 "
     "commit;"
     "T3 run-request q 1; T3 commit; request-outcome q"},
    {"request", "SETUP; T1 run-request q 1; T1 CALL; RIVAL; T1 commit; request-outcome q"},
    {"opened", "SETUP; T1 begin-open a; T1 put-key partition w x; RIVAL; T1 commit; CALL"},
    {"repeated call", "SETUP; CALL; RIVAL; CALL; materialize; THIRD; CALL"},
    {"two calls", "SETUP; T1 RIVAL; T1 CALL; THIRD; T1 commit", true},
    {"late call", "SETUP; T1 begin; RIVAL; T1 CALL; T1 commit"},
    {"late call", "SETUP; T1 begin; RIVAL; materialize; evict; T1 CALL; T1 commit", true},
    {"late call", "SETUP; THIRD; T1 begin; RIVAL; THIRD; background; T1 CALL; T1 commit"},
    // What the call would have found is gone, and so is the reason why T1 looks for it.
    {"late call",
     "SETUP; T1 read-ref A refs/heads/main; set-ref A refs/heads/main -; RIVAL; T1 CALL; T1 "
     "commit"},
    {"unpublished rival", "SETUP; T2 RIVAL; T2 commit-async; T1 CALL; T1 commit"},
    {"earlier rival", "T3 begin; SETUP; RIVAL; T1 CALL; THIRD; T1 commit"},
    // T3 keeps older writes in the history, which then leave it from under the rival's.
    {"background", "T3 begin; SETUP; T1 CALL; RIVAL; T3 abort; checkpoint; evict; T1 commit"},
    {"background", "SETUP; T3 begin; THIRD; T1 CALL; RIVAL; T3 abort; background; T1 commit"},
    {"extend", "SETUP; T1 CALL; RIVAL; T1 extend; T1 CALL; T1 commit"},
    {"two calls", "SETUP; T1 THIRD; T1 CALL; RIVAL; T1 commit"},
    {"two calls", "SETUP; T1 CALL; T1 THIRD; RIVAL; T1 commit"},
    {"two calls", "SETUP; T1 TWIN-CALL; T1 CALL; RIVAL; T1 commit", true},
    {"two calls", "SETUP; T1 CALL; T1 TWIN-CALL; RIVAL; T1 commit"},
    {"two calls", "SETUP; T1 CALL; T1 UNDO-CALL; RIVAL; T1 commit", true},
    {"two calls", "T3 begin; SETUP; T1 ENABLE; T1 CALL; RIVAL; UNDO-RIVAL; T1 commit"},
    {"earlier rival",
     "T3 begin; SETUP; TWIN-RIVAL; TWIN-RIVAL; THIRD; THIRD; T1 CALL; RIVAL; T1 commit"},
    // The rival's write lands deep in the history's tree.
    {"crowd", "T3 begin; SETUP; CROWD; T1 CALL; RIVAL; T1 commit"},
    {"crowd", "T3 begin; SETUP; CROWD; T1 CALL; RIVAL; T3 abort; background; T1 commit"},
    {"crowd", "option tight-memory; SETUP; T1 CALL; RIVAL; put-keys A z; background; T1 commit"},
    // A transaction in one partition takes a shorter way through the commit.
    {"one partition", "SETUP; T1 put-file A w x; T1 CALL; RIVAL; T1 commit-async"},
    {"extend", "SETUP; T1 CALL; put-key store e x; T1 extend; T1 dry-run; RIVAL; T1 commit"},
    {"late call",
     "SETUP; T3 begin; THIRD; T1 begin; RIVAL; materialize; UNDO-RIVAL; T3 abort; checkpoint;"
     "background; T1 CALL; T1 commit"},
    {"late call",
     "SETUP; pack-refs A; materialize; T1 begin; RIVAL; pack-refs A; materialize; CALL; T1 CALL"},
    {"reftable", "SETUP; migrate A reftable; reopen; T1 begin; RIVAL; materialize; T1 CALL; CALL"},
    {"restart", "SETUP; RIVAL; crash lose; T1 CALL; THIRD; T1 commit; checkpoint; crash lose"},
    {"new fork", "SETUP; T1 CALL; FORKED-RIVAL; T1 commit"},
    {"new fork", "SETUP; T1 CALL; T1 commit @partition; FORKED-RIVAL"},
    {"two rivals", "SETUP; T1 CALL; THIRD; RIVAL; UNDO-RIVAL; T1 commit"},
    {"two rivals", "SETUP; T1 CALL; RIVAL; UNDO-RIVAL; T1 commit"},
    {"two rivals", "SETUP; T1 CALL; RIVAL; THIRD; T1 commit"},
    {"two rivals", "SETUP; T1 CALL; T2 RIVAL; T2 THIRD; T2 commit; T1 commit"},
    {"widened", "option escalate; SETUP; T1 CALL; T2 WIDE-RIVAL; T2 commit; T1 commit", true},
    {"widened", "option escalate; SETUP; T1 WIDE-CALL; RIVAL; T1 commit", true},
    // The key makes sure that the first attempt loses.
    {"retry",
     "SETUP; T1 run; T1 once x; T1 get-key partition r; T1 CALL; RIVAL; put-key partition r x; T1 "
     "commit;"
     "T2 THIRD; T2 commit; T1 commit"},
    {"restart", "SETUP; reopen; T1 begin; RIVAL; materialize; T1 CALL; T1 commit; crash lose"},
    {"restart", "SETUP; checkpoint; RIVAL; CALL; THIRD; materialize; crash keep; CALL"},
    {"restart", "SETUP; T1 CALL; RIVAL; T1 commit; crash 1; CALL; crash lose"},
    {"reftable", "SETUP; migrate A reftable; materialize; T1 CALL; RIVAL; background; T1 commit"},
    {"reftable", "SETUP; RIVAL; UNDO-RIVAL; migrate A reftable; materialize; crash keep; CALL"},
};

constexpr RaceShape kPausedShapes[] = {
    {"pause", "SETUP; CALL @any; RIVAL; background"},
    // A call that moves the snapshot must not carry the earlier read past the rival.
    {"pause after a read", "SETUP; T1 READ; T1 CALL @any; RIVAL; materialize; T1 commit", true},
    {"pause", "SETUP; RIVAL; CALL @any; THIRD; checkpoint; crash lose"},
};

bool Collide(const Move& one, const Move& other) {
  return one.prediction.view.Overlaps(other.prediction.view.writes()) ||
         other.prediction.view.Overlaps(one.prediction.view.writes());
}

class RaceWriter {
 public:
  explicit RaceWriter(const SmallRace& race) : race_(race), random_(race.seed) {}

  Scenario Write() {
    // The last checks delete the removed packs, after which Git would miss a lost object.
    const bool rewrites =
        absl::StrContains(race_.call->effects + race_.rival->effects, "rewritten");
    const bool is_of_store = !race_.call->info().is_call() || !race_.rival->info().is_call();
    const bool is_plain = race_.shape == &FixedShapes().front();
    if (race_.needs_git() ? is_plain && !rewrites && !is_of_store : !race_.shape->checks_rest)
      steps_.push_back({0, Verb::kOption, {"no-rest"}});
    for (const absl::string_view line :
         absl::StrSplit(race_.shape->steps, ';', absl::SkipWhitespace()))
      AddLine(absl::StripAsciiWhitespace(line));
    return Numbered(std::move(steps_));
  }

 private:
  void AddLine(absl::string_view line) {
    absl::string_view word = line;
    const int slot = absl::ConsumePrefix(&word, "T1 ")   ? 1
                     : absl::ConsumePrefix(&word, "T2 ") ? 2
                                                         : 0;
    const bool is_wide = absl::ConsumePrefix(&word, "WIDE-");
    const bool is_forked = absl::ConsumePrefix(&word, "FORKED-");
    is_large_ = absl::ConsumePrefix(&word, "LARGE-");
    Pause pause{PausePoint::kAny, absl::ConsumeSuffix(&word, " @any") ? 1 : 0};
    if (absl::ConsumeSuffix(&word, " @disk")) pause = {PausePoint::kDisk, 1};
    if (word == "SETUP") {
      steps_.insert(steps_.end(), race_.fixture->setup.begin(), race_.fixture->setup.end());
    } else if (word == "AGE") {
      AddAge();
    } else if (word == "READS" || word == "LOOKUPS") {
      AddReads(/*only_lookups=*/word == "LOOKUPS");
    } else if (word == "PROBES") {
      AddProbes(slot);
    } else if (word == "NEIGHBORS") {
      AddNeighbors(slot);
    } else if (absl::ConsumePrefix(&word, "NEW-")) {
      Move moved = *MoveFor(word);
      for (Step& step : moved.steps) step.arguments.front() = kFirstNewLetter;
      AddMove(moved, slot, pause);
    } else if (word == "CROWD") {
      AddCrowd();
    } else if (const Move* const move = MoveFor(word)) {
      AddMove(is_forked ? InNewFork(*move) : *move, slot, pause);
      if (is_wide) Widen(steps_.back());
    } else {
      steps_.push_back(Parse(line).value().front());
      has_write_ |= slot == 1 && InfoOf(steps_.back().verb).kind == VerbKind::kWrite;
      if (line == "T1 commit" && !race_.call->info().is_call())
        steps_.push_back({0, Verb::kResume});
    }
  }

  const Move* MoveFor(absl::string_view word) {
    if (word == "CALL") return race_.call;
    if (word == "RIVAL") return race_.rival;
    if (word == "READ") return &FindRead();
    if (word == "SPOIL") return &FindSpoiler();
    if (word == "THIRD") return race_.third != nullptr ? race_.third : &DrawThird();
    if (absl::ConsumePrefix(&word, "TWIN-")) return &DrawTwin(MoveFor(word));
    if (absl::ConsumePrefix(&word, "UNDO-")) return &FindUndo(MoveFor(word));
    return word == "ENABLE" ? &FindEnabler() : nullptr;
  }

  void AddReads(bool only_lookups) {
    std::set<Verb> with_git;
    for (const Move& move : race_.fixture->moves) {
      const VerbInfo& info = move.info();
      if (info.kind != VerbKind::kRead || (only_lookups && info.verb != Verb::kHasObject)) continue;
      if (!info.needs_git || (race_.needs_git() && with_git.insert(info.verb).second))
        steps_.emplace_back(move.steps.back()).slot = 2;
    }
    steps_.push_back({2, Verb::kAbort});
  }

  void AddNeighbors(int slot) {
    const Step& rival = race_.rival->modelled;
    for (const Move& move : race_.fixture->moves) {
      const VerbInfo& info = move.info();
      if (info.kind != VerbKind::kRead || info.needs_git ||
          SubjectOf(info.verb) != SubjectOf(rival.verb) ||
          (!LettersOf(rival).empty() && LettersOf(move.modelled) != LettersOf(rival)))
        continue;
      Step read = move.steps.back();
      read.slot = slot;
      steps_.push_back(read);
      // The moves of a fixture only have the first page of a listing.
      const auto after = std::ranges::find(info.arguments, Argument::kAfter);
      if (after == info.arguments.end()) continue;
      std::vector<std::string> starts = InfoOf(Argument::kAfter).samples;
      for (size_t i = 0; i < rival.arguments.size(); ++i) {
        if (InfoOf(rival.verb).arguments[i] == Argument::kRef) starts.push_back(rival.arguments[i]);
      }
      for (const std::string& start : starts) {
        read.arguments[static_cast<size_t>(after - info.arguments.begin())] = start;
        steps_.push_back(read);
      }
    }
  }

  void AddProbes(int slot) {
    const Move& rival = *race_.rival;
    const Rows after = rival.prediction.view.Result();
    const std::vector<std::string> written = LettersOf(rival.modelled);
    std::set<std::string> kinds;
    for (const Move& move : race_.fixture->moves) {
      const VerbInfo& info = move.info();
      const std::vector<std::string> letters = LettersOf(move.modelled);
      const Subject subject = SubjectOf(info.verb);
      // Reads of no item or repository, such as `extend`, change the transaction.
      if (info.kind != VerbKind::kRead || (subject == Subject::kNone && letters.empty())) continue;
      // Of the reads with Git, which are slow, one shows all refs and files.
      if (info.needs_git && (info.verb != Verb::kSnapshot || !race_.needs_git())) continue;
      const bool is_here = letters.empty() || written.empty() || letters[0] == written[0];
      const bool may_change = subject == Subject::kObjects || Collide(move, rival);
      const bool changes =
          may_change && Predict(move.modelled, &after).result != move.prediction.result;
      std::string kind = subject == Subject::kObjects ? move.kind : info.name;
      // The model lets a prune keep or drop each object, so no prediction tells them apart.
      if (subject == Subject::kObjects && rival.info().verb == Verb::kRepack)
        kind = Format(move.modelled);
      if (changes && !info.needs_git)
        absl::StrAppend(&kind, " changes ", is_here, RelationOf(move.modelled, rival.modelled));
      if ((changes || is_here || subject == Subject::kObjects) && kinds.insert(kind).second)
        steps_.emplace_back(move.steps.back()).slot = slot;
    }
  }

  Move InNewFork(Move move) {
    const std::vector<std::string> letters = LettersOf(move.modelled);
    if (letters.empty()) return move;
    steps_.push_back({0, Verb::kFork, {letters.front(), "K", "k"}});
    for (Step& step : move.steps) step.arguments.front() = "K";
    return move;
  }

  void AddMove(const Move& move, int slot, Pause pause) {
    const bool needs_slot = slot == 0 && move.steps.size() > 1;
    if (!move.info().is_call()) {
      // The store's own transaction stops before its conflict check instead.
      if (std::exchange(slot, 0) == 1 && pause.count == 0) pause = {PausePoint::kPartition, 1};
    } else if (slot == 1 && !std::exchange(has_write_, true)) {
      // A transaction without a write is never validated.
      steps_.push_back({slot, Verb::kPutKey, {"partition", "w", "x"}});
    }
    const std::string letter(1, next_letter_++);
    for (Step step : move.steps) {
      step.slot = needs_slot ? kTransactionSlots : slot;
      for (size_t i = 0; i < step.arguments.size(); ++i) {
        const Argument argument = InfoOf(step.verb).arguments[i];
        std::string& word = step.arguments[i];
        if (argument == Argument::kNewRepository) word = letter;
        // A lost update shows only if the two values differ.
        if ((argument == Argument::kPath && word == kFreshPath) || argument == Argument::kContent)
          word = absl::AsciiStrToLower(letter);
        if (argument == Argument::kContent && is_large_) word = "large";
      }
      steps_.push_back(std::move(step));
    }
    if (needs_slot) steps_.push_back({kTransactionSlots, Verb::kCommit});
    steps_.back().pause = pause;
  }

  // Adds steps on unused items, in one directory or in several, which widens by more levels.
  void Widen(Step step) {
    using enum Verb;
    if (step.slot == 0) return;
    const bool reads = InfoOf(step.verb).kind == VerbKind::kRead;
    const std::vector<std::string> letters = LettersOf(step);
    const std::string letter = letters.empty() ? "A" : letters.front();
    const std::string top = random_() % 2 == 0 ? "w/" : "",
                      bottom = random_() % 3 == 0 ? "/w/w" : "";
    for (int i = 0; i < 4; ++i) {
      const std::string name = absl::StrCat(top, "w", i, bottom);
      Step more{step.slot, reads ? kReadRef : kSetRef, {letter, "refs/heads/" + name, "c1"}};
      if (SubjectOf(step.verb) == Subject::kFile)
        more = {step.slot, reads ? kReadFile : kPutFile, {letter, "w/" + name, "x"}};
      if (SubjectOf(step.verb) == Subject::kKeys)
        more = {step.slot, reads ? kGetKey : kPutKey, {step.arguments[0], name, "x"}};
      if (SubjectOf(step.verb) == Subject::kPaths) more = {step.slot, kOpen, {"w/" + name}};
      more.arguments.resize(InfoOf(more.verb).arguments.size());
      steps_.push_back(std::move(more));
    }
  }

  // Fills the history with writes on both sides of the rival's item, and leaves the state as it
  // was.
  void AddCrowd() {
    using enum Verb;
    const Step& rival = race_.rival->modelled;
    const Subject subject = SubjectOf(rival.verb);
    Scenario writes, undoing;
    for (int i = 0; i < 12; ++i) {
      const auto name = [&](char first) {
        return absl::StrCat(std::string(1, static_cast<char>(first + i % 5)), random_() % 1000);
      };
      if (subject == Subject::kKeys) {
        const std::string key = name('i');
        writes.push_back({2, kPutKey, {rival.arguments[0], key, "x"}});
        undoing.push_back({2, kDeleteKey, {rival.arguments[0], key}});
      } else if (subject == Subject::kRefs) {
        const std::string ref = "refs/heads/" + name('a');
        writes.push_back({2, kSetRef, {rival.arguments[0], ref, "c1"}});
        undoing.push_back({2, kSetRef, {rival.arguments[0], ref, "-"}});
      } else if (i < 2) {
        AddMove(DrawTwin(race_.rival), 0, {});
      }
    }
    if (writes.empty()) return;
    for (const Scenario* steps : {&writes, &undoing}) {
      steps_.insert(steps_.end(), steps->begin(), steps->end());
      steps_.push_back({2, kCommit});
    }
  }

  // Each batch is less than half of the one before, so that reftables stay apart.
  void AddAge() {
    const auto write_out = [this] {
      for (const char* line : {"pack-refs A", "materialize"}) AddLine(line);
    };
    AddLine("push A c1 full");
    for (const auto& [count, value] : {std::pair(20, "c1"), std::pair(6, "-")}) {
      for (int i = 0; i < count; ++i)
        AddLine(absl::StrCat("T2 set-ref A refs/heads/", i % 2 == 0 ? "a" : "z", i, " ", value));
      AddLine(count == 20 ? "T2 RIVAL" : "T2 UNDO-RIVAL");
      AddLine("T2 commit");
      write_out();
    }
    AddLine("set-ref A refs/heads/a6 -");
    write_out();
  }

  // Without such a read, the rival itself stands in.
  const Move& FindRead() const {
    const Rows after = race_.rival->prediction.view.Result();
    const auto fits = [&](const Move& move) {
      return move.info().kind == VerbKind::kRead && !move.info().needs_git &&
             Collide(move, *race_.rival) &&
             Predict(move.modelled, &after).result != move.prediction.result;
    };
    const auto found = std::ranges::find_if(race_.fixture->moves, fits);
    return found != race_.fixture->moves.end() ? *found : *race_.rival;
  }

  // A write that fails on the fixture counts too, because it may undo one of the other two.
  const Move& DrawThird() {
    const std::vector<Move>& moves = race_.fixture->moves;
    const Move& near =
        random_() % 2 == 0 || !race_.call->info().is_call() ? *race_.rival : *race_.call;
    const Subject subject = SubjectOf(near.modelled.verb);
    for (int draws = 0; draws < 400; ++draws) {
      const Move& move = moves[random_() % moves.size()];
      if (move.info().kind == VerbKind::kWrite && (race_.needs_git() || !move.info().needs_git) &&
          (race_.needs_git() || subject == Subject::kNone ||
           SubjectOf(move.modelled.verb) == subject) &&
          Collide(move, near) && (move.prediction.is_ok() || random_() % 3 == 0))
        return move;
    }
    return *race_.rival;
  }

  const Move& DrawTwin(const Move* of) {
    const std::vector<std::string>& own = of->modelled.arguments;
    if (own.empty()) return *of;
    const size_t changed = random_() % std::min<size_t>(own.size(), 2);
    std::vector<const Move*> twins;
    for (const Move& move : race_.fixture->moves) {
      if (move.info().verb != of->info().verb || &move == of) continue;
      std::vector<std::string> words = move.modelled.arguments;
      words[changed] = own[changed];
      if (words == own) twins.push_back(&move);
    }
    return twins.empty() ? *of : *twins[random_() % twins.size()];
  }

  const Move& FindEnabler() {
    if (race_.call->prediction.is_ok()) return DrawThird();
    for (const Move& move : race_.fixture->moves) {
      if (!move.prediction.changes() || move.info().needs_git || !Collide(move, *race_.call))
        continue;
      const Rows after = move.prediction.view.Result();
      if (Predict(race_.call->modelled, &after).is_ok()) return move;
    }
    return DrawThird();
  }

  const Move& FindSpoiler() {
    const Rows after = race_.rival->prediction.view.Result();
    for (const Move& move : race_.fixture->moves) {
      if (move.info().needs_git || move.prediction.is_ok() || !Collide(move, *race_.rival))
        continue;
      const Rows spoiled = Predict(move.modelled, &after).view.Result();
      Step call = race_.call->modelled;
      // Both steps may create a repository.
      std::ranges::replace(call.arguments, std::string(kFreshLetter), "Y");
      if (Predict(call, &spoiled).is_ok() != race_.call->prediction.is_ok()) return move;
    }
    return DrawThird();
  }

  const Move& FindUndo(const Move* of) {
    const RowView& written = of->prediction.view;
    const Rows after = written.Result();
    for (const Move& move : race_.fixture->moves) {
      if (move.info().kind != VerbKind::kWrite || (move.info().needs_git && !race_.needs_git()))
        continue;
      const RowView undone = Predict(move.modelled, &after).view;
      for (const auto& [row, write] : written.writes()) {
        if (undone.writes().contains(row) && written.Peek(row) != written.PeekBase(row) &&
            undone.Peek(row) == written.PeekBase(row))
          return move;
      }
    }
    return DrawThird();
  }

  const SmallRace& race_;
  std::mt19937_64 random_;
  Scenario steps_;
  static constexpr char kFirstNewLetter = 'P';
  char next_letter_ = kFirstNewLetter;
  bool has_write_ = false;
  bool is_large_ = false;
};

}  // namespace

absl::Span<const RaceShape> FixedShapes() { return kFixedShapes; }
absl::Span<const RaceShape> PausedShapes() { return kPausedShapes; }

Scenario ScenarioOf(const SmallRace& race) { return RaceWriter(race).Write(); }

SmallRace DrawSmallRace(uint64_t seed, bool with_git) {
  std::mt19937_64 random(seed);
  const auto pick = [&random](const auto& from) { return &from[random() % from.size()]; };
  SmallRace race{.shape = pick(random() % 6 == 0 ? PausedShapes() : FixedShapes()), .seed = seed};
  // Runs with Git are slow, so most of them go to the races of a prune.
  const bool is_about_prune = with_git && random() % 3 != 0;
  const bool must_collide = is_about_prune || random() % 5 != 0;
  while (true) {
    race.fixture = &FixtureAt(random() % FixtureCount());
    race.call = pick(race.fixture->moves);
    race.rival = pick(race.fixture->moves);
    if (race.needs_git() != with_git || !race.rival->can_be_rival()) continue;
    if (!must_collide) return race;
    std::set<std::string> types = SharedRowTypes(*race.call, *race.rival);
    types.merge(SharedRowTypes(*race.rival, *race.call));
    for (const std::string& type : types) {
      if (is_about_prune ? type == "removed" : race.fixture->row_types.contains(type)) return race;
    }
  }
}

}  // namespace repotxn::scenario
