// The calls of a transaction that read and change the format in which a repository stores its refs.
//
// Every change of the format also writes `config`, so the lock on that file serves for both. Refs
// are locked by name in either format, so a migration does not conflict with ref updates.
#include <memory>
#include <string>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "objects/config/config_rules.h"
#include "objects/config/ref_format_config.h"
#include "objects/write/repository_skeleton.h"
#include "refs/ref_backend.h"
#include "refs/ref_error.h"
#include "storage/base/check.h"
#include "storage/base/status_payload.h"
#include "storage/status_macros.h"
#include "txn/apply/ref_storage_check.h"
#include "txn/format/layout.h"
#include "txn/staging/active_transaction.h"
#include "txn/staging/transaction_internal.h"
#include "txn/staging/visible_objects.h"

namespace repotxn::txn {
namespace {

// The backend's directory must not exist as an ordinary path, in the snapshot or staged. Once the
// migration is published, readers take whatever the disk has there for the backend's.
absl::Status CheckOwnDirectoryIsFree(ActiveTransaction& txn, const StagedRepository& repository,
                                     const refs::RefBackend& backend) {
  const std::string name(backend.traits().own_directory);
  if (name.empty()) return absl::OkStatus();
  bool is_taken = repository.files.contains(name);
  if (!is_taken && repository.live != nullptr) {
    if (!REPOTXN_PLANT("derive.ref_storage_read"))
      txn.reads().files.push_back({repository.id, name});
    REPOTXN_ASSIGN_OR_RETURN(const FileState file,
                             repository.live->ReadFile(name, txn.snapshot_lsn()));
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
absl::Status SyncDownloads(const ActiveTransaction& txn) {
  for (const auto& [id, hold] : txn.attempt().pack_holds) {
    const absl::Status synced =
        txn.fs().SyncDirectory(layout::RepositoryDirectory(id) / "objects/pack");
    if (!absl::IsNotFound(synced))
      REPOTXN_RETURN_IF_ERROR(txn.applier().materializer()->NoteSync(synced));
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

absl::StatusOr<RefFormat> RefFormatOf(ActiveTransaction& txn, const StagedRepository& repository) {
  if (repository.ref_format) return *repository.ref_format;
  if (repository.live == nullptr) return RefFormat::kFiles;
  if (!REPOTXN_PLANT("derive.ref_format_read"))
    txn.reads().files.push_back({repository.id, "config"});
  return repository.live->RefFormatAt(txn.snapshot_lsn());
}

absl::Status CheckIsNotRefStorage(ActiveTransaction& txn, const StagedRepository& repository,
                                  absl::string_view path) {
  const refs::RefBackend* const owner = refs::RefBackend::OwnerOf(path);
  if (owner == nullptr) return absl::OkStatus();
  REPOTXN_ASSIGN_OR_RETURN(const RefFormat format, RefFormatOf(txn, repository));
  if (format != owner->format()) return absl::OkStatus();
  return absl::InvalidArgumentError("path is reserved for refs, objects or git itself");
}

absl::StatusOr<RefFormat> Transaction::ReadRefFormat(const RepositoryId& id) {
  return active_->ReadRepository(
      id, [&](const StagedRepository* repository) -> absl::StatusOr<RefFormat> {
        return RefFormatOf(*active_, *repository);
      });
}

absl::Status Transaction::SetRefFormat(const RepositoryId& id, RefFormat format) {
  return active_->Write([&]() -> absl::Status {
    REPOTXN_RETURN_IF_ERROR(CheckIsRefFormat(format));
    REPOTXN_ASSIGN_OR_RETURN(StagedRepository * repository, active_->TouchToChange(id));
    REPOTXN_ASSIGN_OR_RETURN(const RefFormat current, RefFormatOf(*active_, *repository));
    if (current == format) return absl::OkStatus();
    REPOTXN_RETURN_IF_ERROR(
        CheckOwnDirectoryIsFree(*active_, *repository, refs::RefBackend::Of(format)));
    RefFormat committed = RefFormat::kFiles;
    if (repository->live != nullptr) {
      RepositoryState* const live = repository->live.get();
      REPOTXN_ASSIGN_OR_RETURN(committed, live->RefFormatAt(active_->snapshot_lsn()));
      REPOTXN_RETURN_IF_ERROR(CheckRefsAreSound(active_->applier(), live, active_->snapshot_lsn()));
      // The conversion peels tags.
      REPOTXN_RETURN_IF_ERROR(HoldPacksOf(*active_, {id}));
      REPOTXN_RETURN_IF_ERROR(SyncDownloads(*active_));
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
