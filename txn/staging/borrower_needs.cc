#include "txn/staging/borrower_needs.h"

#include <algorithm>
#include <memory>
#include <set>
#include <string>

#include "objects/object_links.h"
#include "objects/object_set.h"
#include "storage/status_macros.h"
#include "txn/engine/store_core.h"
#include "txn/staging/live_objects.h"
#include "txn/staging/long_step.h"
#include "txn/staging/visible_objects.h"

namespace repotxn::txn {
namespace {

// What a borrower needs of `own`, the objects of the repository: named by an object or a ref of its, and not its own.
class NeedsOfBorrower {
 public:
  NeedsOfBorrower(StagedChanges* changes, const objects::ObjectSet& own) : changes_(changes), own_(own) {}

  absl::Status Collect(const std::shared_ptr<RepositoryState>& borrower, WatchedUser* watched,
                       std::vector<ObjectId>* needs) {
    StoreCore& core = *changes_->core;
    storage::FileSystem& fs = *core.file_system();
    const storage::StorePath objects = borrower->directory() / "objects";
    REPOTXN_ASSIGN_OR_RETURN(const std::vector<std::string> packs, ListPacks(core, borrower->id()));
    watched->live = borrower;
    watched->packs.insert(packs.begin(), packs.end());
    watched->refs_seen = changes_->snapshot_lsn;
    const objects::ObjectPackingOptions options = PackingOptions(core, borrower->format(), changes_->limit);
    REPOTXN_ASSIGN_OR_RETURN(const auto theirs,
                             objects::ObjectSet::Open(fs, {objects}, borrower->format(), options.is_condemned));
    objects::RecentIds recent;
    const auto consider = [&](const ObjectId& oid) -> absl::Status {
      if (!recent.Insert(oid)) return absl::OkStatus();
      REPOTXN_ASSIGN_OR_RETURN(const bool is_ours, own_.Holds(oid));
      if (!is_ours) return absl::OkStatus();
      REPOTXN_ASSIGN_OR_RETURN(const bool is_theirs, theirs->Holds(oid));
      if (!is_theirs) needs->push_back(oid);
      return absl::OkStatus();
    };
    REPOTXN_ASSIGN_OR_RETURN(const std::vector<ObjectId> tips, AllTips(borrower.get(), changes_->snapshot_lsn));
    for (const ObjectId& tip : tips) REPOTXN_RETURN_IF_ERROR(consider(tip));
    if (theirs->count() == 0) return absl::OkStatus();
    // Git reads there, in a directory of the transaction's own.
    REPOTXN_ASSIGN_OR_RETURN(const auto staged, core.StageObjectsOf(changes_->id, borrower, borrower->format()));
    objects::LinkScan scan;
    REPOTXN_ASSIGN_OR_RETURN(scan.repository, fs.AbsolutePath(staged->directory()));
    scan.format = borrower->format();
    scan.lock_fd = options.lock_fd;
    scan.cancellation = options.cancellation;
    const auto visit = [&](const ObjectId&, objects::ObjectType, absl::Span<const ObjectId> links) {
      absl::Status status;
      for (auto link = links.begin(); link != links.end() && status.ok(); ++link) status = consider(*link);
      return status;
    };
    return RunLongStep(changes_, [&] { return objects::ScanLinks(scan, theirs->HexLines(), visit); });
  }

 private:
  StagedChanges* const changes_;
  const objects::ObjectSet& own_;
};

}  // namespace

absl::Status CollectNeedsOfBorrowers(StagedChanges* changes, const std::set<RepositoryId>& borrowers, ObjectFormat format,
                                     const std::vector<storage::StorePath>& directories,
                                     std::map<RepositoryId, WatchedUser>* watched, std::vector<ObjectId>* tips) {
  StoreCore& core = *changes->core;
  if (borrowers.empty() || REPOTXN_PLANT("check.borrower_needs")) return absl::OkStatus();
  REPOTXN_ASSIGN_OR_RETURN(const auto own, objects::ObjectSet::Open(*core.file_system(), directories, format,
                                                                    RemovedAtSnapshot(*changes)));
  for (const RepositoryId& borrower : borrowers) {
    REPOTXN_ASSIGN_OR_RETURN(const auto row, core.RowOf(borrower, changes->snapshot_lsn));
    if (!row) continue;  // purged, or created by this transaction
    // The snapshot does not keep a deleted borrower's directory from being purged.
    if (row->is_removed()) changes->reads.files.push_back({borrower, ""});
    const absl::Status collected =
        NeedsOfBorrower(changes, *own).Collect(core.OpenState(borrower, *row), &(*watched)[borrower], tips);
    if (!collected.ok() && row->is_removed()) REPOTXN_RETURN_IF_ERROR(core.Validate(*changes));
    REPOTXN_RETURN_IF_ERROR(collected);
  }
  std::sort(tips->begin(), tips->end());
  tips->erase(std::unique(tips->begin(), tips->end()), tips->end());
  return absl::OkStatus();
}

}  // namespace repotxn::txn
