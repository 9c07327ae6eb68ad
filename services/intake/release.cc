#include "services/intake/release.h"

#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "storage/status_macros.h"
#include "txn/disk/leftovers.h"
#include "txn/format/layout.h"
#include "txn/format/lost_race.h"
#include "txn/format/not_found.h"
#include "txn/retention/purger.h"
#include "txn/staging/active_transaction.h"
#include "txn/staging/delta_records.h"

namespace repotxn::txn {
namespace {

// Tries the move with an empty directory. A failure after the commit could not be undone.
absl::Status CheckReleaseTarget(const StoreRoot& root, const TransactionId& id,
                                const storage::StorePath& target) {
  storage::FileSystem& fs = *root.file_system();
  for (const storage::StorePath& marker : {layout::CleanMarker(), layout::CopyMarker(),
                                           layout::NodeFile(), layout::EtcdPrefixFile()}) {
    if (target.IsWithin(marker))
      return absl::InvalidArgumentError("target name is reserved by the store");
  }
  storage::StorePath nearest = target;
  for (; !nearest.IsRoot(); nearest = nearest.Parent()) {
    const auto info = fs.Stat(nearest);
    if (absl::IsNotFound(info.status()) || absl::IsFailedPrecondition(info.status())) continue;
    REPOTXN_RETURN_IF_ERROR(info.status());
    if (nearest != target && info->kind == storage::FileKind::kDirectory) break;
    return absl::AlreadyExistsError("target already exists");
  }
  const storage::StorePath probe = layout::Staging() / absl::StrCat("release-", id.ToHex());
  REPOTXN_ASSIGN_OR_RETURN(const storage::StorePath moved, nearest.Child(".repotxn-probe"));
  absl::Status status = fs.MakeDirectory(probe);
  if (status.ok()) status = fs.Rename(probe, moved);
  if (status.ok()) return storage::RemoveTree(fs, moved);
  RemoveTemporary(fs, probe, root.leftovers());
  return status;
}

}  // namespace

absl::StatusOr<bool> PrepareRelease(RefPacker& ref_packer, Checkpointer& checkpointer,
                                    Transaction& transaction, const RepositoryId& id,
                                    const storage::StorePath& target) {
  CommittedState& committed = ActiveTransaction::Of(transaction).committed();
  REPOTXN_ASSIGN_OR_RETURN(const auto row, committed.RowOf(id, transaction.snapshot_lsn()));
  if (!row) return RepositoryNotFound(id);
  REPOTXN_ASSIGN_OR_RETURN(const auto pools,
                           committed.AlternatesOf(id, transaction.snapshot_lsn()));
  if (!pools.empty()) {
    return absl::FailedPreconditionError(
        "repository borrows objects, as forks and their sources do: first run `repo unlink PATH "
        "POOL` for each alternate that `repo show PATH` lists");
  }
  // The deletion refuses live borrowers, and conflicts with any that come or go meanwhile.
  REPOTXN_RETURN_IF_ERROR(CheckNoDeletedBorrower(committed, id, transaction.snapshot_lsn()));
  const std::shared_ptr<RepositoryState> state = committed.OpenState(id, *row);
  if (!row->is_removed()) {
    // Packing refs conflicts with nothing, so the background must not start it after the
    // checkpoint.
    REPOTXN_RETURN_IF_ERROR(
        ref_packer.PackLooseRefs(state.get(), committed.root().options().loose_refs_max).status());
  }
  REPOTXN_RETURN_IF_ERROR(checkpointer.Checkpoint());
  if (const absl::Status fault = state->fault(); !fault.ok()) {
    return absl::UnavailableError(
        absl::StrCat("committed changes are not in its directory yet: ", fault.message()));
  }
  if (state->changed_lsn() > transaction.snapshot_lsn()) {
    const LostRace race{locks::ConflictRule::kSubtreeWritten, locks::LockKey::Subtree(id, "")};
    return ActiveTransaction::Of(transaction).Call([&](const ActiveCall&) {
      return WithLostRace(absl::AbortedError("repository changed concurrently"), race);
    });
  }
  REPOTXN_RETURN_IF_ERROR(committed.file_system()->Stat(state->directory()).status());
  REPOTXN_RETURN_IF_ERROR(CheckReleaseTarget(committed.root(), transaction.id(), target));
  return row->is_removed();
}

absl::Status StageRelease(Transaction& transaction, const RepositoryId& id,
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
  ActiveTransaction& txn = ActiveTransaction::Of(transaction);
  txn.changes().created_at = txn.committed().root().clock()->Now();
  std::vector<wal::Operation>& operations = txn.changes().repositories.at(id).operations;
  wal::RemoveRepository purge = std::get<wal::RemoveRepository>(operations.back());
  purge.purge = true;
  purge.released_to = target.text();
  purge.facts.removed_at_ns = absl::ToUnixNanos(*txn.changes().created_at);
  operations.push_back(std::move(purge));
  return StageRemovalOfOrigins(txn.committed(), txn.snapshot_lsn(),
                               &txn.changes().repositories.at(id));
}

}  // namespace repotxn::txn
