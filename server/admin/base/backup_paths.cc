#include "server/admin/base/backup_paths.h"

#include <algorithm>
#include <vector>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_split.h"
#include "absl/strings/strip.h"
#include "objects/error_detail.h"
#include "services/backup_directory/directory_session.h"
#include "storage/bucket.h"
#include "storage/bucket/bucket_rules.h"
#include "storage/os/host_paths.h"
#include "storage/os/host_programs.h"
#include "storage/posix_file_system.h"
#include "storage/status_macros.h"
#include "storage/store_path.h"

namespace repotxn::admin {
namespace {

using BackupPathParts = std::vector<std::string>;

BackupPathParts SplitBackupPath(const std::string& path) {
  BackupPathParts parts = absl::StrSplit(path, '/', absl::SkipEmpty());
  std::erase(parts, ".");
  return parts;
}

std::string JoinBackupPath(const BackupPathParts& parts) {
  return absl::StrCat("/", absl::StrJoin(parts, "/"));
}

// Resolves the links and ".." of an absolute path whose end need not exist.
BackupPathParts RealBackupPath(const std::string& path) {
  BackupPathParts real;
  for (const std::string& part : SplitBackupPath(path)) {
    if (part != "..") {
      real.push_back(part);
    } else if (!real.empty()) {
      real.pop_back();
    }
    real = SplitBackupPath(storage::ResolvedPath(JoinBackupPath(real)));
  }
  return real;
}

bool IsBackupPathWithin(const BackupPathParts& path, const BackupPathParts& ancestor) {
  return path.size() >= ancestor.size() &&
         std::equal(ancestor.begin(), ancestor.end(), path.begin());
}

absl::Status CheckNoLinkBelow(const std::string& root, const storage::StorePath& path) {
  const auto fs = storage::OpenPosixFileSystem(root);
  if (!fs.ok()) return absl::IsNotFound(fs.status()) ? absl::OkStatus() : fs.status();
  // Stat() refuses a link on the way, and reports one at the end.
  const absl::StatusOr<storage::FileInfo> info = (*fs)->Stat(path);
  if (info.ok() ? info->kind == storage::FileKind::kSymlink
                : absl::IsInvalidArgument(info.status())) {
    return absl::InvalidArgumentError(
        "the path has a symbolic link: expected a directory below the server's --backup-directory");
  }
  return absl::IsNotFound(info.status()) ? absl::OkStatus() : info.status();
}

// It compares text only, so that no URL of a caller is ever opened.
absl::StatusOr<std::string> ResolveInBucket(const std::string& root, absl::string_view name,
                                            const absl::Status& outside) {
  namespace backup = txn::backup;
  while (name.size() > 1 && name.back() == '/') name.remove_suffix(1);
  if (name.empty() || name == "." || name == root) return root;
  name = absl::StripPrefix(name, root + "/");
  if (!storage::CheckObjectName(name).ok()) {
    return absl::InvalidArgumentError(
        absl::StrCat(outside.message(), ", made of letters, digits and . _ - @"));
  }
  // A listing of one of these folders would also return all that is nested in it.
  const absl::string_view first = name.substr(0, name.find('/'));
  for (const storage::StorePath& folder :
       {backup::BackupsDirectory(), backup::CompletedDirectory(), backup::DataDirectory(),
        backup::ArchiveDirectory(), backup::DamagedDirectory(), backup::ClaimsDirectory(),
        backup::LocksDirectory(), backup::TemporaryDirectory(),
        storage::StorePath::Literal(backup::kPackCacheFolder)}) {
    if (first != folder.text()) continue;
    return absl::InvalidArgumentError(
        absl::StrCat("the name ", first, " is reserved in ", root, ": expected another one"));
  }
  return absl::StrCat(root, "/", name);
}

}  // namespace

BackupPaths BackupPaths::Anywhere() {
  BackupPaths paths;
  paths.is_unlimited_ = true;
  return paths;
}

absl::StatusOr<BackupPaths> BackupPaths::Below(const std::string& root, const std::string& store) {
  BackupPaths paths;
  REPOTXN_ASSIGN_OR_RETURN(paths.root_, txn::backup::AbsoluteLocation(root));
  if (storage::IsBucketUrl(paths.root_)) return paths;
  REPOTXN_ASSIGN_OR_RETURN(paths.store_, storage::AbsoluteHostPath(store));
  if (IsBackupPathWithin(RealBackupPath(paths.root_), RealBackupPath(paths.store_))) {
    return absl::InvalidArgumentError(
        "the directory is inside the store: expected one outside it, best on another disk");
  }
  return paths;
}

absl::StatusOr<std::string> BackupPaths::Resolve(const std::string& name,
                                                 const std::string& field) const {
  absl::StatusOr<std::string> path =
      is_unlimited_ ? txn::backup::AbsoluteLocation(name) : ResolveBelowRoot(name);
  if (path.ok()) return path;
  return objects::WithDetail(path.status(), "field", field);
}

absl::StatusOr<std::string> BackupPaths::ResolveOnDisk(const std::string& name,
                                                       const std::string& field) const {
  const bool has_bucket = storage::IsBucketUrl(root_);
  if (!has_bucket && txn::backup::HostPathOf(name)) return Resolve(name, field);
  return objects::WithDetail(
      absl::InvalidArgumentError(absl::StrCat(
          "the ", field, " directory must be on a disk, ",
          has_bucket ? "but the server's --backup-directory is a bucket; run the command without "
                       "--server, and name the bucket"
                     : "not in a bucket")),
      "field", field);
}

absl::StatusOr<std::string> BackupPaths::ResolveBelowRoot(const std::string& name) const {
  if (root_.empty()) {
    return absl::FailedPreconditionError(
        "the server has no backup directory: start it with --backup-directory DIR");
  }
  absl::Status outside = absl::InvalidArgumentError(
      absl::StrCat("the path is not allowed: expected the server's --backup-directory, ", root_,
                   ", or a path below it without \"..\""));
  if (storage::IsBucketUrl(root_)) return ResolveInBucket(root_, name, outside);
  const auto path = txn::backup::HostPathOf(name);
  if (!path) return outside;
  const BackupPathParts real_root = RealBackupPath(root_);
  BackupPathParts parts = SplitBackupPath(*path);
  if (absl::StartsWith(*path, "/")) {
    const BackupPathParts given_root = SplitBackupPath(root_);
    const BackupPathParts& start = IsBackupPathWithin(parts, given_root) ? given_root : real_root;
    if (!IsBackupPathWithin(parts, start)) return outside;
    parts.erase(parts.begin(), parts.begin() + std::ssize(start));
  }
  const auto relative = storage::StorePath::Parse(absl::StrJoin(parts, "/"));
  if (!relative.ok()) return outside;
  if (!parts.empty()) {
    REPOTXN_RETURN_IF_ERROR(CheckNoLinkBelow(JoinBackupPath(real_root), *relative));
  }
  parts.insert(parts.begin(), real_root.begin(), real_root.end());
  if (IsBackupPathWithin(parts, RealBackupPath(store_))) {
    return absl::InvalidArgumentError("the path is inside the store: expected one outside it");
  }
  return JoinBackupPath(parts);
}

absl::Status CheckPackBucket(const std::string& url, const std::string& endpoint,
                             const std::string& store) {
  absl::Status status = storage::OpenBucket(url, {.endpoint = endpoint}).status();
  if (status.ok() && txn::backup::HostPathOf(url)) status = BackupPaths::Below(url, store).status();
  if (status.ok()) return status;
  return absl::InvalidArgumentError(absl::StrCat("invalid value for --bucket: ", status.message()));
}

}  // namespace repotxn::admin
