// Transaction::OpenWriteSnapshot and Transaction::Capture: from directories to staged operations.
//
// Capturing
//   1  look at every directory: which paths were touched, and which refs have another value than the children began with
//   2  if the snapshot moved on since the directories were made, nothing of these may have been written meanwhile; so what
//      stands at the snapshot is what the children began with
//   3  read files; anything foreign in one of the directories ends it here
//   4  stage: objects, then refs (deletions first, so that a name may make room for another), then files and
//      directories, as the calls of the API would; the first error puts back what was staged before
// If we die at any step: nothing was promised; staging/ and snapshots/ are wiped at open.
#include <algorithm>
#include <map>
#include <utility>

#include "absl/algorithm/container.h"
#include "absl/cleanup/cleanup.h"
#include "absl/strings/str_cat.h"
#include "refs/ref_backend.h"
#include "storage/base/status_payload.h"
#include "storage/fs/tree_walk.h"
#include "storage/status_macros.h"
#include "txn/calls/object_calls.h"
#include "txn/capture.h"
#include "txn/commit/lost_objects.h"
#include "txn/directory_state.h"
#include "txn/staging/active_transaction.h"
#include "txn/staging/file_rules.h"
#include "txn/staging/private_copy.h"
#include "txn/staging/staged_view.h"
#include "txn/staging/visible_objects.h"
#include "txn/staging/written_packs.h"

namespace repotxn::txn {
namespace {

// One directory as it was found.
struct FoundChanges {
  RepositoryId id;
  const PrivateCopy& copy;
  CopyChanges changes;
  std::map<std::string, FileValue> put = {};  // replaced files, perhaps by the same content
};

// For step 2.
locks::DeclaredReads Touched(const std::vector<FoundChanges>& all) {
  locks::DeclaredReads reads;
  for (const FoundChanges& found : all) {
    const RepositoryId& id = found.id;
    const DirectoryDifference& difference = found.changes.paths;
    for (const CapturedRef& ref : found.changes.refs) reads.refs.push_back({id, ref.name.text()});
    // A migration, which always writes `config`, may have reserved such a path since.
    const auto may_be_reserved = [](const std::string& path) { return refs::RefBackend::OwnerOf(path) != nullptr; };
    if (absl::c_any_of(difference.put_files, may_be_reserved) ||
        absl::c_any_of(difference.made_directories, may_be_reserved)) {
      reads.files.push_back({id, "config"});
    }
    for (const std::string& path : difference.put_files) reads.files.push_back({id, path});
    for (const std::string& path : difference.removed_files) reads.files.push_back({id, path});
    for (const std::string& path : difference.removed_directories) {
      reads.directories.push_back({id, path});
    }
  }
  return reads;
}

// Step 3 for one repository. `at` is the transaction's snapshot.
absl::Status ReadPutFiles(wal::Lsn at, FoundChanges* found, std::vector<ForeignChange>* foreign) {
  const PrivateCopy& copy = found->copy;
  for (const ForeignChange& change : found->changes.paths.foreign) foreign->emplace_back(change).id = found->id;
  for (const std::string& path : found->changes.paths.put_files) {
    if (found->changes.state.at(path).size > kFileBytesMax) {
      foreign->push_back({found->id, ForeignKind::kTooLarge, path});
      continue;
    }
    REPOTXN_ASSIGN_OR_RETURN(FileValue file, copy.ReadFile(path));
    if (path == "config" || path == "config.worktree") {
      // Staging the file declares this read.
      const auto read_old = [&]() -> absl::StatusOr<std::string> {
        if (copy.live() == nullptr) return "";
        REPOTXN_ASSIGN_OR_RETURN(const FileState old, copy.live()->ReadFile(path, at));
        return old.kind == FileState::Kind::kFile ? *old.content : "";
      };
      const absl::Status checked = CheckFileWrite(path, file.content, file.mode, {copy.format(), copy.ref_format()}, read_old);
      if (!checked.ok() && !absl::IsInvalidArgument(checked)) return checked;
      if (!checked.ok()) foreign->push_back({found->id, ForeignKind::kConfiguration, path, std::string(checked.message())});
    }
    found->put.emplace(path, std::move(file));
  }
  return absl::OkStatus();
}

// Step 4 for one repository.
class Stager {
 public:
  Stager(ActiveTransaction& txn, FoundChanges* found) : txn_(txn), found_(found), paths_(found->changes.paths), id_(found->id) {}

  absl::StatusOr<CapturedChanges> Stage() {
    REPOTXN_ASSIGN_OR_RETURN(const StagedObjects* const pack, StageObjects());
    REPOTXN_RETURN_IF_ERROR(StageRefs(true));
    REPOTXN_RETURN_IF_ERROR(StageRefs(false));
    REPOTXN_RETURN_IF_ERROR(StageFiles());
    if (pack != nullptr) REPOTXN_RETURN_IF_ERROR(CheckWrittenPackIsWhole(txn_, &txn_.changes().repositories.at(id_), *pack));
    return CapturedChanges{id_, found_->changes.refs, std::move(put_files_), paths_.removed_files, paths_.made_directories,
                           paths_.removed_directories, new_objects_};
  }

 private:
  // Null if there are none.
  absl::StatusOr<StagedObjects*> StageObjects() {
    if (paths_.loose_objects.empty() && paths_.packs.empty()) return nullptr;
    REPOTXN_ASSIGN_OR_RETURN(StagedRepository* const repository, txn_.TouchToChange(id_));
    REPOTXN_ASSIGN_OR_RETURN(std::string shallow, storage::ReadOrEmpty(txn_.fs(), found_->copy.path() / "shallow"));
    REPOTXN_ASSIGN_OR_RETURN(const auto pack, found_->copy.PackObjects(paths_.loose_objects, paths_.packs, {}, txn_.limit()));
    new_objects_ = pack.object_count;
    auto added = AddWrittenPack(txn_, repository, pack.bytes, std::move(shallow));
    if (added.ok() || !ObjectNamedBy(added.status())) return added;
    // Git may have left out an object that was pruned after the snapshot. The next attempt writes it.
    return ConflictOr(txn_, id_, added.status());
  }

  absl::Status StageRefs(bool deletions) {
    for (const CapturedRef& ref : found_->changes.refs) {
      if (ref.after.is_absent() != deletions) continue;
      // Git has seen the object, and might have fetched it otherwise. If a prune has taken it since, the update must
      // therefore abort instead of being refused. Afterwards the staged ref stands for that need.
      std::vector<ObjectId>& needed = txn_.changes().repositories.at(id_).needed_objects;
      const absl::Cleanup forget = [&needed, size = needed.size()] { needed.resize(size); };
      if (ref.after.is_object()) needed.push_back(ref.after.oid());
      REPOTXN_RETURN_IF_ERROR(
          txn_.handle().UpdateRef(id_, {.name = ref.name, .expected = ref.before, .value = ref.after, .no_deref = true}));
    }
    return absl::OkStatus();
  }

  absl::Status StageFiles() {
    for (const std::string& path : paths_.removed_files) {
      REPOTXN_RETURN_IF_ERROR(txn_.handle().RemoveFile(id_, path));
    }
    for (auto path = paths_.removed_directories.rbegin(); path != paths_.removed_directories.rend(); ++path) {
      REPOTXN_RETURN_IF_ERROR(txn_.handle().RemoveDirectory(id_, *path));
    }
    for (const std::string& path : paths_.made_directories) {
      REPOTXN_RETURN_IF_ERROR(txn_.handle().MakeDirectory(id_, path));
    }
    for (auto& [path, value] : found_->put) {
      const auto before = txn_.handle().ReadFile(id_, path);
      if (!before.ok() && !absl::IsNotFound(before.status())) return before.status();
      if (before.ok() && *before == value) continue;
      put_files_.push_back(path);
      REPOTXN_RETURN_IF_ERROR(txn_.handle().PutFile(id_, path, std::move(value)));
    }
    return absl::OkStatus();
  }

  ActiveTransaction& txn_;
  FoundChanges* const found_;
  const DirectoryDifference& paths_;
  const RepositoryId id_;
  std::vector<std::string> put_files_;  // without those that are as they were
  int64_t new_objects_ = 0;
};

// What the embedder holds. The directories go when the transaction ends, and this stays until the transaction is destroyed.
class WriteSnapshotHandle final : public WriteSnapshot {
 public:
  WriteSnapshotHandle(const ActiveTransaction& txn, WriteDirectories* directories)
      : txn_(txn), directories_(directories), lsn_(directories->lsn()), ids_(directories->repositories()) {
    for (const RepositoryId& id : ids_) paths_[id] = {directories->copy(id).path(), directories->absolute_path(id)};
  }

  wal::Lsn lsn() const override { return lsn_; }
  const std::vector<RepositoryId>& repositories() const override { return ids_; }
  const std::string& absolute_path(const RepositoryId& id) const override { return PathsOf(id).second; }
  const storage::StorePath& path(const RepositoryId& id) const override { return PathsOf(id).first; }

  objects::GitCommand Command(const RepositoryId& id, std::vector<std::string> arguments) const override {
    if (!txn_.has_ended() && paths_.contains(id)) return directories_->Command(id, std::move(arguments));
    // Nothing can run this, since the directory does not exist.
    objects::GitCommand command;
    command.repository = absolute_path(id);
    command.arguments = std::move(arguments);
    return command;
  }

  absl::StatusOr<objects::GitResult> Run(const objects::GitCommand& command, std::string input,
                                         const objects::RunLimits& limits) override {
    if (txn_.has_ended()) return absl::FailedPreconditionError("transaction has ended");
    return directories_->Run(command, std::move(input), limits);
  }

 private:
  using Paths = std::pair<storage::StorePath, std::string>;

  const Paths& PathsOf(const RepositoryId& id) const {
    const auto found = paths_.find(id);
    return found != paths_.end() ? found->second : no_paths_;
  }

  const ActiveTransaction& txn_;
  WriteDirectories* const directories_;  // valid until the transaction has ended
  const wal::Lsn lsn_;
  const std::vector<RepositoryId> ids_;
  std::map<RepositoryId, Paths> paths_;
  const Paths no_paths_;
};

absl::StatusOr<WriteDirectories*> DirectoriesOf(const ActiveTransaction& txn, const WriteSnapshot* snapshot) {
  for (const auto& directories : txn.write_snapshots()) {
    if (directories->handle() == snapshot) return directories.get();
  }
  return absl::InvalidArgumentError("write snapshot belongs to another transaction");
}

}  // namespace

absl::StatusOr<WriteSnapshot*> Transaction::OpenWriteSnapshot(std::vector<RepositoryId> ids,
                                                              const WriteSnapshotOptions& options) {
  return active_->Read([&]() -> absl::StatusOr<WriteSnapshot*> {
    if (ids.empty()) {
      return absl::InvalidArgumentError("invalid write snapshot: expected at least one repository");
    }
    std::sort(ids.begin(), ids.end());
    ids.erase(std::unique(ids.begin(), ids.end()), ids.end());
    std::vector<StagedRepository*> repositories;
    for (const RepositoryId& id : ids) {
      REPOTXN_ASSIGN_OR_RETURN(StagedRepository * repository, active_->Touch(id));
      if (HasStagedObjects(active_->changes())) REPOTXN_RETURN_IF_ERROR(PackForGit(*active_, id).status());
      repositories.push_back(repository);
    }
    REPOTXN_ASSIGN_OR_RETURN(auto made, WriteDirectories::Make(*active_, repositories, options));
    if (options.tracking == ReadTracking::kWholeRepository) {
      for (const StagedRepository* repository : repositories) {
        if (repository->live != nullptr) REPOTXN_RETURN_IF_ERROR(ReadWholeRepository(repository->id));
      }
    }
    auto handle = std::make_unique<WriteSnapshotHandle>(*active_, made.get());
    return active_->AddWriteSnapshot(std::move(made), std::move(handle));
  });
}

absl::StatusOr<std::vector<CapturedChanges>> Transaction::Capture(WriteSnapshot* snapshot) {
  return active_->Write([&]() -> absl::StatusOr<std::vector<CapturedChanges>> {
    REPOTXN_ASSIGN_OR_RETURN(WriteDirectories* const directories, DirectoriesOf(*active_, snapshot));
    if (directories->is_settled()) return absl::FailedPreconditionError("write snapshot was already captured or discarded");
    return CaptureDirectories(*active_, directories);
  });
}

absl::Status Transaction::Discard(WriteSnapshot* snapshot) {
  return active_->Read([&]() -> absl::Status {
    REPOTXN_ASSIGN_OR_RETURN(WriteDirectories* const directories, DirectoriesOf(*active_, snapshot));
    directories->Discard();
    return absl::OkStatus();
  });
}

absl::StatusOr<std::vector<CapturedChanges>> CaptureDirectories(ActiveTransaction& txn, WriteDirectories* directories) {
  std::vector<FoundChanges> all;
  for (const RepositoryId& id : directories->repositories()) {
    REPOTXN_ASSIGN_OR_RETURN(CopyChanges changes, directories->copy(id).Compare());
    all.push_back({id, directories->copy(id), std::move(changes)});
  }
  if (txn.snapshot_lsn() != directories->lsn()) {
    REPOTXN_RETURN_IF_ERROR(txn.pipeline().CheckReadsSince(Touched(all), directories->lsn()));
  }
  std::vector<ForeignChange> foreign;
  for (FoundChanges& found : all) REPOTXN_RETURN_IF_ERROR(ReadPutFiles(txn.snapshot_lsn(), &found, &foreign));
  if (!foreign.empty()) {
    absl::Status error = ForeignChangesError(foreign);
    if (foreign.front().kind != ForeignKind::kObjectFile) return error;
    // A script or an alias hides its commands, but such a file usually comes from maintenance.
    return storage::WithPayloadsOf(
        {error.code(), absl::StrCat(error.message(), "; to repack or index objects, call Store::RunHousekeeping()")}, error);
  }

  std::vector<StagedRepository> staged_before;
  for (const FoundChanges& found : all) staged_before.push_back(txn.changes().repositories.at(found.id));
  std::vector<CapturedChanges> captured;
  std::vector<CopyChanges> accepted;
  for (FoundChanges& found : all) {
    absl::StatusOr<CapturedChanges> staged = Stager(txn, &found).Stage();
    if (!staged.ok()) {
      for (const StagedRepository& before : staged_before) txn.changes().repositories.at(before.id) = before;
      return staged.status();
    }
    captured.push_back(*std::move(staged));
    accepted.push_back(std::move(found.changes));
  }
  directories->NoteCaptured(std::move(accepted));
  return captured;
}

}  // namespace repotxn::txn
