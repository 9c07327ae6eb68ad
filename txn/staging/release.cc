#include "txn/staging/release.h"

#include <set>
#include <string>
#include <utility>

#include "absl/strings/str_cat.h"
#include "storage/status_macros.h"
#include "txn/engine/store_core.h"
#include "txn/format/layout.h"

namespace repotxn::txn {
namespace {

// Tries the move with an empty directory. A failure after the commit could not be undone.
absl::Status CheckReleaseTarget(storage::FileSystem& fs, const TransactionId& id,
                                const storage::StorePath& target) {
  for (const storage::StorePath& marker :
       {layout::CleanMarker(), layout::CopyMarker(), layout::NodeFile()}) {
    if (target.IsWithin(marker))
      return absl::InvalidArgumentError("target has the name of one of the store's own files");
  }
  storage::StorePath nearest = target;
  for (; !nearest.IsRoot(); nearest = nearest.Parent()) {
    const auto info = fs.Stat(nearest);
    if (absl::IsNotFound(info.status()) || absl::IsFailedPrecondition(info.status())) continue;
    REPOTXN_RETURN_IF_ERROR(info.status());
    if (nearest != target && info->kind == storage::FileKind::kDirectory) break;
    return absl::AlreadyExistsError("something stands at the target");
  }
  const storage::StorePath probe = layout::Staging() / absl::StrCat("release-", id.ToHex());
  REPOTXN_ASSIGN_OR_RETURN(const storage::StorePath moved, nearest.Child(".repotxn-probe"));
  REPOTXN_RETURN_IF_ERROR(fs.MakeDirectory(probe));
  absl::Status status = fs.Rename(probe, moved);
  status.Update(storage::RemoveTree(fs, status.ok() ? moved : probe));
  return status;
}

}  // namespace

absl::StatusOr<bool> PrepareRelease(Transaction& transaction, StagedChanges* changes,
                                    const RepositoryId& id, const storage::StorePath& target) {
  StoreCore& core = *changes->core;
  REPOTXN_ASSIGN_OR_RETURN(const auto row, core.RowOf(id, transaction.snapshot_lsn()));
  if (!row) return absl::NotFoundError("repository does not exist");
  REPOTXN_ASSIGN_OR_RETURN(const auto pools, core.AlternatesOf(id, transaction.snapshot_lsn()));
  if (!pools.empty()) return absl::FailedPreconditionError("repository borrows objects");
  const std::shared_ptr<RepositoryState> state = core.OpenState(id, *row);
  if (!row->is_removed()) {
    // Packing refs conflicts with nothing, so the background must not start it after the
    // checkpoint.
    REPOTXN_RETURN_IF_ERROR(
        core.PackLooseRefs(state.get(), core.options().loose_refs_max).status());
  }
  REPOTXN_RETURN_IF_ERROR(core.Checkpoint());
  if (const absl::Status fault = state->fault(); !fault.ok()) {
    return absl::UnavailableError(
        absl::StrCat("committed changes are not in its directory yet: ", fault.message()));
  }
  if (state->changed_lsn() > transaction.snapshot_lsn())
    return absl::AbortedError("repository changed meanwhile");
  REPOTXN_RETURN_IF_ERROR(core.file_system()->Stat(state->directory()).status());
  REPOTXN_RETURN_IF_ERROR(CheckReleaseTarget(*core.file_system(), transaction.id(), target));
  return row->is_removed();
}

absl::Status StageRelease(Transaction& transaction, StagedChanges* changes, const RepositoryId& id,
                          const storage::StorePath& target) {
  REPOTXN_RETURN_IF_ERROR(transaction.ReadWholeRepository(id));
  const KeySpace space = KeySpace::OfRepository(id);
  constexpr int kKeysPerScan = 1000;
  for (std::string first;;) {
    REPOTXN_ASSIGN_OR_RETURN(const auto rows, transaction.ScanKeys(space, first, "", kKeysPerScan));
    if (rows.empty()) break;
    for (const auto& row : rows) REPOTXN_RETURN_IF_ERROR(transaction.DeleteKey(space, row.first));
    first = rows.back().first;
  }
  REPOTXN_RETURN_IF_ERROR(transaction.DeleteRepository(id));

  // The purge names the time of the deletion, which is the time of this entry.
  changes->created_at = changes->core->clock()->Now();
  std::vector<wal::Operation>& operations = changes->repositories.at(id).operations;
  wal::RemoveRepository purge = std::get<wal::RemoveRepository>(operations.back());
  purge.purge = true;
  purge.released_to = target.text();
  purge.facts.removed_at_ns = absl::ToUnixNanos(*changes->created_at);
  operations.push_back(std::move(purge));
  return absl::OkStatus();
}

absl::Status CompleteForRelease(storage::FileSystem& fs, Materializer& materializer,
                                RepositoryState* state, wal::Lsn committed) {
  const storage::MutexLock latch(state->latch());
  REPOTXN_ASSIGN_OR_RETURN(const bool is_there, storage::Exists(fs, state->directory()));
  if (is_there && state->has_dirty()) {
    // Deferred work runs in log order, so only the release itself is still owed.
    state->SetOwesDirectoryWork(false);
    REPOTXN_RETURN_IF_ERROR(materializer.MaterializeRepository(state, committed));
  }
  state->NotePurged();
  return absl::OkStatus();
}

absl::Status OpenReleasedInTail(storage::FileSystem& fs, wal::Replicator& log, wal::Lsn applied,
                                wal::Lsn last, RepositoryTable* repositories) {
  if (last <= applied) return absl::OkStatus();
  REPOTXN_ASSIGN_OR_RETURN(const auto cursor, log.Follow(applied.Next()));
  std::set<RepositoryId> created;  // The replay rebuilds these in full.
  while (applied < last) {
    REPOTXN_ASSIGN_OR_RETURN(const wal::DecodedEntry entry, cursor->Next());
    applied = entry.lsn;
    for (const wal::Operation& operation : entry.manifest.operations) {
      if (const auto* create = std::get_if<wal::CreateRepository>(&operation))
        created.insert(create->id);
      const auto* const purge = std::get_if<wal::RemoveRepository>(&operation);
      if (purge == nullptr || purge->released_to.empty()) continue;
      const auto state = repositories->Get(
          purge->id, RepositoryRow{purge->path, purge->facts.partition, purge->facts.format});
      REPOTXN_ASSIGN_OR_RETURN(const bool is_there, storage::Exists(fs, state->directory()));
      if (!is_there && !created.contains(purge->id)) state->NotePurged();
    }
  }
  return absl::OkStatus();
}

void DropWorkOfReleased(RepositoryTable& repositories, EntryEffects* effects) {
  const auto has_left = [&repositories](const auto& operation) {
    const auto state = repositories.Find(operation.id);
    return state != nullptr && !state->CheckNotPurged().ok();
  };
  std::erase_if(effects->packs, has_left);
  std::erase_if(effects->derived, has_left);
  std::erase_if(effects->alternates, has_left);
}

}  // namespace repotxn::txn
