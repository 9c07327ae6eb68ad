#include "txn/apply/released_directory.h"

#include "storage/status_macros.h"

namespace repotxn::txn {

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

absl::Status OpenReleased(storage::FileSystem& fs, const wal::Manifest& manifest,
                          std::set<RepositoryId>* created, RepositoryTable* repositories) {
  for (const wal::Operation& operation : manifest.operations) {
    if (const auto* create = std::get_if<wal::CreateRepository>(&operation))
      created->insert(create->id);
    const auto* const purge = std::get_if<wal::RemoveRepository>(&operation);
    if (purge == nullptr || purge->released_to.empty()) continue;
    const auto state = repositories->Get(
        purge->id, RepositoryRow{purge->path, purge->facts.partition, purge->facts.format});
    REPOTXN_ASSIGN_OR_RETURN(const bool is_there, storage::Exists(fs, state->directory()));
    if (!is_there && !created->contains(purge->id)) state->NotePurged();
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
