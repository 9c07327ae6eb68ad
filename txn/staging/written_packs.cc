#include "txn/staging/written_packs.h"

#include <string>
#include <utility>
#include <variant>
#include <vector>

#include "objects/read/pending_objects.h"
#include "storage/base/check.h"
#include "storage/status_macros.h"

namespace repotxn::txn {
namespace {

absl::Status SealWrittenPack(StagedObjects& pack, StagedRepository* repository) {
  // Packs are named by content, and an entry may name each only once.
  const std::string& name = pack.pack_name();
  if (repository->objects != nullptr && repository->objects->pack_name() == name)
    return absl::OkStatus();
  std::erase_if(repository->packs,
                [&name](const wal::AddPack& other) { return other.name == name; });
  std::erase_if(repository->operations, [&name](const wal::Operation& operation) {
    const auto* const removal = std::get_if<wal::RemovePack>(&operation);
    return removal != nullptr && removal->name == name;
  });
  REPOTXN_RETURN_IF_ERROR(pack.Seal());
  repository->packs.push_back(pack.AddPackTo(repository->id));
  return absl::OkStatus();
}

}  // namespace

absl::Status PackPendingObjects(ObjectStager& stager, const TransactionId& id,
                                StagedRepository* repository) {
  if (repository->pending_objects == nullptr) return absl::OkStatus();
  REPOTXN_DCHECK(!repository->pending_objects->empty());
  REPOTXN_ASSIGN_OR_RETURN(const objects::IndexedPack pack,
                           repository->pending_objects->ToPack(repository->format()));
  REPOTXN_ASSIGN_OR_RETURN(auto staged, stager.StageCheckedPack(id, pack, repository->format()));
  repository->written_packs.push_back(std::move(staged));
  repository->pending_objects = nullptr;
  return absl::OkStatus();
}

absl::Status PackAllPendingObjects(ObjectStager& stager, StagedChanges* changes) {
  for (auto& [id, repository] : changes->repositories)
    REPOTXN_RETURN_IF_ERROR(PackPendingObjects(stager, changes->id, &repository));
  return absl::OkStatus();
}

absl::Status SealWrittenPacks(ObjectStager& stager, StagedChanges* changes) {
  REPOTXN_RETURN_IF_ERROR(PackAllPendingObjects(stager, changes));
  for (auto& [id, repository] : changes->repositories) {
    for (const auto& pack : repository.written_packs)
      REPOTXN_RETURN_IF_ERROR(SealWrittenPack(*pack, &repository));
  }
  return absl::OkStatus();
}

}  // namespace repotxn::txn
