#include "txn/forks/borrowers_objects.h"

#include <string>
#include <utility>

#include "absl/algorithm/container.h"
#include "objects/format/git_path.h"
#include "objects/read/object_set.h"
#include "storage/status_macros.h"
#include "txn/format/layout.h"
#include "txn/staging/live_objects.h"
#include "txn/staging/long_step.h"
#include "txn/staging/visible_objects.h"

namespace repotxn::txn {
namespace {

// `user` and those of `borrowers` that it borrows from.
absl::StatusOr<std::vector<RepositoryId>> ChainAmong(CommittedState& committed,
                                                     const StagedChanges& changes,
                                                     const std::set<RepositoryId>& borrowers,
                                                     const RepositoryId& user) {
  std::vector<RepositoryId> chain = {user};
  for (size_t next = 0; next < chain.size(); ++next) {
    const StagedRepository* const staged = changes.Find(chain[next]);
    std::vector<RepositoryId> pools;
    if (staged != nullptr && staged->alternates) {
      pools = *staged->alternates;
    } else if (staged == nullptr || staged->live != nullptr) {
      REPOTXN_ASSIGN_OR_RETURN(pools, committed.AlternatesOf(chain[next], changes.snapshot_lsn));
    }
    for (const RepositoryId& pool : pools) {
      if (borrowers.contains(pool) && !absl::c_linear_search(chain, pool)) chain.push_back(pool);
    }
  }
  return chain;
}

absl::Status DropObjectsOf(CommittedState& committed, TransactionValidator& validator,
                           StagedChanges* changes, const RepositoryId& id, ObjectFormat format,
                           std::vector<ObjectId>* objects) {
  std::vector directories = {layout::RepositoryDirectory(id) / "objects"};
  FileHold hold;
  if (changes->Find(id) != nullptr) {
    REPOTXN_RETURN_IF_ERROR(HoldPacksOf(committed, *changes, {id}));
    REPOTXN_ASSIGN_OR_RETURN(directories, LastingDirectories(*changes, {id}));
  } else {
    // Borrowers are held one at a time, because together they may exceed the disk.
    const auto take = [&] {
      return committed.Hold({id}, {HoldOwner::kTransaction, {PackUse::kUpkeep, changes->limit}});
    };
    REPOTXN_ASSIGN_OR_RETURN(
        hold, committed.gate() != nullptr ? validator.RunLongStep(changes, take) : take());
  }
  const auto is_removed = OrStagedRemoval(PackingOptions(committed, format).is_condemned, *changes);
  REPOTXN_ASSIGN_OR_RETURN(
      const auto own,
      objects::ObjectSet::Open(*committed.file_system(), directories, format, is_removed));
  std::vector<ObjectId> others;
  for (const ObjectId& oid : *objects) {
    REPOTXN_ASSIGN_OR_RETURN(const bool is_own, own->Holds(oid));
    if (!is_own) others.push_back(oid);
  }
  // A concurrent repack could leave these objects to the pool that is about to be lost.
  if (others.size() < objects->size())
    changes->reads.directories.push_back({id, std::string(objects::kPackDirectory)});
  *objects = std::move(others);
  return absl::OkStatus();
}

}  // namespace

absl::Status DropObjectsOfBorrowers(CommittedState& committed, TransactionValidator& validator,
                                    StagedChanges* changes, const std::set<RepositoryId>& borrowers,
                                    const RepositoryId& user, std::vector<ObjectId>* objects) {
  if (objects->empty() || !borrowers.contains(user)) return absl::OkStatus();
  REPOTXN_ASSIGN_OR_RETURN(const auto chain, ChainAmong(committed, *changes, borrowers, user));
  for (const RepositoryId& id : chain) {
    if (objects->empty()) break;
    // The user keeps these objects only while it borrows from `id`.
    if (id != user) changes->reads.links_to_pools.push_back(id);
    REPOTXN_ASSIGN_OR_RETURN(const auto row, committed.RowOf(id, changes->snapshot_lsn));
    const StagedRepository* const staged = changes->Find(id);
    if (!row && staged == nullptr) continue;
    const absl::Status dropped = DropObjectsOf(committed, validator, changes, id,
                                               row ? row->format : staged->format(), objects);
    if (!dropped.ok() && row && row->is_removed()) {
      // The snapshot does not keep a deleted borrower's directory from being purged.
      changes->reads.files.push_back({id, ""});
      REPOTXN_RETURN_IF_ERROR(validator.Validate(*changes));
    }
    REPOTXN_RETURN_IF_ERROR(dropped);
  }
  return absl::OkStatus();
}

}  // namespace repotxn::txn
