#include "txn/staging/transaction_internal.h"

#include <algorithm>
#include <utility>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "storage/base/check.h"
#include "storage/fs/tree_walk.h"
#include "storage/kv/metadata_store.h"
#include "storage/status_macros.h"
#include "txn/commit/outcome_table.h"
#include "txn/format/layout.h"
#include "txn/format/lost_race.h"
#include "txn/format/not_found.h"
#include "txn/staging/move_records.h"
#include "txn/state/committed_state.h"
#include "wal/format/note_fields.h"

namespace repotxn::txn {
namespace {

absl::Status UnregisteredAt(const storage::StorePath& path) {
  return absl::AlreadyExistsError(
      absl::StrCat(path.text(), " exists and does not belong to the store: adopt it or move it away"));
}

// Fails if writing the symlink of `path` would displace something that the store did not make.
absl::Status CheckLinkPlaceIsFree(CommittedState& committed, const StagedChanges& changes, const RepositoryPath& path) {
  storage::FileSystem& fs = *committed.file_system();
  const storage::StorePath link = layout::RepositoryLink(path.text());
  if (changes.adopted_directories.contains(link)) return absl::OkStatus();
  const auto is_foreign = [&]() -> absl::StatusOr<bool> {
    REPOTXN_ASSIGN_OR_RETURN(const storage::FileInfo info, fs.Stat(link));
    if (info.kind == storage::FileKind::kSymlink) {
      // The link of a deleted or moved repository stays until the materializer removes it.
      REPOTXN_ASSIGN_OR_RETURN(const std::string target, fs.ReadLink(link));
      return !absl::StrContains(target, "@id/");
    }
    if (info.kind != storage::FileKind::kDirectory) return true;
    REPOTXN_ASSIGN_OR_RETURN(const auto entries, fs.List(link));
    return !entries.empty();
  }();
  if (absl::IsNotFound(is_foreign.status())) return absl::OkStatus();
  REPOTXN_RETURN_IF_ERROR(is_foreign.status());
  return *is_foreign ? UnregisteredAt(link) : absl::OkStatus();
}

}  // namespace

ActiveCall::ActiveCall(OutcomeTable* outcomes, StagedChanges* changes)
    : outcomes_(outcomes),
      changes_(changes),
      entered_(changes->has_ended ? absl::FailedPreconditionError("transaction has ended")
                                  : outcomes->EnterCall(changes->life.get())) {
  ++changes_->nested_calls;
}

ActiveCall::~ActiveCall() {
  --changes_->nested_calls;
  if (entered_.ok()) outcomes_->LeaveCall(changes_->life.get());
}

HostWait::HostWait(OutcomeTable* outcomes, StagedChanges* changes, bool needs_snapshot)
    : changes_(changes), needs_snapshot_(needs_snapshot), nested_calls_(std::exchange(changes->nested_calls, 0)) {
  REPOTXN_DCHECK(nested_calls_ == 1);
  TransactionLife* const life = changes->life.get();
  life->EnterWait(needs_snapshot);
  const bool is_last = changes->ends_with_stream && !needs_snapshot;
  if (life->EndIfFailed() || (is_last && life->End(absl::FailedPreconditionError("transaction has ended")))) outcomes->Release(life);
}

HostWait::~HostWait() {
  changes_->life->LeaveWait(needs_snapshot_);
  changes_->nested_calls = nested_calls_;
}

absl::Status ActiveCall::CheckWritable() const {
  REPOTXN_RETURN_IF_ERROR(entered_);
  MarkAsDeciding();
  if (changes_->access == Access::kReadOnly) return absl::PermissionDeniedError("cannot write in a read-only transaction");
  if (!changes_->is_in_step()) return absl::OkStatus();
  return absl::FailedPreconditionError(
      "cannot write in a step of RunOnce(), which a retry skips: return the value from the step, and write it afterwards");
}

void DeclareRepositoryRead(StagedChanges* changes, const RepositoryId& id, bool has_row) {
  if (has_row) {
    changes->reads.files.emplace_back().id = id;
  } else {
    changes->reads.repository_paths.push_back(locks::PathOfId(id));
  }
}

absl::StatusOr<StagedRepository*> Touch(CommittedState& committed, StagedChanges* changes, const RepositoryId& id) {
  const auto it = changes->repositories.find(id);
  if (it != changes->repositories.end()) {
    if (it->second.is_removed) return RepositoryNotFound(id);
    // A step of RunOnce() is judged by its own reads.
    if (changes->is_in_step() && it->second.live != nullptr) DeclareRepositoryRead(changes, id, /*has_row=*/true);
    return &it->second;
  }
  std::shared_ptr<RepositoryState> live = committed.FindLiveState(id, changes->snapshot_lsn);
  if (live != nullptr) {
    DeclareRepositoryRead(changes, id, /*has_row=*/true);
  } else {
    REPOTXN_ASSIGN_OR_RETURN(const std::optional<RepositoryRow> row,
                             committed.RowOf(id, changes->snapshot_lsn));
    DeclareRepositoryRead(changes, id, row.has_value());
    if (!row || row->is_removed()) return RepositoryNotFound(id);
    live = committed.OpenState(id, *row);
    CommittedState::NoteLive(live.get(), changes->snapshot_lsn);
  }
  REPOTXN_ASSIGN_OR_RETURN(const bool is_purged, committed.WasPurgedAfter(id, changes->snapshot_lsn));
  if (is_purged) return LostToPurge("repository left the store after the snapshot of the transaction", id);
  StagedRepository& repository = changes->repositories[id];
  repository.id = id;
  repository.live = std::move(live);
  changes->record->AddRepository(id);
  return &repository;
}

absl::StatusOr<StagedRepository*> TouchToChange(CommittedState& committed, StagedChanges* changes, const RepositoryId& id) {
  REPOTXN_ASSIGN_OR_RETURN(StagedRepository* const repository, Touch(committed, changes, id));
  if (!repository->is_made_read_only) return repository;
  return absl::PermissionDeniedError("this transaction has made the repository read-only: expected its changes before that");
}

absl::StatusOr<std::optional<PathRow>> LookUp(CommittedState& committed, const StagedChanges& changes,
                                              const std::string& path) {
  const auto staged = changes.paths.find(path);
  if (staged != changes.paths.end()) return staged->second;
  return committed.LookUpPath(path, changes.snapshot_lsn);
}

absl::Status CreatedInSameTransaction() {
  return absl::FailedPreconditionError(
      "operation is not supported on a repository created in the same transaction");
}

void DeclareAllKeysRead(StagedChanges* changes, const StagedRepository& repository, const RepositoryId& id) {
  const wal::PartitionId partition =
      repository.live != nullptr ? repository.live->partition() : repository.created->partition;
  std::string prefix = KeyPrefixOfRepository(id);
  std::string end = storage::PrefixEnd(prefix);
  changes->reads.key_ranges.push_back({partition, std::move(prefix), std::move(end)});
}

absl::Status CheckPathIsFree(CommittedState& committed, StagedChanges* changes, const RepositoryPath& path) {
  if (path.text().empty()) return absl::InvalidArgumentError("empty repository path: expected one from RepositoryPath::Parse");
  for (const std::string& ancestor : path.Ancestors()) {
    REPOTXN_ASSIGN_OR_RETURN(const auto row, LookUp(committed, *changes, ancestor));
    if (row && row->repository) {
      changes->reads.repository_paths.push_back(ancestor);
      return absl::AlreadyExistsError("a parent of the path is a repository");
    }
    changes->reads.parent_groups.push_back(ancestor);
  }
  REPOTXN_ASSIGN_OR_RETURN(const auto row, LookUp(committed, *changes, path.text()));
  // Also when it is free: a later call may give the path up again, and then no write locks it.
  changes->reads.repository_paths.push_back(path.text());
  if (row) return absl::AlreadyExistsError(absl::StrCat("path already exists: ", path.text()));
  REPOTXN_ASSIGN_OR_RETURN(const auto moved, ReadMoveRecord(committed, path.text(), changes->snapshot_lsn));
  if (moved) changes->paths_moved_from.insert(path.text());
  REPOTXN_RETURN_IF_ERROR(CheckGroupPlacesAreFree(*committed.file_system(), path.Ancestors()));
  return CheckLinkPlaceIsFree(committed, *changes, path);
}

absl::Status CheckGroupPlacesAreFree(storage::FileSystem& fs, const std::vector<std::string>& groups) {
  for (const std::string& group : groups) {
    const storage::StorePath directory = layout::Repositories() / group;
    const auto info = fs.Stat(directory);
    if (absl::IsNotFound(info.status())) break;
    REPOTXN_RETURN_IF_ERROR(info.status());
    if (info->kind != storage::FileKind::kDirectory) return UnregisteredAt(directory);
  }
  return absl::OkStatus();
}

absl::StatusOr<std::string> ReadContentOrEmpty(CommittedState& committed, StagedChanges* changes,
                                               const RepositoryId& id, const std::string& path) {
  static_assert(wal::kNoteFields == 9, "Show a staged change of files.");
  const auto content_of = [](const FileState& file) { return file.content != nullptr ? *file.content : std::string(); };
  const StagedRepository* const staged = changes->Find(id);
  if (staged != nullptr && staged->files.contains(path)) return content_of(staged->files.at(path));
  if (staged != nullptr && staged->created && staged->created->is_adopted()) {
    REPOTXN_ASSIGN_OR_RETURN(const auto source, storage::StorePath::Parse(staged->created->adopted_from));
    return storage::ReadOrEmpty(*committed.file_system(), source / path, kFileBytesMax);
  }
  REPOTXN_ASSIGN_OR_RETURN(const auto row, committed.RowOf(id, changes->snapshot_lsn));
  if (!row) return std::string();
  changes->reads.files.push_back({id, path});
  REPOTXN_ASSIGN_OR_RETURN(const FileState file, committed.OpenState(id, *row)->ReadFile(path, changes->snapshot_lsn));
  return content_of(file);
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
