#include "services/housekeeping/repository_sizes.h"

#include <algorithm>
#include <memory>
#include <string>
#include <vector>

#include "absl/strings/string_view.h"
#include "objects/format/cruft_times.h"
#include "objects/format/git_path.h"
#include "objects/read/object_set.h"
#include "refs/ref_backend.h"
#include "storage/fs/directory_scope.h"
#include "storage/fs/tree_walk.h"
#include "storage/status_macros.h"
#include "txn/format/layout.h"

namespace repotxn::txn {
namespace {

using storage::StorePath;

constexpr int64_t kTimesBytesMax = int64_t{1} << 30;
// Levels of directories below refs/.
constexpr size_t kRefDepthMax = 64;
// A migration replaces refs/heads with a file.
constexpr storage::Vanished kGoneMeanwhile = storage::Vanished::kMissingOrReplaced;

absl::Status CountFiles(storage::FileSystem& fs, const StorePath& directory, int64_t max, int64_t* count) {
  storage::TreeWalk walk(fs, directory, {.vanished = kGoneMeanwhile});
  while (*count <= max && walk.Next()) {
    if (walk.kind() != storage::FileKind::kDirectory) ++*count;
    if (walk.depth() > kRefDepthMax) walk.Prune();
  }
  return walk.status();
}

// Oldest time of a cruft pack; nothing of a file that is damaged, which a repack replaces.
absl::StatusOr<absl::Time> OldestCruft(storage::FileSystem& fs, const StorePath& file, ObjectFormat format) {
  REPOTXN_ASSIGN_OR_RETURN(const std::string content, storage::ReadFile(fs, file, kTimesBytesMax));
  absl::Time oldest = absl::InfiniteFuture();
  const auto times = objects::ParseCruftTimes(content, objects::CruftTimesCount(content, format), format);
  if (!times.ok()) return oldest;
  for (const uint32_t seconds : *times) oldest = std::min(oldest, absl::FromUnixSeconds(seconds));
  return oldest;
}

absl::Status CountPack(storage::FileSystem& fs, const StorePacks& packs, const RepositoryId& id,
                       ObjectFormat format, absl::string_view name, bool has_times, std::vector<absl::Time>* added,
                       RepositorySizes* sizes) {
  const auto info = fs.Stat(layout::PackFile(id, name, objects::PathKind::kPack));
  if (absl::IsNotFound(info.status())) return absl::OkStatus();
  if (!info.ok()) return info.status();
  if (packs.IsRemoved(id, name)) {
    ++sizes->condemned_packs;
    sizes->condemned_bytes += info->size;
    return absl::OkStatus();
  }
  ++sizes->packs;
  sizes->pack_bytes += info->size;
  sizes->oldest_pack = std::min(sizes->oldest_pack, info->modified);
  added->push_back(info->modified);
  if (!has_times) return absl::OkStatus();
  const auto oldest = OldestCruft(fs, layout::PackFile(id, name, objects::PathKind::kCruftTimes), format);
  if (oldest.ok()) {
    ++sizes->cruft_packs;
    sizes->oldest_cruft = std::min(sizes->oldest_cruft, *oldest);
  } else if (!absl::IsNotFound(oldest.status())) {
    return oldest.status();
  }
  return absl::OkStatus();
}

}  // namespace

absl::StatusOr<absl::Time> IndexedAt(storage::FileSystem& fs, const StorePath& repository) {
  absl::Time newest = absl::InfinitePast();
  for (const absl::string_view name : {objects::kMultiPackIndex, objects::kCommitGraph, objects::kCommitGraphChain}) {
    const auto info = fs.Stat(repository / name);
    if (info.ok()) {
      newest = std::max(newest, info->modified);
    } else if (!absl::IsNotFound(info.status())) {
      return info.status();
    }
  }
  return newest;
}

absl::StatusOr<bool> IsShallow(storage::FileSystem& fs, const StorePath& repository) {
  const auto shallow = fs.Stat(repository / "shallow");
  if (!shallow.ok() && !absl::IsNotFound(shallow.status())) return shallow.status();
  return shallow.ok() && shallow->size > 0;
}

absl::StatusOr<std::optional<RepositoryInventory>> NewestInventory(CommittedState& state, const RepositoryId& id) {
  const std::shared_ptr<RepositoryState> open = state.repositories()->FindClosed(id) ? nullptr : state.FindState(id);
  return open != nullptr ? open->Inventory() : state.inventories()->Load(id);
}

absl::StatusOr<RepositorySizes> MeasureRepositorySince(storage::FileSystem& fs, const StorePacks& packs, const RepositoryId& id,
                                                       ObjectFormat format, int64_t loose_refs_max, absl::Time indexed_at) {
  const StorePath directory = layout::RepositoryDirectory(id);
  const StorePath object_directory = directory / "objects";
  RepositorySizes sizes;
  REPOTXN_RETURN_IF_ERROR(objects::VisitLooseObjects(fs, object_directory, format, [&sizes](const ObjectId&) {
    ++sizes.loose_objects;
    return absl::OkStatus();
  }));
  REPOTXN_ASSIGN_OR_RETURN(const refs::RefBackend* const backend, refs::RefBackend::Detect(fs, directory));
  if (backend->traits().needs_packing) {
    REPOTXN_RETURN_IF_ERROR(CountFiles(fs, directory / "refs", loose_refs_max, &sizes.loose_refs));
  }
  const storage::DirectoryScope directories;
  std::vector<absl::Time> added;
  REPOTXN_ASSIGN_OR_RETURN(const auto entries, storage::ListOrEmpty(fs, object_directory / "pack", kGoneMeanwhile));
  for (const storage::DirectoryEntry& entry : entries) {
    const objects::GitPath file = objects::ClassifyInPacks(entry.name);
    if (file.kind == objects::PathKind::kKeep) ++sizes.keep_files;
    if (file.kind != objects::PathKind::kPackIndex) continue;
    const bool has_times = std::ranges::binary_search(entries, objects::PackFileName(file.pack, objects::PathKind::kCruftTimes),
                                                      {}, &storage::DirectoryEntry::name);
    REPOTXN_RETURN_IF_ERROR(CountPack(fs, packs, id, format, file.pack, has_times, &added, &sizes));
  }
  REPOTXN_ASSIGN_OR_RETURN(sizes.indexed_at, IndexedAt(fs, directory));
  sizes.indexed_at = std::max(sizes.indexed_at, indexed_at);
  for (const absl::Time time : added) {
    if (time <= sizes.indexed_at) continue;
    ++sizes.packs_since_indexes;
    sizes.oldest_unindexed_pack = std::min(sizes.oldest_unindexed_pack, time);
  }
  REPOTXN_ASSIGN_OR_RETURN(sizes.is_shallow, IsShallow(fs, directory));
  return sizes;
}

bool IsCruftHeldByHistory(const RepositorySizes& sizes, absl::Duration grace, absl::Time kept_since, absl::Time now) {
  if (sizes.oldest_cruft < kept_since || sizes.oldest_cruft >= sizes.repacked_at - grace) return false;
  // Without a grace period, a repack leaves nothing else.
  return grace == absl::ZeroDuration() || now - sizes.repacked_at <= grace;
}

}  // namespace repotxn::txn
