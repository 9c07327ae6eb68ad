#include "txn/directory_state.h"

#include "storage/fs/tree_walk.h"
#include "storage/status_macros.h"

namespace repotxn::txn {

bool IsUntouched(const DirectoryItem& before, const DirectoryItem& after) {
  return before.kind == after.kind && before.mode == after.mode && before.size == after.size &&
         before.inode == after.inode && before.modified == after.modified;
}

absl::StatusOr<DirectoryState> ReadDirectoryState(storage::FileSystem& fs,
                                                  const storage::StorePath& directory) {
  DirectoryState state;
  storage::TreeWalk walk(fs, directory);
  while (walk.Next()) {
    DirectoryItem& item = state[walk.relative()];
    item.kind = walk.kind();
    if (item.kind != storage::FileKind::kRegular) continue;
    REPOTXN_ASSIGN_OR_RETURN(const storage::FileInfo info, fs.Stat(walk.path()));
    item = DirectoryItem{info.kind, info.mode, info.size, info.inode, info.link_count, info.modified};
  }
  REPOTXN_RETURN_IF_ERROR(walk.status());
  return state;
}

}  // namespace repotxn::txn
