// The calls of a transaction that read and change the format in which a repository stores its refs.
//
// Every change of the format also writes `config`, so the lock on that file serves for both. Refs
// are locked by name in either format, so a migration does not conflict with ref updates.
#include <memory>
#include <string>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "objects/child/git_program.h"
#include "objects/config/config_rules.h"
#include "objects/config/ref_format_config.h"
#include "objects/write/repository_skeleton.h"
#include "refs/ref_backend.h"
#include "refs/ref_error.h"
#include "storage/base/check.h"
#include "storage/base/status_payload.h"
#include "storage/status_macros.h"
#include "txn/apply/entry_applier.h"
#include "txn/apply/ref_storage_check.h"
#include "txn/calls/call_runner.h"
#include "txn/format/layout.h"
#include "txn/staging/staged_changes.h"
#include "txn/staging/transaction_internal.h"
#include "txn/staging/visible_objects.h"
#include "txn/transaction.h"

namespace repotxn::txn {
namespace {

// The backend's directory must not exist as an ordinary path, in the snapshot or staged. Once the
// migration is published, readers take whatever the disk has there for the backend's.
absl::Status CheckOwnDirectoryIsFree(StagedChanges* changes, const StagedRepository& repository,
                                     const refs::RefBackend& backend) {
  const std::string name(backend.traits().own_directory);
  if (name.empty()) return absl::OkStatus();
  bool is_taken = repository.files.contains(name);
  if (!is_taken && repository.live != nullptr) {
    if (!REPOTXN_PLANT("derive.ref_storage_read"))
      changes->reads.files.push_back({repository.id, name});
    REPOTXN_ASSIGN_OR_RETURN(const FileState file,
                             repository.live->ReadFile(name, changes->snapshot_lsn));
    is_taken = file.kind != FileState::Kind::kAbsent;
  }
  if (!is_taken) return absl::OkStatus();
  return absl::FailedPreconditionError(
      absl::StrCat("cannot change the ref format: the repository has a file or directory named ",
                   name, "; remove it in an earlier transaction"));
}

// A conversion would drop a damaged ref, and give damaged content a new checksum.
absl::Status CheckRefsAreSound(EntryApplier& applier, RepositoryState* live, wal::Lsn at) {
  const absl::Status readable = live->CheckRefsAreReadable(at);
  if (const auto detail = refs::RefFileDamageDetail(readable)) {
    const std::string message =
        absl::StrCat("cannot change the ref format: ", detail->file, " is damaged: ", detail->rule);
    return storage::WithPayloadsOf(absl::DataLossError(message), readable);
  }
  REPOTXN_RETURN_IF_ERROR(readable);
  REPOTXN_ASSIGN_OR_RETURN(const refs::RefValue head, live->ReadRef(refs::RefName::Head(), at));
  if (head.is_absent()) return absl::DataLossError("cannot change the ref format: HEAD is missing");
  REPOTXN_ASSIGN_OR_RETURN(const std::vector<std::string> damage,
                           applier.CheckFilesOf(live, at, /*accept=*/false));
  if (damage.empty()) return absl::OkStatus();
  return absl::DataLossError(
      absl::StrCat("cannot change the ref format: ", absl::StrJoin(damage, "; ")));
}

// A crash may undo a download, and recovery cannot fetch the packs again for a conversion.
absl::Status SyncDownloads(CommittedState& state, EntryApplier& applier,
                           const StagedChanges& changes) {
  if (changes.memo == nullptr) return absl::OkStatus();
  for (const auto& [id, hold] : changes.memo->pack_holds) {
    const absl::Status synced =
        state.file_system()->SyncDirectory(layout::RepositoryDirectory(id) / "objects/pack");
    if (!absl::IsNotFound(synced))
      REPOTXN_RETURN_IF_ERROR(applier.materializer()->NoteSync(synced));
  }
  return absl::OkStatus();
}

}  // namespace

absl::Status StageRefFormat(StagedRepository* repository, const FileValue& config,
                            RefFormat format) {
  REPOTXN_RETURN_IF_ERROR(RequireGitFor(format));
  REPOTXN_ASSIGN_OR_RETURN(std::string edited,
                           objects::ConfigWithRefFormat(config.content, format));
  // Git ignores unknown extensions only in a repository of version 0.
  if (format != RefFormat::kFiles) {
    const absl::Status usable = objects::CheckConfigIsUsable(edited, repository->format(),
                                                             objects::ConfigFile::kMain, format);
    if (!usable.ok()) {
      return absl::FailedPreconditionError(
          absl::StrCat("cannot change the ref format: ", usable.message()));
    }
  }
  repository->files["config"] = FileState{FileState::Kind::kFile, config.mode_if_new(),
                                          std::make_shared<const std::string>(std::move(edited))};
  repository->ref_format = format;
  return absl::OkStatus();
}

absl::StatusOr<RefFormat> RefFormatOf(StagedChanges* changes, const StagedRepository& repository) {
  if (repository.ref_format) return *repository.ref_format;
  if (repository.live == nullptr) return RefFormat::kFiles;
  if (!REPOTXN_PLANT("derive.ref_format_read"))
    changes->reads.files.push_back({repository.id, "config"});
  return repository.live->RefFormatAt(changes->snapshot_lsn);
}

absl::Status CheckIsNotRefStorage(StagedChanges* changes, const StagedRepository& repository,
                                  absl::string_view path) {
  const refs::RefBackend* const owner = refs::RefBackend::OwnerOf(path);
  if (owner == nullptr) return absl::OkStatus();
  REPOTXN_ASSIGN_OR_RETURN(const RefFormat format, RefFormatOf(changes, repository));
  if (format != owner->format()) return absl::OkStatus();
  return absl::InvalidArgumentError("path is reserved for refs, objects or git itself");
}

absl::StatusOr<RefFormat> Transaction::ReadRefFormat(const RepositoryId& id) {
  return Call([&](const ActiveCall& call) -> absl::StatusOr<RefFormat> {
    REPOTXN_RETURN_IF_ERROR(call.CheckOpen());
    REPOTXN_ASSIGN_OR_RETURN(const StagedRepository* repository,
                             Touch(*state_, changes_.get(), id));
    return RefFormatOf(changes_.get(), *repository);
  });
}

absl::Status Transaction::SetRefFormat(const RepositoryId& id, RefFormat format) {
  return Call([&](const ActiveCall& call) -> absl::Status {
    REPOTXN_RETURN_IF_ERROR(call.CheckWritable());
    REPOTXN_RETURN_IF_ERROR(CheckIsRefFormat(format));
    REPOTXN_ASSIGN_OR_RETURN(StagedRepository * repository,
                             TouchToChange(*state_, changes_.get(), id));
    REPOTXN_ASSIGN_OR_RETURN(const RefFormat current, RefFormatOf(changes_.get(), *repository));
    if (current == format) return absl::OkStatus();
    REPOTXN_RETURN_IF_ERROR(
        CheckOwnDirectoryIsFree(changes_.get(), *repository, refs::RefBackend::Of(format)));
    RefFormat committed = RefFormat::kFiles;
    if (repository->live != nullptr) {
      RepositoryState* const live = repository->live.get();
      REPOTXN_ASSIGN_OR_RETURN(committed, live->RefFormatAt(changes_->snapshot_lsn));
      REPOTXN_RETURN_IF_ERROR(CheckRefsAreSound(*applier_, live, changes_->snapshot_lsn));
      // The conversion peels tags.
      REPOTXN_RETURN_IF_ERROR(HoldPacksOf(*state_, *changes_, {id}));
      REPOTXN_RETURN_IF_ERROR(SyncDownloads(*state_, *applier_, *changes_));
    }
    absl::StatusOr<FileValue> config = ReadFile(id, "config");
    if (absl::IsNotFound(config.status())) {
      config = FileValue{objects::SkeletonConfig(repository->format())};
    }
    REPOTXN_RETURN_IF_ERROR(config.status());
    REPOTXN_RETURN_IF_ERROR(StageRefFormat(repository, *config, format));
    // A change that this transaction takes back needs no conversion and no new format level.
    if (format == committed) repository->ref_format.reset();
    return absl::OkStatus();
  });
}

}  // namespace repotxn::txn
