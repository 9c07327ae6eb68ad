#include "fuzz/scenario/search/deletion_crashes.h"

#include <algorithm>
#include <cstddef>
#include <iterator>
#include <set>
#include <string>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_replace.h"
#include "fuzz/scenario/search/relation.h"

namespace repotxn::scenario {
namespace {

// A round of background work makes up to a hundred calls of the file system.
constexpr int kDiskPointStride = 7;

// Where the deleted thing is at first: durable, only in the log, or written and not synced. The
// last two are for refs. REPO stands for the repository of the deletion.
constexpr const char* kBeforeDeletion[] = {"checkpoint", "", "materialize",
                                           "pack-refs REPO; checkpoint",
                                           "migrate REPO reftable; checkpoint"};
constexpr size_t kPlacesOfFiles = 3;

// How far the deletion has got at the crash.
constexpr const char* kAfterDeletion[] = {
    "materialize; background",
    "",
    "background; checkpoint; background",
    "materialize; background; LARGE-UNDO-RIVAL; materialize; background",
    "clock 2h; background",
    "pack-refs REPO; materialize",
};

// A recovery is not durable at once, so a second crash can undo it.
constexpr const char* kCrashKinds[] = {"crash keep", "crash lose", "crash SEED; crash SEED"};

// Something of another kind takes the place of what is deleted, which no single write can do. The
// replay then finds a file where it expects a directory, or the other way round.
constexpr const char* kReplacements[] = {
    "put-file A d/f x; BEFORE; remove-file A d/f; remove-dir A d; put-file A d y",
    "put-file A d x; BEFORE; remove-file A d; put-file A d/f y",
    "set-ref A refs/heads/w/b c1; BEFORE; set-ref A refs/heads/w/b -; set-ref A refs/heads/w c1",
    "set-ref A refs/heads/w c1; BEFORE; set-ref A refs/heads/w -; set-ref A refs/heads/w/b c1",
    "create B g/a; BEFORE; delete B; remove-group g; create C g",
    "create B g; BEFORE; delete B; create C g/a",
    "put-file A reftable x; BEFORE; remove-file A reftable; migrate A reftable",
    "migrate A reftable; BEFORE; migrate A files; put-file A reftable x",
};

// What the write deletes from the disk, or the empty string if the core need not tell.
std::string CoreKindOf(const FixtureMove& write) {
  const Verb verb = write.info().verb;
  if (write.replaces_packs()) return write.move->modelled.arguments[1] == "all" ? "packs" : "";
  // These delete whatever the repository has, so they are tried on several.
  if (verb == Verb::kMigrate || verb == Verb::kDelete) {
    const std::set<std::string>& types = write.fixture->row_types;
    for (const char* type : {"ref", "file", "member", "rewritten"}) {
      if (types.contains(type) && (verb == Verb::kDelete || type == std::string("ref")))
        return absl::StrCat(write.info().name, " ", type);
    }
  }
  if (verb == Verb::kSharePacks && write.fixture->name == "network") return "shared packs";
  const Subject subject = SubjectOf(write.move->modelled.verb);
  const bool has_files = subject != Subject::kNone && subject != Subject::kObjects;
  return has_files && (absl::StrContains(write.central, "-") || write.central == "=ref")
             ? write.central
             : "";
}

class DeletionCrashLister {
 public:
  explicit DeletionCrashLister(Extent extent) : races_(extent) {}

  void Consider(const FixtureMove& write) {
    const VerbInfo& info = write.info();
    // The model does not know what a call of the store deletes.
    if (info.is_call() && !(write.move->can_be_rival() && write.destroys())) return;
    const bool is_of_deleted = write.fixture->state.at(write.letter + ":repository") == kDeletedRow;
    const bool is_first = races_.IsNew(info.name, is_of_deleted);
    // With Git a crash keeps all files, so there is less to try.
    if (info.needs_git || !info.is_call()) {
      if (!is_first && !write.replaces_packs()) return;
      if (is_of_deleted && info.needs_git) return;
      const size_t places = races_.is_whole() || info.is_call() ? 2 : 1;
      for (size_t before = 0; before < places; ++before)
        Add(write, before, 0, info.needs_git ? 0 : 2);
      return;
    }
    if (is_first) Add(write, 0, 0, 2);
    const std::string kind = races_.is_whole() ? write.move->kind : CoreKindOf(write);
    if (!kind.empty() && races_.IsNew("kind", kind)) AddEachStage(write);
  }

  // Only the fixture of `write` takes part.
  void AddReplacements(const FixtureMove& write) {
    for (const char* replacement : kReplacements) {
      for (size_t before = 0; before < kPlacesOfFiles; ++before) {
        for (const char* crash : kCrashKinds) {
          const std::string steps = absl::StrReplaceAll(
              absl::StrCat("SETUP; ", replacement, "; materialize; ", crash),
              {{"BEFORE", kBeforeDeletion[before]}, {"SEED", absl::StrCat(1 + races_.size())}});
          races_.Add({write.fixture, write.move, write.move}, ShapeOf(steps));
        }
      }
    }
  }

  std::vector<ListedRace> Finish() { return races_.Finish(); }

 private:
  // The core has each two of the three choices together.
  void AddEachStage(const FixtureMove& write) {
    const Subject subject = SubjectOf(write.move->modelled.verb);
    const bool is_on_refs = subject == Subject::kRefs || write.info().verb == Verb::kMigrate;
    const size_t places = is_on_refs ? std::size(kBeforeDeletion) : kPlacesOfFiles;
    for (size_t before = 0; before < places; ++before) {
      for (size_t after = 0; after < std::size(kAfterDeletion) - (is_on_refs ? 0 : 1); ++after) {
        for (size_t crash = 0; crash < std::size(kCrashKinds); ++crash) {
          if (races_.is_whole() || (before + after) % std::size(kCrashKinds) == crash)
            Add(write, before, after, crash);
        }
      }
    }
    // The crash comes between two calls of the file system.
    for (const char* crash : {"crash keep", "crash SEED"}) {
      const std::string steps = StepsOf(write, "checkpoint", "clock 2h; background @disk:1", crash);
      races_.AddPaused({write.fixture, write.move, write.move}, ShapeOf(steps), kDiskPointStride);
    }
  }

  void Add(const FixtureMove& write, size_t before, size_t after, size_t crash) {
    const std::string steps =
        StepsOf(write, kBeforeDeletion[before], kAfterDeletion[after], kCrashKinds[crash]);
    races_.Add({write.fixture, write.move, write.move}, ShapeOf(steps));
  }

  std::string StepsOf(const FixtureMove& write, const char* before, const char* after,
                      const char* crash) const {
    return absl::StrReplaceAll(absl::StrCat("SETUP; ", before, "; RIVAL; ", after, "; ", crash),
                               {{"REPO", write.letter}, {"SEED", absl::StrCat(1 + races_.size())}});
  }

  // A file that has come back may show only in the last checks.
  static RaceShape ShapeOf(const std::string& steps) {
    return {.name = "crash after a deletion", .steps = steps.c_str(), .checks_rest = true};
  }

  RaceSelection races_;
};

}  // namespace

std::vector<ListedRace> ListDeletionCrashes(Extent extent) {
  DeletionCrashLister lister(extent);
  for (const FixtureMove& write : RankedMoves()) lister.Consider(write);
  lister.AddReplacements(*std::ranges::find_if(RankedMoves(), [](const FixtureMove& write) {
    return write.fixture->name == "few-refs" && !write.info().needs_git;
  }));
  return lister.Finish();
}

}  // namespace repotxn::scenario
