#include "services/adoption_remedy.h"

#include "absl/strings/string_view.h"

namespace repotxn::txn {
namespace {

struct RemedyRule {
  RefusalKind kind;
  absl::string_view remedy;
};

constexpr RemedyRule kRemedyRules[] = {
    {RefusalKind::kExplained, ""},
    {RefusalKind::kSymbolicLink, "replace the link with a copy of its target"},
    {RefusalKind::kSpecialFile, "remove it"},
    {RefusalKind::kLockInUse, "stop whatever writes to the repository, then remove the file"},
    {RefusalKind::kGrafts, "run `git replace --convert-graft-file` in it"},
    {RefusalKind::kRemoteObjects,
     "make a full copy with `git clone --mirror` from its origin, and use that"},
    {RefusalKind::kGitTooOld,
     "or run `git refs migrate --ref-format=files` in it, with Git 2.46 or later"},
    {RefusalKind::kUnknownExtension, "make a plain copy with `git clone --mirror`, and use that"},
    {RefusalKind::kRedirection, "use the repository that this file names"},
    {RefusalKind::kLinkedWorkTree, "run `git worktree remove` or `git worktree prune` in it"},
    {RefusalKind::kNotBare, "run `git config core.bare true` in it"},
    {RefusalKind::kWorkTree, "run `git config --unset core.worktree` in it"},
    {RefusalKind::kIncludedConfig,
     "copy the included settings into config, and remove the include"},
    {RefusalKind::kNoRepository, "name the directory that holds HEAD, objects and refs"},
    {RefusalKind::kBadHead, "write a line such as `ref: refs/heads/main` to HEAD"},
    {RefusalKind::kMissingObject,
     "fetch the missing objects from another copy, or delete the ref with `git update-ref -d`"},
    {RefusalKind::kBranchIsNoCommit, "delete the ref with `git update-ref --no-deref -d`"},
    {RefusalKind::kFailsFsck,
     "repair what `git fsck --full` reports, or restore the repository from a backup"},
    {RefusalKind::kSharesWithRefused,
     "fix that repository, or move it out of the tree to give it up"},
    {RefusalKind::kPathTaken,
     "rename the directory, or give it another path in a command of its own"},
    {RefusalKind::kBadAlternates,
     "run `git repack -a -d` in it, then remove objects/info/alternates"},
};

}  // namespace

std::string RemedyFor(const AdoptionFinding& refusal) {
  for (const RemedyRule& rule : kRemedyRules) {
    if (refusal.kind == rule.kind) return std::string(rule.remedy);
  }
  if (refusal.path == "objects")
    return "rewrite the history that has it, and run `git gc --prune=now`";
  if (refusal.path == "config" || refusal.path == "packed-refs") return "correct this file";
  if (!refusal.path.empty()) return "correct or remove this file";
  return "check its owner and permissions, and that `git fsck --full` passes in it";
}

}  // namespace repotxn::txn
