#include "txn/staging/write_directories.h"

#include <algorithm>
#include <utility>

#include "absl/cleanup/cleanup.h"
#include "absl/strings/str_cat.h"
#include "objects/write/repository_skeleton.h"
#include "storage/base/check.h"
#include "storage/status_macros.h"
#include "txn/staging/private_files.h"
#include "txn/staging/staged_changes.h"
#include "txn/staging/transaction_validator.h"
#include "txn/state/committed_state.h"
#include "txn/state/leftovers.h"

namespace repotxn::txn {
namespace {

// Holds the latches of the repositories that exist, in id order.
class Latches {
 public:
  explicit Latches(const std::vector<WriteDirectories::Part>& parts) ABSL_NO_THREAD_SAFETY_ANALYSIS
      : parts_(parts) {
    for (const WriteDirectories::Part& part : parts_) {
      if (part.live != nullptr) part.live->latch()->Lock();
    }
  }
  ~Latches() ABSL_NO_THREAD_SAFETY_ANALYSIS {
    for (auto part = parts_.rbegin(); part != parts_.rend(); ++part) {
      if (part->live != nullptr) part->live->latch()->Unlock();
    }
  }
  Latches(const Latches&) = delete;
  Latches& operator=(const Latches&) = delete;

 private:
  const std::vector<WriteDirectories::Part>& parts_;
};

}  // namespace

absl::Status CheckConfigFiles(storage::FileSystem& fs, const storage::StorePath& directory) {
  for (const char* name : {"config", "config.worktree"}) {
    const auto text = storage::ReadFile(fs, directory / name);
    if (absl::IsNotFound(text.status())) continue;
    if (!text.ok()) return text.status();
    REPOTXN_RETURN_IF_ERROR(objects::CheckRepositoryConfig(*text));
  }
  return absl::OkStatus();
}

absl::StatusOr<std::unique_ptr<WriteDirectories>> WriteDirectories::Make(
    CommittedState* state, TransactionValidator* validator, SnapshotMaker* snapshots, StagedChanges* changes,
    const std::vector<StagedRepository*>& repositories, const WriteSnapshotOptions& options) {
  std::unique_ptr<WriteDirectories> made(new WriteDirectories(state, validator, snapshots, changes->id));
  for (const StagedRepository* repository : repositories) {
    REPOTXN_RETURN_IF_ERROR(made->AddPart(*repository));
  }
  REPOTXN_RETURN_IF_ERROR(made->LinkAtOneLsn(changes));
  for (Part& part : made->parts_) {
    REPOTXN_RETURN_IF_ERROR(BreakHardLinks(*state->file_system(), part.path));
    REPOTXN_RETURN_IF_ERROR(CheckConfigFiles(*state->file_system(), part.path));
    if (options.with_copied_logs && part.live != nullptr) {
      for (const char* name : {"logs", "FETCH_HEAD"}) {
        REPOTXN_RETURN_IF_ERROR(
            CopyTree(*state->file_system(), part.live->directory() / name, part.path / name));
      }
    }
    REPOTXN_ASSIGN_OR_RETURN(part.before, ReadDirectoryState(*state->file_system(), part.path));
    const auto live_refs = part.live != nullptr ? part.live->disk_refs() : nullptr;
    REPOTXN_ASSIGN_OR_RETURN(part.refs,
                             refs::RefCopy::Open(*state->file_system(), part.path, part.format, live_refs.get()));
  }
  return made;
}

WriteDirectories::WriteDirectories(CommittedState* state, TransactionValidator* validator, SnapshotMaker* snapshots,
                                   const TransactionId& id)
    : state_(state),
      validator_(validator),
      snapshots_(snapshots),
      transaction_id_(id),
      kept_(state->registry()->EnterDirectory()) {}

WriteDirectories::~WriteDirectories() {
  for (const Part& part : parts_) RemoveTemporary(*state_->file_system(), part.path, state_->root().leftovers());
  state_->registry()->LeaveDirectory(kept_);
}

absl::Status WriteDirectories::AddPart(const StagedRepository& repository) {
  Part part;
  part.id = repository.id;
  part.live = repository.live;
  part.format = repository.format();
  if (repository.created) part.created_head = repository.created->head_target;
  part.path = snapshots_->NewPath();
  REPOTXN_ASSIGN_OR_RETURN(part.absolute_path, state_->file_system()->AbsolutePath(part.path));
  ids_.push_back(part.id);
  parts_.push_back(part);  // from here on the destructor removes it
  if (part.live != nullptr) return snapshots_->MakeObjectsOnly(*part.live, part.path);
  storage::FileSystem& fs = *state_->file_system();
  REPOTXN_RETURN_IF_ERROR(objects::WriteSkeleton(fs, part.path, part.format, part.created_head));
  if (!repository.ref_format) return absl::OkStatus();
  REPOTXN_RETURN_IF_ERROR(refs::ConvertSkeleton(fs, part.path, part.format, *repository.ref_format));
  return storage::WriteFile(fs, part.path / "config", *repository.files.at("config").content);
}

absl::Status WriteDirectories::LinkAtOneLsn(StagedChanges* changes) {
  const Latches latches(parts_);
  SnapshotRegistry* const registry = state_->registry();
  const wal::Lsn target = registry->Enter();
  if (absl::Status linked = LinkAll(changes, target); !linked.ok()) {
    registry->Leave(target);
    return linked;
  }
  validator_->MoveSnapshot(changes, target);
  lsn_ = target;
  return absl::OkStatus();
}

// The latches are held, which the analysis cannot see of a list.
absl::Status WriteDirectories::LinkAll(StagedChanges* changes, wal::Lsn target) ABSL_NO_THREAD_SAFETY_ANALYSIS {
  REPOTXN_RETURN_IF_ERROR(validator_->Validate(*changes));
  for (const Part& part : parts_) {
    if (part.live == nullptr) continue;
    REPOTXN_RETURN_IF_ERROR(snapshots_->LinkAt(part.live.get(), target, part.path));
    REPOTXN_DCHECK(part.live->materialized_lsn() == target);
  }
  return absl::OkStatus();
}

const WriteDirectories::Part& WriteDirectories::PartOf(const RepositoryId& id) const {
  const auto part = std::find_if(parts_.begin(), parts_.end(),
                                 [&id](const Part& each) { return each.id == id; });
  REPOTXN_DCHECK(part != parts_.end());
  return *part;
}

objects::GitCommand WriteDirectories::Command(const RepositoryId& id,
                                              std::vector<std::string> arguments) const {
  objects::GitCommand command;
  command.repository = PartOf(id).absolute_path;
  command.arguments = std::move(arguments);
  command.lock_fd = state_->root().lock_descriptor();
  return command;
}

absl::StatusOr<objects::GitResult> WriteDirectories::Run(const objects::GitCommand& command,
                                                         std::string input,
                                                         const objects::RunLimits& limits) {
  const auto part = std::find_if(parts_.begin(), parts_.end(), [&command](const Part& each) {
    return each.absolute_path == command.repository;
  });
  if (part == parts_.end()) {
    return absl::InvalidArgumentError("command runs outside of the write snapshot");
  }
  REPOTXN_RETURN_IF_ERROR(CheckConfigFiles(*state_->file_system(), part->path));
  // A transaction is not idle while its child works.
  state_->registry()->EnterChild(transaction_id_);
  const auto leave = absl::MakeCleanup([this] {
    state_->registry()->LeaveChild(transaction_id_, state_->root().clock()->Monotonic());
  });
  return objects::RunGit(command, objects::TextSource(std::move(input)), limits);
}

}  // namespace repotxn::txn
