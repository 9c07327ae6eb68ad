#include "fuzz/scenario/search/reader_ages.h"

#include <cstddef>
#include <iterator>
#include <string>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_replace.h"

namespace repotxn::scenario {
namespace {

// In the steps, SLOT is the reader's transaction, and TIP an object that its refs reach. The
// model would allow an abort in place of that object, but the store keeps it for the snapshot.
struct AgedReader {
  const char* take;
  const char* use;  // The run checks the readers of the store after every step.
  const char* leave;
};

constexpr AgedReader kAgedReaders[] = {
    {"SLOT begin", "SLOT read-object REPO TIP raw => ok yes", "SLOT abort"},
    {"SLOT read-object REPO TIP stream @sink", "SLOT read-object REPO TIP tree => ok yes",
     "SLOT commit"},
    {"SLOT snapshot REPO command", "SLOT read-object REPO TIP raw => ok yes", "SLOT abort"},
    {"hold REPO", "", "release"},
    {"read-snapshot REPO", "", "release"},
    {"pin REPO", "", "release"},
};

// REPO is A or its fork. Only its tag reaches c4.
constexpr const char* kBeforeAgedReaders =
    "option no-rest; create A a; push A c1 full; set-ref A refs/heads/main c1; fork A B b;"
    "push A c4 full; set-ref REPO refs/tags/v c4; materialize";

// OLD needs c4, MIDDLE needs c2, and YOUNG needs no garbage.
constexpr const char* kAgeOrders[] = {
    "TAKE-OLD; DROP; PRUNE; TAKE-YOUNG; SWEEP; USE-OLD; USE-YOUNG",
    // The next reader becomes the oldest, and still needs what the second prune has removed.
    ("TAKE-OLD; DROP; push A c2 thin; set-ref REPO refs/tags/v c2; TAKE-MIDDLE; PRUNE; DROP;"
     "PRUNE; TAKE-YOUNG; SWEEP; USE-OLD; LEAVE-OLD; SWEEP; USE-MIDDLE"),
    "TAKE-OLD; DROP; TAKE-YOUNG; PRUNE; LEAVE-YOUNG; SWEEP; USE-OLD",
    // The first reader to come becomes the youngest.
    "T4 begin; put-key store k x; TAKE-OLD; DROP; PRUNE; T4 extend; SWEEP; USE-OLD",
};

std::string AgeStory(const AgedReader& old, const AgedReader& young, const char* order,
                     const char* letter) {
  std::string story = absl::StrCat(kBeforeAgedReaders, ";", order);
  const auto fill = [&](const char* role, const AgedReader& reader, const char* slot,
                        const char* tip) {
    const auto own = [&](const char* steps) {
      return absl::StrReplaceAll(steps, {{"SLOT", slot}, {"TIP", tip}});
    };
    absl::StrReplaceAll({{absl::StrCat("TAKE-", role), own(reader.take)},
                         {absl::StrCat("USE-", role), own(reader.use)},
                         {absl::StrCat("LEAVE-", role), own(reader.leave)}},
                        &story);
  };
  fill("OLD", old, "T1", "c4");
  fill("MIDDLE", young, "T2", "c2");
  fill("YOUNG", young, "T3", "c1");
  absl::StrReplaceAll({{"DROP", "set-ref REPO refs/tags/v -"},
                       {"PRUNE", "repack A prune"},
                       {"SWEEP", "materialize; background"}},
                      &story);
  return absl::StrReplaceAll(story, {{"REPO", letter}});
}

}  // namespace

std::vector<ListedRace> ListReaderAges(Extent extent) {
  RaceSelection races(extent);
  constexpr size_t kKinds = std::size(kAgedReaders);
  for (size_t order = 0; order < std::size(kAgeOrders); ++order) {
    for (size_t old = 0; old < kKinds; ++old) {
      for (size_t young = 0; young < kKinds; ++young) {
        // Readers of one kind share a list in the store, so the core always has two of a kind.
        const bool is_in_core = young == old || young == (old + order) % kKinds;
        for (const char* letter : {"A", "B"}) {
          if (!races.is_whole() && (!is_in_core || (*letter == 'B') != ((old + order) % 2 == 1)))
            continue;
          races.AddStory("readers of two ages", AgeStory(kAgedReaders[old], kAgedReaders[young],
                                                         kAgeOrders[order], letter));
        }
      }
    }
  }
  return races.Finish();
}

}  // namespace repotxn::scenario
