#include "services/backup_directory/directory_session.h"

#include <utility>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/strip.h"
#include "storage/log.h"
#include "storage/os/host_paths.h"
#include "storage/posix_file_system.h"
#include "storage/random.h"
#include "storage/status_macros.h"
#include "txn/format/layout.h"

namespace repotxn::txn::backup {
namespace {

absl::string_view SessionPrefix(DirectorySession::Purpose purpose) {
  if (purpose == DirectorySession::Purpose::kArchive) return "archive-";
  return purpose == DirectorySession::Purpose::kPrune ? "prune-" : "backup-";
}

// Returns whether the directory has the file `own`.
absl::StatusOr<bool> CheckNoOtherFamily(Directory* directory, const std::string& own) {
  REPOTXN_ASSIGN_OR_RETURN(const bool is_store, HasFile(directory, layout::StoreFile()));
  if (is_store) return absl::FailedPreconditionError("the backup directory is a store");
  REPOTXN_ASSIGN_OR_RETURN(const auto names,
                           directory->List(storage::StorePath(), kFamilyFilePrefix));
  bool has_own = false;
  for (const std::string& name : names) {
    absl::string_view id = name;
    if (name == own) {
      has_own = true;
    } else if (absl::ConsumePrefix(&id, kFamilyFilePrefix) && StoreId::FromHex(id).ok()) {
      return absl::FailedPreconditionError(absl::StrCat(
          "the directory holds backups of another store (", id,
          "). If this store replaces a lost one, stop the server and restore that one with "
          "`repotxn backup restore DIR TARGET`; otherwise use a separate directory"));
    }
  }
  return has_own;
}

}  // namespace

std::string NewSessionName(DirectorySession::Purpose purpose) {
  return absl::StrCat(SessionPrefix(purpose), FileIdText(NewFileId()));
}

std::optional<DirectorySession::Purpose> ParseSessionName(absl::string_view name) {
  using enum DirectorySession::Purpose;
  for (const auto purpose : {kBackup, kArchive, kPrune}) {
    absl::string_view id = name;
    if (absl::ConsumePrefix(&id, SessionPrefix(purpose)) && ParseFileId(id)) return purpose;
  }
  return std::nullopt;
}

absl::Status DirectoryBusyError(bool is_pruned) {
  return absl::UnavailableError(
      is_pruned
          ? "the backup directory is being pruned; try again later"
          : "a backup in this directory is being written, verified or restored; try again later");
}

absl::StatusOr<bool> HasFile(Directory* directory, const storage::StorePath& path) {
  absl::Status status = directory->SizeOf(path).status();
  if (status.ok() || absl::IsNotFound(status)) return status.ok();
  return status;
}

absl::Status ClaimDirectory(Directory* directory, const StoreId& family) {
  const std::string own = absl::StrCat(kFamilyFilePrefix, family.ToHex());
  REPOTXN_ASSIGN_OR_RETURN(const bool is_claimed, CheckNoOtherFamily(directory, own));
  if (is_claimed) return absl::OkStatus();
  const storage::StorePath path = storage::StorePath() / own;
  REPOTXN_RETURN_IF_ERROR(directory->Mark(path));
  // Of two stores that claim it at once, at least one sees the other.
  absl::Status status = CheckNoOtherFamily(directory, own).status();
  if (absl::IsFailedPrecondition(status)) status.Update(directory->Remove(path));
  return status;
}

absl::Status CheckMayClaimDirectory(Directory* directory, const StoreId& family) {
  return CheckNoOtherFamily(directory, absl::StrCat(kFamilyFilePrefix, family.ToHex())).status();
}

std::optional<std::string> HostPathOf(const std::string& location) {
  constexpr absl::string_view kFileUrl = "file:///";
  if (absl::StartsWithIgnoreCase(location, kFileUrl)) return location.substr(kFileUrl.size() - 1);
  return storage::IsBucketUrl(location) ? std::nullopt : std::optional(location);
}

absl::StatusOr<std::string> AbsoluteLocation(const std::string& location) {
  if (const auto path = HostPathOf(location)) return storage::AbsoluteHostPath(*path);
  REPOTXN_ASSIGN_OR_RETURN(const auto bucket, storage::OpenBucket(location));
  return bucket->url();
}

absl::StatusOr<std::unique_ptr<Directory>> OpenBackupDirectory(
    const std::string& location, const storage::CancellationToken& cancel,
    const storage::BucketOptions& options) {
  const std::optional<std::string> path = HostPathOf(location);
  if (!path) {
    REPOTXN_ASSIGN_OR_RETURN(auto bucket, storage::OpenBucket(location, options));
    return DirectoryInBucket(std::move(bucket), cancel);
  }
  auto fs = storage::OpenPosixShare(*path);
  if (fs.ok()) return DirectoryOnDisk(*std::move(fs));
  if (!absl::IsNotFound(fs.status())) return fs.status();
  return absl::NotFoundError(absl::StrCat("backup directory ", *path, " does not exist"));
}

bool IsHostPathWithin(const std::string& path, const std::string& directory) {
  // Finds the nearest ancestor that exists, and climbs from its real path.
  std::string at = absl::StartsWith(path, "/") ? path : "./" + path;
  bool is_real = false;
  while (!at.empty()) {
    if (!is_real) {
      const auto fs = storage::OpenPosixFileSystem(at);
      is_real = fs.ok();
      if (is_real) at = (*fs)->AbsolutePath(storage::StorePath()).value_or(at);
    }
    if (is_real && storage::IsSameHostFile(at, directory)) return true;
    const size_t slash = at.rfind('/');
    at.resize(slash == std::string::npos ? 0 : slash);
  }
  return false;
}

FileId NewFileId() { return storage::NextUint64(*storage::SystemRandom()) | 1; }

void WarnOnFailure(absl::string_view what, const absl::Status& status) {
  if (!status.ok()) storage::LogWarning(absl::StrCat(what, ": ", status.message()));
}

absl::Status ProgressMeter::Begin(std::string step, int64_t total_bytes) {
  progress_ = {std::move(step), 0, total_bytes, storage::Progress::Unit::kBytes};
  return Add(0);
}

absl::Status ProgressMeter::Add(int64_t bytes) {
  progress_.done += bytes;
  if (progress_.done > progress_.total) progress_.total = 0;
  storage::ReportProgress(control_.progress, progress_);
  return control_.cancellation.stop_requested() ? absl::CancelledError("cancelled")
                                                : absl::OkStatus();
}

}  // namespace repotxn::txn::backup
