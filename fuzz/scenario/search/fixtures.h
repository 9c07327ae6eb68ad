// Populated stores on which small races run, each with every step that can be taken on it.
//
// The steps come from AllVerbs() and the samples of their arguments, so a new operation joins by
// itself.
#ifndef REPOTXN_FUZZ_SCENARIO_SEARCH_FIXTURES_H_
#define REPOTXN_FUZZ_SCENARIO_SEARCH_FIXTURES_H_

#include <algorithm>
#include <cstddef>
#include <set>
#include <string>
#include <vector>

#include "fuzz/scenario/search/prediction.h"

namespace repotxn::scenario {

// Stand for a new repository and an unused path. Each step of a race gets its own.
inline constexpr const char* kFreshLetter = "X";
inline constexpr const char* kFreshPath = "x";

struct Move {
  Scenario steps;  // The last is the step itself. One before it may stage a pack or a snapshot.
  Step modelled;   // It has the same effect in one step.
  Prediction prediction;
  // Equal for moves that do the same to different items, such as all that delete a ref.
  std::string kind;
  std::string effects;  // The types of row that it creates, changes or removes.

  const VerbInfo& info() const { return InfoOf(steps.back().verb); }
  bool creates_repository() const {
    return std::ranges::count(modelled.arguments, kFreshLetter) > 0;
  }
  bool can_be_rival() const {
    // What restore-refs changes depends on the past, which a prediction lacks.
    return !info().is_call() || prediction.changes() || modelled.verb == Verb::kRestoreRefs ||
           modelled.verb == Verb::kRestoreRef;
  }
};

struct Fixture {
  std::string name;
  Scenario setup;
  std::set<std::string> row_types;  // Those whose races this store is populated for.
  Rows state;
  std::vector<Move> moves;
};

size_t FixtureCount();
// Built at the first use, which must be outside of a run. Not thread-safe.
const Fixture& FixtureAt(size_t index);

// Further stores, for two calls in one transaction. The same rules hold.
const std::vector<Fixture>& PairFixtures();

// "ref" for "A:ref:HEAD", and "path" for "path:a".
std::string RowType(const std::string& row);
// The types of the rows that `writer` writes and `reader` uses.
std::set<std::string> SharedRowTypes(const Move& reader, const Move& writer);

}  // namespace repotxn::scenario

#endif  // REPOTXN_FUZZ_SCENARIO_SEARCH_FIXTURES_H_
