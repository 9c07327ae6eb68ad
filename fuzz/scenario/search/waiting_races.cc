#include "fuzz/scenario/search/waiting_races.h"

#include <algorithm>
#include <cstddef>
#include <iterator>
#include <string>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_replace.h"
#include "fuzz/scenario/search/relation.h"

namespace repotxn::scenario {
namespace {

// A checkpoint or a merge passes several hundred points.
constexpr int kWaitingPointStride = 23;

// The setup of a fixture may have written its packs, so these come after it. A is the pool of REPO,
// or REPO itself.
constexpr const char* kNewPacks =
    "push A c6 full; set-ref REPO refs/tags/w c6; write-object REPO c4";

// The steps around the one that meets the waiting packs. The first suits a run with Git.
constexpr const char* kAroundWaitingPacks[] = {
    "SETUP; PACKS; RIVAL; has-object REPO c6; hold REPO",
    "SETUP; PACKS; RIVAL; background; crash SEED",
    // A waiting pack replaces some that are on the disk.
    "SETUP; checkpoint; PACKS; merge REPO all; RIVAL; background; checkpoint; crash lose",
    // The third pack goes to the disk, and background work writes another.
    "option few-packs; SETUP; materialize; PACKS; push REPO c3 full; RIVAL; background; reopen",
    "SETUP; T1 RIVAL; PACKS; T1 commit; hold-all",
};

// B borrows from A, and READER stands for a step on one of the two.
constexpr const char* kWithFork =
    "create A a; fork A B b; push A c1 full; set-ref A refs/tags/v c1; set-ref B refs/tags/v c1";

// The packs that the reader has had written are replaced by one that waits, and that one again.
constexpr const char* kMergesUnderReader[] = {
    "READER; push A c2 thin; merge A all; background",
    "READER; push A c2 thin; merge A all; push A c3 thin; merge A all; background",
    "push A c2 thin; merge A all; READER; push A c3 thin; merge A all; background; evict",
};

constexpr const char* kPausesAmongWaitingPacks[] = {
    "push A c2 thin; hold B @any:1; merge A all; background; resume",
    "push A c2 thin; merge A all @any:1; checkpoint; resume; background; crash lose",
    "push A c2 thin; checkpoint @any:1; merge A all; background; resume; crash lose",
    "push A c2 thin; merge A all; background @any:1; hold B; has-object B c2",
    "push A c2 thin @any:1; checkpoint; resume; crash lose",
    "push A c2 thin; checkpoint @disk:1; crash SEED",
};

// The objects directory changes while packs, or the refs that go with them, are only in memory.
constexpr const char* kChangesOfObjects[] = {
    "pin B; unlink B A; crash keep",
    "materialize; push A c2 thin; set-ref A refs/tags/w c2; write-indexes A; crash keep",
    "materialize; set-ref B refs/tags/v -; clock 2h; unlink B A; crash keep",
    ("push A c2 thin; set-ref B refs/tags/w c2; materialize; set-ref B refs/tags/w -; "
     "repack A prune; push B c4 full; background; crash keep"),
};

class WaitingRaceLister {
 public:
  explicit WaitingRaceLister(Extent extent) : races_(extent) {}

  void Consider(const FixtureMove& step) {
    const VerbInfo& info = step.info();
    const bool has_objects = step.fixture->row_types.contains("removed");
    const bool is_first = races_.IsNew(info.name);
    const bool may_use_packs = step.is_on_repository() || !info.is_call() ||
                               SubjectOf(step.move->modelled.verb) == Subject::kObjects;
    const bool is_on_chain =
        has_objects && may_use_packs && step.move->prediction.is_ok() &&
        races_.IsNew(info.name, step.letter == "A", races_.is_whole() ? step.fixture->name : "");
    if (!is_first && !is_on_chain) return;
    // A run with Git takes ten times as long.
    const size_t count = info.needs_git && !races_.is_whole() ? 1 : std::size(kAroundWaitingPacks);
    for (size_t i = 0; i < count; ++i) Add(step, "waiting packs", kAroundWaitingPacks[i]);
  }

  // These have their own setup, so `any` only fills the places of a race.
  void AddStories(const FixtureMove& any) {
    const auto add = [&](const std::string& story, bool needs_git = false) {
      Add(any, "waiting packs in use", absl::StrCat(kWithFork, "; ", story), needs_git);
    };
    for (const char* story : kPausesAmongWaitingPacks) add(story);
    add("push A c2 thin; scrub; has-object B c2");
    for (const char* story : kChangesOfObjects) add(absl::StrCat("option follower; ", story), true);
    // A pack that is committed between the hold and the listing is linked while it waits.
    Add(any, "waiting packs in use",
        absl::StrCat(kWithFork, "; T1 pool A P p @any:1; push A c4 full; resume; T1 commit"),
        /*needs_git=*/false, /*stride=*/5);
    for (const char* error : {"EIO", "ENOSPC"}) {
      for (int call = 1; call <= 12; call += races_.is_whole() ? 1 : 3) {
        for (const char* end : {"heal; hold B", "crash SEED", "reopen"}) {
          add(absl::StrCat("option reserve; fail-from repositories ", call, " ", error,
                           "; checkpoint; has-object B c1; push A c2 thin; ", end));
        }
      }
    }
    for (const char* letter : {"A", "B"}) {
      for (const Verb reader : {Verb::kHold, Verb::kReadSnapshot, Verb::kPin}) {
        const std::string step = absl::StrCat(InfoOf(reader).name, " ", letter);
        for (const char* story : kMergesUnderReader)
          add(absl::StrReplaceAll(story, {{"READER", step}}), InfoOf(reader).needs_git);
      }
      // Git needs the base of this push, and the hook reads the commit.
      add(absl::StrCat("option hooks; write-object A c2; set-ref B refs/tags/w c2; push ", letter,
                       " c3 thin"),
          true);
    }
  }

  std::vector<ListedRace> Finish() { return races_.Finish(); }

 private:
  void Add(const FixtureMove& step, const char* name, const std::string& story,
           bool needs_git = false, int stride = kWaitingPointStride) {
    const std::string steps =
        absl::StrReplaceAll(absl::StrReplaceAll(story, {{"PACKS", kNewPacks}}),
                            {{"REPO", step.letter}, {"SEED", absl::StrCat(1 + races_.size())}});
    const bool is_paused = absl::StrContains(steps, "@");
    const SmallRace race{step.fixture, step.move, step.move};
    const RaceShape shape{
        .name = name, .steps = steps.c_str(), .needs_git = needs_git, .checks_rest = true};
    is_paused ? races_.AddPaused(race, shape, stride) : races_.Add(race, shape);
  }

  RaceSelection races_;
};

}  // namespace

std::vector<ListedRace> ListWaitingRaces(Extent extent) {
  WaitingRaceLister lister(extent);
  for (const FixtureMove& step : RankedMoves()) lister.Consider(step);
  lister.AddStories(*std::ranges::find_if(
      RankedMoves(), [](const FixtureMove& step) { return !step.info().needs_git; }));
  return lister.Finish();
}

}  // namespace repotxn::scenario
