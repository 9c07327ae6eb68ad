#include "txn/forks/borrowers_objects.h"

#include <string>
#include <utility>

#include "absl/algorithm/container.h"
#include "objects/format/git_path.h"
#include "objects/read/object_set.h"
#include "storage/status_macros.h"
#include "txn/format/layout.h"
#include "txn/staging/live_objects.h"
#include "txn/staging/visible_objects.h"

namespace repotxn::txn {
namespace {

// `user` and those of `borrowers` that it borrows from.
absl::StatusOr<std::vector<RepositoryId>> ChainAmong(const ActiveTransaction& txn,
                                                     const std::set<RepositoryId>& borrowers,
                                                     const RepositoryId& user) {
  std::vector<RepositoryId> chain = {user};
  for (size_t next = 0; next < chain.size(); ++next) {
    const StagedRepository* const staged = txn.Find(chain[next]);
    std::vector<RepositoryId> pools;
    if (staged != nullptr && staged->alternates) {
      pools = *staged->alternates;
    } else if (staged == nullptr || staged->live != nullptr) {
      REPOTXN_ASSIGN_OR_RETURN(pools,
                               txn.committed().AlternatesOf(chain[next], txn.snapshot_lsn()));
    }
    for (const RepositoryId& pool : pools) {
      if (borrowers.contains(pool) && !absl::c_linear_search(chain, pool)) chain.push_back(pool);
    }
  }
  return chain;
}

absl::Status DropObjectsOf(ActiveTransaction& txn, const RepositoryId& id, ObjectFormat format,
                           std::vector<ObjectId>* objects) {
  std::vector directories = {layout::RepositoryDirectory(id) / "objects"};
  FileHold hold;
  if (txn.Find(id) != nullptr) {
    REPOTXN_RETURN_IF_ERROR(HoldPacksOf(txn, {id}));
    REPOTXN_ASSIGN_OR_RETURN(directories, LastingDirectories(txn, {id}));
  } else {
    REPOTXN_ASSIGN_OR_RETURN(hold, HoldBorrower(txn, id));
  }
  const auto is_removed =
      OrStagedRemoval(PackingOptions(txn.committed(), format).is_condemned, txn.changes());
  REPOTXN_ASSIGN_OR_RETURN(const auto own,
                           objects::ObjectSet::Open(txn.fs(), directories, format, is_removed));
  std::vector<ObjectId> others;
  for (const ObjectId& oid : *objects) {
    REPOTXN_ASSIGN_OR_RETURN(const bool is_own, own->Holds(oid));
    if (!is_own) others.push_back(oid);
  }
  // A concurrent repack could leave these objects to the pool that is about to be lost.
  if (others.size() < objects->size())
    txn.reads().directories.push_back({id, std::string(objects::kPackDirectory)});
  *objects = std::move(others);
  return absl::OkStatus();
}

}  // namespace

absl::StatusOr<FileHold> HoldBorrower(ActiveTransaction& txn, const RepositoryId& id) {
  const auto take = [&] {
    return txn.committed().Hold({id}, {HoldOwner::kTransaction, {PackUse::kUpkeep, txn.limit()}});
  };
  return txn.committed().gate() != nullptr ? txn.RunLongStep(take) : take();
}

absl::Status DropObjectsOfBorrowers(ActiveTransaction& txn, const std::set<RepositoryId>& borrowers,
                                    const RepositoryId& user, std::vector<ObjectId>* objects) {
  if (objects->empty() || !borrowers.contains(user)) return absl::OkStatus();
  REPOTXN_ASSIGN_OR_RETURN(const auto chain, ChainAmong(txn, borrowers, user));
  for (const RepositoryId& id : chain) {
    if (objects->empty()) break;
    // The user keeps these objects only while it borrows from `id`.
    if (id != user) txn.reads().links_to_pools.push_back(id);
    REPOTXN_ASSIGN_OR_RETURN(const auto row, txn.RowOf(id));
    const StagedRepository* const staged = txn.Find(id);
    if (!row && staged == nullptr) continue;
    const absl::Status dropped =
        DropObjectsOf(txn, id, row ? row->format : staged->format(), objects);
    if (!dropped.ok() && row && row->is_removed()) {
      // The snapshot does not keep a deleted borrower's directory from being purged.
      txn.reads().files.push_back({id, ""});
      REPOTXN_RETURN_IF_ERROR(txn.Validate());
    }
    REPOTXN_RETURN_IF_ERROR(dropped);
  }
  return absl::OkStatus();
}

}  // namespace repotxn::txn
