// The orders in which a call and its rival can meet, and the scenario for each.
#ifndef REPOTXN_FUZZ_SCENARIO_SEARCH_RACE_SHAPES_H_
#define REPOTXN_FUZZ_SCENARIO_SEARCH_RACE_SHAPES_H_

#include <cstdint>

#include "absl/types/span.h"
#include "fuzz/scenario/search/fixtures.h"

namespace repotxn::scenario {

struct RaceShape {
  const char* name;
  // Steps, separated by ";". SETUP, CALL, RIVAL and THIRD stand for those of the race, and WIDE-
  // adds enough similar steps to widen their locks. FORKED- takes the step in a new fork instead.
  // TWIN- changes one argument, UNDO- takes the write back, and ENABLE is a write after which a
  // failing call succeeds. CROWD is many writes near the rival's, READ is a read that it
  // invalidates, and AGE leaves deleted refs below several reftables or packings. NEW- takes the
  // step in the repository that the first one has created. READS are all reads of the fixture, and
  // LOOKUPS ask for each object everywhere. PROBES are the reads that the rival changes and one of
  // each other kind, and LARGE- gives a file more content than the log holds inline. NEIGHBORS
  // are all reads of the rival's subject in its repository, with every argument.
  const char* steps;
  bool is_basic = false;     // The core runs every call in it.
  bool needs_git = false;    // Its own steps do, whatever the moves are.
  bool checks_rest = false;  // The last checks run even in memory.
};

// The first is the plain race: the rival commits between the call and its commit. In the second
// it commits just before the conflict check, when the commit has looked at its objects. In the
// third, a second write that the rival has made possible (SPOIL) changes the result of the call.
absl::Span<const RaceShape> FixedShapes();
// These have one pause at `any`, which is meant to be moved.
absl::Span<const RaceShape> PausedShapes();

struct SmallRace {
  const Fixture* fixture = nullptr;
  const Move* call = nullptr;
  const Move* rival = nullptr;
  const RaceShape* shape = nullptr;
  uint64_t seed = 0;  // Chooses the third step, among the writes that meet one of the two.
  const Move* third = nullptr;  // If set, it is the third step.

  bool needs_git() const {
    return call->info().needs_git || rival->info().needs_git ||
           (third != nullptr && third->info().needs_git) || (shape != nullptr && shape->needs_git);
  }
};
Scenario ScenarioOf(const SmallRace& race);

// A race whose steps mostly collide. It needs Git exactly if `with_git` is set.
SmallRace DrawSmallRace(uint64_t seed, bool with_git);

}  // namespace repotxn::scenario

#endif  // REPOTXN_FUZZ_SCENARIO_SEARCH_RACE_SHAPES_H_
