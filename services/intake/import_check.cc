#include "services/intake/import_check.h"

#include <memory>
#include <set>
#include <utility>

#include "absl/algorithm/container.h"
#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "objects/format/git_path.h"
#include "refs/foreign_refs.h"
#include "refs/ref_backend.h"
#include "services/adoption_remedy.h"
#include "services/intake/adoption_survey.h"
#include "services/intake/import_blockers.h"
#include "storage/base/client_message.h"
#include "storage/fs/tree_walk.h"
#include "storage/status_macros.h"
#include "txn/fork_network.h"
#include "txn/read_only.h"
#include "txn/transaction.h"

namespace repotxn::txn {
namespace {

// The files of one transaction wait in memory. Only an adopted directory, as with lfs/ in it, is
// likely to have more than this.
constexpr int64_t kRestoredFileBytesMax = int64_t{1} << 30;

}  // namespace

bool IsFaultOfImportedRepository(const absl::Status& status) {
  return absl::IsDataLoss(status) || absl::IsFailedPrecondition(status) ||
         absl::IsInvalidArgument(status) || absl::IsOutOfRange(status);
}

absl::Status AboutImported(absl::string_view name, const absl::Status& status) {
  if (!IsFaultOfImportedRepository(status)) return status;
  return storage::Rewrapped(status.code(), absl::StrCat(name, ": "), status);
}

absl::Status ImportCheck::Load(bool logs_all_refs) {
  REPOTXN_RETURN_IF_ERROR(unpacked_.LoadFormats());
  REPOTXN_ASSIGN_OR_RETURN(const auto ignored, refs::RemoveRefsThatGitIgnores(
                                                   fs_, unpacked_.directory(), unpacked_.format()));
  for (const refs::RefFinding& ref : ignored) NoteNotCopied(ref.name, ref.reason);
  RefBudget budget;
  loaded_ = unpacked_.LoadRefs(logs_all_refs ? &budget : nullptr);
  REPOTXN_RETURN_IF_ERROR(budget.Check());
  if (options_.leaves_out && IsFaultOfImportedRepository(loaded_)) {
    loaded_ = LeaveOutUnreadableRefs(fs_, unpacked_, &report_.left_out);
  }
  std::set<std::string> loops;
  for (const refs::NamedRef& ref : unpacked_.refs()) {
    if (!ref.value.is_symbolic() || ref.value.target() != ref.name) continue;
    loops.insert(ref.name.text());
    NoteNotCopied(ref.name.text(), "a symbolic ref that points to itself");
  }
  unpacked_.ForgetRefs(loops);
  return IsFaultOfImportedRepository(loaded_) ? absl::OkStatus() : loaded_;
}

absl::Status ImportCheck::IndexObjects() {
  if (options_.is_restore) {
    REPOTXN_RETURN_IF_ERROR(TakeStoredFiles());
    REPOTXN_RETURN_IF_ERROR(unpacked_.AcceptUnparsableObjects());
  } else {
    REPOTXN_RETURN_IF_ERROR(unpacked_.AdaptConfig());
    if (options_.leaves_out)
      REPOTXN_RETURN_IF_ERROR(LeaveOutFiles(fs_, unpacked_, &report_.left_out));
  }
  return loaded_.ok() ? unpacked_.CompleteObjects() : absl::OkStatus();
}

// Takes the files as they are and removes them from the copy, so that no later step judges them.
absl::Status ImportCheck::TakeStoredFiles() {
  auto judged = SurveyFiles(fs_, unpacked_.directory());
  if (judged.ok()) {
    absl::c_move(judged->notes, std::back_inserter(report_.notes));
    for (AdoptionFinding& refusal : judged->refusals) {
      // A work tree that a hook made needs no attention.
      if (!refusal.path.starts_with("worktrees/")) report_.notes.push_back(std::move(refusal));
    }
  } else if (!IsFaultOfImportedRepository(judged.status())) {
    return judged.status();
  }
  REPOTXN_RETURN_IF_ERROR(ReadFiles());
  return unpacked_.RemoveOtherFiles();
}

absl::Status ImportCheck::Judge() {
  // Indexing has hashed all objects of a restore.
  if (loaded_.ok() && !options_.is_restore) REPOTXN_RETURN_IF_ERROR(HashObjects());
  if (!report_.refusals.empty()) return absl::OkStatus();
  // The survey explains unreadable refs better than `loaded_` does.
  REPOTXN_RETURN_IF_ERROR(RunSurvey());
  if (survey_.refusals.size() == 1 && survey_.refusals[0].path == "objects") {
    REPOTXN_ASSIGN_OR_RETURN(const bool is_dropped,
                             DropUnreachableObjects("an object is beyond the limits"));
    if (is_dropped) REPOTXN_RETURN_IF_ERROR(RunSurvey());
    if (is_dropped && !survey_.refusals.empty()) report_.left_out.pop_back();
  }
  report_.objects = survey_.objects - std::ssize(survey_.open_objects);
  absl::c_move(survey_.notes, std::back_inserter(report_.notes));
  if (!options_.is_restore)
    absl::c_move(FindShadowedRefs(unpacked_), std::back_inserter(survey_.refusals));
  // History may be missing from a stream with only some objects, although the source has it.
  if (options_.leaves_out && loaded_.ok() && !options_.is_incremental && options_.lenders.empty()) {
    LeaveOutRefs(unpacked_, &survey_.refusals, &report_.left_out);
  }
  if (!survey_.refusals.empty()) {
    Refuse(std::move(survey_.refusals));
    return absl::OkStatus();
  }
  REPOTXN_RETURN_IF_ERROR(loaded_);
  if (!survey_.open_objects.empty()) {
    NoteNotCopied("objects", absl::StrCat(survey_.open_objects.size(),
                                          " unreachable objects that depend on missing ones"));
  }
  return options_.is_restore ? absl::OkStatus() : ReadFiles();
}

absl::Status ImportCheck::HashObjects() {
  REPOTXN_ASSIGN_OR_RETURN(const FsckVerdict verdict, unpacked_.Fsck());
  std::string reason = RefusalByFsck(verdict, fs_, unpacked_.directory());
  if (reason.empty()) return absl::OkStatus();
  // Git serves a repository with such garbage, but here a later push could make it reachable.
  REPOTXN_ASSIGN_OR_RETURN(const bool is_dropped,
                           DropUnreachableObjects("Git cannot read some of them"));
  if (!is_dropped) Refuse({{"", std::move(reason), RefusalKind::kFailsFsck}});
  return absl::OkStatus();
}

absl::StatusOr<bool> ImportCheck::DropUnreachableObjects(absl::string_view cause) {
  // Nothing would be left of a pool without refs.
  if (unpacked_.Tips().empty()) return false;
  const absl::Status dropped = unpacked_.DropUnreachableObjects();
  if (IsFaultOfImportedRepository(dropped)) return false;
  REPOTXN_RETURN_IF_ERROR(dropped);
  report_.left_out.push_back({"objects", absl::StrCat("all unreachable ones, because ", cause)});
  return true;
}

absl::Status ImportCheck::RunSurvey() {
  AdoptOptions options;
  options.lock_age_min = absl::ZeroDuration();  // Nobody else uses the copy.
  options.verify_content = false;  // The survey's `git fsck` would obey the stream's config.
  options.cancellation = options_.cancellation;
  REPOTXN_ASSIGN_OR_RETURN(
      Survey survey, SurveyRepository(fs_, unpacked_.directory(), root_.clock()->Now(), options,
                                      root_.lock_descriptor(), options_.is_restore));
  survey_ = std::move(survey.report);
  return absl::OkStatus();
}

absl::Status ImportCheck::ReadFiles() {
  storage::TreeWalk walk(fs_, unpacked_.directory());
  while (walk.Next()) {
    walk.Prune();  // Only a directory that is copied is entered.
    const std::string& name = walk.relative();
    const objects::PathArea area = objects::AreaOfPath(name);
    if (area == objects::PathArea::kRefs || area == objects::PathArea::kObjects ||
        name == kReadOnlyMarker || name == kSharingMarker)
      continue;
    const auto aside = absl::c_find_if(survey_.set_aside, [&name](const AdoptionFinding& finding) {
      return finding.path == name;
    });
    const absl::Status writable = CheckWritablePath(name);
    if (refs::RefBackend::Of(unpacked_.ref_format()).Owns(name)) {
      if (aside == survey_.set_aside.end()) continue;
      report_.notes.push_back({name, "only the refs are copied: reflogs are not used"});
    } else if (aside != survey_.set_aside.end()) {
      NoteNotCopied(name, aside->reason);
    } else if (!writable.ok()) {
      NoteNotCopied(name, writable.message());
    } else if (walk.kind() == storage::FileKind::kDirectory) {
      files_[name] = FileState{FileState::Kind::kDirectory, 0755, nullptr};
      walk.DescendInto(walk.path());
    } else {
      REPOTXN_RETURN_IF_ERROR(ReadOneFile(name, walk.path()));
    }
  }
  return walk.status();
}

absl::Status ImportCheck::ReadOneFile(const std::string& name, const storage::StorePath& path) {
  REPOTXN_ASSIGN_OR_RETURN(const storage::FileInfo info, fs_.Stat(path));
  const bool is_needed = name == "config" || name == "shallow" || name.starts_with("hooks/");
  // The limits of its stream keep an ordinary import below both bounds.
  if (!is_needed &&
      (info.size > kFileBytesMax || file_bytes_ + info.size > kRestoredFileBytesMax)) {
    NoteNotCopied(name, "too large for one transaction; a restore of the whole store has it");
    return absl::OkStatus();
  }
  file_bytes_ += info.size;
  REPOTXN_ASSIGN_OR_RETURN(std::string content, storage::ReadFile(fs_, path, kFileBytesMax));
  files_[name] = FileState{FileState::Kind::kFile, info.mode & 0777,
                           std::make_shared<const std::string>(std::move(content))};
  return absl::OkStatus();
}

void ImportCheck::Refuse(std::vector<AdoptionFinding> refusals) {
  report_.verdict = ImportVerdict::kRefused;
  report_.refusals = std::move(refusals);
  for (AdoptionFinding& refusal : report_.refusals) {
    const std::string remedy = options_.is_restore ? "choose an older backup" : RemedyFor(refusal);
    absl::StripTrailingAsciiWhitespace(&refusal.reason);
    if (!remedy.empty()) absl::StrAppend(&refusal.reason, "; ", remedy);
  }
}

void ImportCheck::NoteNotCopied(std::string name, absl::string_view reason) {
  report_.notes.push_back({std::move(name), absl::StrCat("not copied: ", reason)});
}

}  // namespace repotxn::txn
