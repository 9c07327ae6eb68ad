#include "txn/forks/borrowers_objects.h"

#include <string>
#include <utility>

#include "objects/format/git_path.h"
#include "objects/read/object_set.h"
#include "storage/status_macros.h"
#include "txn/format/layout.h"
#include "txn/staging/link_graph.h"
#include "txn/staging/visible_objects.h"

namespace repotxn::txn {
namespace {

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
  const auto list_packs = WithoutStagedRemovals(txn.packs().Lister(), txn.changes());
  REPOTXN_ASSIGN_OR_RETURN(const auto own,
                           objects::ObjectSet::Open(txn.fs(), directories, format, list_packs));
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
  const auto among_borrowers = [&](const RepositoryId& id) {
    auto pools = PeekPools(txn, id);
    if (pools.ok())
      std::erase_if(*pools, [&](const auto& pool) { return !borrowers.contains(pool); });
    return pools;
  };
  REPOTXN_ASSIGN_OR_RETURN(const auto chain, locks::WalkChain(user, among_borrowers));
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
