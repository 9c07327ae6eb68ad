#include "fuzz/scenario/search/stored_refs.h"

#include <cstddef>
#include <iterator>
#include <string>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_replace.h"
#include "fuzz/scenario/search/relation.h"
#include "storage/base/check.h"

namespace repotxn::scenario {
namespace {

// The steps that store the refs, and the write that then meets them.
struct RefStorage {
  const char* before;
  const char* write;
};

constexpr RefStorage kRefStorages[] = {
    {"", "RIVAL"},
    {"pack-refs A", "RIVAL"},
    {"migrate A reftable", "RIVAL"},
    // A loose file hides another value in packed-refs.
    {"SHADOWS", "RIVAL"},
    // The disk has what only the rival makes, such as a symbolic ref below refs/.
    {"pack-refs A; materialize; RIVAL", "UNDO-RIVAL"},
    {"migrate A reftable; materialize; RIVAL", "UNDO-RIVAL"},
};

constexpr const char* kAroundStoredWrite[] = {
    // An older and a newer reader look before and after the write reaches the disk.
    "T1 begin; WRITE; T2 PROBES; materialize; T1 PROBES; T2 PROBES",
    "WRITE; pack-refs A; T2 PROBES; crash lose",
};

constexpr const char* kAroundStoredRace[] = {
    "T1 CALL; WRITE; T1 commit; CALL",
    "T1 begin; WRITE; materialize; T1 CALL; T1 commit; CALL",
};

// Packs each ref of A with another value, and then gives it its own again.
std::string ShadowSteps(const Fixture& fixture) {
  std::string packing, restoring;
  for (const auto& [name, value] : RowsUnder(fixture.state, "A:ref:")) {
    if (value.starts_with("refs/")) continue;
    REPOTXN_DCHECK(value != "c2");
    absl::StrAppend(&packing, "set-ref A ", name, " c2;");
    absl::StrAppend(&restoring, "set-ref A ", name, " ", value, ";");
  }
  return absl::StrCat(packing, "pack-refs A; materialize;", restoring);
}

class StoredRefLister {
 public:
  explicit StoredRefLister(Extent extent) : races_(extent) {}

  void Consider(const FixtureMove& write) {
    const Step& step = write.move->modelled;
    const std::string feature = races_.is_whole() ? write.fixture->name + write.move->kind : "";
    if (races_.IsNew(write.central, step.arguments[1], feature)) {
      for (const RefStorage& storage : kRefStorages) {
        for (const char* steps : kAroundStoredWrite) Add(write, *write.move, storage, steps);
      }
    }
    for (const Move& call : write.fixture->moves) {
      if (!call.info().is_call() || call.info().needs_git ||
          !SharedRowTypes(call, *write.move).contains("ref"))
        continue;
      const std::string items = RelationOf(call.modelled, step).substr(0, 1);
      bool is_new = races_.IsNew("call", call.info().name, races_.is_whole() ? call.kind : "",
                                 races_.is_whole() ? items + write.central : "");
      is_new |= races_.IsNew("items", items, write.central, call.info().kind == VerbKind::kRead);
      for (size_t i = 0; is_new && i < std::size(kRefStorages); ++i) {
        for (size_t order = 0; order < std::size(kAroundStoredRace); ++order) {
          if (races_.is_whole() || (pairs_ + i) % std::size(kAroundStoredRace) == order)
            Add(write, call, kRefStorages[i], kAroundStoredRace[order]);
        }
      }
      pairs_ += is_new ? 1 : 0;
    }
  }

  std::vector<ListedRace> Finish() { return races_.Finish(); }

 private:
  void Add(const FixtureMove& write, const Move& call, const RefStorage& storage,
           const char* around) {
    const std::string steps =
        absl::StrReplaceAll(absl::StrCat("SETUP;", storage.before, "; materialize;", around),
                            {{"WRITE", storage.write}, {"SHADOWS", ShadowSteps(*write.fixture)}});
    races_.Add({write.fixture, &call, write.move},
               {.name = "refs on the disk", .steps = steps.c_str()});
  }

  RaceSelection races_;
  size_t pairs_ = 0;
};

}  // namespace

std::vector<ListedRace> ListStoredRefs(Extent extent) {
  StoredRefLister lister(extent);
  for (const FixtureMove& write : RankedMoves()) {
    if (write.fixture->row_types.contains("ref") && !write.central.empty() && write.letter == "A" &&
        !write.info().needs_git && SubjectOf(write.info().verb) == Subject::kRefs)
      lister.Consider(write);
  }
  return lister.Finish();
}

}  // namespace repotxn::scenario
