#include "txn/staging/written_packs.h"

#include <limits>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"
#include "objects/error_detail.h"
#include "objects/read/pending_objects.h"
#include "storage/base/check.h"
#include "storage/status_macros.h"
#include "txn/staging/delta_records.h"
#include "txn/staging/link_graph.h"
#include "txn/staging/object_view.h"
#include "txn/staging/transaction_internal.h"
#include "txn/staging/visible_objects.h"

namespace repotxn::txn {
namespace {

absl::Status SealWrittenPack(StagedObjects& pack, StagedRepository* repository) {
  // Packs are named by content, and an entry may name each only once.
  const std::string& name = pack.pack_name();
  if (repository->objects != nullptr && repository->objects->pack_name() == name)
    return absl::OkStatus();
  std::erase_if(repository->packs,
                [&name](const wal::AddPack& other) { return other.name == name; });
  REPOTXN_RETURN_IF_ERROR(pack.Seal());
  const wal::AddPack added = pack.AddPackTo(repository->id);
  StagePack(added,
            IsSmallPack(added, repository->format()) ? PackOrigin::kSmall : PackOrigin::kJoined,
            repository);
  return absl::OkStatus();
}

// Checks in this process that the transaction sees every object that `pack` names.
absl::Status CheckWrittenLinks(ActiveTransaction& txn, StagedRepository* repository,
                               const StagedObjects& pack) {
  REPOTXN_ASSIGN_OR_RETURN(const auto lookup, ObjectsOf(txn, *repository));
  REPOTXN_DCHECK(lookup != nullptr);
  REPOTXN_ASSIGN_OR_RETURN(const std::optional<ObjectId> missing,
                           FindMissingLink(txn.fs(), pack, *lookup, txn.limit()));
  if (!missing) return absl::OkStatus();
  ObjectView view(txn, repository);
  REPOTXN_RETURN_IF_ERROR(view.Open());
  if (view.HasPruneSinceBegin()) {
    const absl::Status gone = absl::AbortedError("objects were removed during the transaction");
    return LostToPrune(txn, objects::WithDetail(gone, "oid", missing->ToHex()), repository->id);
  }
  return objects::WithDetail(absl::FailedPreconditionError(absl::StrCat(
                                 "a new object names ", missing->ToHex(), ", which is missing")),
                             "oid", missing->ToHex());
}

}  // namespace

absl::Status PackPendingObjects(const ActiveTransaction& txn, StagedRepository* repository) {
  if (repository->pending_objects == nullptr) return absl::OkStatus();
  REPOTXN_DCHECK(!repository->pending_objects->empty());
  REPOTXN_ASSIGN_OR_RETURN(objects::IndexedPack pack,
                           repository->pending_objects->ToPack(repository->format()));
  REPOTXN_RETURN_IF_ERROR(txn.stager().space()->CheckNotFull());
  REPOTXN_ASSIGN_OR_RETURN(
      auto staged, txn.StageObjects(nullptr, repository->format(), {.waits_with_directory = true}));
  REPOTXN_RETURN_IF_ERROR(staged->HoldIfSmall(std::move(pack)));
  repository->written_packs.push_back(std::move(staged));
  repository->pending_objects = nullptr;
  return absl::OkStatus();
}

absl::Status PackAllPendingObjects(ActiveTransaction& txn) {
  for (auto& [id, repository] : txn.changes().repositories)
    REPOTXN_RETURN_IF_ERROR(PackPendingObjects(txn, &repository));
  return absl::OkStatus();
}

absl::StatusOr<std::vector<storage::StorePath>> PackForGit(ActiveTransaction& txn,
                                                           const RepositoryId& id,
                                                           int64_t pending_bytes_max) {
  REPOTXN_ASSIGN_OR_RETURN(const auto chain, LinkGraph(txn).Chain(id));
  for (auto& [each, repository] : txn.changes().repositories) {
    const auto& pending = repository.pending_objects;
    if (pending != nullptr && pending->memory_bytes() > pending_bytes_max &&
        absl::c_linear_search(chain, each)) {
      REPOTXN_RETURN_IF_ERROR(PackPendingObjects(txn, &repository));
    }
  }
  REPOTXN_RETURN_IF_ERROR(HoldPacksOf(txn, {id}));
  return ObjectDirectories(txn, chain);
}

absl::StatusOr<StagedObjects*> AddWrittenPack(ActiveTransaction& txn, StagedRepository* repository,
                                              const ByteSource& pack, std::string shallow) {
  REPOTXN_ASSIGN_OR_RETURN(auto borrowed, PackForGit(txn, repository->id));
  REPOTXN_ASSIGN_OR_RETURN(const auto known, ObjectsOf(txn, *repository));
  REPOTXN_ASSIGN_OR_RETURN(const auto staged,
                           txn.StageObjects(repository->live, repository->format(),
                                            {.shallow = std::move(shallow),
                                             .waits_with_directory = true,
                                             .borrowed = std::move(borrowed),
                                             .limit = txn.limit(),
                                             .streams_blobs = true}));
  // The pack comes from this machine, so only the disk limits its size.
  const IndexPackOptions options{.pack_bytes_max = std::numeric_limits<int64_t>::max()};
  REPOTXN_RETURN_IF_ERROR(staged->IndexPackOn(known, pack, options));
  if (!staged->has_pack()) return nullptr;
  repository->written_packs.push_back(staged);

  // Git follows the alternates files on disk, which lack the staged changes of links. So it may
  // have found objects in a pool that is given up, or in a removed pack of a new pool.
  const bool changes_links = absl::c_any_of(txn.changes().repositories, [](const auto& entry) {
    return entry.second.alternates.has_value();
  });
  if (changes_links && staged->is_directory_made()) {
    if (absl::Status checked = CheckWrittenLinks(txn, repository, *staged); !checked.ok()) {
      repository->written_packs.pop_back();
      return checked;
    }
  }
  return staged.get();
}

absl::Status CheckWrittenPackIsWhole(ActiveTransaction& txn, StagedRepository* repository,
                                     const StagedObjects& pack) {
  const std::string& assumed = *pack.context().options.shallow;
  if (assumed.empty()) return absl::OkStatus();
  REPOTXN_ASSIGN_OR_RETURN(const std::string shallow,
                           ReadContentOrEmpty(txn, repository->id, "shallow"));
  if (shallow == assumed) return absl::OkStatus();
  // This check and those of the commit take the boundary from the pack's directory.
  REPOTXN_RETURN_IF_ERROR(storage::WriteFile(txn.fs(), pack.directory() / "shallow", shallow));
  return CheckWrittenLinks(txn, repository, pack);
}

absl::Status SealWrittenPacks(ActiveTransaction& txn) {
  REPOTXN_RETURN_IF_ERROR(PackAllPendingObjects(txn));
  for (auto& [id, repository] : txn.changes().repositories) {
    for (const auto& pack : repository.written_packs)
      REPOTXN_RETURN_IF_ERROR(SealWrittenPack(*pack, &repository));
  }
  return absl::OkStatus();
}

}  // namespace repotxn::txn
