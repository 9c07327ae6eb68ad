// Transactions that write what Git derives from objects and refs: commit-graph, multi-pack-index, bitmap.
//
// Nobody waits for one, and none of it can make an answer wrong: the packs that are named are declared as read, so that
// whoever removes one meanwhile aborts it, and what is replaced is exclusive to it. Pushes and refs go on: what they add is
// not covered until the next time.
#include <algorithm>
#include <memory>
#include <set>
#include <string>
#include <vector>

#include "absl/strings/match.h"
#include "objects/format/derived_path.h"
#include "objects/format/git_path.h"
#include "objects/format/size_thresholds.h"
#include "objects/read/file_check.h"
#include "objects/read/object_set.h"
#include "objects/repack/derived_files.h"
#include "objects/repack/whole_history.h"
#include "storage/status_macros.h"
#include "txn/calls/pack_calls.h"
#include "txn/calls/job_room.h"
#include "txn/commit/pack_jobs.h"
#include "txn/forks/network_staging.h"
#include "txn/format/layout.h"
#include "txn/format/lost_race.h"
#include "txn/staging/active_transaction.h"
#include "txn/staging/delta_records.h"
#include "txn/staging/derived_staging.h"
#include "txn/staging/live_objects.h"
#include "txn/staging/visible_objects.h"

namespace repotxn::txn {
namespace {

// What the repository has once its staged operations are applied.
absl::StatusOr<DerivedIndexes> IndexesAfter(storage::FileSystem& fs, const StagedRepository& repository) {
  REPOTXN_ASSIGN_OR_RETURN(std::vector<std::string> paths, objects::ListDerivedFiles(fs, repository.live->directory()));
  for (const wal::Operation& operation : repository.operations) {
    const auto* const derived = std::get_if<wal::ReplaceDerived>(&operation);
    if (derived == nullptr) continue;
    std::erase(paths, derived->path);
    if (!derived->remove) paths.push_back(derived->path);
  }
  DerivedIndexes indexes;
  for (const std::string& path : paths) {
    indexes.has_commit_graph |= path == objects::kCommitGraph || path == objects::kCommitGraphChain;
    indexes.has_multi_pack_index |= path == objects::kMultiPackIndex;
    indexes.has_bitmap |= absl::EndsWith(path, objects::PackSuffix(objects::PathKind::kPackBitmap));
  }
  return indexes;
}

// The pool of a network has no refs, so its bitmap is made for those of its members. Any choice of them is correct.
absl::StatusOr<std::vector<ObjectId>> TipsOfMembers(const ActiveTransaction& txn, const RepositoryState& pool,
                                                    const std::vector<std::string>& packs) {
  REPOTXN_ASSIGN_OR_RETURN(const std::vector<LinkRow> links, txn.committed().LinksTo(pool.id(), txn.snapshot_lsn()));
  std::set<ObjectId> all;
  for (const LinkRow& link : links) {
    const auto member = txn.committed().StateOf(link.member, txn.snapshot_lsn());
    const auto tips = member.ok() ? AllTips(member->get(), txn.snapshot_lsn()) : member.status();
    if (tips.ok()) all.insert(tips->begin(), tips->end());
  }
  PacksOf pooled(&txn.fs(), pool, packs);
  std::vector<ObjectId> tips;
  for (const ObjectId& tip : all) {
    REPOTXN_ASSIGN_OR_RETURN(const bool is_pooled, pooled.Contains(tip));
    if (is_pooled) tips.push_back(tip);
  }
  return tips;
}

absl::StatusOr<DerivedIndexes> StageIndexes(ActiveTransaction& txn, StagedRepository* repository, PackEffort effort) {
  const RepositoryId& id = repository->id;
  const std::shared_ptr<RepositoryState> live = repository->live;
  // Git would index the committed packs, which this transaction removes or has indexed already.
  if (repository->removes_packs() || repository->has_operation<wal::ReplaceDerived>()) {
    return IndexesAfter(txn.fs(), *repository);
  }
  // From here on what is there stays, removed or not. A job needs only the packs that it declares as read.
  const StagingOptions staging{.keeps_replaced_packs = txn.job() == nullptr};
  REPOTXN_ASSIGN_OR_RETURN(const auto staged, txn.StageObjects(live, live->format(), staging));
  // What was pushed since the transaction began is covered too.
  REPOTXN_RETURN_IF_ERROR(txn.ExtendSnapshot());
  objects::DerivedFilesRequest request;
  REPOTXN_ASSIGN_OR_RETURN(request.packs, txn.packs().NamesAt(id, txn.snapshot_lsn()));
  if (txn.job() != nullptr) REPOTXN_RETURN_IF_ERROR(txn.job()->Reserve(request.packs, /*is_long=*/true));
  int64_t count = 0;
  for (const std::string& pack : request.packs) count += DeltasOf(txn.committed(), *live, pack).objects;
  REPOTXN_RETURN_IF_ERROR(SetRoomAsideForJob(txn, /*pack_bytes=*/0, count));
  request.format = live->format();
  request.is_incremental = effort.is_incremental;
  if (txn.job() != nullptr) {
    request.new_filters_max /= txn.job()->filter_terms().divisor;
    request.completes_filters = txn.job()->filter_terms().completes;
  }
  request.snapshot = staged->directory();
  request.live = live->directory();
  request.lock_fd = txn.committed().root().lock_descriptor();
  request.cancellation = txn.limit().cancellation;
  REPOTXN_ASSIGN_OR_RETURN(const bool is_network, IsPoolOfNetwork(txn, id));
  REPOTXN_ASSIGN_OR_RETURN(request.tips,
                           is_network ? TipsOfMembers(txn, *live, request.packs) : AllTips(live.get(), txn.snapshot_lsn()));
  // A graph must not tell of commits that are removed meanwhile; with its tips all the rest is there.
  repository->needed_objects.insert(repository->needed_objects.end(), request.tips.begin(), request.tips.end());
  // The indexes describe the committed packs, which depend on the committed links whatever is staged.
  REPOTXN_RETURN_IF_ERROR(txn.handle().Alternates(id).status());
  REPOTXN_ASSIGN_OR_RETURN(std::vector<RepositoryId> alternates, txn.committed().AlternatesOf(id, txn.snapshot_lsn()));
  for (const std::string& pack : request.packs)
    txn.reads().files.push_back({id, objects::PackFilePath(pack, objects::PathKind::kPack)});
  bool is_member = false, needs_no_pool = false;
  if (alternates.size() == 1 && objects::Reaches(count, objects::Threshold::kOutgrowingObjects)) {
    REPOTXN_ASSIGN_OR_RETURN(is_member, IsPoolOfNetwork(txn, alternates[0]));
    REPOTXN_RETURN_IF_ERROR(txn.RunLongStep([&] {
      needs_no_pool = is_member && objects::HoldAllCommits(txn.fs(), {request.live / objects::kPackDirectory, request.packs},
                                                           request.tips, request.format, request.cancellation);
      return txn.limit().Check();
    }));
  }
  // Git then cannot see the pool, so the indexes name only what the member has itself.
  if (needs_no_pool) {
    request.tree_lender = layout::RepositoryDirectory(alternates[0]) / "objects";
    alternates.clear();
  }
  for (const RepositoryId& pool : alternates) {
    request.alternates.push_back(layout::RepositoryDirectory(pool) / "objects");
  }
  const auto shallow = txn.handle().ReadFile(id, "shallow");
  if (!shallow.ok() && !absl::IsNotFound(shallow.status())) return shallow.status();
  const bool may_be_whole = !repository->alternates && (!shallow.ok() || shallow->content.empty());
  // Once its refs lead into the pool, only a repack can make a new bitmap possible. The old one stays valid.
  request.keeps_old_indexes = is_member && may_be_whole;
  const bool is_whole = alternates.empty() && may_be_whole;
  // A pool's objects go without regard to what a member's graph says of them; and Git reads the pool's graph and bitmap
  // through the link.
  request.has_commit_graph = is_whole;
  // The refs of all members may have moved on to commits of their own.
  request.has_bitmap_of_all_commits = is_network;
  request.has_bitmap = is_whole && (is_network || !request.tips.empty());
  REPOTXN_ASSIGN_OR_RETURN(const std::vector<LinkRow> links, txn.committed().LinksTo(id, txn.snapshot_lsn()));
  // The unreachable commits of a member may have their parents in the pool.
  request.has_all_commits =
      !needs_no_pool && std::any_of(links.begin(), links.end(), [](const LinkRow& link) { return !link.member_is_removed; });

  REPOTXN_ASSIGN_OR_RETURN(const std::vector<std::string> before, objects::ListDerivedFiles(txn.fs(), request.live));
  DeclareDerivedRead(&txn.changes(), id, objects::kCommitGraph, before);
  DeclareDerivedRead(&txn.changes(), id, objects::kMultiPackIndex, before);
  for (const std::string& pack : request.packs) {
    // Git copies the ids into the multi-pack-index without checking them.
    REPOTXN_RETURN_IF_ERROR(objects::VerifyPackFile(txn.fs(), request.live / "objects/pack", pack, objects::PathKind::kPackIndex));
  }
  const auto list_loose = [&] { return objects::ListLooseObjects(txn.fs(), request.live / "objects", live->format()); };
  REPOTXN_ASSIGN_OR_RETURN(const std::vector<ObjectId> loose, list_loose());
  auto files = txn.RunLongStep([&] { return objects::WriteDerivedFiles(txn.fs(), request); });
  if (absl::IsDataLoss(files.status())) {
    // Nothing is missing when what Git looked for lay loose, and is packed now.
    REPOTXN_ASSIGN_OR_RETURN(const std::vector<ObjectId> now, list_loose());
    if (now != loose) return LostToPackChange("loose objects were packed concurrently", id);
  }
  REPOTXN_RETURN_IF_ERROR(ConflictOr(txn, id, files.status()));
  REPOTXN_RETURN_IF_ERROR(StageDerivedFiles(txn, repository, *files));
  return DerivedIndexes{.has_commit_graph = files->has_commit_graph,
                        .has_multi_pack_index = files->has_multi_pack_index,
                        .has_bitmap = files->has_bitmap,
                        .is_changed = !files->changes.empty(),
                        .missing_path_filters = files->missing_path_filters};
}

}  // namespace

absl::StatusOr<DerivedIndexes> WriteIndexesWith(ActiveTransaction& txn, const RepositoryId& id, PackEffort effort) {
  return RunPackCall(txn, id, [&](StagedRepository* repository) -> absl::StatusOr<DerivedIndexes> {
    REPOTXN_RETURN_IF_ERROR(CheckDirectoriesAreWhole(txn, id));
    return StageIndexes(txn, repository, effort);
  });
}

absl::StatusOr<DerivedIndexes> Transaction::WriteDerivedIndexes(const RepositoryId& id) {
  return WriteIndexesWith(*active_, id, {});
}

}  // namespace repotxn::txn
