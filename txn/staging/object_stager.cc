#include "txn/staging/object_stager.h"

#include <algorithm>
#include <memory>
#include <utility>

#include "absl/cleanup/cleanup.h"
#include "storage/status_macros.h"
#include "txn/staging/visible_objects.h"

namespace repotxn::txn {

absl::StatusOr<std::shared_ptr<StagedObjects>> ObjectStager::StageObjects(
    const TransactionId& id, const RepositoryPath& path, ObjectFormat format_if_absent) {
  const wal::Lsn at = state_->registry()->Enter();
  const auto leave = absl::MakeCleanup([&] { state_->registry()->Leave(at); });
  REPOTXN_ASSIGN_OR_RETURN(const auto row, state_->LookUpPath(path.text(), at));
  std::shared_ptr<RepositoryState> live;
  if (row && row->repository) {
    REPOTXN_ASSIGN_OR_RETURN(live, state_->StateOf(*row->repository, at));
    // Otherwise the sender would be blamed for the objects of a lost pack.
    REPOTXN_RETURN_IF_ERROR(live->CheckReadable());
    REPOTXN_RETURN_IF_ERROR(CheckPoolsHaveTheirPacks(*state_, live.get(), at));
  }
  const ObjectFormat format = live != nullptr ? live->format() : format_if_absent;
  return StageObjectsOf(id, std::move(live), format, {.waits_with_directory = true});
}

absl::StatusOr<std::shared_ptr<StagedObjects>> ObjectStager::StageObjectsOf(
    const TransactionId& id, std::shared_ptr<RepositoryState> live, ObjectFormat format,
    const StagingOptions& options) {
  StagedObjects::Context context;
  context.fs = root_->file_system();
  context.payloads = payloads_->transactions();
  context.snapshots = snapshots_;
  context.leftovers = root_->leftovers();
  context.registry = state_->shared_registry();
  context.clock = root_->clock();
  context.lock_descriptor = root_->lock_descriptor();
  context.small_pack_bytes_max = root_->options().small_pack_bytes_max;
  context.options = options;
  // The file on disk lags, and Git refuses to index a boundary commit that it does not list. A push
  // brings its own list, and must not pay for this read.
  if (live != nullptr && !options.shallow && !options.waits_with_directory) {
    const wal::Lsn at = state_->registry()->Enter();
    const absl::StatusOr<FileState> shallow = live->ReadFile("shallow", at);
    state_->registry()->Leave(at);
    // A repository that is blocked for damage must stay open to its repair.
    if (!absl::IsDataLoss(shallow.status())) REPOTXN_RETURN_IF_ERROR(shallow.status());
    if (shallow.ok())
      context.options.shallow = shallow->content != nullptr ? *shallow->content : "";
  }
  context.check_space = [this] {
    REPOTXN_RETURN_IF_ERROR(root_->CheckNotClosed());
    return root_->space()->CheckNotFull();
  };
  context.unlinks_seen = state_->unlinks();
  if (live != nullptr) {
    absl::Status failure;
    context.links_from = state_->ChainOf(live->id(), state_->committed_lsn(), &failure);
    REPOTXN_RETURN_IF_ERROR(failure);
    std::sort(context.links_from.begin(), context.links_from.end());
    context.are_links_doubtful = [this, repository = live->id()] {
      return state_->HasRemovedObjectsOnDisk(repository);
    };
  }
  return StagedObjects::Create(context, id, std::move(live), format);
}

absl::StatusOr<std::shared_ptr<StagedObjects>> ObjectStager::StageObjectsToWalk(
    const TransactionId& id, const std::shared_ptr<RepositoryState>& live, wal::Lsn at) {
  REPOTXN_ASSIGN_OR_RETURN(const FileState shallow, live->ReadFile("shallow", at));
  return StageObjectsOf(id, live, live->format(),
                        {.shallow = shallow.content != nullptr ? *shallow.content : ""});
}

absl::StatusOr<std::shared_ptr<StagedObjects>> ObjectStager::StageCheckedPack(
    const TransactionId& id, const objects::IndexedPack& pack, ObjectFormat format) {
  REPOTXN_RETURN_IF_ERROR(root_->space()->CheckNotFull());
  REPOTXN_ASSIGN_OR_RETURN(auto staged,
                           StageObjectsOf(id, nullptr, format, {.waits_with_directory = true}));
  REPOTXN_RETURN_IF_ERROR(
      staged->StageIndexedPack(pack.name, pack.pack, pack.index, pack.reverse_index));
  return staged;
}

}  // namespace repotxn::txn
