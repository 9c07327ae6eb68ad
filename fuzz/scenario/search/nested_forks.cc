#include "fuzz/scenario/search/nested_forks.h"

#include <cstddef>
#include <iterator>
#include <string>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_replace.h"

namespace repotxn::scenario {
namespace {

constexpr const char* kLineOfForks =
    "create A a; push A c1 full; set-ref A refs/heads/main c1; fork A B b; fork B C c; fork C D d";

struct NestedJoin {
  const char* before;
  const char* call;
};

// A gets c2 after `before`, so no pool that exists by then has it.
constexpr NestedJoin kNestedJoins[] = {
    {"", "join-network A"},
    {"", "join-network B"},
    // The fork leaves A for the pool, and has to take along what its own forks use.
    {"join-network A", "join-network B"},
    {"join-network A", "join-network C"},
    {"join-network A", "fork-network B X x"},
    // The chain is as long as it may be, so the store has to shorten it.
    {"fork D E e", "join-network A"},
    {"fork D E e", "fork E X x"},
    {"join-network A", "fork D X x"},
};

// Each makes USER, or a new fork of it, need c2.
constexpr const char* kNestedUses[] = {
    "set-ref USER refs/heads/main c2",
    "push USER c3 thin",
    "set-ref USER refs/tags/v c2; set-ref USER refs/tags/v -",
    "fork USER K k; set-ref K refs/heads/main c2",
    "fork USER K k; set-ref K refs/heads/main c2; delete K",
};

constexpr const char* kJoinStages[] = {
    "NEED; JOIN",
    "T1 JOIN; NEED; T1 commit",
    "T1 JOIN; T1 commit @partition; NEED; resume",
    "T1 begin; NEED; T1 JOIN; T1 commit",
};

// The use is staged before the join, and commits after it.
constexpr const char* kUsesAcrossJoin[] = {
    "T2 set-ref USER refs/heads/main c2; JOIN; T2 commit",
    "T2 push USER c3 thin; JOIN; T2 commit",
};

std::string NestedStory(const NestedJoin& join, const std::string& steps, const char* user) {
  return absl::StrReplaceAll(absl::StrCat(kLineOfForks, ";", join.before, "; push A c2 thin;",
                                          steps, "; background; has-object USER c2"),
                             {{"JOIN", join.call}, {"USER", user}});
}

}  // namespace

std::vector<ListedRace> ListNestedForks(Extent extent) {
  constexpr const char* kName = "join above forks";
  RaceSelection races(extent);
  for (size_t join = 0; join < std::size(kNestedJoins); ++join) {
    for (const char* user : {"C", "D"}) {
      for (size_t use = 0; use < std::size(kNestedUses); ++use) {
        for (size_t stage = 0; stage < std::size(kJoinStages); ++stage) {
          // The core has each use before the join, and at one of the other stages.
          const size_t drawn = 1 + (join + use) % (std::size(kJoinStages) - 1);
          if (!races.is_whole() && stage != 0 && stage != drawn) continue;
          const std::string steps =
              absl::StrReplaceAll(kJoinStages[stage], {{"NEED", kNestedUses[use]}});
          races.AddStory(kName, NestedStory(kNestedJoins[join], steps, user));
        }
      }
      for (const char* steps : kUsesAcrossJoin)
        races.AddStory(kName, NestedStory(kNestedJoins[join], steps, user));
    }
  }
  return races.Finish();
}

}  // namespace repotxn::scenario
