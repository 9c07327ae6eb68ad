#include "services/housekeeping/unindexed_objects.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "objects/format/commit_graph.h"
#include "objects/format/git_path.h"
#include "objects/repack/index_coverage.h"
#include "services/housekeeping/repository_sizes.h"
#include "storage/fs/tree_walk.h"
#include "storage/status_macros.h"
#include "txn/format/layout.h"

namespace repotxn::txn {
namespace {

// This is exact for SHA-1 (objects/format/pack_index.h). With SHA-256, 700 objects count as 1,000.
int64_t EstimateObjects(int64_t index_bytes) { return (index_bytes - 1072) / 28; }

}  // namespace

bool HasManyObjects(const wal::AddPack& pack) {
  return EstimateObjects(pack.index.size) >= kManyObjects;
}

absl::StatusOr<bool> DoManyObjectsLackIndexes(CommittedState& state, const RepositoryId& id,
                                              absl::Time considered_at) {
  storage::FileSystem& fs = *state.file_system();
  const storage::StorePath directory = layout::RepositoryDirectory(id);
  REPOTXN_ASSIGN_OR_RETURN(const auto entries,
                           storage::ListOrEmpty(fs, directory / objects::kPackDirectory,
                                                storage::Vanished::kMissingOrReplaced));
  std::vector<std::pair<absl::Time, int64_t>> packs;
  int64_t all = 0;
  for (const storage::DirectoryEntry& entry : entries) {
    const objects::GitPath file = objects::ClassifyInPacks(entry.name);
    if (file.kind != objects::PathKind::kPackIndex || state.packs().IsRemoved(id, file.pack))
      continue;
    const auto info = fs.Stat(layout::PackFile(id, file.pack, file.kind));
    if (absl::IsNotFound(info.status())) continue;
    REPOTXN_RETURN_IF_ERROR(info.status());
    all += packs.emplace_back(info->modified, EstimateObjects(info->size)).second;
  }
  if (all < kManyObjects) return false;

  REPOTXN_ASSIGN_OR_RETURN(const auto row, state.RowOf(id, wal::Lsn::Max()));
  REPOTXN_ASSIGN_OR_RETURN(const auto pools, state.AlternatesOf(id, wal::Lsn::Max()));
  REPOTXN_ASSIGN_OR_RETURN(const bool is_shallow, IsShallow(fs, directory));
  if (!row || !pools.empty() || is_shallow) return false;
  // Without a graph that may be used, the time of an adopted multi-pack-index tells nothing.
  if (objects::CommitGraph::Open(&fs, directory, row->format).ok()) {
    REPOTXN_ASSIGN_OR_RETURN(const absl::Time written_at, IndexedAt(fs, directory));
    considered_at = std::max(considered_at, written_at);
  }
  int64_t lacking = 0;
  // A pack with a time from a wrong clock would be younger than any index.
  const absl::Time latest = state.root().clock()->Now() + absl::Minutes(10);
  for (const auto& [added_at, count] : packs)
    lacking += added_at > considered_at && added_at <= latest ? count : 0;
  if (lacking < kManyObjects || all - lacking >= objects::kCoveredRatioMin * lacking) return false;
  // Indexes cover what the refs reach, so they wait until there is a ref beside HEAD.
  REPOTXN_ASSIGN_OR_RETURN(const auto inventory, NewestInventory(state, id));
  return !inventory || inventory->refs.count > 1;
}

}  // namespace repotxn::txn
