// The end of a condemned pack (txn/state/condemned_files.h).
#include "txn/retention/unlink_condemned.h"

#include <algorithm>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/container/flat_hash_set.h"
#include "objects/format/git_path.h"
#include "storage/base/errno_status.h"
#include "storage/fs/directory_scope.h"
#include "storage/fs/tree_walk.h"
#include "storage/log.h"
#include "storage/status_macros.h"
#include "txn/format/layout.h"
#include "txn/packs/pack_keeper.h"

namespace repotxn::txn {
namespace {

// The index first: a reader takes a pack without one for unfinished.
constexpr objects::PathKind kUnlinkOrder[] = {
    objects::PathKind::kPackIndex, objects::PathKind::kReverseIndex, objects::PathKind::kPackBitmap,
    objects::PathKind::kCruftTimes, objects::PathKind::kPack};

absl::Status RemoveFilesOf(CommittedState& committed, const CondemnedFiles::Pack& pack) {
  const absl::Status written = committed.root().waiting()->WriteOutBeforeDeletion(pack.id, pack.lsn);
  // This deletion may be the only way to get the space.
  if (!storage::IsOutOfSpace(written)) REPOTXN_RETURN_IF_ERROR(written);
  for (const objects::PathKind kind : kUnlinkOrder) {
    const absl::Status removed = committed.file_system()->Remove(layout::PackFile(pack.id, pack.name, kind));
    if (!removed.ok() && !absl::IsNotFound(removed)) return removed;
  }
  return absl::OkStatus();
}

// Returns the names of those of `packs`, all of one repository, whose files are gone.
absl::StatusOr<std::vector<std::string>> UnlinkFilesOf(CommittedState& committed, RepositoryState& state, std::vector<CondemnedFiles::Pack> packs)
    ABSL_EXCLUSIVE_LOCKS_REQUIRED(state.latch()) {
  // A hold on all packs of the directory may have begun since the caller has looked. Its owner then waits for the latch.
  const std::vector<HoldTerms> holds = committed.registry()->HoldsOn(state.id());
  std::erase_if(packs, [&](const CondemnedFiles::Pack& pack) {
    // Added again meanwhile; and perhaps removed once more, for which others are still there.
    if (committed.condemned().RemovalOf(pack.id, pack.name) != pack.lsn) return true;
    return FindHolder(committed.DeletionOf(pack), holds).has_value();
  });
  std::vector<std::string> names;
  if (packs.empty()) return names;
  for (const CondemnedFiles::Pack& pack : packs) {
    committed.condemned().NoteUnlinking(pack);
    committed.root().waiting()->Drop(pack.id, pack.name);
  }
  // Most have only waited in memory, and one listing shows which have not.
  const storage::DirectoryScope directories;
  REPOTXN_ASSIGN_OR_RETURN(const auto entries, storage::ListOrEmpty(*committed.file_system(), state.directory() / objects::kPackDirectory));
  absl::flat_hash_set<absl::string_view> with_files;
  for (const storage::DirectoryEntry& entry : entries) with_files.insert(absl::string_view(entry.name).substr(0, entry.name.rfind('.')));
  for (CondemnedFiles::Pack& pack : packs) {
    if (with_files.contains(pack.name)) REPOTXN_RETURN_IF_ERROR(RemoveFilesOf(committed, pack));
    state.NotePackRemoved(pack.name);
    names.push_back(std::move(pack.name));
  }
  return names;
}

absl::Status UnlinkPacks(CommittedState& committed, EntryApplier& applier, const RepositoryId& id,
                         const std::vector<CondemnedFiles::Pack>& packs) {
  REPOTXN_ASSIGN_OR_RETURN(const auto row, committed.RowOf(id, committed.committed_lsn()));
  storage::MetadataBatch batch;
  if (!row) {
    for (const CondemnedFiles::Pack& pack : packs) batch.Delete(CondemnedKey(id, pack.name));
    REPOTXN_RETURN_IF_ERROR(committed.metadata()->Write(batch, storage::MetadataSync::kUnsynced));
    for (const CondemnedFiles::Pack& pack : packs) committed.condemned().Forget(id, pack.name);  // purged, with its directory
    return absl::OkStatus();
  }
  const std::shared_ptr<RepositoryState> state = committed.OpenState(id, *row);
  // The rows are written, but the refs of a postponed batch may still reach what a prune has removed.
  if (std::ranges::any_of(packs, [&](const auto& pack) { return pack.lsn <= state->objects_removed(); })) {
    const absl::Status written = applier.MaterializeUsersOf(id);
    // This deletion may be the only way to get the space.
    if (!storage::IsOutOfSpace(written)) REPOTXN_RETURN_IF_ERROR(written);
  }
  // Until the rows are gone: whoever adds one of them again waits, and his row, when it is removed again, comes after.
  const storage::MutexLock latch(state->latch());
  REPOTXN_ASSIGN_OR_RETURN(const std::vector<std::string> unlinked, UnlinkFilesOf(committed, *state, packs));
  for (const std::string& name : unlinked) batch.Delete(CondemnedKey(id, name));
  if (unlinked.empty()) return absl::OkStatus();
  // A file that comes back after a power cut without its row would be believed, and its objects may name what is gone.
  REPOTXN_RETURN_IF_ERROR(applier.materializer()->NoteSync(
      committed.file_system()->SyncDirectory(layout::RepositoryDirectory(id) / "objects/pack")));
  // If we die before this is durable: the rows come back, and the files stay absent.
  REPOTXN_RETURN_IF_ERROR(committed.metadata()->Write(batch, storage::MetadataSync::kUnsynced));
  for (const std::string& name : unlinked) committed.condemned().Forget(id, name);
  return absl::OkStatus();
}

// Returns the LSN up to which each removed pack knows the snapshots that can do without it.
wal::Lsn DecideRedundancy(CommittedState& committed) {
  const ScopedSnapshot now(committed.registry());
  for (const RepositoryId& id : committed.condemned().Undecided()) {
    absl::Status failure;
    std::vector<RepositoryId> chain = committed.ChainOf(id, now.lsn(), &failure);
    if (!failure.ok()) chain.clear();
    committed.condemned().Decide(id, now.lsn(), chain);
  }
  return now.lsn();
}

// Asks the registry only once, because that visits every open transaction under the mutex that Begin needs.
void KeepUnheld(CommittedState& committed, std::vector<CondemnedFiles::Pack>* packs) {
  if (packs->empty()) return;
  const HoldsByScope holds(committed.registry()->Holds());
  std::erase_if(*packs, [&](const CondemnedFiles::Pack& pack) { return holds.Prevent(committed.DeletionOf(pack)); });
}

}  // namespace

absl::Status UnlinkCondemned(CommittedState& committed, EntryApplier& applier) {
  if (applier.materializer()->has_failed_sync()) return absl::UnavailableError("sync of a materialized file failed");
  // Its row must be in the metadata store, so that it can be deleted there.
  const wal::Lsn written = applier.rows_lsn();
  committed.condemned().ForgetChangesUpTo(committed.registry()->OldestReader());
  if (committed.condemned().size() == 0) return absl::OkStatus();
  std::vector<CondemnedFiles::Pack> packs =
      committed.condemned().RemovedUpTo(std::min(written, committed.registry()->RaiseMergedLsn(DecideRedundancy(committed))));
  KeepUnheld(committed, &packs);
  while (!packs.empty()) {
    // Those of one repository together, in the order of removals.
    const RepositoryId id = packs.front().id;
    const auto others = std::stable_partition(packs.begin(), packs.end(), [&](const auto& pack) { return pack.id == id; });
    const std::vector<CondemnedFiles::Pack> of_one(packs.begin(), others);
    packs.erase(packs.begin(), others);
    // The pack that replaces them may not be in place yet.
    if (applier.deferred()->Concerns(id)) continue;
    if (absl::Status unlinked = UnlinkPacks(committed, applier, id, of_one); !unlinked.ok()) {
      // The next round tries again; it must not stand in the way of what else there is to do.
      storage::LogWarning(absl::StrCat("cannot unlink the removed packs of repository ", id.ToHex(),
                                       ": ", unlinked.message()));
    }
  }
  return absl::OkStatus();
}

void UnlinkMergedPacks(CommittedState& committed, EntryApplier& applier, RepositoryState& repository, wal::Lsn logged) {
  if (applier.materializer()->has_failed_sync()) return;
  std::vector<CondemnedFiles::Pack> packs =
      committed.condemned().RemovedUpTo(std::min(logged, committed.registry()->RaiseMergedLsn(DecideRedundancy(committed))));
  std::erase_if(packs, [&](const auto& pack) {
    // The refs on the disk may still name what a prune has removed.
    return pack.id != repository.id() || !pack.has_files || pack.redundant_since >= pack.lsn;
  });
  if (packs.empty()) return;
  const std::vector<HoldTerms> holds = committed.registry()->HoldsOn(repository.id());
  std::erase_if(packs, [&](const auto& pack) { return FindHolder(committed.DeletionOf(pack), holds).has_value(); });
  if (packs.empty() || applier.deferred()->Concerns(repository.id())) return;
  const storage::MutexLock latch(repository.latch());
  for (const std::string& name : UnlinkFilesOf(committed, repository, std::move(packs)).value_or(std::vector<std::string>())) {
    committed.condemned().NoteFilesGone(repository.id(), name);
  }
}

int64_t CondemnedBytes(const CommittedState& committed) {
  int64_t bytes = 0;
  for (const CondemnedFiles::Pack& pack : committed.condemned().RemovedUpTo(committed.committed_lsn())) {
    const auto info = committed.file_system()->Stat(layout::PackFile(pack.id, pack.name, objects::PathKind::kPack));
    if (info.ok()) bytes += info->size;  // else it has gone meanwhile
  }
  return bytes;
}

}  // namespace repotxn::txn
