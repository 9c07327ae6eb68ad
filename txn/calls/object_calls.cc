#include "txn/calls/object_calls.h"

#include <memory>
#include <utility>

#include "txn/staging/written_packs.h"

namespace repotxn::txn {
namespace {

// Beyond this, the next write to a repository first moves its pending objects to disk.
constexpr int64_t kPendingObjectBytesMax = 32 << 20;

}  // namespace

absl::Status PrepareToWrite(ActiveTransaction& txn, const RepositoryId& id) {
  return txn.ChangeRepository(id, [&](StagedRepository* repository) -> absl::Status {
    const auto& pending = repository->pending_objects;
    if (pending == nullptr || pending->memory_bytes() <= kPendingObjectBytesMax)
      return absl::OkStatus();
    REPOTXN_RETURN_IF_ERROR(PackPendingObjects(txn, repository));
    // Content that compresses well makes a small pack, and those must not pile up in memory.
    return repository->written_packs.back()->WritePack();
  });
}

void StageBatch(ActiveTransaction& txn, const RepositoryId& id, objects::ObjectBatch&& batch) {
  objects::PendingObjects added = std::move(batch).Release();
  if (added.empty()) return;
  std::shared_ptr<objects::PendingObjects>& pending =
      txn.changes().repositories.at(id).pending_objects;
  if (pending == nullptr) pending = std::make_shared<objects::PendingObjects>();
  pending->Merge(std::move(added));
}

}  // namespace repotxn::txn
