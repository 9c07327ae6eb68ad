#include "txn/apply/empty_directories.h"

#include "absl/strings/match.h"
#include "objects/write/repository_skeleton.h"
#include "refs/ref_backend.h"
#include "storage/status_macros.h"
#include "txn/format/catalogue.h"
#include "txn/format/layout.h"

namespace repotxn::txn {
namespace {

absl::Status RestoreDirectoriesOfGroup(storage::FileSystem& fs, absl::string_view path,
                                       absl::string_view stored) {
  REPOTXN_ASSIGN_OR_RETURN(const auto versioned, SplitVersion(stored));
  REPOTXN_ASSIGN_OR_RETURN(const PathRow row, DecodePathRow(versioned.second));
  return row.repository ? absl::OkStatus()
                        : storage::MakeDirectories(fs, layout::Repositories() / path);
}

absl::Status RestoreDirectoriesOfRepository(storage::FileSystem& fs, absl::string_view id_bytes) {
  REPOTXN_ASSIGN_OR_RETURN(const RepositoryId id, RepositoryId::FromBytes(id_bytes));
  const storage::StorePath repository = layout::RepositoryDirectory(id);
  const auto make = [&](absl::string_view name) {
    const absl::Status made = fs.MakeDirectory(repository / name);
    return absl::IsAlreadyExists(made) ? absl::OkStatus() : made;
  };
  for (const objects::SkeletonEntry& entry : objects::RepositorySkeleton(ObjectFormat::kSha1)) {
    if (!entry.is_directory || absl::StartsWith(entry.path, "refs/")) continue;
    REPOTXN_RETURN_IF_ERROR(make(entry.path));
  }
  REPOTXN_ASSIGN_OR_RETURN(const auto* backend, refs::RefBackend::Detect(fs, repository));
  for (const absl::string_view name : backend->traits().directories) {
    REPOTXN_RETURN_IF_ERROR(make(name));
  }
  return absl::OkStatus();
}

}  // namespace

absl::Status RestoreEmptyDirectories(storage::FileSystem& fs, storage::MetadataStore& metadata) {
  for (const absl::string_view prefix : {"p/", "r/"}) {
    REPOTXN_RETURN_IF_ERROR(metadata.VisitPrefix(prefix, [&](auto key, auto value) {
      key.remove_prefix(prefix.size());
      const absl::Status restored = prefix == "p/" ? RestoreDirectoriesOfGroup(fs, key, value)
                                                   : RestoreDirectoriesOfRepository(fs, key);
      // One missing or obstructed directory must not keep the store closed.
      return absl::IsNotFound(restored) || absl::IsFailedPrecondition(restored) ? absl::OkStatus()
                                                                                : restored;
    }));
  }
  return fs.SyncAll();
}

}  // namespace repotxn::txn
