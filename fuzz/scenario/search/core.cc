#include "fuzz/scenario/search/core.h"

#include <algorithm>
#include <iterator>
#include <random>
#include <set>
#include <string>
#include <tuple>

#include "absl/container/flat_hash_set.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "fuzz/scenario/model/model_graph.h"
#include "fuzz/scenario/search/call_pairs.h"
#include "fuzz/scenario/search/deletion_crashes.h"
#include "fuzz/scenario/search/held_readers.h"
#include "fuzz/scenario/search/nested_forks.h"
#include "fuzz/scenario/search/own_writes.h"
#include "fuzz/scenario/search/purged_calls.h"
#include "fuzz/scenario/search/reader_ages.h"
#include "fuzz/scenario/search/relation.h"
#include "fuzz/scenario/search/repeated_reads.h"
#include "fuzz/scenario/search/repeated_requests.h"
#include "fuzz/scenario/search/stored_refs.h"
#include "fuzz/scenario/search/waiting_races.h"

namespace repotxn::scenario {
namespace {

// A whole commit passes about two hundred points, of which the core can afford only a few.
constexpr int kCommitPointStride = 23;

// These need no second transaction, or only the store's own, so the enumeration lacks them.
constexpr RaceShape kAfterOwnWrite = {"own write", "SETUP; T1 RIVAL; T1 CALL; T1 commit"};
constexpr RaceShape kAfterRefusal = {"own refusal", "SETUP; T1 CALL; T1 READ; T1 RIVAL; T1 commit"};
constexpr RaceShape kReplayedPacking = {"restart", "SETUP; T1 CALL; RIVAL; T1 commit; crash lose"};
// A published prune shows in the state. Until then, only its announcement stops a use.
constexpr RaceShape kUnpublishedPrune = {"unpublished rival",
                                         "SETUP; T1 CALL; T2 RIVAL; T2 commit @publish; T1 commit"};

// Each read has to merge packed refs, loose files and the overlay.
constexpr RaceShape kMixedState = {"mixed state",
                                   "SETUP; THIRD; pack-refs A; materialize; TWIN-RIVAL; "
                                   "materialize; RIVAL; READS; THIRD; TWIN-RIVAL; READS"};
// The first reads fill the caches, and T3 keeps the pruned packs on the disk.
constexpr RaceShape kPrunedState = {
    "after a prune", "SETUP; READS; T3 begin; RIVAL; READS; T3 abort; background; LOOKUPS"};

// What a pair of moves can show. The first kinds are chosen first.
enum class Meeting : uint8_t {
  kDecisive,   // The rival changes the call's result or removes its object, so a lost lock shows.
  kColliding,  // The rival writes something that the call uses.
  kNearMiss,   // The rival writes a relative of the call's item, or something else in its place.
};

struct CorePair {
  SmallRace race;
  Meeting meeting = Meeting::kNearMiss;
  std::string central;  // The rows in question that the fixture is populated for.
  std::string items;    // See RelationOf().
  // Whether the rival writes a row that the call uses, other than that of a whole repository.
  bool shares_item = false;
};

std::string CentralAmong(std::set<std::string> types, const Fixture& fixture) {
  std::erase_if(types, [&](const std::string& type) { return !fixture.row_types.contains(type); });
  return absl::StrJoin(types, ",");
}

bool MayPrune(const Move& move) {
  return move.modelled.verb == Verb::kRepack || move.modelled.verb == Verb::kUnlink;
}

bool IsFullMaintenance(const Move& move) {
  const std::string step = Format(move.modelled);
  return step == "merge A all" || step == "repack A prune" || step == "write-indexes A";
}

// The state after the move, without the objects that it is free to drop.
Rows LeanStateAfter(const Move& move) {
  Rows after = move.prediction.view.Result();
  if (!MayPrune(move)) return after;
  RowView view = move.prediction.view;
  std::erase_if(after, [&](const auto& row) {
    const std::string& key = row.first;
    return row.second == kOptionalObject &&
           !RequiredObjects(view, UsersOf(view, key.substr(0, key.find(':'))))
                .contains(key.substr(key.rfind(':') + 1));
  });
  return after;
}

bool Differs(const Move& move, const Rows& state) {
  return Predict(move.modelled, &state).result != move.prediction.result;
}

void AddCorePairs(const Fixture& fixture, const Move& rival, std::vector<CorePair>* pairs) {
  const Rows after = LeanStateAfter(rival);
  const std::string written = CentralAmong(SharedRowTypes(rival, rival), fixture);
  for (const Move& call : fixture.moves) {
    CorePair pair{{&fixture, &call, &rival}, Meeting::kNearMiss, written, {}};
    std::set<std::string> types = SharedRowTypes(call, rival);
    pair.shares_item = !types.empty() && !types.contains("repository");
    // A prune does not read the uses that it loses to.
    const bool is_of_use =
        MayPrune(call) && call.prediction.is_ok() && Differs(rival, LeanStateAfter(call));
    if (is_of_use || !types.empty()) {
      const bool decides = is_of_use || Differs(call, after);
      if (is_of_use || (decides && MayPrune(rival))) types.insert("removed");
      pair.meeting = decides ? Meeting::kDecisive : Meeting::kColliding;
      pair.central = CentralAmong(std::move(types), fixture);
    } else if (!rival.info().is_call()) {
      pair.central = CentralAmong(SharedRowTypes(call, call), fixture);
    }
    if (pair.meeting == Meeting::kNearMiss && pair.central.empty()) continue;
    pair.items = RelationOf(call.modelled, rival.modelled);
    pairs->push_back(std::move(pair));
  }
}

class CoreChooser {
 public:
  void Consider(const CorePair& pair) {
    const Move &call = *pair.race.call, &rival = *pair.race.rival;
    if (!call.info().is_call() || !rival.info().is_call()) return ConsiderStoreCall(pair);
    if (!pair.race.needs_git() && !call.prediction.is_ok()) ConsiderFailingCall(pair);
    if (pair.meeting == Meeting::kNearMiss) return ConsiderNearMiss(pair);
    bool is_new = IsNew("pair", call.info().name, rival.info().name, pair.shares_item);
    if (!pair.central.empty() && !pair.race.needs_git()) is_new |= IsNewEdge(pair);
    if (is_new) Add(pair, FixedShapes().front());
    if (pair.central.empty()) return;
    if (pair.meeting == Meeting::kColliding) return ConsiderHiddenCollision(pair);
    pair.race.needs_git() ? ConsiderPrune(pair) : ConsiderShapes(pair);
  }

  void ConsiderStateAfter(const Fixture& fixture, const Move& write) {
    if (!write.prediction.changes() || CentralAmong(SharedRowTypes(write, write), fixture).empty())
      return;
    const CorePair pair{
        {&fixture, &write, &write, nullptr, races_.size()}, Meeting::kColliding, {}, {}};
    if (write.modelled.verb == Verb::kRepack) {
      if (write.modelled.arguments[1] == "prune" && IsNew("pruned", fixture.name))
        Add(pair, kPrunedState);
    } else if (!write.info().needs_git && !fixture.row_types.contains("removed") &&
               IsNew("mixed", fixture.name, write.kind)) {
      Add(pair, kMixedState);
    }
  }

  std::vector<ListedRace> Finish() {
    std::ranges::stable_sort(races_, {}, [](const ListedRace& each) {
      return std::tuple(each.race.needs_git(), each.first_point > 0, each.race.shape);
    });
    return std::move(races_);
  }

 private:
  template <typename... Parts>
  bool IsNew(const Parts&... parts) {
    return features_.insert(absl::StrJoin(std::tie(parts...), "|")).second;
  }

  // Each call meets each relative, as does each kind of write, on both sides of the verdict.
  bool IsNewEdge(const CorePair& pair) {
    const Move &call = *pair.race.call, &rival = *pair.race.rival;
    const bool misses = pair.meeting == Meeting::kNearMiss;
    const bool has_range = call.modelled.verb == Verb::kScanKeys;
    bool is_new = IsNew("call", misses && !has_range ? call.info().name : call.kind, pair.items,
                        misses, has_range ? rival.effects : "");
    is_new |= IsNew("write", rival.effects, pair.items, misses, call.prediction.changes());
    return is_new;
  }

  // A failed call stages nothing, and a write of its own transaction can remove the reason.
  void ConsiderFailingCall(const CorePair& pair) {
    const Move &call = *pair.race.call, &rival = *pair.race.rival;
    if (pair.central.empty() || !IsInOnePlace(pair)) return;
    if (call.info().verb == rival.info().verb && IsNew("refusal", call.kind))
      Add(pair, kAfterRefusal);
    if (pair.meeting == Meeting::kDecisive && rival.effects.starts_with('-') &&
        IsNew("enabled", call.kind, pair.items))
      Add(pair, kAfterOwnWrite);
  }

  void ConsiderNearMiss(const CorePair& pair) {
    const Move &call = *pair.race.call, &rival = *pair.race.rival;
    if (!call.prediction.is_ok() && call.info().kind == VerbKind::kWrite) return;
    const bool is_here = IsInOnePlace(pair);
    if (rival.info().needs_git) {
      if (is_here && !call.info().needs_git && call.prediction.changes() && MayPrune(rival) &&
          IsNew("beside a prune", rival.info().name,
                static_cast<int>(SubjectOf(call.modelled.verb))))
        Add(pair, FixedShapes().front());
      return;
    }
    bool is_new = is_here && call.prediction.is_ok() &&
                  IsNew("miss", call.info().name, MayPrune(call) ? pair.central : "");
    if (!pair.items.empty() && !call.info().needs_git)
      is_new |=
          is_here ? IsNewEdge(pair) : pair.items[0] == '=' && IsNew("elsewhere", call.info().name);
    if (is_new) Add(pair, FixedShapes().front());
    // Whatever the rival writes, these could carry an earlier read past it.
    const bool moves_snapshot =
        call.modelled.verb == Verb::kExtend || call.modelled.verb == Verb::kSnapshot;
    if (moves_snapshot && is_here && pair.central == "key" && IsNew("moved", call.info().name))
      AddPaused(pair, PausedShapes()[1], call.info().needs_git ? 4 : 1);
  }

  // The call returns the same after the rival, so a lost lock shows only in a third step or on the
  // disk.
  void ConsiderHiddenCollision(const CorePair& pair) {
    const Move &call = *pair.race.call, &rival = *pair.race.rival;
    if (pair.race.fixture->row_types.contains("indexed") && IsFullMaintenance(call) &&
        IsFullMaintenance(rival)) {
      for (const RaceShape& shape : FixedShapes().first(2)) Add(pair, shape);
    } else if (!pair.race.needs_git() && call.prediction.changes() &&
               rival.effects.starts_with('-') &&
               IsNew("spoiled", call.info().name, rival.effects, pair.items)) {
      Add(pair, FixedShapes()[2]);
    }
  }

  // The model does not know what a call of the store reads or writes.
  void ConsiderStoreCall(const CorePair& pair) {
    const bool is_first = !pair.race.call->info().is_call();
    const Move &own = is_first ? *pair.race.call : *pair.race.rival,
               &other = is_first ? *pair.race.rival : *pair.race.call;
    if (other.info().needs_git || !other.prediction.changes() || !IsInOnePlace(pair)) return;
    const bool names_repository = !LettersOf(own.modelled).empty() && !own.info().needs_git;
    const bool packs = own.modelled.verb == Verb::kPackRefs && pair.central == "ref";
    if (packs && is_first &&
        IsNew("replay", pair.race.fixture->name, other.effects, LettersOf(own.modelled).front()))
      Add(pair, kReplayedPacking);
    if (IsNew("store", own.info().name, is_first, names_repository ? pair.central : "",
              packs ? other.effects : ""))
      Add(pair, FixedShapes().front());
  }

  void ConsiderShapes(const CorePair& pair) {
    const Move &call = *pair.race.call, &rival = *pair.race.rival;
    const bool reads = call.info().kind == VerbKind::kRead;
    // One pair takes one shape, so that the shapes meet many different pairs.
    const auto is_due = [&](const RaceShape& shape) {
      bool is_new =
          IsNew(shape.steps, pair.central, reads, reads ? rival.effects.substr(0, 1) : "");
      if (shape.is_basic)
        is_new |= IsNew(shape.steps, call.info().name, reads ? rival.effects.substr(0, 1) : "");
      return is_new;
    };
    bool has_other = false;
    if (!done_.contains(absl::StrCat(call.info().name, pair.central, rival.effects))) {
      for (const RaceShape& shape : FixedShapes().subspan(1)) {
        if ((has_other && !shape.is_basic) || !is_due(shape)) continue;
        Add(pair, shape);
        has_other |= !shape.is_basic;
      }
      if (!has_other) done_.insert(absl::StrCat(call.info().name, pair.central, rival.effects));
    }
    for (const RaceShape& shape : PausedShapes()) {
      if (shape.is_basic != reads || !IsNew(shape.steps, reads ? call.info().name : pair.central))
        continue;
      AddPaused(pair, shape, reads ? 1 : kCommitPointStride);
    }
  }

  // Objects have no locks, so each use meets a removal in both orders, and in each kind of chain.
  void ConsiderPrune(const CorePair& pair) {
    const bool is_first = MayPrune(*pair.race.call);
    const Move &prune = is_first ? *pair.race.call : *pair.race.rival,
               &user = is_first ? *pair.race.rival : *pair.race.call;
    if (!MayPrune(prune) || user.info().needs_git || !user.prediction.is_ok() ||
        !prune.prediction.is_ok() ||
        (prune.modelled.verb == Verb::kRepack && prune.modelled.arguments[1] != "prune"))
      return;
    const Verb verb = user.modelled.verb;
    const bool is_common = verb == Verb::kSetRef || verb == Verb::kPush;
    if (verb == Verb::kPush && user.modelled.arguments[2] != "thin") return;
    const std::string place =
        is_common ? absl::StrCat(pair.race.fixture->name, IsInOnePlace(pair)) : "";
    if (IsNew("use", is_first, prune.info().name,
              user.info().kind == VerbKind::kRead ? user.kind : InfoOf(verb).name, place))
      Add(pair, FixedShapes().front());
    if (!is_common) return;
    if (!is_first && IsNew("unpublished", prune.info().name, user.info().name, place))
      Add(pair, kUnpublishedPrune);
    if (IsNew("late use", is_first, prune.info().name, user.info().name, IsInOnePlace(pair)))
      Add(pair, FixedShapes()[1]);
    for (const RaceShape& shape : FixedShapes().subspan(2)) {
      if (IsNew("use in shape", is_first, shape.name)) return Add(pair, shape);
    }
  }

  static bool IsInOnePlace(const CorePair& pair) {
    const Step &call = pair.race.call->modelled, &rival = pair.race.rival->modelled;
    if (SubjectOf(call.verb) == Subject::kKeys && !pair.items.empty())
      return call.arguments[0] == rival.arguments[0];
    const std::vector<std::string> own = LettersOf(call), other = LettersOf(rival);
    return own.empty() || other.empty() || own.front() == other.front();
  }

  void Add(const CorePair& pair, const RaceShape& shape) {
    races_.push_back({pair.race});
    races_.back().race.shape = &shape;
  }

  void AddPaused(const CorePair& pair, const RaceShape& shape, int stride) {
    Add(pair, shape);
    races_.back().point_stride = stride;
    races_.back().first_point =
        1 + static_cast<int>(pair.race.seed % static_cast<uint64_t>(stride));
  }

  absl::flat_hash_set<std::string> features_;
  absl::flat_hash_set<std::string> done_;  // The kinds of pair for which no shape is left.
  std::vector<ListedRace> races_;
};

// Among equals the order is random, so that no name or fixture is always the one that is tried.
void OrderCorePairs(uint64_t seed, std::vector<CorePair>* pairs) {
  std::mt19937_64 random(seed);
  for (CorePair& pair : *pairs) pair.race.seed = random();
  std::ranges::sort(*pairs, {}, [](const CorePair& pair) {
    return std::tuple(pair.meeting, pair.central.empty(), pair.race.seed);
  });
}

}  // namespace

std::vector<ListedRace> ListCoreRaces() {
  std::vector<CorePair> pairs;
  for (size_t i = 0; i < FixtureCount(); ++i) {
    for (const Move& rival : FixtureAt(i).moves) {
      if (rival.can_be_rival()) AddCorePairs(FixtureAt(i), rival, &pairs);
    }
  }
  OrderCorePairs(/*seed=*/1, &pairs);
  CoreChooser chooser;
  for (const CorePair& pair : pairs) chooser.Consider(pair);
  for (size_t i = 0; i < FixtureCount(); ++i) {
    for (const Move& write : FixtureAt(i).moves) chooser.ConsiderStateAfter(FixtureAt(i), write);
  }
  std::vector<ListedRace> core = chooser.Finish();
  std::ranges::copy(ListCoreCallPairs(), std::back_inserter(core));
  for (const auto list :
       {ListHeldReaders, ListRepeatedReads, ListOwnWrites, ListDeletionCrashes, ListWaitingRaces,
        ListReaderAges, ListNestedForks, ListStoredRefs, ListRepeatedRequests, ListPurgedCalls})
    std::ranges::copy(list(Extent::kCore), std::back_inserter(core));
  std::stable_partition(core.begin(), core.end(),
                        [](const ListedRace& each) { return !each.race.needs_git(); });
  return core;
}

}  // namespace repotxn::scenario
