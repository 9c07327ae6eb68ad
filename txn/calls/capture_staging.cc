// Transaction::OpenWriteSnapshot and Transaction::Capture: from directories to staged operations.
//
// Capturing
//   1  look at every directory: which paths were touched, and which refs have another value than the children began with
//   2  if the snapshot moved on since the directories were made, nothing of these may have been written meanwhile; so what
//      stands at the snapshot is what the children began with
//   3  read files; anything foreign in one of the directories ends it here
//   4  stage: objects, then refs (deletions first, so that a name may make room for another), then files and
//      directories, as the calls of the API would; the first error puts back what was staged before
// Payload is sealed last. If we die at any step: nothing was promised; staging/ and snapshots/ are wiped at open, payload
// without an entry is removed.
#include <algorithm>
#include <map>
#include <optional>
#include <utility>

#include "absl/algorithm/container.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "objects/config/ref_format_config.h"
#include "objects/write/repository_skeleton.h"
#include "refs/ref_backend.h"
#include "refs/ref_reader.h"
#include "storage/fs/tree_walk.h"
#include "storage/status_macros.h"
#include "txn/apply/entry_applier.h"
#include "txn/calls/capture_copy.h"
#include "txn/capture.h"
#include "txn/staging/captured_objects.h"
#include "txn/staging/file_rules.h"
#include "txn/staging/object_stager.h"
#include "txn/staging/shallow_rules.h"
#include "txn/staging/staged_changes.h"
#include "txn/staging/transaction_internal.h"
#include "txn/staging/transaction_validator.h"
#include "txn/staging/write_directories.h"
#include "txn/state/committed_state.h"
#include "txn/transaction.h"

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

// Whether the only staged file is the `config` that a new repository gets for its ref format.
bool HasOnlyInitialConfig(const StagedRepository& repository) {
  const auto config = repository.files.find("config");
  if (repository.live != nullptr || !repository.ref_format || repository.files.size() != 1 ||
      config == repository.files.end() || config->second.kind != FileState::Kind::kFile) {
    return false;
  }
  const auto initial =
      objects::ConfigWithRefFormat(objects::SkeletonConfig(repository.format()), *repository.ref_format);
  return initial.ok() && FileValue{*config->second.content, config->second.mode} == FileValue{*initial};
}

// Its creation is none: the directory then looks as the repository will.
bool HasStagedChanges(const StagedRepository& repository) {
  return !repository.refs.empty() || (!repository.files.empty() && !HasOnlyInitialConfig(repository)) ||
         repository.has_new_objects() || !repository.operations.empty() || !repository.packs.empty() || repository.is_fork ||
         repository.alternates.has_value();
}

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
  Stager(CommittedState* state, ObjectStager* stager, Transaction* transaction, StagedChanges* staged,
         const WriteDirectories& directories, FoundChanges* found)
      : state_(state),
        stager_(stager),
        transaction_(transaction),
        staged_(staged),
        directories_(directories),
        found_(found),
        id_(found->part->id) {}

  absl::Status Stage() {
    REPOTXN_RETURN_IF_ERROR(StageObjects());
    REPOTXN_RETURN_IF_ERROR(StageRefs(true));
    REPOTXN_RETURN_IF_ERROR(StageRefs(false));
    REPOTXN_RETURN_IF_ERROR(StageFiles());
    StagedRepository& repository = staged_->repositories.at(id_);
    return repository.objects == nullptr ? absl::OkStatus() : CheckShallowPack(*state_, staged_, &repository);
  }

 private:
  storage::FileSystem& fs() { return *state_->file_system(); }

  absl::StatusOr<std::string> Shallow() {
    return storage::ReadOrEmpty(fs(), found_->part->path / "shallow");
  }

  absl::Status StageObjects() {
    NewObjects objects{found_->difference.loose_objects, found_->difference.packs};
    if (objects.empty()) return absl::OkStatus();
    StagedRepository& repository = staged_->repositories.at(id_);
    if (repository.objects != nullptr) {
      return absl::FailedPreconditionError("repository already has a staged pack");
    }
    REPOTXN_ASSIGN_OR_RETURN(std::string shallow, Shallow());
    REPOTXN_ASSIGN_OR_RETURN(auto staging, stager_->StageObjectsOf(staged_->id, repository.live, repository.format(),
                                                                   {.shallow = std::move(shallow)}));
    REPOTXN_ASSIGN_OR_RETURN(
        found_->changes.new_objects,
        StageNewObjects(&fs(), found_->part->path, repository.format(), objects,
                        directories_.Command(id_, {}), staging.get()));
    if (staging->has_pack()) repository.objects = std::move(staging);
    return absl::OkStatus();
  }

  absl::Status StageRefs(bool deletions) {
    for (const CapturedRef& ref : found_->changes.refs) {
      if (ref.after.is_absent() != deletions) continue;
      REPOTXN_RETURN_IF_ERROR(transaction_->UpdateRef(
          id_, {.name = ref.name, .expected = ref.before, .value = ref.after, .no_deref = true}));
    }
    return absl::OkStatus();
  }

  absl::Status StageFiles() {
    CapturedChanges& changes = found_->changes;
    for (const std::string& path : changes.removed_files) {
      REPOTXN_RETURN_IF_ERROR(transaction_->RemoveFile(id_, path));
    }
    for (auto path = changes.removed_directories.rbegin(); path != changes.removed_directories.rend(); ++path) {
      REPOTXN_RETURN_IF_ERROR(transaction_->RemoveDirectory(id_, *path));
    }
    for (const std::string& path : changes.made_directories) {
      REPOTXN_RETURN_IF_ERROR(transaction_->MakeDirectory(id_, path));
    }
    for (auto& [path, value] : found_->put) {
      const auto before = transaction_->ReadFile(id_, path);
      if (!before.ok() && !absl::IsNotFound(before.status())) return before.status();
      if (before.ok() && *before == value) continue;
      changes.put_files.push_back(path);
      REPOTXN_RETURN_IF_ERROR(transaction_->PutFile(id_, path, std::move(value)));
    }
    return absl::OkStatus();
  }

  CommittedState* const state_;
  ObjectStager* const stager_;
  Transaction* const transaction_;
  StagedChanges* const staged_;
  const WriteDirectories& directories_;
  FoundChanges* const found_;
  const RepositoryId id_;
};

}  // namespace

absl::StatusOr<WriteSnapshot*> Transaction::OpenWriteSnapshot(std::vector<RepositoryId> ids,
                                                              const WriteSnapshotOptions& options) {
  const ActiveCall call(outcomes_, changes_.get());
  REPOTXN_RETURN_IF_ERROR(call.CheckOpen());
  if (ids.empty()) {
    return absl::InvalidArgumentError("invalid write snapshot: expected at least one repository");
  }
  std::sort(ids.begin(), ids.end());
  ids.erase(std::unique(ids.begin(), ids.end()), ids.end());
  std::vector<StagedRepository*> repositories;
  for (const RepositoryId& id : ids) {
    REPOTXN_ASSIGN_OR_RETURN(StagedRepository * repository, Touch(*state_, changes_.get(), id));
    if (repository->live != nullptr && repository->ref_format) {
      return absl::FailedPreconditionError(
          "repository has a staged change of its ref format: commit it before opening a write snapshot");
    }
    if (HasStagedChanges(*repository)) {
      return absl::FailedPreconditionError(
          "repository has staged changes, which a write snapshot would not include");
    }
    repositories.push_back(repository);
  }
  REPOTXN_ASSIGN_OR_RETURN(
      auto made, WriteDirectories::Make(state_, validator_, applier_->snapshots(), changes_.get(), repositories, options));
  if (options.tracking == ReadTracking::kWholeRepository) {
    for (const StagedRepository* repository : repositories) {
      if (repository->live != nullptr) REPOTXN_RETURN_IF_ERROR(ReadWholeRepository(repository->id));
    }
  }
  changes_->write_snapshots.push_back(std::move(made));
  return changes_->write_snapshots.back().get();
}

absl::StatusOr<std::vector<CapturedChanges>> Transaction::Capture(WriteSnapshot* snapshot) {
  const ActiveCall call(outcomes_, changes_.get());
  REPOTXN_RETURN_IF_ERROR(call.CheckWritable());
  const auto own = std::find_if(changes_->write_snapshots.begin(), changes_->write_snapshots.end(),
                                [snapshot](const auto& each) { return each.get() == snapshot; });
  if (own == changes_->write_snapshots.end()) {
    return absl::InvalidArgumentError("write snapshot belongs to another transaction");
  }
  WriteDirectories& directories = **own;
  if (directories.is_captured()) return absl::FailedPreconditionError("write snapshot was already captured");

  storage::FileSystem& fs = *state_->file_system();
  std::vector<FoundChanges> all;
  for (const WriteDirectories::Part& part : directories.parts()) {
    REPOTXN_ASSIGN_OR_RETURN(FoundChanges found, Look(fs, part, directories.lsn()));
    all.push_back(std::move(found));
  }
  if (changes_->snapshot_lsn != directories.lsn()) {
    REPOTXN_RETURN_IF_ERROR(validator_->CheckReadsSince(Touched(all), directories.lsn()));
  }
  std::vector<ForeignChange> foreign;
  for (FoundChanges& found : all) {
    REPOTXN_RETURN_IF_ERROR(CompareValues(fs, changes_->snapshot_lsn, &found, &foreign));
  }
  if (!foreign.empty()) return ForeignChangesError(foreign);

  const std::map<RepositoryId, StagedRepository> staged_before = changes_->repositories;
  absl::Status staged;
  for (FoundChanges& found : all) {
    if (staged.ok()) staged = Stager(state_, stager_, this, changes_.get(), directories, &found).Stage();
  }
  for (FoundChanges& found : all) {
    const auto& objects = changes_->repositories.at(found.part->id).objects;
    if (staged.ok() && objects != nullptr) staged = objects->Seal();
  }
  if (!staged.ok()) {
    changes_->repositories = staged_before;
    return staged;
  }
  directories.set_captured();
  std::vector<CapturedChanges> captured;
  for (FoundChanges& found : all) captured.push_back(std::move(found.changes));
  return captured;
}

}  // namespace repotxn::txn
