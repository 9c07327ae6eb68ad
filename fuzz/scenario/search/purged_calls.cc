#include "fuzz/scenario/search/purged_calls.h"

#include "fuzz/scenario/search/relation.h"

namespace repotxn::scenario {
namespace {

// After the restart the call has to open the packs. B is a fork of A, so it goes first.
constexpr RaceShape kPurgeInCall = {
    "purge in a call",
    "SETUP; reopen; T1 CALL @disk; delete B; purge B; delete A; purge A; resume; T1 commit"};

// A lookup passes about fifteen points, and a call that copies packs up to a hundred.
constexpr int kLookupPointStride = 3;
constexpr int kCopyPointStride = 23;

}  // namespace

std::vector<ListedRace> ListPurgedCalls(Extent extent) {
  RaceSelection races(extent);
  for (const FixtureMove& call : RankedMoves()) {
    const VerbInfo& info = call.info();
    if (call.fixture->name != "garbage" || !info.is_call() || !call.move->prediction.is_ok() ||
        LettersOf(call.move->modelled).empty())
      continue;
    const bool looks_up = SubjectOf(info.verb) == Subject::kObjects || info.verb == Verb::kSetRef ||
                          info.verb == Verb::kResolve;
    // A step that sets a ref looks for an object only if it names one.
    if (info.verb == Verb::kSetRef && call.move->modelled.arguments[2] == "-") continue;
    if (!races.is_whole() && (info.needs_git || (!looks_up && call.letter != "B"))) continue;
    if (!races.IsNew(info.name, call.letter)) continue;
    races.AddPaused({call.fixture, call.move, call.move}, kPurgeInCall,
                    looks_up ? kLookupPointStride : kCopyPointStride);
  }
  return races.Finish();
}

}  // namespace repotxn::scenario
