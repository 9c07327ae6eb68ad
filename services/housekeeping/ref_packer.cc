#include "services/housekeeping/ref_packer.h"

#include <memory>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "refs/ref_operations.h"
#include "storage/log.h"
#include "storage/status_macros.h"
#include "txn/state/file_hold.h"
#include "txn/state/usability.h"

namespace repotxn::txn {

absl::StatusOr<int64_t> RefPacker::PackLooseRefs(RepositoryState* repository, int loose_max) {
  if (repository->loose_refs_bound() <= loose_max) return 0;
  // The snapshot first: whatever is written after it is dropped from the packing by the critical
  // section.
  const ScopedSnapshot snapshot(state_->registry());
  REPOTXN_ASSIGN_OR_RETURN(const std::vector<refs::NamedRef> loose, repository->NewestLooseRefs());
  if (loose.size() <= static_cast<size_t>(loose_max)) return 0;
  // Loose refs are no reason for a download.
  const absl::StatusOr<FileHold> packs = state_->Hold(
      {repository->id()},
      {.owner = HoldOwner::kUpkeep, .download = {PackUse::kIfCached}, .is_in_process = true});
  if (IsEvicted(packs.status())) return 0;
  REPOTXN_RETURN_IF_ERROR(packs.status());
  REPOTXN_ASSIGN_OR_RETURN(const auto objects, repository->Objects());

  wal::Manifest manifest = pipeline_->NewOwnManifest();
  wal::RefsPacked packing;
  packing.id = repository->id();
  std::vector<PendingCommit::Packing> packings(1);
  PendingCommit::Packing& names = packings.front();
  names.id = repository->id();
  const std::shared_ptr<Partition> pin = pipeline_->partitions()->Pin(repository->partition());
  names.partition = pin.get();
  for (const refs::NamedRef& ref : loose) {
    const auto peeled = objects->Peel(ref.value.oid());
    if (!peeled.ok()) {
      // A damaged ref stays as it is; it must not stop the others.
      storage::LogWarning(absl::StrCat("cannot pack a ref: ", peeled.status().message()));
      continue;
    }
    const refs::RefValue value =
        refs::RefValue::Object(ref.value.oid(), peeled->tags > 0 ? peeled->oid : ObjectId());
    const wal::LoggedRefValue logged = value.ToLogged();
    packing.refs.push_back(wal::PackedRef{ref.name.text(), logged.bytes, logged.peeled});
    names.names.push_back(ref.name.text());
  }
  if (packing.refs.empty()) return 0;
  const int64_t count = static_cast<int64_t>(packing.refs.size());
  manifest.note.refs_packed.push_back(std::move(packing));
  manifest.operations = refs::DeriveRefOperations({}, manifest.note.refs_packed);

  CommitResult result = pipeline_->CommitOwn(manifest, snapshot.lsn(), {}, std::move(packings));
  if (!result.committed()) return result.status;
  repository->NoteRefsPacked();
  ref_packings_.fetch_add(1, std::memory_order_relaxed);
  return count;
}

absl::Status RefPacker::PackIfCrowded(RepositoryState* repository) {
  const int loose_max = root_->options().loose_refs_max;
  if (repository->loose_refs_bound() <= loose_max) return absl::OkStatus();
  // The size of packed-refs is known only once the refs are loaded.
  if (repository->disk_refs() == nullptr) {
    REPOTXN_RETURN_IF_ERROR(repository->NewestLooseRefs().status());
  }
  return PackLooseRefs(repository, repository->LooseRefsTolerated(loose_max)).status();
}

wal::Lsn RefPacker::PackCrowdedRepositories(const absl::flat_hash_set<RepositoryId>& read) {
  const wal::Lsn judged = state_->committed_lsn();
  const int64_t before = ref_packings_.load();
  // Without a log that takes entries, or while closing, files are written as they are.
  if (pipeline_->refusal().ok() && !pipeline_->committer()->is_draining()) {
    auto candidates = state_->repositories()->Dirty();
    for (const RepositoryId& id : read) {
      if (auto open = state_->FindState(id)) candidates.push_back(std::move(open));
    }
    for (const auto& repository : candidates) {
      // Its fault has been logged, and it takes no commits.
      if (!CheckUsable(*state_, *repository, RepositoryUse::kWriteDirectory, judged).ok()) continue;
      // One that cannot be packed must not stand in the way of the others.
      // Aborted: the next round looks again.
      const absl::Status packed = PackIfCrowded(repository.get());
      if (!packed.ok() && !absl::IsAborted(packed)) {
        storage::LogWarning(absl::StrCat("cannot pack the refs of repository ",
                                         repository->id().ToHex(), ": ", packed.message()));
      }
    }
  }
  // Not beyond: refs that were created since would become files just before the next round packs
  // them.
  return ref_packings_.load() == before ? judged : state_->committed_lsn();
}

void RefPacker::AddTo(StoreMetrics* metrics) const {
  metrics->ref_packings = ref_packings_.load(std::memory_order_relaxed);
}

}  // namespace repotxn::txn
