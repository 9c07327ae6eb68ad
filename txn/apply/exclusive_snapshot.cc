#include "txn/apply/exclusive_snapshot.h"

#include <algorithm>

#include "objects/write/quarantine.h"
#include "storage/base/check.h"
#include "storage/fs/tree_walk.h"
#include "storage/status_macros.h"

namespace repotxn::txn {

absl::Status ExclusiveSnapshot::Finish(std::vector<storage::StorePath> borrowed) {
  REPOTXN_DCHECK(entries_.empty() && !borrowed.empty());
  borrowed_ = std::move(borrowed);
  // The repository's alternates file has the newest links, which may not be those of the reader.
  if (borrowed_.size() > 1)
    REPOTXN_RETURN_IF_ERROR(objects::BorrowFrom(*fs_, directory_->path(), borrowed_));
  REPOTXN_RETURN_IF_ERROR(fs_->MakeDirectory(aside_));
  for (const storage::StorePath& root : {directory_->path(), aside_}) {
    storage::TreeWalk walk(*fs_, root, {.visits_root = true});
    while (walk.Next()) {
      // A name that comes or goes then changes the time of its directory, however coarse the clock.
      if (walk.kind() == storage::FileKind::kDirectory)
        REPOTXN_RETURN_IF_ERROR(fs_->SetModified(walk.path(), absl::UnixEpoch()));
      REPOTXN_ASSIGN_OR_RETURN(const storage::FileInfo info, fs_->Stat(walk.path()));
      entries_.emplace_back(walk.path(), info);
    }
    REPOTXN_RETURN_IF_ERROR(walk.status());
  }
  return absl::OkStatus();
}

bool ExclusiveSnapshot::IsUntouched() const {
  REPOTXN_DCHECK(!entries_.empty());
  return std::ranges::all_of(entries_, [this](const auto& entry) {
    return fs_->LooksUnchanged(entry.first, entry.second);
  });
}

}  // namespace repotxn::txn
