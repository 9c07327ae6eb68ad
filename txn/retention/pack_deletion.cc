#include "txn/retention/pack_deletion.h"

#include <algorithm>
#include <map>
#include <memory>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "objects/format/git_path.h"
#include "storage/base/errno_status.h"
#include "storage/log.h"
#include "storage/status_macros.h"

namespace repotxn::txn {
namespace {

void KeepUnheld(const CommittedState& committed, const HoldsByScope& holds,
                std::vector<PackRecord>* packs) {
  std::erase_if(*packs,
                [&](const PackRecord& pack) { return holds.Prevent(committed.DeletionOf(pack)); });
}

// Leaves those in `*packs` whose files are gone.
absl::Status DeleteFilesOf(CommittedState& committed, RepositoryState& state,
                           std::vector<PackRecord>* packs)
    ABSL_EXCLUSIVE_LOCKS_REQUIRED(state.latch()) {
  // A hold on all packs of the directory may have begun since the caller has looked. Its owner then
  // waits for the latch.
  KeepUnheld(committed, HoldsByScope(committed.registry()->HoldsOn(state.id())), packs);
  return committed.packs().DeleteFiles(state.id(), packs);
}

absl::Status DeleteRows(CommittedState& committed, const std::vector<PackRecord>& packs) {
  storage::MetadataBatch batch;
  for (const PackRecord& pack : packs) batch.Delete(RemovedPackKey(pack.id, pack.name()));
  // After a crash before this is durable, the rows come back and the files stay absent.
  REPOTXN_RETURN_IF_ERROR(committed.metadata()->Write(batch, storage::MetadataSync::kUnsynced));
  for (const PackRecord& pack : packs) committed.packs().Forget(pack.id, pack.name());
  return absl::OkStatus();
}

absl::Status DeletePacks(CommittedState& committed, EntryApplier& applier, const RepositoryId& id,
                         std::vector<PackRecord> packs) {
  REPOTXN_ASSIGN_OR_RETURN(const auto row, committed.RowOf(id, committed.committed_lsn()));
  if (!row) return DeleteRows(committed, packs);  // A purge has taken the directory.
  const std::shared_ptr<RepositoryState> state = committed.OpenState(id, *row);
  // The rows are written, but the refs of a postponed batch may still reach what a prune has
  // removed.
  if (packs.front().removed <= state->objects_removed()) {
    const absl::Status written = applier.MaterializeUsersOf(id);
    // This deletion may be the only way to get the space.
    if (!storage::IsOutOfSpace(written)) REPOTXN_RETURN_IF_ERROR(written);
  }
  // An entry that adds one of them again waits until the rows are gone, so its own row comes later.
  const storage::MutexLock latch(state->latch());
  REPOTXN_RETURN_IF_ERROR(DeleteFilesOf(committed, *state, &packs));
  if (packs.empty()) return absl::OkStatus();
  // A file that came back after a power cut without its row would be believed, and its objects may
  // name what is gone.
  REPOTXN_RETURN_IF_ERROR(applier.materializer()->NoteSync(
      committed.file_system()->SyncDirectory(state->directory() / objects::kPackDirectory)));
  return DeleteRows(committed, packs);
}

}  // namespace

absl::Status DeleteRemovedPacks(CommittedState& committed, EntryApplier& applier) {
  if (applier.materializer()->has_failed_sync())
    return absl::UnavailableError("sync of a materialized file failed");
  if (committed.packs().removed_count() == 0) return absl::OkStatus();
  // A pack's row must be in the metadata store, so that it can be deleted there.
  wal::Lsn up_to = applier.rows_lsn();
  // The registry is asked only once, because that visits every open transaction under the mutex
  // that Begin needs.
  const auto holds = committed.registry()->Holds();
  // Under a long hold on the whole store, each round would otherwise copy all that it keeps.
  for (const HoldTerms& hold : holds) {
    if (!hold.repository &&
        (hold.strength == HoldStrength::kFiles || hold.strength == HoldStrength::kOnDisk))
      up_to = std::min(up_to, hold.since);
  }
  std::vector<PackRecord> packs = committed.packs().RemovedUpTo(up_to);
  KeepUnheld(committed, HoldsByScope(holds), &packs);
  std::map<RepositoryId, std::vector<PackRecord>> by_repository;
  for (PackRecord& pack : packs) by_repository[pack.id].push_back(std::move(pack));
  for (auto& [id, own] : by_repository) {
    // The pack that replaces them may not be in place yet.
    if (applier.deferred()->Concerns(id)) continue;
    // The next round tries again, and a failure must not hold up the other work of this one.
    if (absl::Status deleted = DeletePacks(committed, applier, id, std::move(own)); !deleted.ok()) {
      storage::LogWarning(absl::StrCat("cannot unlink the removed packs of repository ", id.ToHex(),
                                       ": ", deleted.message()));
    }
  }
  return absl::OkStatus();
}

void DeleteMergedPacks(CommittedState& committed, EntryApplier& applier,
                       RepositoryState& repository, wal::Lsn logged) {
  if (applier.materializer()->has_failed_sync()) return;
  std::vector<PackRecord> packs = committed.packs().RemovedUpTo(logged, &repository.id());
  // The refs on the disk may still name what a prune has removed.
  std::erase_if(packs, [](const PackRecord& pack) {
    return !pack.has_files || pack.redundant_since >= pack.removed;
  });
  if (packs.empty()) return;
  KeepUnheld(committed, HoldsByScope(committed.registry()->HoldsOn(repository.id())), &packs);
  if (packs.empty() || applier.deferred()->Concerns(repository.id())) return;
  const storage::MutexLock latch(repository.latch());
  DeleteFilesOf(committed, repository, &packs).IgnoreError();
}

}  // namespace repotxn::txn
