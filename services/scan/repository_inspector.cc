#include "services/scan/repository_inspector.h"

#include "absl/algorithm/container.h"
#include "services/scan/scoped_snapshot.h"
#include "storage/status_macros.h"
#include "txn/apply/ref_storage_check.h"
#include "txn/format/layout.h"

namespace repotxn::txn {

absl::StatusOr<std::optional<Row>> RepositoryInspector::NewestRow(absl::string_view key) {
  return rows_->Get(key, ScopedSnapshot(registry_).lsn());
}

absl::StatusOr<RepositoryRow> RepositoryInspector::RowOf(const RepositoryId& id) {
  REPOTXN_ASSIGN_OR_RETURN(const auto row, NewestRow(RepositoryKey(id)));
  if (!row) return absl::NotFoundError("repository does not exist");
  return DecodeRepositoryRow(row->value);
}

absl::StatusOr<std::vector<RepositoryId>> RepositoryInspector::AlternatesOf(
    const RepositoryId& id) {
  REPOTXN_ASSIGN_OR_RETURN(const auto row, NewestRow(AlternatesKey(id)));
  if (!row) return std::vector<RepositoryId>();
  return DecodeIds(row->value);
}

absl::StatusOr<std::optional<RepositoryId>> RepositoryInspector::NextAfter(const RepositoryId& id) {
  const ScopedSnapshot snapshot(registry_);
  REPOTXN_ASSIGN_OR_RETURN(const auto rows,
                           rows_->Scan("r/", RepositoryKey(id), snapshot.lsn(), 1));
  if (rows.empty()) return std::nullopt;
  REPOTXN_ASSIGN_OR_RETURN(const auto next, RepositoryId::FromBytes(rows.front().key.substr(2)));
  return next;
}

absl::StatusOr<std::shared_ptr<RepositoryState>> RepositoryInspector::Open(const RepositoryId& id) {
  REPOTXN_ASSIGN_OR_RETURN(const RepositoryRow row, RowOf(id));
  return repositories_->Get(id, row);
}

bool RepositoryInspector::IsRemoved(const RepositoryId& id, absl::string_view file) const {
  const std::string pack = objects::PackOfFile(file);
  return !pack.empty() && condemned_->Contains(id, pack);
}

absl::StatusOr<std::vector<FileDamage>> RepositoryInspector::CheckChecksums(
    const RepositoryId& id, const objects::ReadPacer& pacer) {
  // An object file is complete when it gets its name, so a mismatch needs no confirmation.
  const auto is_live = [&](absl::string_view pack) { return !condemned_->Contains(id, pack); };
  return FindChecksumDamage(*fs_, layout::RepositoryDirectory(id), is_live, pacer);
}

absl::StatusOr<std::vector<FileDamage>> RepositoryInspector::CheckStructure(
    const RepositoryId& id) {
  REPOTXN_ASSIGN_OR_RETURN(const RepositoryRow row, RowOf(id));
  const storage::StorePath directory = layout::RepositoryDirectory(id);
  const auto is_kept = [&](absl::string_view pack) { return !condemned_->Contains(id, pack); };
  auto damage = FindStructuralDamage(*fs_, directory, row.format, is_kept);
  REPOTXN_RETURN_IF_ERROR(damage.status());
  if (damage->empty()) {
    if (checksums_ == nullptr) return damage;
    const auto differences = checksums_->Differences(id);
    if (differences.ok() && differences->empty()) return damage;
  }

  REPOTXN_ASSIGN_OR_RETURN(const auto state, Open(id));
  REPOTXN_RETURN_IF_ERROR(
      ReadLatched(state.get(), [&](wal::Lsn, const absl::Status& materialized, PackFilter is_live) {
        damage = FindStructuralDamage(*fs_, directory, row.format, is_live,
                                      IsSettledAfter(materialized));
        if (!damage.ok() || checksums_ == nullptr) return damage.status();
        // A batch that failed half way leaves files without their checksums.
        if (!IsSettledAfter(materialized)) return absl::OkStatus();
        return AddChangedFiles(id, &*damage);
      }));
  return damage;
}

absl::Status RepositoryInspector::AddChangedFiles(const RepositoryId& id,
                                                  std::vector<FileDamage>* damage) {
  using Difference = FileChecksums::Difference;
  const auto differences = checksums_->Differences(id);
  if (!differences.ok()) return damage->empty() ? differences.status() : absl::OkStatus();
  for (const auto& file : *differences) {
    const auto is_named = [&](const FileDamage& one) { return one.file == file.first; };
    if (file.second == Difference::kUnrecorded || absl::c_any_of(*damage, is_named)) continue;
    damage->push_back({file.first, file.second == Difference::kMissing
                                       ? "file is missing"
                                       : "differs from what was committed"});
  }
  if (differences->empty() || !damage->empty()) return absl::OkStatus();
  // Files from an adoption or an older version get their first checksums.
  return checksums_->Check(id, /*accept=*/false).status();
}

absl::StatusOr<Inventory> RepositoryInspector::QuickInventory(const RepositoryId& id, Refs refs) {
  const auto is_live = [&](absl::string_view pack) { return !condemned_->Contains(id, pack); };
  const storage::StorePath directory = layout::RepositoryDirectory(id);
  if (refs == Refs::kByFile) return TakeInventory(*fs_, directory, is_live);
  // A follower that lags may not know the repository yet. Its inventory is empty in either format.
  const ObjectFormat format = RowOf(id).value_or(RepositoryRow()).format;
  return TakeInventoryByContent(*fs_, directory, format, is_live);
}

absl::StatusOr<RepositoryInspector::ExactInventory> RepositoryInspector::TakeExactInventory(
    RepositoryState* state, Refs refs) {
  ExactInventory inventory;
  REPOTXN_RETURN_IF_ERROR(ReadLatched(
      state,
      [&](wal::Lsn lsn, const absl::Status& materialized, PackFilter is_live) -> absl::Status {
        inventory.lsn = lsn;
        inventory.materialized = materialized;
        REPOTXN_ASSIGN_OR_RETURN(
            inventory.files,
            refs == Refs::kByFile
                ? TakeInventory(*fs_, state->directory(), is_live)
                : TakeInventoryByContent(*fs_, state->directory(), state->format(), is_live));
        return absl::OkStatus();
      }));
  return inventory;
}

absl::Status RepositoryInspector::ReadLatched(RepositoryState* state, Reader read) {
  const storage::MutexLock latch(state->latch());
  if (!state->CheckNotPurged().ok()) return absl::NotFoundError("repository does not exist");
  const ScopedSnapshot snapshot(registry_);
  const absl::Status materialized =
      state->has_dirty() ? materializer_->MaterializeRepository(state, snapshot.lsn())
                         : state->fault();
  // A commit links the files of a new pack one by one, without the latch.
  return read(snapshot.lsn(), materialized, [&](absl::string_view pack) {
    return !condemned_->Contains(state->id(), pack) &&
           state->HadPackAt(pack, snapshot.lsn()).value_or(false);
  });
}

}  // namespace repotxn::txn
