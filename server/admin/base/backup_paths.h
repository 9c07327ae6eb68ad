// Decides which directories the backup routes and the bucket of packs may use. Thread-compatible.
#ifndef REPOTXN_ADMIN_BACKUP_PATHS_H_
#define REPOTXN_ADMIN_BACKUP_PATHS_H_

#include <string>

#include "absl/status/statusor.h"

namespace repotxn::admin {

class BackupPaths {
 public:
  // Refuses every directory.
  BackupPaths() = default;
  // For a command that runs with its user's own rights.
  static BackupPaths Anywhere();
  // For a server: only `root` and what is below it, except for the store. Neither needs to exist.
  // kInvalidArgument if `root` is inside the store. It may be the URL of a bucket, with the
  // errors of storage::OpenBucket().
  static absl::StatusOr<BackupPaths> Below(const std::string& root, const std::string& store);

  // The absolute path or the URL of `name`, which is one of these or relative to the root; "" is
  // the root. The root may be reached through symbolic links, but there may be none below it.
  //
  // Errors: kFailedPrecondition without a root; kInvalidArgument for a name that is not allowed.
  // Their detail "field" is `field`.
  absl::StatusOr<std::string> Resolve(const std::string& name, const std::string& field) const;
  // The same for a directory that cannot be in a bucket.
  absl::StatusOr<std::string> ResolveOnDisk(const std::string& name,
                                            const std::string& field) const;

 private:
  absl::StatusOr<std::string> ResolveBelowRoot(const std::string& name) const;

  bool is_unlimited_ = false;
  // Absolute. Links are resolved for each call, since an operator may change them.
  std::string root_;
  std::string store_;
};

// Checks the value of --bucket for the store at `store`, which need not exist. Sends no request.
// kInvalidArgument if the bucket cannot be opened, or is a directory inside the store.
absl::Status CheckPackBucket(const std::string& url, const std::string& endpoint,
                             const std::string& store);

}  // namespace repotxn::admin

#endif  // REPOTXN_ADMIN_BACKUP_PATHS_H_
