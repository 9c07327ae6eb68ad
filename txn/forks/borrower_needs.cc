#include "txn/forks/borrower_needs.h"

#include <algorithm>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <utility>

#include "objects/format/git_path.h"
#include "objects/format/size_thresholds.h"
#include "objects/read/object_links.h"
#include "objects/read/object_set.h"
#include "objects/read/pack_table.h"
#include "storage/status_macros.h"
#include "txn/forks/borrowers_objects.h"
#include "txn/forks/copy_boundary.h"
#include "txn/staging/live_objects.h"
#include "txn/staging/visible_objects.h"

namespace repotxn::txn {
namespace {

// This often holds for the founder of a network once it has outgrown the pool.
absl::StatusOr<bool> HasAllOfOurs(const objects::ObjectSet& own, const objects::ObjectSet& theirs) {
  if (theirs.count() < own.count()) return false;
  for (objects::ObjectSet::Cursor cursor(&own);;) {
    REPOTXN_ASSIGN_OR_RETURN(const std::vector<ObjectId> ids, cursor.Next(1024));
    if (ids.empty()) return true;
    for (const ObjectId& oid : ids) {
      REPOTXN_ASSIGN_OR_RETURN(const bool is_theirs, theirs.Holds(oid));
      if (!is_theirs) return false;
    }
  }
}

// What a borrower needs of `own`, the objects of the repository: named by an object or a ref of its, and not its own.
absl::Status CollectNeedsOf(ActiveTransaction& txn, const std::shared_ptr<RepositoryState>& borrower, const objects::ObjectSet& own,
                            const BorrowerScan& how, WatchedUser* watched, std::vector<ObjectId>* needs) {
  REPOTXN_ASSIGN_OR_RETURN(const FileHold hold, HoldBorrower(txn, borrower->id()));
  storage::FileSystem& fs = txn.fs();
  const storage::StorePath objects = borrower->directory() / "objects";
  REPOTXN_ASSIGN_OR_RETURN(std::vector<std::string> packs, txn.packs().NewestNames(borrower->id()));
  watched->live = borrower;
  watched->packs.insert(packs.begin(), packs.end());
  watched->refs_seen = txn.snapshot_lsn();
  objects::ObjectPackingOptions options = PackingOptions(txn.committed(), borrower->format(), txn.limit());
  if (how.skips_staged_removals && txn.Find(borrower->id()) != nullptr) {
    options.list_packs = WithoutStagedRemovals(std::move(options.list_packs), txn.changes());
    for (const storage::StorePath& file : StagedPackRemovals(txn.changes())) {
      if (file.IsWithin(objects)) std::erase(packs, objects::ClassifyInPacks(file.Name()).pack);
    }
  }
  REPOTXN_ASSIGN_OR_RETURN(const auto theirs,
                           objects::ObjectSet::Open(fs, {objects}, borrower->format(), options.list_packs));
  // Its table takes longer to set up than a small fork to read.
  std::optional<objects::RecentIds> recent;
  if (objects::Reaches(theirs->count(), objects::Threshold::kLargeBorrowerObjects)) recent.emplace();
  const auto consider = [&](const ObjectId& oid) -> absl::Status {
    if (recent && !recent->Insert(oid)) return absl::OkStatus();
    REPOTXN_ASSIGN_OR_RETURN(const bool is_ours, own.Holds(oid));
    if (!is_ours) return absl::OkStatus();
    REPOTXN_ASSIGN_OR_RETURN(const bool is_theirs, theirs->Holds(oid));
    if (!is_theirs) needs->push_back(oid);
    return absl::OkStatus();
  };
  REPOTXN_ASSIGN_OR_RETURN(const std::vector<ObjectId> tips, AllTips(borrower.get(), txn.snapshot_lsn()));
  for (const ObjectId& tip : tips) REPOTXN_RETURN_IF_ERROR(consider(tip));
  if (theirs->count() == 0) return absl::OkStatus();
  CutParents behind;
  if (how.stops_at_shallow_commits) {
    REPOTXN_ASSIGN_OR_RETURN(behind, CutParents::Read(txn, borrower->id(), borrower->format()));
  }
  // While the borrower is still held, this may also hold its own borrowers, one at a time.
  const auto consider_parents = [&]() -> absl::Status {
    REPOTXN_ASSIGN_OR_RETURN(const std::set<ObjectId> parents, behind.Needed(txn));
    for (const ObjectId& parent : parents) REPOTXN_RETURN_IF_ERROR(consider(parent));
    return absl::OkStatus();
  };
  const auto visit = [&](const ObjectId& oid, objects::ObjectType type, absl::Span<const ObjectId> links) {
    links = behind.HoldBack(oid, type, links);
    absl::Status status;
    for (auto link = links.begin(); link != links.end() && status.ok(); ++link) status = consider(*link);
    return status;
  };
  bool is_done = false;
  REPOTXN_RETURN_IF_ERROR(txn.RunLongStep([&]() -> absl::Status {
    REPOTXN_ASSIGN_OR_RETURN(is_done, HasAllOfOurs(own, *theirs));
    if (is_done || objects::Reaches(theirs->count(), objects::Threshold::kHugeBorrowerObjects)) return absl::OkStatus();
    // Two Git processes for each small fork would cost more than the repack. They still take loose objects, and judge damage.
    const auto table = objects::PackTable::Open(fs, objects / "pack", packs, borrower->format(), options.cancellation);
    is_done = table.ok() && std::ssize((*table)->entries()) == theirs->count() && (*table)->VisitLinks(/*with_trees=*/true, visit).ok();
    return absl::OkStatus();
  }));
  if (is_done) return consider_parents();
  recent.emplace();  // The last id may have been noted before its lookup failed.
  // Git reads there, in a directory of the transaction's own.
  REPOTXN_ASSIGN_OR_RETURN(const auto staged, txn.StageObjects(borrower, borrower->format()));
  objects::LinkScan scan;
  REPOTXN_ASSIGN_OR_RETURN(scan.repository, fs.AbsolutePath(staged->directory()));
  scan.format = borrower->format();
  scan.lock_fd = options.lock_fd;
  scan.cancellation = options.cancellation;
  REPOTXN_RETURN_IF_ERROR(txn.RunLongStep([&] { return objects::ScanLinks(scan, theirs->HexLines(), visit); }));
  return consider_parents();
}

}  // namespace

absl::Status CollectNeedsOfBorrowers(ActiveTransaction& txn, const std::set<RepositoryId>& borrowers,
                                     const objects::ObjectSet& offered, const BorrowerScan& scan,
                                     std::map<RepositoryId, WatchedUser>* watched, std::vector<ObjectId>* tips) {
  if (borrowers.empty() || REPOTXN_PLANT("check.borrower_needs")) return absl::OkStatus();
  for (const RepositoryId& borrower : borrowers) {
    REPOTXN_ASSIGN_OR_RETURN(const auto row, txn.RowOf(borrower));
    if (!row) continue;  // purged, or created by this transaction
    std::vector<ObjectId> needs;
    const absl::Status collected =
        CollectNeedsOf(txn, txn.committed().OpenState(borrower, *row), offered, scan, &(*watched)[borrower], &needs);
    if (!collected.ok() && row->is_removed()) {
      // The snapshot does not keep a deleted borrower's directory from being purged.
      txn.reads().files.push_back({borrower, ""});
      REPOTXN_RETURN_IF_ERROR(txn.Validate());
    }
    REPOTXN_RETURN_IF_ERROR(collected);
    REPOTXN_RETURN_IF_ERROR(DropObjectsOfBorrowers(txn, scan.keepers, borrower, &needs));
    tips->insert(tips->end(), needs.begin(), needs.end());
  }
  std::sort(tips->begin(), tips->end());
  tips->erase(std::unique(tips->begin(), tips->end()), tips->end());
  return absl::OkStatus();
}

}  // namespace repotxn::txn
