#include "fuzz/scenario/search/call_pairs.h"

#include <algorithm>
#include <string>
#include <utility>

#include "absl/container/flat_hash_set.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "fuzz/scenario/search/relation.h"

namespace repotxn::scenario {
namespace {

constexpr RaceShape kCallPair = {"pair", "SETUP; T1 CALL; T1 RIVAL; T1 commit; LOOKUPS"};
constexpr RaceShape kPairInNewRepository = {"pair", "SETUP; T1 CALL; T1 NEW-RIVAL; T1 commit"};
// What the first call has found must still be usable after the second.
constexpr RaceShape kPairAndUse = {
    "pair and a use", "SETUP; T1 CALL; T1 RIVAL; T1 set-ref B refs/tags/w c4; T1 commit"};
// Refs must stay whole inside the transaction, even if its commit is going to be refused.
constexpr RaceShape kPairAndRead = {
    "pair and a read", "SETUP; T1 CALL; T1 RIVAL; T1 resolve B refs/heads/main; T1 commit"};
// A fork takes committed packs, whatever the calls have replaced. The push gives a merge its work.
constexpr RaceShape kPairAndFork = {
    "pair and a fork", "SETUP; push B blob full; T1 CALL; T1 RIVAL; T1 fork B Y y; T1 commit"};
// The rival commits first, and may take away an object that only the member's own ref still needs.
// The ref history has expired by then, or the unlink would keep the object for that.
constexpr RaceShape kUnlinkAndRival = {
    "unlink and a rival",
    "SETUP; set-ref A refs/heads/main c1; clock 2h; T1 CALL; RIVAL; T1 commit"};
// The commit has proved its state by then, so only its locks can stop the same rival.
constexpr RaceShape kUnlinkAndLateRival = {
    "unlink and a late rival",
    "SETUP; set-ref A refs/heads/main c1; clock 2h; T1 CALL; T1 commit @partition; RIVAL"};

// Whether it changes links, or moves objects between packs.
bool Rearranges(const Move& move) {
  using enum Verb;
  static constexpr Verb kVerbs[] = {kLink,        kUnlink,     kFork,  kForkNetwork, kPool,
                                    kJoinNetwork, kSharePacks, kMerge, kRepack,      kWriteIndexes};
  return std::ranges::count(kVerbs, move.info().verb) > 0;
}

bool IsAboutPacks(const Move& move) {
  return Rearranges(move) || move.info().verb == Verb::kSetRef ||
         SubjectOf(move.modelled.verb) == Subject::kObjects;
}

bool Unlinks(const Move& move) {
  return move.info().verb == Verb::kUnlink && move.prediction.is_ok();
}

bool HasRepack(const SmallRace& pair) {
  return pair.call->info().verb == Verb::kRepack || pair.rival->info().verb == Verb::kRepack;
}

std::string ActorOf(const Move& move) {
  const std::vector<std::string> letters = LettersOf(move.modelled);
  return letters.empty() ? "B" : letters.front();
}

// The fixtures give c4 the part of the object that a repository sees and does not reach.
bool NamesOtherObject(const Move& move) {
  const auto has = [&](const char* word) {
    return std::ranges::count(move.modelled.arguments, word) > 0;
  };
  return (has("c3") || has("c4")) && has("c3") != has("thin");
}

class PairLister {
 public:
  template <typename Consider>
  static void ForEachPair(const Fixture& fixture, Consider consider) {
    for (const Move& first : fixture.moves) {
      if (!first.info().is_call()) continue;
      for (const Move& second : fixture.moves) {
        if (second.info().is_call()) consider(SmallRace{&fixture, &first, &second, &kCallPair});
      }
    }
  }

  void ConsiderForCore(SmallRace pair) {
    const Move &first = *pair.call, &second = *pair.rival;
    const auto fits = [](const Move& move) {
      return IsAboutPacks(move) && move.prediction.is_ok() && !NamesOtherObject(move) &&
             ActorOf(move) == "B";
    };
    const std::string& place = pair.fixture->name;
    // An unlink must see what the unlink of a borrower or a lender has given up.
    if (Unlinks(first) && Unlinks(second))
      AddIfNew(pair, place, Format(first.modelled), Format(second.modelled));
    // An unlink must not rely on a second link for the objects that it leaves behind.
    if (place == "two-ways" && Unlinks(first) && HasRepack(pair)) {
      AddAs(kUnlinkAndRival, pair);
      AddAs(kUnlinkAndLateRival, pair);
    }
    if (place == "far-copies") {
      if (HasRepack(pair) && (Unlinks(first) || Unlinks(second))) AddAs(kPairAndRead, pair);
      return;
    }
    if (!fits(first) || !fits(second) || !(Rearranges(first) || Rearranges(second))) return;
    if (place == "half-converted" && !pair.needs_git() && Rearranges(first) && Rearranges(second))
      AddAs(kPairAndFork, pair);
    if (!pair.needs_git()) return AddIfNew(pair, place, first.kind, second.kind);
    // A run with Git takes ten times as long.
    if (Unlinks(first) || Unlinks(second)) {
      if (place != "chain" && place != "network") return;
      AddIfNew(pair, place, first.kind, second.kind);
      pair.shape = &kPairAndUse;
      if (first.info().kind == VerbKind::kRead) AddIfNew(pair, "use", place, first.info().name);
    } else if (place == "network" && Rearranges(first) && Rearranges(second)) {
      AddIfNew(pair, first.info().name, second.info().name);
    }
  }

  void Consider(SmallRace pair) {
    const Move &first = *pair.call, &second = *pair.rival;
    const std::string& place = pair.fixture->name;
    const std::string verbs = absl::StrCat(first.info().name, " ", second.info().name);
    const bool is_on_packs =
        IsAboutPacks(first) && IsAboutPacks(second) && first.prediction.is_ok();
    if (is_on_packs && Rearranges(first) && Rearranges(second) && second.prediction.is_ok()) {
      AddIfNew(pair, place, Format(first.modelled), Format(second.modelled));
      if (HasRepack(pair)) AddAs(kPairAndRead, pair);
      AddAs(kPairAndFork, pair);
    } else if (is_on_packs && (Rearranges(first) || Rearranges(second)) &&
               (!pair.needs_git() || Unlinks(first) || Unlinks(second))) {
      AddIfNew(pair, place, first.kind, second.kind, ActorOf(first), ActorOf(second),
               NamesOtherObject(first) || NamesOtherObject(second));
    } else if (ActorOf(first) == "B" && ActorOf(second) == "B") {
      const bool is_ok = first.prediction.is_ok() && second.prediction.is_ok();
      const bool depends_on_place = is_ok && (Rearranges(first) || Rearranges(second));
      AddIfNew(pair, depends_on_place ? place : "", verbs, is_ok);
    }
    if (!first.creates_repository() || !first.prediction.is_ok() ||
        second.modelled.arguments.empty() || second.modelled.arguments.front() != "B")
      return;
    pair.shape = &kPairInNewRepository;
    AddIfNew(pair, "new", IsAboutPacks(first) && IsAboutPacks(second) ? place : "", verbs);
  }

  // The stores of the races have related refs, files, keys and paths.
  void ConsiderRelatives(const SmallRace& pair) {
    if (pair.needs_git() || !pair.call->prediction.changes()) return;
    const auto is_central = [&](const std::string& type) {
      return pair.fixture->row_types.contains(type);
    };
    if (std::ranges::any_of(SharedRowTypes(*pair.rival, *pair.call), is_central))
      AddIfNew(pair, pair.call->kind, pair.rival->kind,
               RelationOf(pair.call->modelled, pair.rival->modelled));
  }

  std::vector<ListedRace> Finish() {
    std::stable_partition(pairs_.begin(), pairs_.end(),
                          [](const ListedRace& each) { return !each.race.needs_git(); });
    return std::move(pairs_);
  }

 private:
  void AddAs(const RaceShape& shape, SmallRace pair) {
    pair.shape = &shape;
    AddIfNew(pair, shape.name, pair.fixture->name, Format(pair.call->modelled),
             Format(pair.rival->modelled));
  }

  template <typename... Parts>
  void AddIfNew(const SmallRace& pair, const Parts&... parts) {
    if (classes_.insert(absl::StrJoin(std::tie(parts...), "|")).second) pairs_.push_back({pair});
  }

  absl::flat_hash_set<std::string> classes_;
  std::vector<ListedRace> pairs_;
};

}  // namespace

std::vector<ListedRace> ListCallPairs() {
  PairLister lister;
  for (const Fixture& fixture : PairFixtures()) {
    PairLister::ForEachPair(fixture, [&](const SmallRace& pair) {
      lister.ConsiderForCore(pair);
      lister.Consider(pair);
    });
  }
  for (size_t i = 0; i < FixtureCount(); ++i)
    PairLister::ForEachPair(FixtureAt(i),
                            [&](const SmallRace& pair) { lister.ConsiderRelatives(pair); });
  return lister.Finish();
}

std::vector<ListedRace> ListCoreCallPairs() {
  PairLister lister;
  for (const Fixture& fixture : PairFixtures())
    PairLister::ForEachPair(fixture, [&](const SmallRace& pair) { lister.ConsiderForCore(pair); });
  return lister.Finish();
}

}  // namespace repotxn::scenario
