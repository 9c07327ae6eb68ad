#include "txn/calls/history_search.h"

#include "absl/strings/match.h"
#include "absl/strings/str_split.h"
#include "objects/read/ancestry.h"
#include "storage/status_macros.h"
#include "txn/calls/git_runner.h"

namespace repotxn::txn {
namespace {

// The later kind of generation numbers derives from dates, and one beyond 34 bits makes Git miss
// ancestors.
enum class Generations : uint8_t { kLevels, kDates };

absl::StatusOr<objects::GitResult> AskMergeBase(const TransactionParts& parts,
                                                const RepositoryId& id, absl::string_view mode,
                                                const ObjectId& one, const ObjectId& other,
                                                Generations generations) {
  REPOTXN_ASSIGN_OR_RETURN(const ObjectScratch scratch,
                           ObjectScratch::Make(parts, id, /*reads_history=*/true));
  auto command = scratch.Command({"merge-base", std::string(mode), one.ToHex(), other.ToHex()});
  if (generations == Generations::kLevels)
    command.settings.emplace_back("commitGraph.generationVersion=1");
  REPOTXN_ASSIGN_OR_RETURN(objects::GitResult result, scratch.Run(command, /*exit_code_max=*/1));
  // The code 1 means no. Git 2.39 also gives it when it cannot read a commit.
  if (!result.errors.empty()) REPOTXN_RETURN_IF_ERROR(CheckGitSucceeded(command, result));
  return result;
}

}  // namespace

absl::StatusOr<bool> SearchAncestor(const TransactionParts& parts, const RepositoryId& id,
                                    ObjectView& view, const ObjectId& ancestor,
                                    const ObjectId& descendant) {
  auto near = objects::Ancestry(kNearCommitsMax).IsAncestor(view, ancestor, descendant);
  if (!absl::IsOutOfRange(near.status())) return near;
  const auto asked =
      AskMergeBase(parts, id, "--is-ancestor", ancestor, descendant, Generations::kLevels);
  if (asked.ok()) return asked->exit_code == 0;
  REPOTXN_RETURN_IF_ERROR(parts.changes->record->CheckNotAborted());
  // This call must work without Git and on a full disk, and name damage as all reads do.
  return objects::Ancestry().IsAncestor(view, ancestor, descendant);
}

absl::StatusOr<std::vector<ObjectId>> SearchMergeBases(const TransactionParts& parts,
                                                       const RepositoryId& id, ObjectView& view,
                                                       const ObjectId& one, const ObjectId& other) {
  // Git decides which of several are the best, and their order.
  if (auto near = objects::Ancestry(kNearCommitsMax).CommonAncestors(view, one, other);
      near.ok() && near->size() <= 1)
    return near;
  REPOTXN_ASSIGN_OR_RETURN(const objects::GitResult result,
                           AskMergeBase(parts, id, "--all", one, other, Generations::kDates));
  std::vector<ObjectId> bases;
  for (const absl::string_view line : absl::StrSplit(result.output, '\n', absl::SkipEmpty())) {
    REPOTXN_ASSIGN_OR_RETURN(bases.emplace_back(), ObjectId::FromHex(line, one.format()));
  }
  if (bases.size() <= 1) return bases;
  // The first answer has Git's usual order, but may include an ancestor of another base.
  REPOTXN_ASSIGN_OR_RETURN(const objects::GitResult best,
                           AskMergeBase(parts, id, "--all", one, other, Generations::kLevels));
  std::erase_if(bases, [&best](const ObjectId& base) {
    return !absl::StrContains(best.output, base.ToHex());
  });
  return bases;
}

}  // namespace repotxn::txn
