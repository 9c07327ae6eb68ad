#include "txn/transaction_internal.h"

#include <algorithm>
#include <utility>

#include "storage/metadata_store.h"
#include "storage/status_macros.h"
#include "txn/layout.h"
#include "txn/store_core.h"

namespace repotxn::txn {

ActiveCall::ActiveCall(StagedChanges* changes)
    : changes_(changes),
      entered_(changes->has_ended ? absl::FailedPreconditionError("transaction has ended")
                                  : changes->life->EnterCall()) {}

ActiveCall::~ActiveCall() {
  if (entered_.ok() && changes_->life->LeaveCall(changes_->core->clock()->Monotonic())) {
    changes_->core->LetGo(changes_->life.get());
  }
}

absl::Status ActiveCall::CheckWritable() const {
  REPOTXN_RETURN_IF_ERROR(entered_);
  return changes_->access == Access::kReadOnly
             ? absl::PermissionDeniedError("write in a read-only transaction")
             : absl::OkStatus();
}

void DeclareRepositoryRead(StagedChanges* changes, const RepositoryId& id, bool has_row) {
  if (has_row) {
    changes->reads.files.push_back({id, ""});
  } else {
    changes->reads.repository_paths.push_back(locks::PathOfId(id));
  }
}

absl::StatusOr<StagedRepository*> Touch(StagedChanges* changes, const RepositoryId& id) {
  const auto it = changes->repositories.find(id);
  if (it != changes->repositories.end()) {
    if (it->second.is_removed) return absl::NotFoundError("repository does not exist");
    return &it->second;
  }
  REPOTXN_ASSIGN_OR_RETURN(const std::optional<RepositoryRow> row,
                           changes->core->RowOf(id, changes->snapshot_lsn));
  DeclareRepositoryRead(changes, id, row.has_value());
  if (!row || row->is_removed()) return absl::NotFoundError("repository does not exist");
  auto live = changes->core->OpenState(id, *row);
  StagedRepository& repository = changes->repositories[id];
  repository.id = id;
  repository.live = std::move(live);
  return &repository;
}

absl::StatusOr<std::optional<PathRow>> LookUp(const StagedChanges& changes, const std::string& path) {
  const auto staged = changes.paths.find(path);
  if (staged != changes.paths.end()) return staged->second;
  return changes.core->LookUpPath(path, changes.snapshot_lsn);
}

void DeclareAllKeysRead(StagedChanges* changes, const StagedRepository& repository, const RepositoryId& id) {
  const wal::PartitionId partition =
      repository.live != nullptr ? repository.live->partition() : repository.created->partition;
  std::string prefix = KeyPrefixOfRepository(id);
  std::string end = storage::PrefixEnd(prefix);
  changes->reads.key_ranges.push_back({partition, std::move(prefix), std::move(end)});
}

absl::Status CheckPathIsFree(StagedChanges* changes, const RepositoryPath& path) {
  for (const std::string& ancestor : path.Ancestors()) {
    REPOTXN_ASSIGN_OR_RETURN(const auto row, LookUp(*changes, ancestor));
    if (row && row->repository) {
      changes->reads.repository_paths.push_back(ancestor);
      return absl::AlreadyExistsError("a repository stands at an ancestor of the path");
    }
    changes->reads.parent_groups.push_back(ancestor);
  }
  REPOTXN_ASSIGN_OR_RETURN(const auto row, LookUp(*changes, path.text()));
  // Also when it is free: a later call may give the path up again, and then no write locks it.
  changes->reads.repository_paths.push_back(path.text());
  return row ? absl::AlreadyExistsError("path is taken") : absl::OkStatus();
}

void StagePath(const RepositoryPath& path, const RepositoryId& id, StagedChanges* changes) {
  for (const std::string& ancestor : path.Ancestors()) {
    changes->groups.insert(ancestor);
    changes->removed_groups.erase(ancestor);
    changes->paths[ancestor] = PathRow{};
  }
  changes->paths[path.text()] = PathRow{id};
}

absl::Status CopyShallow(Transaction& transaction, const RepositoryId& from, const RepositoryId& to) {
  absl::StatusOr<FileValue> shallow = transaction.ReadFile(from, "shallow");
  if (absl::IsNotFound(shallow.status())) return absl::OkStatus();
  REPOTXN_RETURN_IF_ERROR(shallow.status());
  return transaction.PutFile(to, "shallow", *std::move(shallow));
}

}  // namespace repotxn::txn
