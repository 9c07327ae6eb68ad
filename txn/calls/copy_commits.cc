// CopyCommits(). An object in a repository has everything that it names, so a walk from the tips
// can stop at the first commits that the target has. Git then packs what lies between.
#include <cstdint>
#include <iterator>
#include <map>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "absl/algorithm/container.h"
#include "absl/cleanup/cleanup.h"
#include "absl/container/flat_hash_set.h"
#include "absl/strings/str_cat.h"
#include "objects/child/pack_threads.h"
#include "objects/git_stream.h"
#include "storage/base/check.h"
#include "storage/fs/tree_walk.h"
#include "storage/status_macros.h"
#include "txn/calls/git_runner.h"
#include "txn/calls/object_calls.h"
#include "txn/git_operations.h"
#include "txn/staging/child_limits.h"
#include "txn/staging/link_graph.h"
#include "txn/staging/live_objects.h"
#include "txn/staging/object_looks.h"
#include "txn/staging/shallow_rules.h"
#include "txn/staging/transaction_internal.h"
#include "txn/staging/written_packs.h"

namespace repotxn::txn {
namespace {

struct MissingHistory {
  std::string revisions;  // for `git pack-objects --revs`; empty if nothing is missing
  int64_t commits = 0;
};

// What a tag or a commit leads to in the history.
absl::StatusOr<std::vector<ObjectId>> PredecessorsOf(ObjectView& source, const ObjectId& oid,
                                                     objects::ObjectType type) {
  if (type != objects::ObjectType::kCommit && type != objects::ObjectType::kTag)
    return std::vector<ObjectId>();
  REPOTXN_ASSIGN_OR_RETURN(const objects::ObjectContent object, source.Read(oid));
  if (type == objects::ObjectType::kTag)
    return objects::ParseObjectLinks(type, object.content, source.format());
  REPOTXN_ASSIGN_OR_RETURN(const bool is_shallow, source.IsShallow(oid));
  if (is_shallow) return std::vector<ObjectId>();
  return objects::ParseCommitParents(object.content, source.format());
}

// The transaction's prune, if `id` can still read what it removes. Otherwise null.
absl::StatusOr<const ObjectRemoval*> UnseenPruneOf(ActiveTransaction& txn, const RepositoryId& id) {
  const ObjectRemoval* const prune = txn.changes().removal.get();
  if (prune == nullptr || !ReadsDroppedObjects(txn.changes(), *txn.Find(prune->id))) return nullptr;
  REPOTXN_ASSIGN_OR_RETURN(const auto chain, LinkGraph(txn).Chain(id));
  return absl::c_linear_search(chain, prune->id) ? prune : nullptr;
}

absl::StatusOr<MissingHistory> FindMissingHistory(ObjectView& source, ObjectView& target,
                                                  const std::vector<ObjectId>& tips,
                                                  const ObjectRemoval* prune) {
  const absl::flat_hash_set<ObjectId> is_tip(tips.begin(), tips.end());
  absl::flat_hash_set<ObjectId> seen;
  std::vector<ObjectId> open;
  for (const ObjectId& tip : tips) {
    REPOTXN_ASSIGN_OR_RETURN(const objects::ObjectInfo info, source.Require(tip));
    if (info.type != objects::ObjectType::kTag)
      REPOTXN_RETURN_IF_ERROR(
          objects::CheckObjectType(tip, info.type, objects::ObjectType::kCommit));
    if (seen.insert(tip).second) open.push_back(tip);
  }
  MissingHistory missing;
  std::string boundary;
  while (!open.empty()) {
    const ObjectId oid = open.back();
    open.pop_back();
    // This makes the commit check that the target still has the object.
    absl::Status present = target.Require(oid).status();
    if (!present.ok() && !absl::IsNotFound(present)) return present;
    if (present.ok() && (prune == nullptr || !prune->objects.contains(oid))) {
      absl::StrAppend(&boundary, "^", oid.ToHex(), "\n");
      continue;
    }
    if (is_tip.contains(oid)) absl::StrAppend(&missing.revisions, oid.ToHex(), "\n");
    REPOTXN_ASSIGN_OR_RETURN(const objects::ObjectInfo info, objects::MustExist(source.Info(oid)));
    if (info.type == objects::ObjectType::kCommit) ++missing.commits;
    REPOTXN_ASSIGN_OR_RETURN(const auto next, PredecessorsOf(source, oid, info.type));
    for (const ObjectId& each : next) {
      if (seen.insert(each).second) open.push_back(each);
    }
  }
  if (!missing.revisions.empty()) missing.revisions += boundary;
  return missing;
}

absl::Status CopyAsPack(ActiveTransaction& txn, const RepositoryId& from, const RepositoryId& to,
                        std::string revisions) {
  REPOTXN_ASSIGN_OR_RETURN(const ObjectScratch scratch,
                           ObjectScratch::Make(txn, from, /*reads_history=*/true));
  // Git would otherwise take the history below the target's boundary for present.
  REPOTXN_ASSIGN_OR_RETURN(std::string shallow, ReadContentOrEmpty(txn, to, "shallow"));
  if (!shallow.empty()) {
    REPOTXN_ASSIGN_OR_RETURN(Boundary ends, ReadBoundary(txn, from, txn.Find(from)->format()));
    ends.merge(ParseBoundary(shallow, txn.Find(to)->format()));
    std::string lines;
    for (const ObjectId& end : ends) absl::StrAppend(&lines, end.ToHex(), "\n");
    const storage::StorePath file = scratch.directory() / "shallow";
    REPOTXN_RETURN_IF_ERROR(storage::RemoveTree(txn.fs(), file));
    REPOTXN_RETURN_IF_ERROR(storage::WriteFile(txn.fs(), file, lines));
  }
  // With a bitmap Git would leave out all that the boundary reaches, which a shallow target lacks.
  objects::GitCommand command = scratch.Command(
      {"pack-objects", "-q", "--revs", "--stdout", "--delta-base-offset", "--no-use-bitmap-index"});
  if (const auto& live = txn.changes().repositories.at(from).live) {
    command.settings.push_back(
        objects::PackThreadsSetting(OwnPackThreadsAt(*live, txn.snapshot_lsn())));
  }
  REPOTXN_ASSIGN_OR_RETURN(
      const auto stream,
      objects::GitStream::Start(command, objects::TextSource(std::move(revisions)),
                                TimeLeft(txn.limit(), kOwnCommandTimeout)));
  bool has_ended = false;
  const auto pack = [&](absl::Span<char> out) -> absl::StatusOr<size_t> {
    if (has_ended) return size_t{0};
    REPOTXN_ASSIGN_OR_RETURN(const size_t size, stream->Read(out));
    if (size > 0) return size;
    has_ended = true;
    REPOTXN_ASSIGN_OR_RETURN(const objects::GitResult result, stream->Finish());
    REPOTXN_RETURN_IF_ERROR(CheckGitSucceeded(command, result));
    return size_t{0};
  };
  return AddWrittenPack(txn, &txn.changes().repositories.at(to), pack, std::move(shallow)).status();
}

}  // namespace

absl::StatusOr<int64_t> CopyCommits(Transaction& transaction, const RepositoryId& from,
                                    const RepositoryId& to, const std::vector<ObjectId>& tips) {
  ActiveTransaction& txn = ActiveTransaction::Of(transaction);
  REPOTXN_RETURN_IF_ERROR(txn.Open(to));
  REPOTXN_RETURN_IF_ERROR(PrepareToWrite(txn, to));
  return WithView(txn, from, [&](ObjectView& source) -> absl::StatusOr<int64_t> {
    // What an unlink leaves readable only until the commit is missing in the target.
    REPOTXN_ASSIGN_OR_RETURN(const auto of_source, LinkGraph(txn).Chain(from));
    std::map<StagedRepository*, std::shared_ptr<StagedObjects>> hidden;
    bool shares_spares = false;
    for (auto& [id, staged] : txn.changes().repositories) {
      if (staged.unlink.spares == nullptr) continue;
      if (absl::c_linear_search(of_source, id)) {
        shares_spares = true;
      } else {
        hidden[&staged].swap(staged.unlink.spares);
      }
    }
    const absl::Cleanup show = [&hidden] {
      for (auto& [staged, spares] : hidden) spares.swap(staged->unlink.spares);
    };
    return WithView(txn, to, [&](ObjectView& target) -> absl::StatusOr<int64_t> {
      if (source.format() != target.format()) {
        return absl::InvalidArgumentError(absl::StrCat(
            "cannot copy commits from a ", ObjectFormatName(source.format()), " repository to a ",
            ObjectFormatName(target.format()), " one: expected the same object format"));
      }
      REPOTXN_ASSIGN_OR_RETURN(const ObjectRemoval* const prune, UnseenPruneOf(txn, to));
      REPOTXN_ASSIGN_OR_RETURN(MissingHistory missing,
                               FindMissingHistory(source, target, tips, prune));
      if (!missing.revisions.empty() && !REPOTXN_PLANT("check.copy_commits"))
        REPOTXN_RETURN_IF_ERROR(CopyAsPack(txn, from, to, std::move(missing.revisions)));
      // The source and the target may see the tips only among the same spare objects.
      if (shares_spares)
        absl::c_copy(tips, std::back_inserter(txn.changes().repositories.at(to).needed_objects));
      return missing.commits;
    });
  });
}

}  // namespace repotxn::txn
