// Proves a backup directory by restoring it to scratch space.
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "services/intake/scratch_directory.h"
#include "storage/posix_file_system.h"
#include "storage/status_macros.h"
#include "txn/backup.h"
#include "txn/verify.h"

namespace repotxn::txn {
namespace {

// The scratch space may be on the disk of a store that is serving, which must not fill up.
absl::Status CheckScratchHasRoom(const std::string& directory, int64_t bytes) {
  REPOTXN_ASSIGN_OR_RETURN(const auto fs, storage::OpenPosixFileSystem(directory));
  REPOTXN_ASSIGN_OR_RETURN(const int64_t free_bytes, fs->FreeBytes());
  const int64_t needed = bytes + bytes / 4;
  if (free_bytes >= needed) return absl::OkStatus();
  return absl::ResourceExhaustedError(absl::StrCat("the scratch directory ", directory, " has ",
                                                   free_bytes, " bytes free; expected ", needed,
                                                   "; name a larger one with --scratch"));
}

absl::StatusOr<RestoreReport> RestoreToScratch(const std::string& directory,
                                               const std::string& parent,
                                               const ScratchDirectory& scratch,
                                               const BackupControl& control) {
  RestoreOptions options{.control = control, .dry_run = true};
  REPOTXN_ASSIGN_OR_RETURN(const RestoreReport planned,
                           RestoreBackup(directory, scratch.path(), options));
  REPOTXN_RETURN_IF_ERROR(CheckScratchHasRoom(parent, planned.bytes));
  options.dry_run = false;
  return RestoreBackup(directory, scratch.path(), options);
}

}  // namespace

absl::StatusOr<BackupProof> ProveBackups(const std::string& directory,
                                         const std::string& scratch_directory,
                                         const BackupControl& control) {
  const auto scratch = ScratchDirectory::Create(scratch_directory);
  if (!scratch.ok()) {
    return absl::InvalidArgumentError(absl::StrCat(
        "cannot use the scratch directory ", scratch_directory, ": ", scratch.status().message()));
  }
  BackupProof proof;
  REPOTXN_ASSIGN_OR_RETURN(proof.verified, VerifyBackups(directory, control));
  std::vector<BackupFinding>& findings = proof.verified.findings;
  auto restored = RestoreToScratch(directory, scratch_directory, **scratch, control);
  if (const absl::Status& status = restored.status(); !status.ok()) {
    const bool is_verdict = absl::IsDataLoss(status) || absl::IsOutOfRange(status) ||
                            absl::IsNotFound(status) || absl::IsFailedPrecondition(status);
    if (!is_verdict) return status;
    if (findings.empty() || findings.back().problem != status.message()) {
      findings.push_back({".", std::string(status.message()), {}, {}});
    }
    return proof;
  }
  const VerifyOptions options{.cancellation = control.cancellation, .progress = control.progress};
  REPOTXN_ASSIGN_OR_RETURN(const VerifyReport checked, VerifyStore((*scratch)->path(), options));
  for (const VerifyFinding& finding : checked.findings) {
    findings.push_back(
        {".",
         absl::StrCat("the restored store is damaged: ", finding.subject, ": ", finding.text),
         {restored->backup},
         {}});
  }
  proof.restored = *std::move(restored);
  return proof;
}

}  // namespace repotxn::txn
