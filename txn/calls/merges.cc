// Merge(), Rebase(), CherryPick() and MergeBase(). A TreeMerger merges the trees. The commits are
// written here, into a batch that is staged only if the whole call succeeds.
#include <algorithm>
#include <string>
#include <utility>
#include <vector>

#include "absl/algorithm/container.h"
#include "absl/functional/function_ref.h"
#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "absl/strings/strip.h"
#include "objects/format/commit_encoding.h"
#include "objects/read/ancestry.h"
#include "storage/base/check.h"
#include "storage/base/status_payload.h"
#include "storage/status_macros.h"
#include "txn/calls/git_runner.h"
#include "txn/calls/object_calls.h"
#include "txn/calls/stream_wait.h"
#include "txn/calls/tree_merger.h"
#include "txn/git_operations.h"

namespace repotxn::txn {
namespace {

// No longer commit can be written, so a text that is cut off behind this is refused.
constexpr size_t kPickedTextBytesMax = 1 << 20;

// The parent that a change is measured from. It is empty for a root.
absl::StatusOr<ObjectId> ChooseParent(const ObjectId& oid, const objects::Commit& commit,
                                      int number) {
  const auto count = std::ssize(commit.parents);
  if (number == 0 && count <= 1) return count == 0 ? ObjectId() : commit.parents.front();
  if (number >= 1 && number <= count) return commit.parents[static_cast<size_t>(number - 1)];
  if (number == 1) return ObjectId();
  return absl::InvalidArgumentError(absl::StrCat(
      "commit ", oid.ToHex(), " has ", count, count == 1 ? " parent" : " parents",
      ": expected the number of one in `parent`, such as 1 for the branch that it is on"));
}

// In the words of the current Git.
std::string MessageOfRevert(const ObjectId& oid, const objects::Commit& commit,
                            const ObjectId& parent) {
  absl::string_view subject = commit.message;
  while (!subject.empty() &&
         absl::StripAsciiWhitespace(subject.substr(0, subject.find('\n'))).empty())
    subject = absl::ClippedSubstr(subject, std::min(subject.find('\n'), subject.size()) + 1);
  subject = subject.substr(0, subject.find('\n'));
  absl::string_view reverted = subject;
  const bool reapplies =
      absl::ConsumePrefix(&reverted, "Revert \"") && !absl::StartsWith(reverted, "Revert \"");
  return absl::StrCat(
      reapplies ? absl::StrCat("Reapply \"", reverted) : absl::StrCat("Revert \"", subject, "\""),
      "\n\nThis reverts commit ", oid.ToHex(),
      commit.parents.size() > 1 ? ", reversing\nchanges made to " + parent.ToHex() : "", ".\n");
}

// A signature would no longer match. The encoding stays because it describes the message.
void DropHeadersButEncoding(objects::Commit* commit) {
  std::erase_if(commit->extra_headers,
                [](const objects::ExtraHeader& header) { return header.name != "encoding"; });
}

// The state of one call of Merge(), Rebase() or CherryPick().
class MergeCall {
 public:
  MergeCall(ActiveTransaction& txn, const RepositoryId& id, ObjectView* view)
      : txn_(txn), view_(view), batch_(view), trees_(txn, id, &batch_) {}

  absl::StatusOr<MergeResult> Merge(ObjectId ours, ObjectId theirs, const MergeOptions& options) {
    REPOTXN_ASSIGN_OR_RETURN(ours, CommitOf(ours));
    REPOTXN_ASSIGN_OR_RETURN(theirs, CommitOf(theirs));
    REPOTXN_ASSIGN_OR_RETURN(const auto bases,
                             objects::Ancestry().MergeBases(*view_, ours, theirs));
    if (absl::c_linear_search(bases, theirs)) return MergeResult{MergeOutcome::kUpToDate, ours};
    if (bases.empty() && !options.allows_unrelated_histories)
      return MergeResult{MergeOutcome::kUnrelated};
    const bool is_fast_forward = absl::c_linear_search(bases, ours);
    if (options.method == MergeMethod::kFastForwardOnly) {
      return is_fast_forward ? MergeResult{MergeOutcome::kMerged, theirs}
                             : MergeResult{MergeOutcome::kNotFastForward};
    }

    REPOTXN_ASSIGN_OR_RETURN(const ObjectId our_tree, TreeOf(ours));
    objects::MergedTree merged;
    if (is_fast_forward) {
      REPOTXN_ASSIGN_OR_RETURN(merged.tree, TreeOf(theirs));
    } else {
      REPOTXN_ASSIGN_OR_RETURN(merged, trees_.Merge(ours, our_tree, theirs, bases));
    }
    if (merged.tree.empty())
      return MergeResult{MergeOutcome::kConflict, {}, std::move(merged.conflicts)};
    objects::Commit commit{.tree = merged.tree,
                           .parents = {ours, theirs},
                           .author = options.author,
                           .committer = options.committer.value_or(options.author),
                           .message = options.message};
    if (options.method == MergeMethod::kSquash) {
      if (merged.tree == our_tree) return MergeResult{MergeOutcome::kUpToDate, ours};
      commit.parents = {ours};
    }
    if (options.only_checks) return MergeResult{MergeOutcome::kMerged};
    REPOTXN_ASSIGN_OR_RETURN(const ObjectId written, Write(commit, options.edit_commit));
    return MergeResult{MergeOutcome::kMerged, written};
  }

  absl::StatusOr<MergeResult> Rebase(ObjectId onto, ObjectId head, const RebaseOptions& options) {
    REPOTXN_ASSIGN_OR_RETURN(onto, CommitOf(onto));
    REPOTXN_ASSIGN_OR_RETURN(head, CommitOf(head));
    REPOTXN_ASSIGN_OR_RETURN(const ObjectId upstream,
                             options.upstream.empty() ? onto : CommitOf(options.upstream));
    REPOTXN_ASSIGN_OR_RETURN(const ObjectScratch* const scratch, trees_.Scratch());
    // These are the commits that `git rebase` picks, in its order. Each line begins with '=' if
    // the patch is upstream, and otherwise with '+'.
    REPOTXN_ASSIGN_OR_RETURN(
        const objects::GitResult listed,
        scratch->Run(scratch->Command({"rev-list", "--reverse", "--topo-order", "--no-merges",
                                       "--right-only", "--cherry-mark",
                                       absl::StrCat(upstream.ToHex(), "...", head.ToHex())})));
    Tip tip{onto};
    REPOTXN_ASSIGN_OR_RETURN(tip.tree, TreeOf(onto));
    for (const absl::string_view line : absl::StrSplit(listed.output, '\n', absl::SkipEmpty())) {
      REPOTXN_ASSIGN_OR_RETURN(const ObjectId pick,
                               ObjectId::FromHex(line.substr(1), onto.format()));
      std::vector<std::string> conflicts;
      REPOTXN_ASSIGN_OR_RETURN(const bool applies,
                               Replay(pick, line[0] == '=', options, &tip, &conflicts));
      if (!applies) return MergeResult{MergeOutcome::kConflict, {}, std::move(conflicts), pick};
    }
    return MergeResult{tip.commit == onto ? MergeOutcome::kUpToDate : MergeOutcome::kMerged,
                       tip.commit};
  }

  absl::StatusOr<MergeResult> CherryPick(ObjectId onto, ObjectId pick,
                                         const CherryPickOptions& options) {
    REPOTXN_ASSIGN_OR_RETURN(onto, CommitOf(onto));
    REPOTXN_ASSIGN_OR_RETURN(pick, CommitOf(pick));
    REPOTXN_ASSIGN_OR_RETURN(objects::Commit commit,
                             objects::MustExist(objects::LoadCommitInHistory(batch_, pick)));
    // Git would take it for a root, whose revert deletes every file.
    REPOTXN_ASSIGN_OR_RETURN(const bool is_shallow, batch_.IsShallow(pick));
    REPOTXN_ASSIGN_OR_RETURN(const objects::CommitHeader stored, batch_.ReadHeader(pick));
    if (is_shallow && !stored.parents.empty()) {
      return absl::FailedPreconditionError(absl::StrCat(
          "cannot tell what commit ", pick.ToHex(), " changed: the shallow history ends there"));
    }
    REPOTXN_ASSIGN_OR_RETURN(const ObjectId parent, ChooseParent(pick, commit, options.parent));
    const ObjectId before = options.reverts ? pick : parent,
                   after = options.reverts ? parent : pick;
    REPOTXN_ASSIGN_OR_RETURN(const ObjectId our_tree, TreeOf(onto));
    REPOTXN_ASSIGN_OR_RETURN(objects::MergedTree merged, trees_.Apply(our_tree, before, after));
    if (merged.tree.empty())
      return MergeResult{MergeOutcome::kConflict, {}, std::move(merged.conflicts), pick};
    if (merged.tree == our_tree) return MergeResult{MergeOutcome::kUpToDate, onto};
    if (options.only_checks) return MergeResult{MergeOutcome::kMerged};

    commit = objects::InUtf8(std::move(commit), kPickedTextBytesMax);
    DropHeadersButEncoding(&commit);
    if (options.reverts) {
      commit.message = MessageOfRevert(pick, commit, parent);
      commit.author = options.committer;
    }
    if (!options.message.empty()) {
      commit.message = options.message;
      commit.extra_headers.clear();
    }
    commit.tree = merged.tree;
    commit.parents = {onto};
    commit.committer = options.committer;
    REPOTXN_ASSIGN_OR_RETURN(const ObjectId written, Write(commit, options.edit_commit));
    return MergeResult{MergeOutcome::kMerged, written};
  }

  objects::ObjectBatch& batch() { return batch_; }

 private:
  // The result of a rebase so far.
  struct Tip {
    ObjectId commit;  // empty once a check has passed a commit that it would have to write
    ObjectId tree = {};
  };

  absl::StatusOr<ObjectId> CommitOf(const ObjectId& oid) {
    return view_->RequirePeeled(oid, objects::ObjectType::kCommit);
  }
  absl::StatusOr<ObjectId> TreeOf(const ObjectId& commit) {
    return objects::MustExist(objects::PeelTo(batch_, commit, objects::ObjectType::kTree));
  }

  // Puts `pick` on top of `*tip`, or drops it. Returns false after a conflict.
  absl::StatusOr<bool> Replay(const ObjectId& pick, bool is_upstream, const RebaseOptions& options,
                              Tip* tip, std::vector<std::string>* conflicts) {
    REPOTXN_ASSIGN_OR_RETURN(objects::Commit commit,
                             objects::MustExist(objects::LoadCommitInHistory(batch_, pick)));
    REPOTXN_DCHECK(commit.parents.size() <= 1);
    const ObjectId parent = commit.parents.empty() ? ObjectId() : commit.parents.front();
    REPOTXN_ASSIGN_OR_RETURN(const ObjectId base,
                             parent.empty() ? objects::EmptyTree(pick.format()) : TreeOf(parent));
    // Git keeps a commit that was empty from the start.
    const bool was_empty = commit.tree == base;
    if (is_upstream && !was_empty) return true;
    if (!parent.empty() && parent == tip->commit) {
      *tip = {pick, commit.tree};
      return true;
    }
    if (was_empty) {
      commit.tree = tip->tree;
    } else if (base != tip->tree) {
      REPOTXN_ASSIGN_OR_RETURN(objects::MergedTree merged, trees_.Apply(tip->tree, parent, pick));
      *conflicts = std::move(merged.conflicts);
      if (merged.tree.empty()) return false;
      if (merged.tree == tip->tree) return true;
      commit.tree = merged.tree;
    }
    commit.parents = {tip->commit};
    *tip = {ObjectId(), commit.tree};
    if (options.only_checks) return true;
    commit.committer = options.committer;
    DropHeadersButEncoding(&commit);
    const absl::StatusOr<ObjectId> written = Write(commit, options.edit_commit);
    // The fault may lie in the original, such as an author without a name.
    if (absl::IsInvalidArgument(written.status())) {
      return storage::WithPayloadsOf(
          absl::InvalidArgumentError(absl::StrCat("cannot rebase commit ", pick.ToHex(), ": ",
                                                  written.status().message())),
          written.status());
    }
    REPOTXN_ASSIGN_OR_RETURN(tip->commit, written);
    return true;
  }

  absl::StatusOr<ObjectId> Write(const objects::Commit& commit, const CommitEditor& edit) {
    objects::Commit edited = commit;
    if (edit) REPOTXN_RETURN_IF_ERROR(AwaitCallback(txn_, [&] { return edit(edited); }));
    if (edited.tree != commit.tree || edited.parents != commit.parents)
      return absl::InvalidArgumentError("edit_commit must not change the tree or the parents");
    REPOTXN_ASSIGN_OR_RETURN(const std::string text,
                             objects::FormatCommit(edited, batch_.format()));
    return batch_.Add(objects::ObjectType::kCommit, text);
  }

  ActiveTransaction& txn_;
  ObjectView* const view_;
  objects::ObjectBatch batch_;
  TreeMerger trees_;
};

absl::StatusOr<MergeResult> RunMergeCall(
    Transaction& transaction, const RepositoryId& id, bool only_checks,
    absl::FunctionRef<absl::StatusOr<MergeResult>(MergeCall&)> body) {
  ActiveTransaction& txn = ActiveTransaction::Of(transaction);
  REPOTXN_RETURN_IF_ERROR(txn.Open(id));
  if (!only_checks) REPOTXN_RETURN_IF_ERROR(PrepareToWrite(txn, id));
  return WithView(txn, id, [&](ObjectView& view) -> absl::StatusOr<MergeResult> {
    MergeCall call(txn, id, &view);
    REPOTXN_ASSIGN_OR_RETURN(MergeResult result, body(call));
    if (result.outcome == MergeOutcome::kMerged && !only_checks)
      StageBatch(txn, id, std::move(call.batch()));
    return result;
  });
}

}  // namespace

absl::StatusOr<MergeResult> Merge(Transaction& transaction, const RepositoryId& id,
                                  const ObjectId& ours, const ObjectId& theirs,
                                  const MergeOptions& options) {
  return RunMergeCall(transaction, id, options.only_checks,
                      [&](MergeCall& call) { return call.Merge(ours, theirs, options); });
}

absl::StatusOr<MergeResult> Rebase(Transaction& transaction, const RepositoryId& id,
                                   const ObjectId& onto, const ObjectId& head,
                                   const RebaseOptions& options) {
  return RunMergeCall(transaction, id, options.only_checks,
                      [&](MergeCall& call) { return call.Rebase(onto, head, options); });
}

absl::StatusOr<MergeResult> CherryPick(Transaction& transaction, const RepositoryId& id,
                                       const ObjectId& onto, const ObjectId& commit,
                                       const CherryPickOptions& options) {
  return RunMergeCall(transaction, id, options.only_checks,
                      [&](MergeCall& call) { return call.CherryPick(onto, commit, options); });
}

absl::StatusOr<std::vector<ObjectId>> MergeBase(Transaction& transaction, const RepositoryId& id,
                                                const ObjectId& one, const ObjectId& other) {
  ActiveTransaction& txn = ActiveTransaction::Of(transaction);
  return WithView(txn, id, [&](ObjectView& view) -> absl::StatusOr<std::vector<ObjectId>> {
    REPOTXN_ASSIGN_OR_RETURN(const ObjectId first,
                             view.RequirePeeled(one, objects::ObjectType::kCommit));
    REPOTXN_ASSIGN_OR_RETURN(const ObjectId second,
                             view.RequirePeeled(other, objects::ObjectType::kCommit));
    return objects::Ancestry().MergeBases(view, first, second);
  });
}

}  // namespace repotxn::txn
