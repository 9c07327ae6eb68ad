#include "txn/apply/ref_storage_check.h"

#include "absl/strings/str_cat.h"
#include "objects/child/git_program.h"
#include "objects/config/ref_format_config.h"
#include "storage/status_macros.h"
#include "txn/format/damage.h"
#include "txn/state/usability.h"

namespace repotxn::txn {
namespace {

// Empty if `config` suits a directory in the format `actual`.
absl::StatusOr<std::string> FaultOfDeclaredFormat(storage::FileSystem& fs,
                                                  const storage::StorePath& repository,
                                                  RefFormat actual) {
  const auto config = storage::ReadFile(fs, repository / "config");
  const absl::Status& status = config.status();
  if (!status.ok() && !absl::IsNotFound(status) && !absl::IsFailedPrecondition(status) &&
      !absl::IsInvalidArgument(status) && !absl::IsOutOfRange(status)) {
    return status;
  }
  const absl::StatusOr<RefFormat> declared = objects::DeclaredRefFormat(config.value_or(""));
  // Git's default needs no declaration, so other checks judge such a config.
  const RefFormat understood = declared.value_or(RefFormat::kFiles);
  if (understood == actual) return std::string();
  if (!status.ok()) return std::string("is missing");
  if (!declared.ok()) return absl::StrCat("is damaged: ", declared.status().message());
  return absl::StrCat("declares the ref format ", RefFormatName(understood),
                      ", but HEAD and refs/heads are those of ", RefFormatName(actual));
}

}  // namespace

absl::StatusOr<refs::RefStorageReport> CheckRefStorage(const refs::RefBackend& backend,
                                                       storage::FileSystem& fs,
                                                       const storage::StorePath& repository,
                                                       ObjectFormat format) {
  REPOTXN_ASSIGN_OR_RETURN(refs::RefStorageReport report,
                           refs::InspectRefStorage(backend, fs, repository, format));
  REPOTXN_ASSIGN_OR_RETURN(const std::string fault,
                           FaultOfDeclaredFormat(fs, repository, backend.format()));
  if (!fault.empty()) report.of_markers.push_back({"config", 0, fault});
  return report;
}

FileDamage DamageOfRefStorage(const refs::RefFileDamage& found) {
  return MakeDamage(DamageKind::kBadRefStorage, found.file, found.rule);
}

absl::StatusOr<std::vector<FileDamage>> FindRefStorageDamage(storage::FileSystem& fs,
                                                             const storage::StorePath& repository,
                                                             ObjectFormat format) {
  REPOTXN_ASSIGN_OR_RETURN(const auto* backend, refs::RefBackend::Detect(fs, repository));
  REPOTXN_ASSIGN_OR_RETURN(const auto report, CheckRefStorage(*backend, fs, repository, format));
  std::vector<FileDamage> damage;
  for (const auto* list : {&report.of_refs, &report.of_markers}) {
    for (const refs::RefFileDamage& one : *list) damage.push_back(DamageOfRefStorage(one));
  }
  return damage;
}

absl::Status RequireGitFor(RefFormat format) {
  const absl::Status status =
      objects::RequireGit(refs::RefBackend::Of(format).traits().oldest_git,
                          absl::StrCat("the ref format ", RefFormatName(format)));
  return absl::IsFailedPrecondition(status) ? MarkUnusable(Unusable::kGitTooOld, status) : status;
}

}  // namespace repotxn::txn
