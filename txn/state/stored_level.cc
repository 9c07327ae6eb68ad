#include "txn/state/stored_level.h"

#include <algorithm>
#include <string>

#include "storage/status_macros.h"
#include "txn/format/layout.h"
#include "txn/format/store_file.h"
#include "txn/state/open_checks.h"

namespace repotxn::txn {

absl::StatusOr<wal::FormatLevel> ReadStoredLevel(storage::FileSystem& fs) {
  wal::FormatLevel level = wal::kBaseFormatLevel;
  for (const storage::StorePath& path : {layout::StoreFile(), StoreFileCopy()}) {
    const absl::StatusOr<std::string> content = storage::ReadFile(fs, path);
    if (absl::IsNotFound(content.status())) continue;
    REPOTXN_RETURN_IF_ERROR(content.status());
    level = std::max(level, StoreFileLevel(*content).value_or(level));
  }
  return level;
}

absl::Status RaiseStoredLevel(storage::FileSystem& fs, wal::FormatLevel level, bool rewrite) {
  REPOTXN_ASSIGN_OR_RETURN(const wal::FormatLevel stored, ReadStoredLevel(fs));
  REPOTXN_ASSIGN_OR_RETURN(const std::string old, storage::ReadFile(fs, layout::StoreFile()));
  REPOTXN_ASSIGN_OR_RETURN(const auto ids, ParseStoreFile(old));
  const std::string raised = StoreFileContent(ids.first, ids.second, std::max(level, stored));
  for (const storage::StorePath& path : {layout::StoreFile(), StoreFileCopy()}) {
    const absl::StatusOr<std::string> content = storage::ReadFile(fs, path);
    if (absl::IsNotFound(content.status())) continue;
    REPOTXN_RETURN_IF_ERROR(content.status());
    if (rewrite || *content != raised) {
      const storage::StorePath temporary = layout::Staging() / "STORE";
      REPOTXN_RETURN_IF_ERROR(storage::RemoveTree(fs, temporary));
      REPOTXN_RETURN_IF_ERROR(storage::WriteFileSynced(fs, temporary, raised));
      REPOTXN_RETURN_IF_ERROR(fs.Rename(temporary, path));
    }
    // Even if nothing was written: an earlier process may have died right after its rename.
    REPOTXN_RETURN_IF_ERROR(fs.SyncDirectory(path.Parent()));
  }
  return absl::OkStatus();
}

}  // namespace repotxn::txn
