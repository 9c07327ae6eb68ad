#include "fuzz/scenario/search/own_writes.h"

#include <algorithm>
#include <cstddef>
#include <map>
#include <set>
#include <string>
#include <tuple>
#include <utility>

#include "fuzz/scenario/search/relation.h"
#include "storage/base/check.h"

namespace repotxn::scenario {
namespace {

constexpr RaceShape kRivalAfterOwnWrites = {"own writes",
                                            "SETUP; T1 CALL; T1 THIRD; RIVAL; T1 commit"};
constexpr RaceShape kRivalBetweenOwnWrites = {
    "own writes", "SETUP; T1 CALL; RIVAL; materialize; T1 THIRD; T1 commit"};

struct OwnPair {
  const FixtureMove* first = nullptr;
  const Move* second = nullptr;
  Prediction second_prediction;  // On the state after the first.
};

// Whether `write` touches a row that `user` uses, other than that of a whole repository.
bool TouchesItemOf(const RowView& user, const RowView& write) {
  return std::ranges::any_of(write.writes(), [&user](const auto& each) {
    const std::string& row = each.first;
    return (user.HasRead(row, /*is_ensure=*/false) || user.writes().contains(row)) &&
           !row.ends_with(":repository") && !row.ends_with(kReadOnlyRow) &&
           !row.ends_with(":logged");
  });
}

// Whether the second write restores an item of the first, so that the entry need not show either.
bool Undoes(const OwnPair& pair) {
  const RowView &first = pair.first->move->prediction.view, &second = pair.second_prediction.view;
  return std::ranges::any_of(first.writes(), [&](const auto& each) {
    const std::string& row = each.first;
    return pair.first->fixture->row_types.contains(RowType(row)) &&
           first.Peek(row) != first.PeekBase(row) && second.Peek(row) == first.PeekBase(row);
  });
}

class OwnWriteLister {
 public:
  explicit OwnWriteLister(Extent extent) : races_(extent) {
    for (const FixtureMove& write : RankedMoves()) {
      if (write.info().kind != VerbKind::kWrite) continue;
      writes_[write.fixture].push_back(&write);
      if (write.move->prediction.changes())
        after_[write.move] = write.move->prediction.view.Result();
    }
  }

  // The second write uses an item of the first.
  void ConsiderRelatives(const FixtureMove& first) {
    if (first.central.empty() || !after_.contains(first.move)) return;
    for (const FixtureMove* second : writes_.at(first.fixture)) {
      const Move &one = *first.move, &two = *second->move;
      const bool has_git = one.info().needs_git || two.info().needs_git;
      if ((has_git && !races_.is_whole()) ||
          !TouchesItemOf(two.prediction.view, one.prediction.view))
        continue;
      const std::string items = RelationOf(one.modelled, two.modelled).substr(0, 1);
      if (!races_.IsNew("tried", first.fixture->name, one.kind, two.kind, items)) continue;
      const OwnPair pair{&first, &two, PredictAfter(two, &after_.at(&one))};
      if (!pair.second_prediction.is_ok() && (has_git || !races_.is_whole())) continue;
      const bool is_first = races_.IsNew(first.central, two.info().name, items);
      if (!has_git && Undoes(pair) &&
          (races_.is_whole() || races_.IsNew(first.fixture->name, one.kind, two.info().name)))
        AddEachRival(pair);
      if (is_first || races_.is_whole()) Add(pair, /*has_second_rival=*/!has_git && items == "=");
    }
  }

  // Each operation follows each, if possible with success and in the same repository.
  void ConsiderOperations(const FixtureMove& first, bool must_succeed) {
    const Move& one = *first.move;
    if (first.info().kind != VerbKind::kWrite || !one.can_be_rival()) return;
    for (const FixtureMove* second : writes_.at(first.fixture)) {
      const Move& two = *second->move;
      const bool is_elsewhere = second->letter != first.letter && !LettersOf(two.modelled).empty();
      if (paired_.contains({one.info().verb, two.info().verb}) || is_elsewhere ||
          (!races_.is_whole() && !IsDueInCore(one, two)))
        continue;
      if (must_succeed && (!after_.contains(&one) || !two.prediction.is_ok())) continue;
      const Rows* const state = after_.contains(&one) ? &after_.at(&one) : &first.fixture->state;
      const OwnPair pair{&first, &two, PredictAfter(two, state)};
      if (must_succeed && !pair.second_prediction.is_ok()) continue;
      Add(pair, races_.is_whole());
    }
  }

  std::vector<ListedRace> Finish() { return races_.Finish(); }

 private:
  // Writes of different subjects share little code, so there each meets one of the other subject.
  // A run with Git takes ten times as long, so such a write comes once first and once second.
  bool IsDueInCore(const Move& one, const Move& two) const {
    if (one.info().needs_git && two.info().needs_git) return false;
    if (one.info().needs_git) return !met_.contains({one.info().verb, true, Subject::kNone});
    if (two.info().needs_git) return !met_.contains({two.info().verb, false, Subject::kNone});
    const Subject first = SubjectOf(one.info().verb), second = SubjectOf(two.info().verb);
    return first == second || !met_.contains({one.info().verb, true, second}) ||
           !met_.contains({two.info().verb, false, first});
  }

  void NoteMet(const Move& move, bool is_first, const Move& other) {
    met_.insert({move.info().verb, is_first,
                 move.info().needs_git ? Subject::kNone : SubjectOf(other.info().verb)});
  }

  void Add(const OwnPair& pair, bool has_second_rival) {
    const Move &one = *pair.first->move, &two = *pair.second;
    paired_.insert({one.info().verb, two.info().verb});
    NoteMet(one, /*is_first=*/true, two);
    NoteMet(two, /*is_first=*/false, one);
    // The first write is the more likely to lose a lock, since the second comes on top of it.
    const Move* const of_first = FindRival(pair, /*is_of_first=*/true);
    SmallRace race{pair.first->fixture, &one, of_first};
    race.third = &two;
    races_.Add(race, kRivalAfterOwnWrites);
    if (!has_second_rival) return;
    race.rival = FindRival(pair, /*is_of_first=*/false);
    if (race.rival != of_first || races_.is_whole()) races_.Add(race, kRivalBetweenOwnWrites);
  }

  // Each lock that the two writes have needed is at stake, so each kind of relative is a rival.
  void AddEachRival(const OwnPair& pair) {
    const Move& one = *pair.first->move;
    std::set<std::string> kinds;
    for (const FixtureMove* write : writes_.at(pair.first->fixture)) {
      const Move& rival = *write->move;
      if (rival.info().needs_git || !rival.prediction.changes() || write->central.empty()) continue;
      const std::string kind =
          write->central + RelationOf(one.modelled, rival.modelled).substr(0, 1);
      const RowView& written = rival.prediction.view;
      const bool touches = TouchesItemOf(one.prediction.view, written) ||
                           TouchesItemOf(pair.second_prediction.view, written);
      if (!touches || !kinds.insert(kind).second) continue;
      races_.Add(
          {.fixture = pair.first->fixture, .call = &one, .rival = &rival, .third = pair.second},
          kRivalAfterOwnWrites);
    }
  }

  // The best rival changes the result of that write, and meets no lock of the other.
  const Move* FindRival(const OwnPair& pair, bool is_of_first) {
    constexpr int kPredictionsMax = 12;
    const Prediction &first = pair.first->move->prediction, &second = pair.second_prediction;
    const Prediction &own = is_of_first ? first : second, &other = is_of_first ? second : first;
    const std::vector<const FixtureMove*>& writes = writes_.at(pair.first->fixture);
    const Move* best = nullptr;
    std::tuple<bool, bool, bool> best_rank;
    int predictions = 0;
    // The search starts anywhere, so that the pairs meet many different rivals.
    for (size_t i = 0; i < writes.size(); ++i) {
      const Move* const rival = writes[(i + 37 * races_.size()) % writes.size()]->move;
      if (rival->info().needs_git || !rival->prediction.changes()) continue;
      const RowView& written = rival->prediction.view;
      const bool touches = TouchesItemOf(own.view, written);
      const bool decides =
          touches && ++predictions <= kPredictionsMax && Decides(pair, *rival, is_of_first);
      const std::tuple rank(touches, decides, touches && !TouchesItemOf(other.view, written));
      if (best == nullptr || rank > best_rank) std::tie(best, best_rank) = std::pair(rival, rank);
      if (best_rank == std::tuple(true, true, true)) break;
    }
    REPOTXN_DCHECK(best != nullptr);
    return best;
  }

  bool Decides(const OwnPair& pair, const Move& rival, bool is_of_first) const {
    const Move& one = *pair.first->move;
    const Prediction first = PredictAfter(one, &after_.at(&rival));
    if (is_of_first) return first.is_ok() != one.prediction.is_ok();
    const Rows after = first.view.Result();
    return PredictAfter(*pair.second, &after).is_ok() != pair.second_prediction.is_ok();
  }

  RaceSelection races_;
  std::map<const Fixture*, std::vector<const FixtureMove*>> writes_;
  std::map<const Move*, Rows> after_;  // The state after each write that changes something.
  std::set<std::pair<Verb, Verb>> paired_;
  // An operation, whether it has come first, and the subject of the other write.
  std::set<std::tuple<Verb, bool, Subject>> met_;
};

}  // namespace

std::vector<ListedRace> ListOwnWrites(Extent extent) {
  OwnWriteLister lister(extent);
  for (const FixtureMove& first : RankedMoves()) lister.ConsiderRelatives(first);
  for (const bool must_succeed : {true, false}) {
    for (const FixtureMove& first : RankedMoves()) lister.ConsiderOperations(first, must_succeed);
  }
  return lister.Finish();
}

}  // namespace repotxn::scenario
