#include "fuzz/scenario/search/repeated_reads.h"

#include <set>
#include <string>
#include <tuple>

#include "absl/strings/match.h"
#include "fuzz/scenario/search/relation.h"

namespace repotxn::scenario {
namespace {

// The last reads show what the store has kept from the first.
constexpr RaceShape kReadsAroundCall = {
    "reads around a call", "SETUP; T1 PROBES; T1 RIVAL; T1 PROBES; T1 commit; T2 PROBES; T2 abort"};
constexpr RaceShape kReadsAroundStoreCall = {
    "reads around a call", "SETUP; T1 PROBES; RIVAL; T1 PROBES; T1 commit; T2 PROBES; T2 abort"};
// The first reads see a write of their own transaction, which the call then takes back.
constexpr RaceShape kReadsAroundUndo = {
    "reads around a call", "SETUP; T1 RIVAL; T1 PROBES; T1 UNDO-RIVAL; T1 PROBES; T1 commit"};
// No other read comes between, which could push the first answer out of a small cache.
constexpr RaceShape kSameReadAgain = {"same read again",
                                      "SETUP; T1 CALL; T1 RIVAL; T1 CALL; T1 commit; CALL"};
// The first read does not conflict, but may have loaded more than it has returned.
constexpr RaceShape kReadsAroundExtend = {"reads around extend",
                                          "SETUP; T1 CALL; RIVAL; T1 extend; T1 PROBES; T1 commit"};
// A write must also stay out of the reads that it does not change, whatever their bounds are.
constexpr RaceShape kEveryBound = {
    "every bound", "SETUP; T1 RIVAL; T1 NEIGHBORS; T1 commit; T2 NEIGHBORS; T2 abort"};
// An outcome is read from memory, then from its row, and then again from memory for the next one.
constexpr RaceShape kOutcomesAroundCall = {
    "outcomes around a call",
    "SETUP; T3 begin-request p; T3 put-key store e x; T3 commit; outcome T3; request-outcome p;"
    "materialize; T1 begin-request q; T1 RIVAL; T1 commit; outcome T1; request-outcome q;"
    "outcome T3; checkpoint; outcome T1; request-outcome q; request-outcome p"};

class RepeatedReadLister {
 public:
  explicit RepeatedReadLister(Extent extent) : races_(extent) {}

  void ConsiderAllReads(const FixtureMove& call) {
    const VerbInfo& info = call.info();
    bool is_new = races_.IsNew(info.name);
    if (races_.is_whole()) {
      is_new |= races_.IsNew(call.fixture->name, call.move->kind);
    } else if (!info.needs_git && call.move->prediction.changes()) {
      if (!call.central.empty()) is_new |= races_.IsNew("kind", call.move->kind);
      if (call.is_on_repository())
        is_new |= races_.IsNew(info.name, *call.fixture->row_types.begin());
    }
    if (is_new) {
      races_.Add({call.fixture, call.move, call.move},
                 info.is_call() ? kReadsAroundCall : kReadsAroundStoreCall);
    }
    if (!call.central.empty() && !info.needs_git && races_.IsNew("undo", info.name, call.central))
      races_.Add({call.fixture, call.move, call.move}, kReadsAroundUndo);
    if (!info.is_call() || info.needs_git || !call.move->prediction.changes()) return;
    if (!call.central.empty() && SubjectOf(info.verb) != Subject::kNone &&
        races_.IsNew("bounds", call.fixture->name, call.move->effects))
      races_.Add({call.fixture, call.move, call.move}, kEveryBound);
    if (races_.IsNew("outcomes", info.name))
      races_.Add({call.fixture, call.move, call.move}, kOutcomesAroundCall);
  }

  // A write is a read too, since its result depends on the state.
  void ConsiderEachRead(const FixtureMove& write) {
    const Prediction& written = write.move->prediction;
    const Rows after = written.view.Result();
    // The model's lookups do not record which objects they have read.
    const bool moves_objects = absl::StrContains(write.move->effects, "object") ||
                               absl::StrContains(write.move->effects, "pools");
    for (const Move& read : write.fixture->moves) {
      if (!read.info().is_call()) continue;
      const SmallRace race{write.fixture, &read, write.move};
      const Subject subject = SubjectOf(read.modelled.verb);
      if (!read.prediction.view.Overlaps(written.view.writes()) &&
          !(moves_objects && subject == Subject::kObjects)) {
        if (!write.central.empty()) ConsiderExtend(race, write);
        continue;
      }
      const bool is_read = read.info().kind == VerbKind::kRead;
      if (!races_.is_whole() && !is_read && (race.needs_git() || read.prediction.is_ok())) continue;
      const auto feature =
          std::tuple(read.info().verb, write.info().verb,
                     races_.is_whole() ? read.kind + write.move->kind : std::string());
      if (!repeated_.contains(feature) &&
          PredictAfter(read, &after).result != PredictAfter(read, &write.fixture->state).result &&
          (races_.is_whole() || !race.needs_git() || IsNewWithGit(race))) {
        repeated_.insert(feature);
        races_.Add(race, kSameReadAgain);
      }
    }
  }

  std::vector<ListedRace> Finish() { return races_.Finish(); }

 private:
  // A run with Git takes ten times as long, so the operation without it stands for its subject.
  bool IsNewWithGit(const SmallRace& race) {
    const auto name = [](const Move& move) {
      return move.info().needs_git
                 ? std::string(move.info().name)
                 : std::to_string(static_cast<int>(SubjectOf(move.modelled.verb)));
    };
    return !(race.call->info().needs_git && race.rival->info().needs_git) &&
           races_.IsNew("git", name(*race.call), name(*race.rival));
  }

  void ConsiderExtend(const SmallRace& race, const FixtureMove& write) {
    const Move& read = *race.call;
    if (read.info().kind != VerbKind::kRead || race.needs_git() || !read.prediction.is_ok() ||
        read.modelled.arguments.empty() || read.modelled.arguments.front() != write.letter)
      return;
    const Subject subject = SubjectOf(write.move->modelled.verb);
    if (subject != SubjectOf(read.modelled.verb) && !races_.is_whole()) return;
    if (races_.IsNew("extend", read.info().name, write.central))
      races_.Add(race, kReadsAroundExtend);
  }

  RaceSelection races_;
  std::set<std::tuple<Verb, Verb, std::string>> repeated_;
};

}  // namespace

std::vector<ListedRace> ListRepeatedReads(Extent extent) {
  RepeatedReadLister lister(extent);
  for (const FixtureMove& call : RankedMoves()) {
    lister.ConsiderAllReads(call);
    if (call.move->prediction.changes()) lister.ConsiderEachRead(call);
  }
  return lister.Finish();
}

}  // namespace repotxn::scenario
