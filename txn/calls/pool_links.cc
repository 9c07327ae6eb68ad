#include "txn/calls/pool_links.h"

#include <algorithm>
#include <memory>

#include "objects/format/git_path.h"
#include "objects/format/pack_index.h"
#include "storage/status_macros.h"
#include "txn/commit/pack_jobs.h"
#include "txn/format/layout.h"
#include "txn/staging/live_objects.h"

namespace repotxn::txn {
namespace {

// Null if the job has none, or the member's links have changed since it was planned.
absl::StatusOr<std::shared_ptr<RepositoryState>> LinkedPoolOf(CommittedState& committed,
                                                              const StagedChanges& changes,
                                                              const RepositoryId& member) {
  const auto pool = changes.job != nullptr ? changes.job->linked_pool() : std::nullopt;
  if (!pool) return nullptr;
  REPOTXN_ASSIGN_OR_RETURN(const auto pools, committed.AlternatesOf(member, changes.snapshot_lsn));
  if (pools != std::vector{*pool}) return nullptr;
  return committed.StateOf(*pool, changes.snapshot_lsn);
}

}  // namespace

absl::Status LeaveOutPoolLinks(CommittedState& committed, StagedChanges* changes,
                               const RepositoryId& member, std::vector<std::string>* packs) {
  REPOTXN_ASSIGN_OR_RETURN(const auto pool, LinkedPoolOf(committed, *changes, member));
  if (pool == nullptr) return absl::OkStatus();
  REPOTXN_ASSIGN_OR_RETURN(const auto pooled, ListPacksAt(committed, *pool, changes->snapshot_lsn));
  for (const std::string& name : pooled) {
    if (std::erase(*packs, name) == 0) continue;
    for (const RepositoryId& id : {member, pool->id()})
      changes->reads.files.push_back({id, objects::PackFilePath(name, objects::PathKind::kPack)});
  }
  return absl::OkStatus();
}

absl::StatusOr<bool> HoldWholePool(CommittedState& committed, const StagedChanges& changes,
                                   const RepositoryState& member,
                                   const std::vector<std::string>& packs) {
  REPOTXN_ASSIGN_OR_RETURN(const auto pool, LinkedPoolOf(committed, changes, member.id()));
  if (pool == nullptr) return false;
  REPOTXN_ASSIGN_OR_RETURN(const auto pooled, ListPacksAt(committed, *pool, changes.snapshot_lsn));
  PacksOf own(committed.file_system(), member, packs);
  for (const std::string& name : pooled) {
    if (std::ranges::binary_search(packs, name)) continue;
    const auto file = layout::PackFile(pool->id(), name, objects::PathKind::kPackIndex);
    REPOTXN_ASSIGN_OR_RETURN(const auto index, objects::PackIndex::Open(*committed.file_system(),
                                                                        file, member.format()));
    int64_t held = 0;
    REPOTXN_RETURN_IF_ERROR(index->ForEach([&](const ObjectId& oid, int64_t) -> absl::Status {
      REPOTXN_ASSIGN_OR_RETURN(const bool is_held, own.Contains(oid));
      held += is_held ? 1 : 0;
      return absl::OkStatus();
    }));
    if (held < index->count()) return false;
  }
  return true;
}

}  // namespace repotxn::txn
