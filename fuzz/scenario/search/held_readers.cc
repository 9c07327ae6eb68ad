#include "fuzz/scenario/search/held_readers.h"

#include <cstddef>
#include <cstdint>
#include <iterator>
#include <string>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_replace.h"
#include "fuzz/scenario/search/relation.h"

namespace repotxn::scenario {
namespace {

// How many writes a reader meets in the core.
enum class ReaderShare : uint8_t {
  kOneWrite,      // It holds nothing, or the same as another reader.
  kEachVerb,      // Each operation.
  kEachEffect,    // Also each effect of a write, and each circumstance.
  kEachMoveKind,  // Also each kind of move, and each effect in each circumstance.
};

// In the steps, REPO stands for the repository that is read.
struct HeldReader {
  std::string name;
  std::string take;
  std::string use;
  ReaderShare share = ReaderShare::kOneWrite;
  bool needs_git = false;
};

// The steps before the reader comes, and those while it is held.
struct HeldCircumstance {
  const char* before;
  const char* during;
  bool is_about_refs = false;
};

// In the first, the write replaces files that the reader may share.
constexpr HeldCircumstance kHeldCircumstances[] = {
    {"materialize", "RIVAL; materialize; background"},
    {"RIVAL; UNDO-RIVAL", "materialize; RIVAL; materialize"},
    {"reopen", "RIVAL; checkpoint; evict"},
    {"materialize", "RIVAL; materialize; UNDO-RIVAL; materialize; RIVAL"},
    // The older reader leaves, so the versions between the two go.
    {"T3 begin; RIVAL; UNDO-RIVAL", "RIVAL; materialize; T3 abort; background"},
    {"checkpoint", "LARGE-RIVAL; checkpoint; clock 2h; background"},
    {"pack-refs REPO; materialize", "RIVAL; materialize; pack-refs REPO; materialize", true},
    {"migrate REPO reftable; materialize", "RIVAL; materialize; pack-refs REPO; materialize", true},
    {"materialize", "RIVAL; migrate REPO reftable; materialize", true},
};

// An object becomes garbage only after the reader has come, whose refs still reach it.
constexpr HeldCircumstance kHeldBesideGarbage = {
    "set-ref REPO refs/tags/v c4; materialize",
    "set-ref REPO refs/tags/v -; RIVAL; materialize; background"};

// Without a row here, the reader of an operation meets one write in the core.
HeldReader ReaderOf(const VerbInfo& info) {
  using enum ReaderShare;
  std::string step = info.name;
  for (const Argument argument : info.arguments) {
    absl::StrAppend(&step, " ",
                    argument == Argument::kRepository ? "REPO" : InfoOf(argument).samples.front());
  }
  HeldReader reader{info.name, step, step, kOneWrite, info.needs_git};
  if (info.kind == VerbKind::kControl)
    reader = {info.name, "T1 " + step, "T1 PROBES; T1 commit", kOneWrite, info.needs_git};
  switch (info.verb) {
    case Verb::kBegin:
      reader.share = kEachMoveKind;
      break;
    case Verb::kBeginReadOnly:
      // The first reads fill its caches.
      reader.take += "; T1 PROBES";
      reader.share = kEachEffect;
      break;
    case Verb::kStage:
      return {info.name, "push REPO c1 full; T1 stage REPO c2 thin", "T1 add-pack REPO; T1 commit",
              kEachVerb};
    case Verb::kHold:
    case Verb::kHoldAll:
      // Only with a bucket does a run check the packs of these.
      return {info.name, "option small-cache; " + step, "bucket-round", kEachVerb};
    case Verb::kSubscribe:
      return {info.name, step, "checkpoint; consume", kEachEffect};
    case Verb::kRefLog:
    case Verb::kReadSnapshot:
      reader.share = kEachEffect;
      break;
    case Verb::kPin:
      return {info.name, step, "release", kEachVerb, true};
    default:
      break;
  }
  return reader;
}

std::vector<HeldReader> AllHeldReaders() {
  using enum ReaderShare;
  // These are calls that hand something out, or that a slow client keeps from returning.
  std::vector<HeldReader> readers = {
      {"snapshot", "push REPO c1 full; T1 snapshot REPO command",
       "T1 capture REPO refs/heads/w c1; T1 snapshot REPO command; T1 commit", kEachEffect, true},
      {"stream", "push REPO c1 full; T1 read-object REPO c1 stream @sink", "T1 commit", kEachVerb},
      {"git-refs", "push REPO c1 full; set-ref REPO refs/heads/w c1; T1 git-refs REPO @sink",
       "T1 git-refs REPO; T1 commit", kEachVerb, true},
  };
  for (const VerbInfo& info : AllVerbs()) {
    const bool ends = IsCommit(info.verb) || info.verb == Verb::kAbort;
    if (info.kind == VerbKind::kStore || (info.kind == VerbKind::kControl && !ends))
      readers.push_back(ReaderOf(info));
  }
  return readers;
}

class HeldReaderLister {
 public:
  explicit HeldReaderLister(Extent extent) : races_(extent) {}

  void Consider(const HeldReader& reader, const FixtureMove& write) {
    using enum ReaderShare;
    const bool has_git = reader.needs_git || write.info().needs_git;
    ReaderShare share = reader.share;
    if (races_.is_whole()) share = share == kOneWrite ? kEachVerb : kEachMoveKind;
    // A run with Git takes ten times as long.
    const bool is_cheap = !has_git || races_.is_whole();
    const std::string& name = reader.name;
    const std::string& central = write.central;
    bool is_new = races_.IsNew(name, share == kOneWrite ? "" : write.info().name);
    if (share >= kEachEffect && !write.info().needs_git && (is_cheap || IsShown(write)))
      is_new |= races_.IsNew(name, "effect", central);
    if (share == kEachMoveKind && is_cheap) {
      if (!central.empty()) is_new |= races_.IsNew(name, "kind", write.move->kind);
      if (write.is_on_repository())
        is_new |= races_.IsNew(name, write.info().name, *write.fixture->row_types.begin());
    }
    if (is_new) Add(reader, write, kHeldCircumstances[0], write.letter);
    if (share == kOneWrite) return;
    if (write.replaces_packs()) ConsiderHousekeeping(reader, write);
    if (share < kEachEffect || central.empty() || (!is_cheap && !IsShown(write))) return;
    const bool is_on_refs = SubjectOf(write.move->modelled.verb) == Subject::kRefs;
    const std::string place = share == kEachMoveKind ? central : is_on_refs ? "refs" : "others";
    for (size_t i = 1; i < std::size(kHeldCircumstances); ++i) {
      if ((is_on_refs || !kHeldCircumstances[i].is_about_refs) && races_.IsNew(name, i, place))
        Add(reader, write, kHeldCircumstances[i], write.letter);
    }
  }

  std::vector<ListedRace> Finish() { return races_.Finish(); }

 private:
  // Whether a snapshot directory shows the write, which needs no Git itself.
  static bool IsShown(const FixtureMove& write) {
    const Subject subject = SubjectOf(write.move->modelled.verb);
    return !write.info().needs_git && (subject == Subject::kRefs || subject == Subject::kFile);
  }

  // B is a fork, whose reader needs the packs of its source.
  void ConsiderHousekeeping(const HeldReader& reader, const FixtureMove& write) {
    const std::string& mode = write.move->modelled.arguments[1];
    if (mode != "all" && mode != "prune" && !races_.is_whole()) return;
    for (const char* letter : {"A", "B"}) Add(reader, write, kHeldBesideGarbage, letter);
  }

  void Add(const HeldReader& reader, const FixtureMove& write, const HeldCircumstance& circumstance,
           const std::string& letter) {
    const std::string name = "held " + reader.name;
    const std::string steps =
        absl::StrReplaceAll(absl::StrCat("SETUP; ", circumstance.before, "; ", reader.take, "; ",
                                         circumstance.during, "; ", reader.use),
                            {{"REPO", letter}});
    races_.Add({write.fixture, write.move, write.move},
               {.name = name.c_str(), .steps = steps.c_str(), .needs_git = reader.needs_git});
  }

  RaceSelection races_;
};

}  // namespace

std::vector<ListedRace> ListHeldReaders(Extent extent) {
  HeldReaderLister lister(extent);
  for (const HeldReader& reader : AllHeldReaders()) {
    for (const FixtureMove& write : RankedMoves()) {
      if (write.info().is_call() && write.move->can_be_rival()) lister.Consider(reader, write);
    }
  }
  return lister.Finish();
}

}  // namespace repotxn::scenario
