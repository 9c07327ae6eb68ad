// What the lists of races share that compose their shapes from several parts.
#ifndef REPOTXN_FUZZ_SCENARIO_SEARCH_RACE_SELECTION_H_
#define REPOTXN_FUZZ_SCENARIO_SEARCH_RACE_SELECTION_H_

#include <cstddef>
#include <cstdint>
#include <string>
#include <tuple>
#include <vector>

#include "absl/container/flat_hash_set.h"
#include "absl/strings/str_join.h"
#include "fuzz/scenario/search/enumeration.h"

namespace repotxn::scenario {

// The whole of a list has every feature that its core has.
enum class Extent : uint8_t { kCore, kWhole };

struct FixtureMove {
  const Fixture* fixture = nullptr;
  const Move* move = nullptr;
  // Its effects on the types of row that the fixture is populated for, such as "-ref".
  std::string central;
  std::string letter;  // The repository that it acts on, or one that the fixture has.

  const VerbInfo& info() const { return move->info(); }
  // Whether it removes or replaces something, which a reader may need and a crash may bring back.
  bool destroys() const;
  // Whether it is housekeeping that has work to do. The model does not know the layout of packs.
  bool replaces_packs() const;
  // Whether it acts on a repository as a whole, so that every kind of content is worth a try.
  bool is_on_repository() const;
};

// The moves of all fixtures, always in the same order. The most telling writes come first, so
// that they are the ones that stand for a feature. The first call must be outside of a run.
const std::vector<FixtureMove>& RankedMoves();

// Predicts the move on the state after another, which may have taken the unused letter and path.
Prediction PredictAfter(const Move& move, const Rows* state);

// Collects races, each of which is the first with some feature. Not thread-safe.
class RaceSelection {
 public:
  explicit RaceSelection(Extent extent) : extent_(extent) {}

  bool is_whole() const { return extent_ == Extent::kWhole; }
  size_t size() const { return races_.size(); }

  template <typename... Parts>
  bool IsNew(const Parts&... parts) {
    return features_.insert(absl::StrJoin(std::tie(parts...), "|")).second;
  }

  // The race gets a lasting copy of `shape`, and a seed of its own.
  void Add(SmallRace race, const RaceShape& shape);
  // The same for a shape with a pause, which moves over one in `stride` points. The whole list has
  // every point.
  void AddPaused(const SmallRace& race, const RaceShape& shape, int stride);
  // Adds steps, separated by ";", that bring their own setup and name no move.
  void AddStory(const char* name, const std::string& steps);

  // Races in memory come before those with Git.
  std::vector<ListedRace> Finish();

 private:
  const Extent extent_;
  absl::flat_hash_set<std::string> features_;
  std::vector<ListedRace> races_;
};

}  // namespace repotxn::scenario

#endif  // REPOTXN_FUZZ_SCENARIO_SEARCH_RACE_SELECTION_H_
