#include "txn/calls/object_calls.h"

#include <memory>
#include <utility>

#include "txn/staging/written_packs.h"

namespace repotxn::txn {
namespace {

// Beyond this, the next write to a repository first moves its pending objects to disk.
constexpr int64_t kPendingObjectBytesMax = 32 << 20;

}  // namespace

absl::Status TransactionParts::PrepareToWrite(const RepositoryId& id) const {
  return Call(id, [&](const ActiveCall& call) -> absl::Status {
    REPOTXN_RETURN_IF_ERROR(call.CheckWritable());
    REPOTXN_ASSIGN_OR_RETURN(StagedRepository * repository, TouchToChange(*state, changes, id));
    const auto& pending = repository->pending_objects;
    if (pending == nullptr || pending->memory_bytes() <= kPendingObjectBytesMax)
      return absl::OkStatus();
    REPOTXN_RETURN_IF_ERROR(PackPendingObjects(*stager, changes->id, repository));
    // Content that compresses well makes a small pack, and those must not pile up in memory.
    return repository->written_packs.back()->WritePack();
  });
}

void TransactionParts::Keep(const RepositoryId& id, objects::ObjectBatch&& batch) const {
  objects::PendingObjects added = std::move(batch).Release();
  if (added.empty()) return;
  std::shared_ptr<objects::PendingObjects>& pending = changes->repositories.at(id).pending_objects;
  if (pending == nullptr) pending = std::make_shared<objects::PendingObjects>();
  pending->Merge(std::move(added));
}

}  // namespace repotxn::txn
