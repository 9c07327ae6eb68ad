#include "txn/staging/object_stager.h"

#include <memory>
#include <utility>

#include "storage/status_macros.h"
#include "txn/state/usability.h"

namespace repotxn::txn {
namespace {

// The file on disk lags, and Git refuses to index a boundary commit that it does not list.
absl::StatusOr<std::string> ShallowFileOf(RepositoryState& repository, wal::Lsn at) {
  REPOTXN_ASSIGN_OR_RETURN(const FileState shallow, repository.ReadFile("shallow", at));
  return shallow.content != nullptr ? *shallow.content : "";
}

// Null if there is no repository at `path`.
absl::StatusOr<std::shared_ptr<RepositoryState>> OpenForPush(CommittedState& state,
                                                             const RepositoryPath& path) {
  const ScopedSnapshot snapshot(state.registry());
  REPOTXN_ASSIGN_OR_RETURN(const auto row, state.LookUpPath(path.text(), snapshot.lsn()));
  if (!row || !row->repository) return nullptr;
  REPOTXN_ASSIGN_OR_RETURN(auto live, state.StateOf(*row->repository, snapshot.lsn()));
  // Otherwise the sender would be blamed for the objects of a lost pack.
  REPOTXN_RETURN_IF_ERROR(CheckUsable(state, *live, RepositoryUse::kReadObjects, snapshot.lsn()));
  return live;
}

}  // namespace

absl::StatusOr<std::shared_ptr<StagedObjects>> ObjectStager::StageObjects(
    const TransactionId& id, const RepositoryPath& path, ObjectFormat format_if_absent) {
  REPOTXN_ASSIGN_OR_RETURN(std::shared_ptr<RepositoryState> live, OpenForPush(*state_, path));
  const ObjectFormat format = live != nullptr ? live->format() : format_if_absent;
  // A push brings its own list of shallow commits, and must not pay for reading ours.
  return Create(id, std::move(live), format,
                {.waits_with_directory = true, .holds_small_pack = true}, HoldOwner::kPush);
}

absl::StatusOr<std::shared_ptr<StagedObjects>> ObjectStager::StageObjectsOf(
    const TransactionId& id, std::shared_ptr<RepositoryState> live, ObjectFormat format,
    StagingOptions options) {
  if (live != nullptr && !options.shallow) {
    absl::StatusOr<std::string> shallow =
        ShallowFileOf(*live, ScopedSnapshot(state_->registry()).lsn());
    // A repository that is blocked for damage must stay open to its repair.
    if (!absl::IsDataLoss(shallow.status())) REPOTXN_RETURN_IF_ERROR(shallow.status());
    if (shallow.ok()) options.shallow = *std::move(shallow);
  }
  return Create(id, std::move(live), format, options);
}

absl::StatusOr<std::shared_ptr<StagedObjects>> ObjectStager::Create(
    const TransactionId& id, std::shared_ptr<RepositoryState> live, ObjectFormat format,
    const StagingOptions& options, HoldOwner owner) {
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
  context.check_space = [this] {
    REPOTXN_RETURN_IF_ERROR(root_->CheckNotClosed());
    return root_->space()->CheckNotFull();
  };
  context.check_open = [root = root_] { return root->CheckNotClosed(); };
  context.unlinks_seen = state_->unlinks();
  context.state = state_;
  if (live != nullptr) {
    // A transaction has already counted as the use.
    const PackUse use = owner == HoldOwner::kPush ? PackUse::kClient : PackUse::kUpkeep;
    // The committed packs are written out when the staging gets a directory for Git.
    HoldRequest request{.owner = owner, .download = {use, options.limit}, .is_in_process = true};
    if (!options.keeps_replaced_packs) request.since = kCurrentFiles;
    REPOTXN_ASSIGN_OR_RETURN(FileHold hold, state_->Hold({live->id()}, request));
    hold.BindTo(id, HoldEnd::kLoss);
    context.links_from = hold.repositories();
    context.packs = std::move(hold).Share();
    context.are_links_doubtful = [this, repository = live->id()] {
      return state_->HasRemovedObjectsOnDisk(repository);
    };
  }
  return StagedObjects::Create(context, id, std::move(live), format);
}

absl::StatusOr<std::shared_ptr<StagedObjects>> ObjectStager::StageObjectsToWalk(
    const TransactionId& id, const std::shared_ptr<RepositoryState>& live, wal::Lsn at,
    StagingOptions options) {
  REPOTXN_ASSIGN_OR_RETURN(options.shallow, ShallowFileOf(*live, at));
  return Create(id, live, live->format(), options);
}

}  // namespace repotxn::txn
