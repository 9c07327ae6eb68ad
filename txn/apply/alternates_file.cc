#include "txn/apply/alternates_file.h"

#include <algorithm>

#include "absl/strings/str_cat.h"
#include "objects/read/alternates.h"
#include "storage/fs/tree_walk.h"
#include "storage/log.h"
#include "storage/status_macros.h"
#include "txn/format/layout.h"
#include "txn/state/usability.h"

namespace repotxn::txn {

absl::StatusOr<bool> ListsPools(storage::FileSystem& fs, const storage::StorePath& directory,
                                const RepositoryId& id, absl::Span<const RepositoryId> pools) {
  const auto text =
      storage::ReadOrEmpty(fs, directory / "objects/info/alternates", objects::kAlternatesBytesMax);
  if (absl::IsOutOfRange(text.status())) return false;
  REPOTXN_RETURN_IF_ERROR(text.status());
  const auto lines =
      objects::ParseAlternates(*text, layout::RepositoryDirectory(id) / "objects", "");
  const auto names = [](const storage::StorePath& line, const RepositoryId& pool) {
    return line == layout::RepositoryDirectory(pool) / "objects";
  };
  return lines.ok() && std::equal(lines->begin(), lines->end(), pools.begin(), pools.end(), names);
}

absl::Status AlternatesWriter::Apply(const ChangedAlternates& changed, wal::Lsn lsn) {
  {
    const storage::MutexLock lock(&mutex_);
    newest_applied_ = std::max(newest_applied_, lsn);
  }
  return materializer_->WriteAlternates(changed);
}

int AlternatesWriter::Repair(const RepositoryId& id) {
  // Until then the disk of a replica may be ahead of its catalogue.
  if (!state_->inventories()->is_caught_up()) return 0;
  const ScopedSnapshot snapshot(state_->registry());
  int count = 0;
  const auto chain = state_->ChainOf(id, snapshot.lsn());
  absl::Status status = chain.status();
  for (const RepositoryId& each : chain.value_or(std::vector{id})) {
    const absl::StatusOr<bool> has_written = RepairAt(each, snapshot.lsn());
    status.Update(has_written.status());
    if (!has_written.value_or(false)) continue;
    storage::LogWarning(absl::StrCat("repaired objects/info/alternates of repository ",
                                     each.ToHex(), " from the catalogue"));
    ++count;
  }
  if (!status.ok()) {
    storage::LogWarning(absl::StrCat("cannot check or repair the alternates of repository ",
                                     id.ToHex(), ": ", status.message()));
  }
  return count;
}

absl::StatusOr<bool> AlternatesWriter::RepairAt(const RepositoryId& id, wal::Lsn at) {
  REPOTXN_ASSIGN_OR_RETURN(const auto pools, state_->AlternatesOf(id, at));
  // A file that the catalogue does not know may be the only trace of a pool, so it stays.
  if (pools.empty()) return false;
  storage::FileSystem& fs = *state_->file_system();
  const storage::StorePath directory = layout::RepositoryDirectory(id);
  REPOTXN_ASSIGN_OR_RETURN(const bool is_right, ListsPools(fs, directory, id, pools));
  if (is_right) return false;
  REPOTXN_ASSIGN_OR_RETURN(const auto row, state_->RowOf(id, at));
  if (!row) return false;
  const auto repository = state_->OpenState(id, *row);
  const storage::MutexLock latch(repository->latch());
  // One that is set aside may still wait for the packs that replace a pool.
  if (!CheckUsable(*state_, *repository, RepositoryUse::kWriteDirectory, at).ok()) return false;
  REPOTXN_ASSIGN_OR_RETURN(const bool exists, storage::Exists(fs, directory));
  const storage::MutexLock lock(&mutex_);
  if (!exists || newest_applied_ > at) return false;
  REPOTXN_RETURN_IF_ERROR(materializer_->WriteAlternates({id, pools}));
  return true;
}

}  // namespace repotxn::txn
