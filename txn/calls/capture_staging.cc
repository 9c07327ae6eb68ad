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
#include "refs/ref_reader.h"
#include "storage/base/status_payload.h"
#include "storage/fs/tree_walk.h"
#include "storage/status_macros.h"
#include "txn/calls/capture_copy.h"
#include "txn/calls/object_calls.h"
#include "txn/capture.h"
#include "txn/commit/lost_objects.h"
#include "txn/directory_state.h"
#include "txn/staging/active_transaction.h"
#include "txn/staging/captured_objects.h"
#include "txn/staging/file_rules.h"
#include "txn/staging/staged_view.h"
#include "txn/staging/visible_objects.h"
#include "txn/staging/written_packs.h"

namespace repotxn::txn {
namespace {

// One directory as it was found.
struct FoundChanges {
  const WriteDirectories::Part* part = nullptr;
  DirectoryState after;
  DirectoryDifference difference;
  std::map<std::string, FileValue> put;  // replaced files, perhaps by the same content
  CapturedChanges changes;
};

bool IsConfiguration(absl::string_view path) { return path == "config" || path == "config.worktree"; }

// Compares the refs that may have changed, by value.
class RefComparison {
 public:
  RefComparison(storage::FileSystem& fs, const WriteDirectories::Part& part, wal::Lsn at)
      : part_(part), at_(at), reader_(fs, part.path, part.format) {}

  absl::StatusOr<std::vector<CapturedRef>> Compare(const DirectoryDifference& difference,
                                                   std::vector<ForeignChange>* foreign) {
    RefValues before, after;
    if (difference.packed_refs_touched) {
      REPOTXN_RETURN_IF_ERROR(AddAll(difference, &before, &after, foreign));
    }
    for (const std::string& text : difference.touched_refs) {
      if (difference.packed_refs_touched && text != "HEAD") continue;
      REPOTXN_ASSIGN_OR_RETURN(const refs::RefName name, refs::RefName::Parse(text));
      REPOTXN_ASSIGN_OR_RETURN(before[text], Before(name));
      auto value = reader_.Read(name);
      if (absl::IsDataLoss(value.status()) || (value.ok() && name.IsHead() && value->is_absent())) {
        foreign->push_back({part_.id, ForeignKind::kUnreadableRef, text});
        continue;
      }
      if (!value.ok()) return value.status();
      after[text] = *std::move(value);
    }
    return DiffRefs(before, after);
  }

 private:
  absl::StatusOr<refs::RefValue> Before(const refs::RefName& name) {
    if (const auto staged = part_.staged_refs.find(name.text()); staged != part_.staged_refs.end()) return staged->second;
    if (part_.live == nullptr) {
      if (!name.IsHead()) return refs::RefValue::Absent();
      REPOTXN_ASSIGN_OR_RETURN(refs::RefName target, refs::RefName::Parse(part_.created_head));
      return refs::RefValue::Symbolic(std::move(target));
    }
    auto value = part_.live->ReadRef(name, at_);
    // A damaged file holds no value: writing the ref is what repairs it.
    return absl::IsDataLoss(value.status()) ? refs::RefValue::Absent() : value;
  }

  absl::Status AddAll(const DirectoryDifference& difference, RefValues* before, RefValues* after,
                      std::vector<ForeignChange>* foreign) {
    auto listing = reader_.List("refs/");
    if (absl::IsDataLoss(listing.status())) {
      foreign->push_back({part_.id, ForeignKind::kUnreadableRef, "packed-refs"});
      return absl::OkStatus();
    }
    if (!listing.ok()) return listing.status();
    for (const refs::RefFault& fault : listing->faults) {
      if (difference.touched_refs.count(fault.name) > 0) {
        foreign->push_back({part_.id, ForeignKind::kUnreadableRef, fault.name});
      }
    }
    for (refs::NamedRef& ref : listing->refs) after->emplace(ref.name.text(), std::move(ref.value));
    // These come first, so that they hide the committed values.
    *before = part_.staged_refs;
    before->erase("HEAD");
    if (part_.live == nullptr) return absl::OkStatus();
    REPOTXN_ASSIGN_OR_RETURN(auto old, part_.live->ListRefs("", at_));
    for (refs::NamedRef& ref : old) before->emplace(ref.name.text(), std::move(ref.value));
    return absl::OkStatus();
  }

  const WriteDirectories::Part& part_;
  const wal::Lsn at_;
  refs::RefReader reader_;
};

absl::Status ReadPutFiles(storage::FileSystem& fs, wal::Lsn at, FoundChanges* found,
                          std::vector<ForeignChange>* foreign) {
  for (const std::string& path : found->difference.put_files) {
    const DirectoryItem& item = found->after.at(path);
    if (item.size > kFileBytesMax) {
      foreign->push_back({found->part->id, ForeignKind::kTooLarge, path});
      continue;
    }
    REPOTXN_ASSIGN_OR_RETURN(const storage::StorePath file, found->part->path.Child(path));
    REPOTXN_ASSIGN_OR_RETURN(std::string content, storage::ReadFile(fs, file, kFileBytesMax));
    if (IsConfiguration(path)) {
      // Staging the file declares this read.
      const auto read_old = [&]() -> absl::StatusOr<std::string> {
        if (found->part->live == nullptr) return "";
        REPOTXN_ASSIGN_OR_RETURN(const FileState old, found->part->live->ReadFile(path, at));
        return old.kind == FileState::Kind::kFile ? *old.content : "";
      };
      const absl::Status checked =
          CheckFileWrite(path, content, item.mode, {found->part->format, found->part->refs.format()}, read_old);
      if (!checked.ok() && !absl::IsInvalidArgument(checked)) return checked;
      if (!checked.ok()) {
        foreign->push_back({found->part->id, ForeignKind::kConfiguration, path, std::string(checked.message())});
      }
    }
    found->put.emplace(path, FileValue{std::move(content), item.mode & 0777});
  }
  return absl::OkStatus();
}

// Step 1 for one repository. `at` is the LSN of the directories, whose history is kept until they are captured.
absl::StatusOr<FoundChanges> Look(storage::FileSystem& fs, const WriteDirectories::Part& part, wal::Lsn at) {
  FoundChanges found;
  found.part = &part;
  found.changes.id = part.id;
  REPOTXN_ASSIGN_OR_RETURN(found.after, ReadDirectoryState(fs, part.path));
  REPOTXN_ASSIGN_OR_RETURN(CopyDifference copy,
                           DiffCopy(fs, part.path, part.format, part.before, found.after, part.refs));
  found.difference = std::move(copy.paths);
  REPOTXN_ASSIGN_OR_RETURN(found.changes.refs,
                           RefComparison(fs, part, at).Compare(found.difference, &found.difference.foreign));
  // Only one of the two lists has entries, so the result is sorted.
  for (CapturedRef& ref : copy.refs) found.changes.refs.push_back(std::move(ref));
  return found;
}

// For step 2.
locks::DeclaredReads Touched(const std::vector<FoundChanges>& all) {
  locks::DeclaredReads reads;
  for (const FoundChanges& found : all) {
    const RepositoryId& id = found.part->id;
    const DirectoryDifference& difference = found.difference;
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
absl::Status CompareValues(storage::FileSystem& fs, wal::Lsn at, FoundChanges* found,
                           std::vector<ForeignChange>* foreign) {
  for (ForeignChange change : found->difference.foreign) {
    change.id = found->part->id;
    foreign->push_back(std::move(change));
  }
  REPOTXN_RETURN_IF_ERROR(ReadPutFiles(fs, at, found, foreign));
  found->changes.removed_files = found->difference.removed_files;
  found->changes.made_directories = found->difference.made_directories;
  found->changes.removed_directories = found->difference.removed_directories;
  return absl::OkStatus();
}

// Step 4 for one repository.
class Stager {
 public:
  Stager(ActiveTransaction& txn, const WriteDirectories& directories, FoundChanges* found)
      : txn_(txn), directories_(directories), found_(found), id_(found->part->id) {}

  absl::Status Stage() {
    REPOTXN_ASSIGN_OR_RETURN(const StagedObjects* const pack, StageObjects());
    REPOTXN_RETURN_IF_ERROR(StageRefs(true));
    REPOTXN_RETURN_IF_ERROR(StageRefs(false));
    REPOTXN_RETURN_IF_ERROR(StageFiles());
    return pack == nullptr ? absl::OkStatus() : CheckWrittenPackIsWhole(txn_, &txn_.changes().repositories.at(id_), *pack);
  }

 private:
  absl::StatusOr<std::string> Shallow() {
    return storage::ReadOrEmpty(txn_.fs(), found_->part->path / "shallow");
  }

  // Null if there are none.
  absl::StatusOr<StagedObjects*> StageObjects() {
    NewObjects objects{found_->difference.loose_objects, found_->difference.packs};
    if (objects.empty()) return nullptr;
    REPOTXN_RETURN_IF_ERROR(txn_.TouchToChange(id_).status());
    StagedRepository& repository = txn_.changes().repositories.at(id_);
    REPOTXN_ASSIGN_OR_RETURN(std::string shallow, Shallow());
    REPOTXN_ASSIGN_OR_RETURN(const PackedNewObjects packed, PackNewObjects(&txn_.fs(), found_->part->path, repository.format(),
                                                                           objects, directories_.Command(id_, {}), txn_.limit()));
    found_->changes.new_objects = packed.count;
    auto added = AddWrittenPack(txn_, &repository, packed.pack, std::move(shallow));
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
    CapturedChanges& changes = found_->changes;
    for (const std::string& path : changes.removed_files) {
      REPOTXN_RETURN_IF_ERROR(txn_.handle().RemoveFile(id_, path));
    }
    for (auto path = changes.removed_directories.rbegin(); path != changes.removed_directories.rend(); ++path) {
      REPOTXN_RETURN_IF_ERROR(txn_.handle().RemoveDirectory(id_, *path));
    }
    for (const std::string& path : changes.made_directories) {
      REPOTXN_RETURN_IF_ERROR(txn_.handle().MakeDirectory(id_, path));
    }
    for (auto& [path, value] : found_->put) {
      const auto before = txn_.handle().ReadFile(id_, path);
      if (!before.ok() && !absl::IsNotFound(before.status())) return before.status();
      if (before.ok() && *before == value) continue;
      changes.put_files.push_back(path);
      REPOTXN_RETURN_IF_ERROR(txn_.handle().PutFile(id_, path, std::move(value)));
    }
    return absl::OkStatus();
  }

  ActiveTransaction& txn_;
  const WriteDirectories& directories_;
  FoundChanges* const found_;
  const RepositoryId id_;
};

// What the embedder holds. The directories go when the transaction ends, and this stays until the transaction is destroyed.
class WriteSnapshotHandle final : public WriteSnapshot {
 public:
  WriteSnapshotHandle(const ActiveTransaction& txn, WriteDirectories* directories)
      : txn_(txn), directories_(directories), lsn_(directories->lsn()), ids_(directories->repositories()) {
    for (const WriteDirectories::Part& part : directories->parts()) paths_[part.id] = {part.path, part.absolute_path};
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
  storage::FileSystem& fs = txn.fs();
  std::vector<FoundChanges> all;
  for (const WriteDirectories::Part& part : directories->parts()) {
    REPOTXN_ASSIGN_OR_RETURN(FoundChanges found, Look(fs, part, directories->lsn()));
    all.push_back(std::move(found));
  }
  if (txn.snapshot_lsn() != directories->lsn()) {
    REPOTXN_RETURN_IF_ERROR(txn.pipeline().CheckReadsSince(Touched(all), directories->lsn()));
  }
  std::vector<ForeignChange> foreign;
  for (FoundChanges& found : all) {
    REPOTXN_RETURN_IF_ERROR(CompareValues(fs, txn.snapshot_lsn(), &found, &foreign));
  }
  if (!foreign.empty()) {
    absl::Status error = ForeignChangesError(foreign);
    if (foreign.front().kind != ForeignKind::kObjectFile) return error;
    // A script or an alias hides its commands, but such a file usually comes from maintenance.
    return storage::WithPayloadsOf(
        {error.code(), absl::StrCat(error.message(), "; to repack or index objects, call Store::RunHousekeeping()")}, error);
  }

  std::vector<StagedRepository> staged_before;
  for (const FoundChanges& found : all) staged_before.push_back(txn.changes().repositories.at(found.part->id));
  for (FoundChanges& found : all) {
    const absl::Status staged = Stager(txn, *directories, &found).Stage();
    if (staged.ok()) continue;
    for (const StagedRepository& before : staged_before) txn.changes().repositories.at(before.id) = before;
    return staged;
  }
  std::vector<CapturedChanges> captured;
  std::vector<DirectoryState> states;
  for (FoundChanges& found : all) {
    captured.push_back(std::move(found.changes));
    states.push_back(std::move(found.after));
  }
  directories->NoteCaptured(std::move(states));
  return captured;
}

}  // namespace repotxn::txn
