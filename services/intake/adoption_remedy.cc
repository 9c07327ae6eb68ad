#include "services/adoption_remedy.h"

#include "absl/strings/match.h"
#include "absl/strings/string_view.h"

namespace repotxn::txn {
namespace {

struct RemedyRule {
  absl::string_view reason;  // How it starts.
  absl::string_view remedy;
};

constexpr absl::string_view kFullCloneRemedy =
    "make a full copy with `git clone --mirror` from its origin, and use that";
constexpr absl::string_view kMissingHistoryRemedy =
    "fetch the missing objects from another copy, or delete the ref with `git update-ref -d`";
constexpr absl::string_view kOtherPathRemedy =
    "rename the directory, or give it another path in a command of its own";

constexpr RemedyRule kRemedyRules[] = {
    {"symbolic link", "replace the link with a copy of its target"},
    {"special file", "remove it"},
    {"lock file", "stop whatever writes to the repository, then remove the file"},
    {"grafts", "run `git replace --convert-graft-file` in it"},
    {"HTTP alternates", kFullCloneRemedy},
    {"partial clone", kFullCloneRemedy},
    {"repository needs the extension partialclone", kFullCloneRemedy},
    {"the ref format",
     "or run `git refs migrate --ref-format=files` in it, with Git 2.46 or later"},
    {"repository needs the extension", "make a plain copy with `git clone --mirror`, and use that"},
    {"redirects Git", "use the repository that this file names"},
    {"linked work tree", "run `git worktree remove` or `git worktree prune` in it"},
    {"repository is not bare", "run `git config core.bare true` in it"},
    {"repository has a work tree", "run `git config --unset core.worktree` in it"},
    {"configuration includes", "copy the included settings into config, and remove the include"},
    {"not a bare repository", "name the directory that holds HEAD, objects and refs"},
    {"HEAD ", "write a line such as `ref: refs/heads/main` to HEAD"},
    {"points to a missing object", kMissingHistoryRemedy},
    {"depends on an object", kMissingHistoryRemedy},
    {"is a branch but", "delete the ref with `git update-ref --no-deref -d`"},
    {"git fsck", "repair what `git fsck --full` reports, or restore the repository from a backup"},
    {"shares objects with", "fix that repository, or move it out of the tree to give it up"},
    {"path already exists", kOtherPathRemedy},
    {"a parent of the path", kOtherPathRemedy},
    {"a path cannot be both", kOtherPathRemedy},
    {"another directory in the tree", kOtherPathRemedy},
    {"the path api", kOtherPathRemedy},
    {"alternate", "run `git repack -a -d` in it, then remove objects/info/alternates"},
};

}  // namespace

std::string RemedyFor(const AdoptionFinding& refusal) {
  for (const RemedyRule& rule : kRemedyRules) {
    if (absl::StartsWith(refusal.reason, rule.reason)) return std::string(rule.remedy);
  }
  if (absl::StrContains(refusal.reason, "; ")) return "";
  if (refusal.path == "objects")
    return "rewrite the history that has it, and run `git gc --prune=now`";
  if (refusal.path == "config" || refusal.path == "packed-refs") return "correct this file";
  if (!refusal.path.empty()) return "correct or remove this file";
  return "check its owner and permissions, and that `git fsck --full` passes in it";
}

}  // namespace repotxn::txn
